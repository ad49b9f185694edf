//! The circuit breaker: after several outages in a row, calls fail at once instead of waiting for their deadlines.
//!
//! Knows nothing of nodes or pauses: it sees how the tries of a call failed, and how the call ended.

use std::error::Error as _;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;
use tonic::{Code, Status};
use uuid::Uuid;

use super::{Client, ClientError, ScopedHold, retry, v1};

const OPEN: &str = "the circuit breaker is open; nothing was sent";

/// The answer of [`CircuitBreaker::reserve`] during an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureMode {
    /// An error: no work starts without quota.
    Closed,
    /// [`Admission::NotGranted`]: work goes on, and limits can be exceeded.
    Open,
}

/// The state of a [`CircuitBreaker`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CircuitState {
    /// Calls are sent.
    Closed,
    /// Calls fail at once.
    Open,
    /// The next call is sent, as a probe.
    HalfOpen,
}

/// Leave to go ahead, with quota or without.
#[derive(Debug)]
#[must_use = "it may not have been granted"]
pub enum Admission {
    /// The ledger has granted it.
    Granted(v1::ReserveResponse),
    /// The breaker failed open: there is no hold to commit or release.
    NotGranted {
        /// With [`ClientError::Unknown`] the ledger may have a hold after all, until its time to live ends.
        outage: ClientError,
    },
}

/// The [`Admission`] of [`CircuitBreaker::hold`].
#[derive(Debug)]
#[must_use = "it may not have been granted"]
pub enum HoldAdmission {
    /// The ledger has granted it.
    Granted(ScopedHold),
    /// The breaker failed open: there is no hold to commit or release.
    NotGranted {
        /// With [`ClientError::Unknown`], a hold without a `key` is released in the background.
        outage: ClientError,
    },
}

/// Guards the calls that are made through it. Clones share the circuit.
///
/// Only unavailability counts: never a rejection, backpressure, a refused token or a failed TLS handshake. Renew, commit
/// and release with the [`Client`] itself, so that an open circuit costs no hold.
///
/// ```no_run
/// # mod quorate { pub use quorate_client as client; }
/// use quorate::client::{Admission, CircuitBreaker, Client, ClientError, FailureMode, new_request_id, v1};
///
/// # async fn admit(client: Client, request: v1::ReserveRequest) -> Result<(), ClientError> {
/// let breaker = CircuitBreaker::new(&client, FailureMode::Open);
/// match breaker.reserve(new_request_id(), request).await? {
///     Admission::Granted(grant) => println!("hold {}", grant.hold_id),
///     Admission::NotGranted { outage } => eprintln!("going on without quota: {outage}"),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct CircuitBreaker {
    client: Client,
    mode: FailureMode,
    threshold: u32,
    cooldown: Duration,
    circuit: Arc<Mutex<Circuit>>,
}

#[derive(Debug)]
struct Circuit {
    /// In a row.
    outages: u32,
    /// The start of the cooldown. A time instead of a flag, so that a cancelled probe cannot keep the circuit open.
    since: Instant,
}

impl CircuitBreaker {
    /// A breaker that opens after 5 outages in a row, and then lets one call through every 5 s.
    pub fn new(client: &Client, mode: FailureMode) -> Self {
        let circuit = Arc::new(Mutex::new(Circuit { outages: 0, since: Instant::now() }));
        Self { client: client.clone(), mode, threshold: 5, cooldown: Duration::from_secs(5), circuit }
    }

    /// Opens after `threshold` outages in a row, and then lets one call through every `cooldown`.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when either is zero.
    pub fn with_limits(self, threshold: u32, cooldown: Duration) -> Result<Self, ClientError> {
        if threshold == 0 || cooldown.is_zero() {
            let what = if threshold == 0 { "threshold" } else { "cooldown" }.to_owned();
            return Err(ClientError::Invalid {
                what,
                text: "0".to_owned(),
                problem: "it must be positive".to_owned(),
            });
        }
        Ok(Self { threshold, cooldown, ..self })
    }

    /// The state now.
    pub fn state(&self) -> CircuitState {
        self.state_of(&lock(&self.circuit))
    }

    /// Reserves, and answers an outage as the [`FailureMode`] says.
    ///
    /// # Errors
    ///
    /// As [`Client::reserve`]; failing closed, [`ClientError::Unavailable`] at once while the circuit is open.
    /// [`ClientError::Invalid`] with `wait_ms`, since a place in the queue is no admission.
    pub async fn reserve(
        &self,
        request_id: Uuid,
        message: v1::ReserveRequest,
    ) -> Result<Admission, ClientError> {
        refuse_waiting(&message)?;
        let send = move |client: Client| Box::pin(async move { client.reserve(request_id, message).await });
        match self.guard(send).await {
            (Err(outage), true) if self.mode == FailureMode::Open => Ok(Admission::NotGranted { outage }),
            (result, _) => result.map(Admission::Granted),
        }
    }

    /// As [`CircuitBreaker::reserve`], for [`Client::hold`]. An open circuit does not delay its background work.
    ///
    /// # Errors
    ///
    /// Those of both.
    pub async fn hold(&self, message: v1::ReserveRequest) -> Result<HoldAdmission, ClientError> {
        refuse_waiting(&message)?;
        match self.guard(move |client| Box::pin(async move { client.hold(message).await })).await {
            (Err(outage), true) if self.mode == FailureMode::Open => Ok(HoldAdmission::NotGranted { outage }),
            (result, _) => result.map(HoldAdmission::Granted),
        }
    }

    /// Guards any one call, which `send` makes with the client that it is given. It never fails open.
    ///
    /// # Errors
    ///
    /// Those of the call; [`ClientError::Unavailable`] at once while the circuit is open.
    pub async fn call<T, F>(&self, send: impl FnOnce(Client) -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        self.guard(send).await.0
    }

    /// The result, and whether it is an outage.
    async fn guard<T, F>(&self, send: impl FnOnce(Client) -> F) -> (Result<T, ClientError>, bool)
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        if !self.admit() {
            return (Err(ClientError::Unavailable { last: OPEN.to_owned() }), true);
        }
        let tries = Arc::new(Mutex::new(Tries::default()));
        let result = send(Client { tries: Some(Arc::clone(&tries)), ..self.client.clone() }).await;
        let is_outage = match &result {
            Ok(_) | Err(ClientError::Rejected { .. }) => Some(false),
            Err(ClientError::Unavailable { .. } | ClientError::Unknown { .. }) => lock(&tries).show_outage(),
            Err(ClientError::Invalid { .. }) => None,
        };
        if let Some(is_outage) = is_outage {
            let mut circuit = lock(&self.circuit);
            circuit.outages = if is_outage { circuit.outages.saturating_add(1) } else { 0 };
            circuit.since = Instant::now();
        }
        (result, is_outage == Some(true))
    }

    fn admit(&self) -> bool {
        let mut circuit = lock(&self.circuit);
        let state = self.state_of(&circuit);
        if state == CircuitState::HalfOpen {
            circuit.since = Instant::now();
        }
        state != CircuitState::Open
    }

    fn state_of(&self, circuit: &Circuit) -> CircuitState {
        if circuit.outages < self.threshold {
            CircuitState::Closed
        } else if circuit.since.elapsed() < self.cooldown {
            CircuitState::Open
        } else {
            CircuitState::HalfOpen
        }
    }
}

fn refuse_waiting(message: &v1::ReserveRequest) -> Result<(), ClientError> {
    let Some(wait_ms) = message.wait_ms else { return Ok(()) };
    Err(ClientError::Invalid {
        what: "wait_ms".to_owned(),
        text: wait_ms.to_string(),
        problem: "reserve through CircuitBreaker::call, then use Client::wait_for_grant".to_owned(),
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("nothing panics while it holds the breaker")
}

/// The failed tries of one call. Its error alone does not tell an outage from backpressure.
#[derive(Debug, Default)]
pub(super) struct Tries {
    any: bool,
    /// A node refused the call, or was busy with others.
    met_live_node: bool,
    failed_at_tls: bool,
    /// A node said itself that the cluster is unavailable.
    was_confirmed: bool,
}

impl Tries {
    /// `None` for a call that was never tried: it says nothing of the cluster.
    fn show_outage(&self) -> Option<bool> {
        // A node that is down must not make a wrong certificate look like an outage.
        let is_misconfigured = self.failed_at_tls && !self.was_confirmed;
        self.any.then_some(!self.met_live_node && !is_misconfigured)
    }
}

impl Client {
    /// A client for one call at a time, which can tell [`Self::met_outage`].
    #[doc(hidden)]
    pub fn noting_tries(&self) -> Self {
        Self { tries: Some(Arc::default()), ..self.clone() }
    }

    /// Whether the failed tries of the last call show an outage; `None` if none failed.
    #[doc(hidden)]
    pub fn met_outage(&self) -> Option<bool> {
        lock(self.tries.as_ref()?).show_outage()
    }

    /// Begins a call. A method may make several, and its error is that of the last.
    pub(super) fn forget_tries(&self) {
        if let Some(tries) = &self.tries {
            *lock(tries) = Tries::default();
        }
    }

    pub(super) fn note_failed_try(&self, status: &Status, is_backpressure: bool) {
        let Some(tries) = &self.tries else { return };
        let (said, mut tries) = (retry::words(status), lock(tries));
        // The transport keeps only the text of a TLS error. TLS 1.3 refuses a client certificate after the handshake.
        let is_of_transport = status.source().is_some();
        let is_refused_certificate = is_of_transport && said.contains("received fatal alert");
        tries.any = true;
        tries.met_live_node |=
            is_backpressure || is_refused_certificate || !retry::may_go_better_elsewhere(status);
        tries.failed_at_tls |= is_of_transport && said.contains("TLS handshake");
        tries.was_confirmed |= !is_of_transport && status.code() == Code::Unavailable;
    }
}

#[cfg(test)]
mod tests;
