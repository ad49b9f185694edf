//! What a node takes from the outside world, made of turmoil's time and sockets and of seeds.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use quorate::client::channel_settings;
use quorate_base::clock::Clock;
use quorate_base::net::{Connection, Listener, Net};
use quorate_base::rng::Rng;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Sleep, sleep};
use tonic::transport::Channel;
use turmoil::net::tcp::OwnedReadHalf;
use turmoil::net::{TcpListener, TcpStream};

use crate::cluster::{CLIENT_PORT, member};

type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Sockets of the simulated host on which they are used.
#[derive(Debug, Clone, Default)]
pub struct SimulatedNet {
    /// The bytes a second that each connection to the host's peer port carries; 0 for any number.
    pub inbound_rate: Arc<AtomicU32>,
}

impl Net for SimulatedNet {
    fn bind<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = TcpListener::bind(address).await?;
            let is_for_clients = listener.local_addr()?.port() == CLIENT_PORT;
            let rate = if is_for_clients { Arc::default() } else { Arc::clone(&self.inbound_rate) };
            Ok(Box::new(SimulatedListener(listener, rate)) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, Connection> {
        Box::pin(async move { Ok(Connection::new(TcpStream::connect(address).await?)) })
    }
}

struct SimulatedListener(TcpListener, Arc<AtomicU32>);

impl Listener for SimulatedListener {
    fn accept(&mut self) -> NetFuture<'_, Connection> {
        Box::pin(async move {
            let (stream, _) = self.0.accept().await?;
            let (reader, writer) = stream.into_split();
            let reader = Narrow { reader, rate: Arc::clone(&self.1), pause: None };
            Ok(Connection::new(tokio::io::join(reader, writer)))
        })
    }

    fn address(&self) -> io::Result<String> {
        Ok(self.0.local_addr()?.to_string())
    }
}

/// Reads at a rate. The socket queues the rest, and a ping waits behind it as in the buffers of real TCP.
struct Narrow {
    reader: OwnedReadHalf,
    rate: Arc<AtomicU32>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl AsyncRead for Narrow {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let rate = self.rate.load(Ordering::Relaxed);
        if rate == 0 {
            return Pin::new(&mut self.reader).poll_read(cx, buffer);
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
        }
        let mut packet = [0; 1_460];
        let mut packet = ReadBuf::new(&mut packet[..buffer.remaining().min(1_460)]);
        ready!(Pin::new(&mut self.reader).poll_read(cx, &mut packet))?;
        buffer.put_slice(packet.filled());
        self.pause = Some(Box::pin(sleep(Duration::from_secs(packet.filled().len() as u64) / rate)));
        Poll::Ready(Ok(()))
    }
}

/// Where clients reach these nodes: addresses, and channels that connect when they are used.
pub fn channels(nodes: &[usize]) -> Vec<(String, Channel)> {
    nodes.iter().map(|node| member(*node).client_address).map(|it| (it.clone(), channel(it))).collect()
}

fn channel(address: String) -> Channel {
    let settings = channel_settings(&address).expect("an address of a simulated node");
    settings.connect_with_connector_lazy(tower::service_fn(move |_: tonic::transport::Uri| {
        let address = address.clone();
        async move { SimulatedNet::default().connect(&address).await.map(TokioIo::new) }
    }))
}

/// The time of day of a node, wrong by as much as it was set wrong. It goes on while the node is
/// down.
#[derive(Debug, Default)]
pub struct SettableClock {
    error_ms: AtomicI64,
}

impl SettableClock {
    /// Sets it to so much ahead of the real time, or behind.
    pub fn set(&self, error_ms: i64) {
        self.error_ms.store(error_ms, Ordering::Relaxed);
    }
}

impl Clock for SettableClock {
    fn now_ms(&self) -> u64 {
        let now = turmoil::since_epoch().expect("a clock is read by a simulated host");
        let now = u64::try_from(now.as_millis()).expect("not that far in the future");
        now.saturating_add_signed(self.error_ms.load(Ordering::Relaxed))
    }
}

/// Randomness that follows from a seed.
pub struct SeededRng(Mutex<SmallRng>);

impl SeededRng {
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(SmallRng::seed_from_u64(seed)))
    }
}

impl Rng for SeededRng {
    fn next_u64(&self) -> u64 {
        self.0.lock().expect("nothing panics while it holds the generator").next_u64()
    }
}
