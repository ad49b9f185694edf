//! The sockets of `quorate dev`. Its clients wait in the listen backlog until the cluster is formed and upgraded.

use std::collections::BTreeMap;
use std::io;
use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Mutex;

use quorate_base::net::{Connection, Listener, Net, TcpNet};
use tokio::sync::watch;

type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// TCP, with listeners that are bound already.
pub struct PreboundNet {
    /// By address: the public listener, and the one that takes its place during start-up.
    pub listeners: Mutex<BTreeMap<String, (TcpListener, Option<TcpListener>)>>,
    pub is_ready: watch::Sender<bool>,
}

impl Net for PreboundNet {
    fn bind<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        let Some((public, startup)) =
            self.listeners.lock().expect("a panic ends the process").remove(address)
        else {
            return TcpNet.bind(address);
        };
        Box::pin(async move {
            Ok(Box::new(GatedListener {
                public: tokio::net::TcpListener::from_std(public)?,
                startup: startup.map(tokio::net::TcpListener::from_std).transpose()?,
                is_ready: self.is_ready.subscribe(),
            }) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, Connection> {
        TcpNet.connect(address)
    }
}

struct GatedListener {
    public: tokio::net::TcpListener,
    startup: Option<tokio::net::TcpListener>,
    is_ready: watch::Receiver<bool>,
}

impl Listener for GatedListener {
    fn accept(&mut self) -> NetFuture<'_, Connection> {
        Box::pin(async move {
            tokio::select! {
                Some(connection) = async { Some(Listener::accept(self.startup.as_mut()?).await) } => return connection,
                () = async { drop(self.is_ready.wait_for(|is_ready| *is_ready).await) } => {}
            }
            self.startup = None;
            Listener::accept(&mut self.public).await
        })
    }

    fn address(&self) -> io::Result<String> {
        self.public.address()
    }
}
