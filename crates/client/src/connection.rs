//! The connections of a client to one address.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use quorate_base::keepalive::{Keepalive, NO_TIMEOUT};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tower::ServiceExt as _;

use super::ClientError;
use super::tls::Tls;

/// How much a rejection may take of the headers it travels in. Nodes keep it far smaller.
const HEADER_BYTES: u32 = 64 << 10;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A connection that lost its peer without a word is found out within these two together, even
/// while nothing is asked over it.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(1);

/// How much of a watch may lie here unread.
const WATCH_BYTES: u32 = 1 << 20;

/// The largest window of HTTP/2. Each stream has a small window of its own. The connection gets this one, because h2
/// ends a connection once its unread small frames cost half of its window.
const MOST_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// Connections are kept at least so long, however many calls fail on them.
const SHORTEST_LIFE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) enum Connection {
    /// Connects at first use: a channel needs a running runtime, a `Client` does not.
    Lazy(Box<Lazy>),
    Made(Channel),
}

#[derive(Debug)]
pub(super) struct Lazy {
    settings: Endpoint,
    tls: Option<Tls>,
    /// Whether the host is a name, which may come to lead elsewhere.
    is_named: bool,
    channels: Mutex<Channels>,
    /// Whether there ever was a connection.
    is_reached: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct Channels {
    calls: Option<Channel>,
    watches: Option<Channel>,
    closed_at: Option<Instant>,
}

impl Lazy {
    fn channels(&self) -> MutexGuard<'_, Channels> {
        self.channels.lock().expect("nothing panics while it holds the channels")
    }
}

impl Connection {
    pub(super) fn to(address: &str, tls: Option<Tls>) -> Result<Self, ClientError> {
        Ok(Self::Lazy(Box::new(Lazy {
            settings: channel_settings(address)?,
            tls,
            is_named: address.parse::<SocketAddr>().is_err(),
            channels: Mutex::default(),
            is_reached: Arc::default(),
        })))
    }

    /// It connects by itself, again after each loss, and resolves the name each time.
    pub(super) fn channel(&self) -> Channel {
        match self {
            Self::Lazy(lazy) => {
                lazy.channels().calls.get_or_insert_with(|| connect(&lazy.settings, lazy)).clone()
            }
            Self::Made(channel) => channel.clone(),
        }
    }

    /// Watches have a connection of their own, so that one which is not read delays no call.
    pub(super) fn channel_for_watches(&self) -> Channel {
        match self {
            Self::Lazy(lazy) => {
                let connect =
                    || connect(&lazy.settings.clone().initial_stream_window_size(WATCH_BYTES), lazy);
                lazy.channels().watches.get_or_insert_with(connect).clone()
            }
            Self::Made(channel) => channel.clone(),
        }
    }

    /// Whether the node can have received anything: until there is a connection, nothing is sent.
    pub(super) fn is_reached(&self) -> bool {
        match self {
            Self::Lazy(lazy) => lazy.is_reached.load(Ordering::SeqCst),
            Self::Made(_) => true,
        }
    }

    /// The next call connects anew. Calls in flight go on.
    pub(super) fn close(&self) {
        if let Self::Lazy(lazy) = self {
            *lazy.channels() = Channels { closed_at: Some(Instant::now()), ..Channels::default() };
        }
    }

    /// After a failure. A connection to a node that answers in vain, such as a removed one, never breaks by itself,
    /// so its name would not be resolved again.
    pub(super) fn resolve_again(&self) {
        let is_old = |lazy: &Lazy| lazy.channels().closed_at.is_none_or(|at| at.elapsed() >= SHORTEST_LIFE);
        if matches!(self, Self::Lazy(lazy) if lazy.is_named && is_old(lazy)) {
            self.close();
        }
    }
}

/// A channel that connects at its first call, and notes when it has.
fn connect(settings: &Endpoint, lazy: &Lazy) -> Channel {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    let is_reached = Arc::clone(&lazy.is_reached);
    // The connector says in time that there is no connection. If anybody else did, it would not be clear from that.
    let settings = settings.clone().connect_timeout(CONNECT_TIMEOUT * 10).keep_alive_timeout(NO_TIMEOUT);
    match lazy.tls.clone() {
        #[cfg(not(feature = "tls"))]
        Some(never) => match never {},
        #[cfg(feature = "tls")]
        Some(tls) => connect_with_tls(settings, connector, tls, is_reached),
        None => settings.connect_with_connector_lazy(connector.map_response(
            move |connection: TokioIo<TcpStream>| {
                is_reached.store(true, Ordering::SeqCst);
                kept_alive(connection.into_inner())
            },
        )),
    }
}

fn kept_alive<S: AsyncRead + AsyncWrite + Unpin>(stream: S) -> TokioIo<Keepalive<S>> {
    TokioIo::new(Keepalive::client(stream, KEEPALIVE_INTERVAL, KEEPALIVE_TIMEOUT))
}

#[cfg(feature = "tls")]
fn connect_with_tls(
    settings: Endpoint,
    connector: HttpConnector,
    tls: Tls,
    is_reached: Arc<AtomicBool>,
) -> Channel {
    let authority = settings.uri().authority().expect("it has a host").clone();
    let origin = format!("https://{authority}").parse().expect("only the scheme differs");
    settings.origin(origin).connect_with_connector_lazy(tower::service_fn(move |uri| {
        let (connector, tls, authority, is_reached) =
            (connector.clone(), tls.clone(), authority.clone(), Arc::clone(&is_reached));
        async move {
            let stream = connector.oneshot(uri).await?.into_inner();
            let stream =
                tokio::time::timeout(CONNECT_TIMEOUT * 3, tls.handshake(authority.host(), stream)).await??;
            is_reached.store(true, Ordering::SeqCst);
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(kept_alive(stream))
        }
    }))
}

/// An endpoint without `http://` and a trailing slash, as members name each other.
pub(super) fn bare(endpoint: &str) -> &str {
    let address = endpoint.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("http"));
    let address = address.map_or(endpoint, |(_, address)| address);
    address.strip_suffix('/').unwrap_or(address)
}

/// How a client connects to the node at `address` (`host:port`, or `http://host:port/`).
///
/// # Errors
///
/// [`ClientError::Invalid`] when the address is not `host:port`.
pub fn channel_settings(address: &str) -> Result<Endpoint, ClientError> {
    let form = "write host:port, for example 127.0.0.1:7101 or [::1]:7101";
    let address = bare(address);
    if let Some((scheme, _)) = address.split_once("://") {
        let is_tls = scheme.eq_ignore_ascii_case("https");
        let problem = if is_tls {
            "this connection cannot use TLS"
        } else {
            "the only schemes are http:// and https://"
        };
        return Err(invalid(address, &format!("{problem}: {form}")));
    }
    let Some((host, port)) = address.rsplit_once(':') else {
        return Err(invalid(address, &format!("the port is missing: {form}")));
    };
    if host.is_empty() {
        return Err(invalid(address, &format!("the host is missing: {form}")));
    }
    if !port.parse::<u16>().is_ok_and(|port| port > 0) {
        return Err(invalid(address, &format!("{port:?} is not a port from 1 to 65535: {form}")));
    }
    // With a user name, a path or a bare IPv6 address this would still be a URI, and another one
    // than meant.
    let bracketed = host.starts_with('[') && host.ends_with(']');
    if host.contains(['/', '@', '?', '#', ' ']) || (host.contains(':') && !bracketed) {
        return Err(invalid(address, &format!("{host:?} is not a host: {form}")));
    }
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| invalid(address, &format!("{error}: {form}")))?;
    Ok(endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_max_header_list_size(HEADER_BYTES)
        .initial_connection_window_size(MOST_WINDOW_BYTES)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

pub(super) fn invalid(text: &str, problem: &str) -> ClientError {
    ClientError::Invalid { what: "endpoint".to_owned(), text: text.to_owned(), problem: problem.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_host_and_a_port() {
        for good in
            ["127.0.0.1:7101", "localhost:1", "HTTP://localhost:1/", "[::1]:7101", "node-1.example.org:65535"]
        {
            assert!(channel_settings(good).is_ok(), "{good}");
        }
    }

    #[test]
    fn a_malformed_endpoint_is_refused_with_what_is_wrong() {
        let cases = [
            ("localhost", "the port is missing"),
            (":7101", "the host is missing"),
            ("localhost:0", "not a port"),
            ("localhost:99999", "not a port"),
            ("localhost:x", "not a port"),
            ("https://localhost:7101", "TLS"),
            ("tcp://localhost:7101", "scheme"),
            ("http://localhost/", "the port is missing"),
            ("::1:7101", "not a host"),
            ("me@localhost:7101", "not a host"),
            ("a/b:7101", "not a host"),
        ];
        for (bad, problem) in cases {
            let message = channel_settings(bad).expect_err(bad).to_string();
            assert!(message.contains(problem) && message.contains("host:port"), "{message}");
        }
    }
}
