//! The seam where sockets plug in: tokio's in production, simulated ones in the simulation.
//!
//! Knows nothing of gRPC beyond what tonic asks of a connection.

mod coalesce;

use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Fuse, FusedFuture as _, FutureExt as _};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Sleep, sleep};

use self::coalesce::Coalescing;
use crate::keepalive::Keepalive;

pub type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// What a stream of bytes in both directions can do.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// Whoever speaks the protocol says so at once, in so many bytes, and is asked from then on whether he is still there.
const PREFACE_BYTES: usize = 24;

/// A connection in a place on which they have not come for so long ends.
const SILENCE: Duration = Duration::from_secs(10);

/// One connection, whatever carries it, with its place among those that may be open.
pub struct Connection {
    stream: Box<dyn Stream>,
    _place: Option<OwnedSemaphorePermit>,
    /// Until the preface has come, with what has come of it.
    silence: Option<(Pin<Box<Sleep>>, usize)>,
    /// Reads fail once this has completed.
    end: Option<Fuse<BoxFuture<'static, ()>>>,
    pub origin: Origin,
}

/// What is known of the other end of a connection that was accepted.
#[derive(Debug, Clone, Default)]
pub struct Origin {
    pub address: Option<IpAddr>,
    /// The common name of a verified client certificate.
    pub subject: Option<Arc<str>>,
    /// The node that a verified certificate is bound to.
    pub node_id: Option<u64>,
    /// It is plaintext on a port that requires TLS, and is accepted only to be told so.
    pub lacks_tls: bool,
}

impl Connection {
    /// Wraps a stream.
    pub fn new(stream: impl Stream) -> Self {
        Self { stream: Box::new(stream), _place: None, silence: None, end: None, origin: Origin::default() }
    }

    /// Gives the place back when it ends.
    #[must_use]
    pub fn in_place(self, place: OwnedSemaphorePermit) -> Self {
        Self { _place: Some(place), silence: Some((Box::pin(sleep(SILENCE)), 0)), ..self }
    }

    /// Breaks the connection when `end` completes.
    #[must_use]
    pub fn until(self, end: BoxFuture<'static, ()>) -> Self {
        Self { end: Some(end.fuse()), ..self }
    }

    /// For a server of HTTP/2.
    #[must_use]
    pub fn with_keepalive(self, interval: Duration, timeout: Duration) -> Self {
        Self { stream: Box::new(Keepalive::server(self.stream, interval, timeout)), ..self }
    }
}

/// Makes and takes connections. Addresses are `host:port`.
pub trait Net: Send + Sync + 'static {
    /// Listens on an address.
    fn bind<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>>;

    /// Connects to an address. The caller sets the deadline.
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, Connection>;

    /// Connects to the peer port of a node, which under TLS has to prove its id.
    fn connect_to_node<'a>(&'a self, address: &'a str, _node_id: u64) -> NetFuture<'a, Connection> {
        self.connect(address)
    }

    /// How long that may take.
    fn connect_timeout(&self) -> Duration {
        Duration::from_millis(600)
    }
}

/// Takes connections.
pub trait Listener: Send + 'static {
    /// The next connection. An error concerns one connection; the listener goes on.
    fn accept(&mut self) -> NetFuture<'_, Connection>;

    /// Where it really listens, `host:port`: tells the port when port 0 was asked for.
    fn address(&self) -> io::Result<String>;
}

/// TCP by tokio, without Nagle's delay on both sides.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpNet;

impl Net for TcpNet {
    fn bind<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(address).await?) as Box<dyn Listener>) })
    }

    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, Connection> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Connection::new(Coalescing::new(stream)))
        })
    }
}

impl Listener for TcpListener {
    fn accept(&mut self) -> NetFuture<'_, Connection> {
        Box::pin(async move {
            let (stream, from) = TcpListener::accept(self).await?;
            stream.set_nodelay(true)?;
            let origin = Origin { address: Some(from.ip()), ..Origin::default() };
            Ok(Connection { origin, ..Connection::new(Coalescing::new(stream)) })
        })
    }

    fn address(&self) -> io::Result<String> {
        Ok(self.local_addr()?.to_string())
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.end.as_mut().is_some_and(|end| end.is_terminated() || end.poll_unpin(cx).is_ready()) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if let Some((silence, come)) = &mut self.silence {
            *come += buf.filled().len() - before;
            if *come >= PREFACE_BYTES {
                self.silence = None;
            } else if read.is_pending() && silence.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, data)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

impl tonic::transport::server::Connected for Connection {
    type ConnectInfo = Origin;

    fn connect_info(&self) -> Origin {
        self.origin.clone()
    }
}
