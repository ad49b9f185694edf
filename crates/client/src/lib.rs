//! A typed client of the cluster: one method per RPC, on whichever node answers.
//!
//! It knows the public protocol, which failures can be tried again elsewhere, and for how long.
//! It knows nothing of leaders (every node takes every call and forwards what it cannot decide),
//! of the rules of the ledger, or of how an answer is shown to a person.
//!
//! A command carries a `request_id` made before the first try and kept through all of them, so a
//! repeat returns the first outcome instead of taking effect again. To repeat it later or from another process,
//! set the `key` of its message: an idempotency key of your own.
//!
//! It is pure Rust unless the feature `tls` is on. Start with [`Client`]; `retry.rs` has the failover loop.

#![forbid(unsafe_code)]
#![warn(missing_docs, unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod bearer;
mod breaker;
mod cluster_time;
mod coalesce;
mod connection;
mod credentials;
mod discovery;
mod error;
mod hold;
mod identity;
mod limiter;
mod metadata;
mod methods;
mod nodes;
mod read;
mod retry;
#[cfg_attr(not(feature = "tls"), path = "no_tls.rs")]
mod tls;
mod version;
mod window;

use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

/// The messages that the methods take and return.
pub use quorate_proto::v1;
use tonic::transport::Channel;

pub use self::breaker::{Admission, CircuitBreaker, CircuitState, FailureMode, HoldAdmission};
use self::cluster_time::ClusterTime;
pub use self::connection::channel_settings;
pub use self::credentials::Credentials;
pub use self::error::{ClientError, code_name, rejection_of};
pub use self::hold::{Lease, LeaseEvent, ScopedHold, WaitOutcome, granted_lines};
pub use self::identity::{
    new_request_id, number_commands, numbered_request_id, request_id_of, request_time_ms,
};
pub use self::limiter::{Limiter, LimiterOptions};
use self::metadata::Header;
pub use self::methods::{Backup, Rollout, Submission, Watcher};
use self::nodes::Nodes;
pub use self::read::Read;
use self::retry::Jitter;
use self::version::ClusterVersion;
use self::window::Window;

/// The most that one reply may weigh.
pub const DECODE_LIMIT_BYTES: usize = 16 * 1024 * 1024;

pub use v1::{ACTOR_KEY, REASON_KEY};

/// How a client behaves.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// Who asks; recorded in the event of every command. Printable text of at most 255 bytes.
    pub actor: Option<String>,
    /// Why; recorded as well. Printable text of at most 256 characters.
    pub reason: Option<String>,
    /// How long one call may take with all its tries.
    pub timeout: Duration,
    /// How long one node may take before the next is asked. It does not bound reports and reads of the past.
    pub try_timeout: Duration,
    /// Makes the jitter of the pauses repeatable; random when absent.
    pub seed: Option<u64>,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            actor: None,
            reason: None,
            timeout: Duration::from_secs(10),
            try_timeout: Duration::from_secs(3),
            seed: None,
        }
    }
}

/// A client of one cluster. Clones share connections and the choice of node.
///
/// When they ask for more than the cluster can do, calls with commands wait here and not at the nodes. One for which no
/// place comes free in three quarters of the time that it has left gives up, as it would at its deadline.
#[derive(Debug, Clone)]
pub struct Client {
    inner: Arc<Inner>,
    read: Read,
    /// Whether it may fall back on members that it was not given.
    discovers: bool,
    coalesces: bool,
    /// Whether one try may take all the time of a call.
    is_long_running: bool,
    bearer: Option<bearer::Bearer>,
    /// Set for a call through a [`CircuitBreaker`].
    tries: Option<Arc<Mutex<breaker::Tries>>>,
}

#[derive(Debug)]
struct Inner {
    nodes: Nodes,
    /// Starts the task that learns the members.
    discovery: Once,
    actor: Option<Header>,
    reason: Option<Header>,
    timeout: Duration,
    try_timeout: Duration,
    jitter: Jitter,
    window: Window,
    coalescer: Arc<coalesce::Coalescer>,
    time: ClusterTime,
    version: ClusterVersion,
    /// Each background task of a [`ScopedHold`] has a receiver.
    background: tokio::sync::watch::Sender<()>,
}

impl Client {
    /// A client of the nodes at `endpoints` (`host:port`, or a URL), any of which it may talk to. Connects
    /// when it is first used, not here. When they fail it falls back on the other members: see
    /// [`Client::without_discovery`].
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when an endpoint or the actor is not well formed.
    pub fn new(endpoints: &[String], options: ClientOptions) -> Result<Self, ClientError> {
        Self::with_credentials(endpoints, options, &Credentials::default())
    }

    /// As [`Client::new`], for a cluster with TLS or authentication.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] also when the token or a certificate is not well formed.
    pub fn with_credentials(
        endpoints: &[String],
        options: ClientOptions,
        credentials: &Credentials,
    ) -> Result<Self, ClientError> {
        let tls = credentials.use_tls(endpoints).then(|| tls::Tls::new(credentials)).transpose()?;
        let client = Self::over(Nodes::new(endpoints, tls)?, options)?;
        match (&credentials.token, &credentials.token_file) {
            (Some(_), Some(_)) => Err(credentials::invalid("token", "give it or a token file, not both")),
            (Some(token), None) => client.with_token(token),
            (None, Some(path)) => client.with_token_file(path),
            (None, None) => Ok(client),
        }
    }

    /// A client over channels that the caller made, each with the name to show for its node: for
    /// sockets that are not the operating system's. See [`channel_settings`]. It discovers no other members.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when there is no channel or the actor is not well formed.
    pub fn from_channels(
        channels: Vec<(String, Channel)>,
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        Ok(Self::over(Nodes::from_channels(channels)?, options)?.without_discovery())
    }

    fn over(nodes: Nodes, options: ClientOptions) -> Result<Self, ClientError> {
        let value =
            |what, keys, text: Option<&str>| text.map(|text| Header::new(what, keys, text)).transpose();
        let actor = value("actor", (ACTOR_KEY, v1::ACTOR_BIN_KEY), options.actor.as_deref())?;
        let reason = value("reason", (REASON_KEY, v1::REASON_BIN_KEY), options.reason.as_deref())?;
        #[allow(clippy::disallowed_methods)] // Unless a simulation gives a seed.
        let jitter = Jitter::new(options.seed.unwrap_or_else(rand::random));
        let ClientOptions { timeout, try_timeout, .. } = options;
        let inner = Arc::new(Inner {
            nodes,
            discovery: Once::new(),
            actor,
            reason,
            timeout,
            try_timeout,
            jitter,
            window: Window::new(try_timeout),
            coalescer: Arc::default(),
            time: ClusterTime::default(),
            version: ClusterVersion::default(),
            background: tokio::sync::watch::Sender::new(()),
        });
        Ok(Self {
            inner,
            read: Read::default(),
            discovers: true,
            coalesces: true,
            is_long_running: false,
            bearer: None,
            tries: None,
        })
    }

    /// The node that answered last, and that the next call asks first.
    pub fn endpoint(&self) -> &str {
        let nodes = &self.inner.nodes;
        nodes.address(if self.discovers { nodes.current() } else { nodes.current_given() })
    }
}
