//! A network in memory, with a round trip time and partitions. With tokio's clock paused, times on it are exact.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::net::{Connection, Listener, Net};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// The host of the clients, which reaches every node.
pub const CLIENTS: u64 = 0;

#[derive(Default)]
pub struct Wires {
    pub round_trip: Duration,
    pub client_round_trip: Duration,
    /// These nodes reach only each other.
    pub apart: Vec<u64>,
    listeners: BTreeMap<String, (u64, mpsc::UnboundedSender<Connection>)>,
}

/// One host of a network.
#[derive(Clone)]
pub struct Host(pub u64, pub Arc<Mutex<Wires>>);

impl Host {
    /// How long bytes take to another host; `None` if they never arrive.
    fn delay_to(&self, other: u64) -> Option<Duration> {
        let wires = self.1.lock().expect("not poisoned");
        if self.0 == CLIENTS {
            return Some(wires.client_round_trip / 2);
        }
        (wires.apart.contains(&self.0) == wires.apart.contains(&other)).then_some(wires.round_trip / 2)
    }

    /// Carries one direction of a connection with another host. After a partition it stays silent.
    async fn carry(self, other: u64, mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
        let (send, mut sent) = mpsc::unbounded_channel();
        let read = async move {
            let mut bytes = vec![0; 16 << 10];
            while let Ok(count @ 1..) = from.read(&mut bytes).await {
                let Some(delay) = self.delay_to(other) else { return std::future::pending().await };
                drop(send.send((Instant::now() + delay, bytes[..count].to_vec())));
            }
        };
        let write = async move {
            while let Some((due, bytes)) = sent.recv().await {
                if due > Instant::now() {
                    tokio::time::sleep_until(due).await;
                }
                drop(to.write_all(&bytes).await);
            }
            drop(to.shutdown().await);
        };
        tokio::join!(read, write);
    }
}

impl Net for Host {
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let (send, connections) = mpsc::unbounded_channel();
        self.1.lock().expect("not poisoned").listeners.insert(address.to_owned(), (self.0, send));
        Box::pin(async move { Ok(Box::new(Port(address.to_owned(), connections)) as Box<dyn Listener>) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        Box::pin(async move {
            let found = self.1.lock().expect("not poisoned").listeners.get(address).cloned();
            let (other, listener) = found.ok_or(io::ErrorKind::ConnectionRefused)?;
            tokio::time::sleep(self.delay_to(other).ok_or(io::ErrorKind::HostUnreachable)? * 2).await;
            let [(here, near), (there, far)] = [(); 2].map(|()| tokio::io::duplex(1 << 20));
            let ((from_here, to_here), (from_there, to_there)) =
                (tokio::io::split(near), tokio::io::split(far));
            tokio::spawn(self.clone().carry(other, from_here, to_there));
            tokio::spawn(self.clone().carry(other, from_there, to_here));
            listener.send(Connection::new(there)).map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Connection::new(here))
        })
    }
}

struct Port(String, mpsc::UnboundedReceiver<Connection>);

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Connection>> {
        Box::pin(async move { Ok(self.1.recv().await.expect("the network outlives its nodes")) })
    }

    fn address(&self) -> io::Result<String> {
        Ok(self.0.clone())
    }
}
