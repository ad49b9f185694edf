//! The HTTP port: its connections, and their limits.

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_base::net::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep};

use super::listen::Places;
use crate::api::http::{Api, Parts};

/// The request line and the headers together.
const MAX_HEAD_BYTES: usize = 64 << 10;

/// For the head of a request, and so for a connection that is idle.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// A client that takes nothing of a response for so long loses its connection.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Made for the first request: until then the routes take no memory.
type LazyApi = LazyLock<Api, Box<dyn FnOnce() -> Api + Send>>;

/// Serves until `stopping` changes, and then until the requests under way are answered.
pub(super) async fn serve(
    incoming: impl Stream<Item = io::Result<Connection>>,
    places: Places,
    parts: Parts,
    mut stopping: watch::Receiver<()>,
) {
    let api: Arc<LazyApi> = Arc::new(LazyLock::new(Box::new(|| Api::new(parts))));
    let mut incoming = Box::pin(incoming);
    let mut open = JoinSet::new();
    let unchanged = stopping.clone();
    loop {
        tokio::select! {
            Some(Ok(connection)) = incoming.next() => {
                open.spawn(answer(connection, Arc::clone(&api), places.clone(), unchanged.clone()));
            }
            Some(_) = open.join_next() => {}
            _ = stopping.changed() => break,
        }
    }
    drop(incoming);
    open.join_all().await;
}

/// Ends after its current request if another connection waits for a place, so that idle clients cannot shut out a probe.
async fn answer(
    connection: Connection,
    api: Arc<LazyApi>,
    places: Places,
    mut stopping: watch::Receiver<()>,
) {
    let (origin, has_request) = (connection.origin.clone(), AtomicBool::new(false));
    let service = service_fn(|mut request: hyper::Request<hyper::body::Incoming>| {
        has_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(origin.clone());
        let api = Arc::clone(&api);
        async move { Ok::<_, Infallible>(api.answer(request.map(axum::body::Body::new)).await) }
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_header_size(MAX_HEAD_BYTES)
        .max_buf_size(2 * MAX_HEAD_BYTES)
        .serve_connection(TokioIo::new(WriteTimeout { stream: connection, stalled: None }), service)
        .with_upgrades();
    let mut serving = pin!(serving);
    let ended = tokio::select! {
        biased;
        ended = serving.as_mut() => ended,
        () = places.until_wanted() => {
            // A graceful shutdown would wait for the rest of a first request that never comes.
            if !has_request.load(Ordering::Relaxed) {
                return;
            }
            serving.as_mut().graceful_shutdown();
            serving.await
        }
        _ = stopping.changed() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "an HTTP connection ended");
    }
}

/// Fails a write that makes no progress.
struct WriteTimeout<S> {
    stream: S,
    stalled: Option<Pin<Box<Sleep>>>,
}

impl<S> WriteTimeout<S> {
    fn watch<T>(&mut self, cx: &mut Context<'_>, poll: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if poll.is_ready() {
            self.stalled = None;
            return poll;
        }
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(sleep(WRITE_TIMEOUT)));
        stalled.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let poll = Pin::new(&mut self.stream).poll_write(cx, data);
        self.watch(cx, poll)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.stream).poll_flush(cx);
        self.watch(cx, poll)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let poll = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.watch(cx, poll)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_is_served_and_one_that_stops_is_cut_off() {
        let (stream, mut client) = tokio::io::duplex(1);
        let mut server = WriteTimeout { stream, stalled: None };
        let slowly = async {
            for _ in 0..4 {
                sleep(WRITE_TIMEOUT / 2).await;
                client.read_u8().await?;
            }
            Ok(())
        };
        tokio::try_join!(server.write_all(b"slow"), slowly).expect("it is read");
        let stalled = server.write_all(b"never").await.expect_err("nobody reads");
        assert_eq!(stalled.kind(), io::ErrorKind::TimedOut);
    }
}
