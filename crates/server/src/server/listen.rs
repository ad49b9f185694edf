//! Servers and where their connections come from.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, TryStreamExt as _, stream};
use quorate_base::keepalive::NO_TIMEOUT;
use quorate_base::net::{Connection, Listener};
use quorate_config::tls::{Port, Tls};
use quorate_engine::raft::peers::KEEPALIVE;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};
use tonic::transport::Server;

/// Most calls under way on one connection.
const MAX_STREAMS: u32 = 4_096;

/// Most calls on one connection that were cancelled before this node came to read them, as those that time out while
/// it is paused. One more is taken for a rapid-reset attack and ends the connection; the default is 20.
const MAX_UNREAD_RESETS: usize = 4 * MAX_STREAMS as usize;

/// Of one call, with its token. The default is 16 KiB.
const MAX_HEADER_BYTES: u32 = 64 << 10;

/// How long to wait after a connection could not be taken (too many open files, say).
const PAUSE: Duration = Duration::from_millis(50);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// After so long a silence another node is asked whether it is still there…
pub(super) const SILENT_PEER: Duration = KEEPALIVE.saturating_mul(4);

/// … and a client. There may be thousands, and to ask one takes about as long as to grant a reservation.
pub(super) const SILENT_CLIENT: Duration = Duration::from_secs(10);

/// h2 ends a connection once its unread small frames cost half of the connection's window, at up to 256 bytes each. So a
/// stream's window is much smaller, and flow control stops a fast client first. A full stream of 50-byte commands costs
/// 2 MiB.
const STREAM_WINDOW_BYTES: u32 = 512 << 10;
const CONNECTION_WINDOW_BYTES: u32 = 64 << 20;

/// A new connection has so long for its handshake and its request, however many others wait for its place.
const GRACE: Duration = Duration::from_millis(500);

/// The limit on the connections of a port.
#[derive(Clone)]
pub(super) struct Places {
    count: usize,
    free: Arc<Semaphore>,
    /// Notified repeatedly while a connection waits for a place.
    wanted: Arc<Notify>,
}

impl Places {
    pub(super) fn new(count: usize) -> Self {
        Self { count, free: Arc::new(Semaphore::new(count)), wanted: Arc::default() }
    }

    /// Completes when a connection that opens now should give its place to one that waits.
    pub(super) async fn until_wanted(&self) {
        let opened = Instant::now();
        while opened.elapsed() < GRACE {
            self.wanted.notified().await;
        }
    }

    async fn take(&self) -> Option<OwnedSemaphorePermit> {
        loop {
            match timeout(PAUSE, Arc::clone(&self.free).acquire_owned()).await {
                Ok(place) => return place.ok(),
                Err(_) => self.wanted.notify_waiters(),
            }
        }
    }
}

pub(super) fn server_for_clients() -> Server {
    server(SILENT_CLIENT)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
}

/// A server with limits on streams and headers, and with keepalive. Its connections must be [`kept_alive`].
pub(super) fn server(silence: Duration) -> Server {
    Server::builder()
        .max_concurrent_streams(Some(MAX_STREAMS))
        .http2_max_header_list_size(MAX_HEADER_BYTES)
        .http2_max_pending_accept_reset_streams(Some(MAX_UNREAD_RESETS))
        .http2_keepalive_interval(Some(silence))
        .http2_keepalive_timeout(Some(NO_TIMEOUT))
}

pub(super) fn kept_alive(
    incoming: impl Stream<Item = io::Result<Connection>>,
    silence: Duration,
) -> impl Stream<Item = io::Result<Connection>> {
    incoming.map_ok(move |connection| connection.with_keepalive(silence, KEEPALIVE * 4))
}

/// Files that a node keeps for itself: those of its stores and snapshots, and connections to other nodes. A store
/// that cannot open one ends the process.
const OWN_FILES: u64 = 1_024;

/// How many connections clients may have, so that there are files left for the node; all that the system allows are
/// made use of, which is more than a process has at first.
pub(super) fn most_connections() -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        let raised = Rlimit { current: limit.maximum, ..limit };
        match setrlimit(Resource::Nofile, raised) {
            Ok(()) => limit = raised,
            Err(error) => tracing::warn!(%error, "this process may not have more files open"),
        }
    }
    let most = limit.current.map(|files| files.saturating_sub(OWN_FILES).max(files / 2));
    most.and_then(|most| usize::try_from(most).ok()).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS)
}

/// The connections of a listener, for as long as it lives: never more than so many at a time. Others wait.
pub(super) fn incoming(
    listener: Box<dyn Listener>,
    places: Places,
    tls: Option<(Arc<Tls>, Port)>,
) -> impl Stream<Item = io::Result<Connection>> + use<> {
    let (accepted, most) = (accepted(listener, places.clone()), places.count);
    let Some((tls, port)) = tls else {
        return accepted.map(|(connection, place)| Ok(connection.in_place(place))).left_stream();
    };
    let handshake = move |(connection, place): (Connection, _)| {
        let (tls, places, from) = (Arc::clone(&tls), places.clone(), connection.origin.address);
        async move {
            let done = tokio::select! {
                biased;
                done = timeout(HANDSHAKE_TIMEOUT, tls.accept(port, connection)) => {
                    done.unwrap_or_else(|late| Err(late.into()))
                }
                () = places.until_wanted() => Err(io::Error::other("another connection needs its place")),
            };
            let done =
                done.inspect_err(|error| tracing::debug!(%error, ?from, ?port, "a TLS handshake failed"));
            Some(Ok(done.ok()?.in_place(place)))
        }
    };
    // A slow client holds up no other. One more than there are places, so that a waiting connection is noticed.
    accepted.map(handshake).buffer_unordered(most + 1).filter_map(std::future::ready).right_stream()
}

fn accepted(
    listener: Box<dyn Listener>,
    places: Places,
) -> impl Stream<Item = (Connection, OwnedSemaphorePermit)> {
    stream::unfold((listener, places, false), move |(mut listener, places, was_full)| async move {
        let connection = loop {
            match listener.accept().await {
                Ok(connection) => break connection,
                Err(error) => {
                    tracing::warn!(%error, "cannot take a connection");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        };
        let is_full = places.free.available_permits() == 0;
        if is_full && !was_full {
            tracing::warn!(
                most = places.count,
                "there are as many connections as there can be: others wait until one ends"
            );
        }
        let place = places.take().await?;
        Some(((connection, place), (listener, places, is_full)))
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use quorate_base::net::{Net as _, TcpNet};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn there_are_never_more_connections_than_places() {
        let listener = TcpNet.bind("127.0.0.1:0").await.expect("a port");
        let address = listener.address().expect("its address");
        let mut connections = Box::pin(incoming(listener, Places::new(1), None));
        let _clients = [TcpNet.connect(&address).await, TcpNet.connect(&address).await];
        let first = connections.next().await.expect("it listens").expect("a connection");
        assert!(connections.next().now_or_never().is_none(), "there is no place for another");
        drop(first);
        connections.next().await.expect("it listens").expect("the other has its place now");
    }

    #[tokio::test(start_paused = true)]
    async fn who_says_nothing_does_not_keep_a_place() {
        let listener = TcpNet.bind("127.0.0.1:0").await.expect("a port");
        let address = listener.address().expect("its address");
        let mut connections = Box::pin(incoming(listener, Places::new(1), None));
        let mut client = TcpNet.connect(&address).await.expect("a connection");
        client.write_all(b"P").await.expect("a part of the preface");
        let mut silent = connections.next().await.expect("it listens").expect("a connection");
        assert_eq!(silent.read_u8().await.expect("what has come"), b'P');
        let ended = silent.read_u8().await.expect_err("nothing more comes");
        assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
    }
}
