//! A hold that is released when it is dropped, and the background tasks that finish what its caller cannot.

use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;

use crate::v1::rejection::{HoldClosed, Reason};
use crate::{Client, ClientError, Lease, WaitOutcome, v1};

/// The cluster remembers a request id for no longer.
const REQUEST_ID_WINDOW: Duration = Duration::from_secs(3_600);
const PAUSE: Duration = Duration::from_secs(1);
const DRAIN: Duration = Duration::from_secs(5);

/// A granted hold. Dropping it releases it in the background, unless it was or may have been committed, or has a `key`.
///
/// ```no_run
/// # use quorate_client::{Client, ClientError, v1};
/// # async fn example(client: Client, request: v1::ReserveRequest) -> Result<(), ClientError> {
/// let mut hold = client.hold(v1::ReserveRequest { ttl_ms: Some(60_000), ..request }).await?;
/// hold.commit(v1::CommitRequest::default()).await?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "dropping it releases the hold"]
pub struct ScopedHold {
    client: Client,
    /// It may be dropped outside of the runtime.
    runtime: Handle,
    request: Box<v1::ReserveRequest>,
    grant: Box<v1::ReserveResponse>,
    sent_at: Instant,
    releases_on_drop: bool,
}

impl Client {
    /// Reserves under a new request id, and waits in the queue for up to `wait_ms`.
    ///
    /// If the future is dropped or the outcome is unknown, a background task repeats the reservation and releases it.
    /// A reservation with a `key` is left for the caller's retry.
    ///
    /// # Errors
    ///
    /// Those of [`Client::reserve`] and [`Client::wait_for_grant`]. A wait without a grant is rejected with
    /// `HoldClosed`. [`ClientError::Unknown`] has no request id, since the background task owns it.
    /// [`ClientError::Invalid`] without `ttl_ms`, and for a check, a lease, `commit` or `request_id`.
    pub async fn hold(&self, request: v1::ReserveRequest) -> Result<ScopedHold, ClientError> {
        let is_plain = !request.commit && !request.lease && request.mode() != v1::Mode::Check;
        if request.ttl_ms() == 0 || !is_plain || !request.request_id.is_empty() {
            return Err(ClientError::Invalid {
                what: "hold".to_owned(),
                text: request.key,
                problem: "set ttl_ms; for a check, a lease, commit or request_id, use Client::reserve"
                    .to_owned(),
            });
        }
        // A dropped receiver drops the hold that was sent to it.
        let (reply, answer) = oneshot::channel();
        self.spawn(&Handle::current(), self.clone().reserve_or_release(Box::new(request), reply));
        let mut hold = answer.await.map_err(|_| runtime_ended())??;
        let state = match Box::pin(hold.client.wait_for_grant(&hold.request, &hold.grant)).await? {
            WaitOutcome::Granted(grant) if !grant.hold_ended => {
                hold.grant = grant;
                return Ok(hold);
            }
            WaitOutcome::Granted(_) => v1::HoldState::Unspecified,
            WaitOutcome::TimedOut => v1::HoldState::Expired,
            WaitOutcome::Cancelled => v1::HoldState::Released,
            WaitOutcome::Ended(state) => state,
        };
        hold.releases_on_drop = false;
        let closed = HoldClosed { hold_id: hold.id(), state: state.into(), closed_at_revision: 0 };
        Err(ClientError::Rejected {
            status: Status::failed_precondition(format!("hold {} ended before it could be used", hold.id())),
            rejection: Some(Box::new(v1::Rejection { reason: Some(Reason::HoldClosed(closed)), omitted: 0 })),
        })
    }

    /// Waits for the background work of every [`ScopedHold`] of this client and its clones, for up to 5 s or the
    /// client's timeout. Returns whether none is left. A runtime that shuts down does not wait for that work.
    pub async fn drain(&self) -> bool {
        timeout(DRAIN.min(self.inner.timeout), self.inner.background.closed()).await.is_ok()
    }

    async fn reserve_or_release(
        self,
        request: Box<v1::ReserveRequest>,
        reply: oneshot::Sender<Result<ScopedHold, ClientError>>,
    ) {
        // A circuit breaker sees only the first call.
        let (client, sent_at) = (Self { tries: None, ..self.clone() }, Instant::now());
        let own = |grant: v1::ReserveResponse| ScopedHold {
            client: client.clone(),
            runtime: Handle::current(),
            request: request.clone(),
            releases_on_drop: request.key.is_empty() && !grant.hold_ended,
            grant: Box::new(grant),
            sent_at,
        };
        let mut result = Box::pin(self.with_new_id(|id| self.reserve(id, (*request).clone()))).await;
        let unknown = match &mut result {
            Err(ClientError::Unknown { request_id, .. }) => request_id.take(),
            _ => None,
        };
        drop(reply.send(result.map(own)));
        if let Some(id) = unknown.filter(|_| request.key.is_empty()) {
            let repeated = client.repeat(lifetime(&request), || client.reserve(id, (*request).clone()));
            drop(Box::pin(repeated).await.map(own));
        }
    }

    /// Outlasts an outage of up to `limit`.
    async fn repeat<T, F>(&self, limit: Duration, send: impl Fn() -> F) -> Result<T, ClientError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let deadline = Instant::now() + limit;
        loop {
            match send().await {
                Err(error) if is_transient(&error) && Instant::now() < deadline => {}
                result => return result,
            }
            sleep(self.inner.jitter.shorten(PAUSE)).await;
        }
    }

    async fn release_all(&self, hold_id: u64) -> Result<v1::ReleaseResponse, ClientError> {
        let release = v1::ReleaseRequest { hold_id, ..Default::default() };
        Box::pin(self.with_new_id(|id| self.release(id, release.clone()))).await
    }

    /// Starts work for which [`Client::drain`] waits.
    fn spawn(&self, runtime: &Handle, work: impl Future<Output = ()> + Send + 'static) {
        let running = self.inner.background.subscribe();
        runtime.spawn(async move {
            work.await;
            drop(running);
        });
    }
}

impl ScopedHold {
    /// The id of the hold.
    pub fn id(&self) -> u64 {
        self.grant.hold_id
    }

    /// The answer that granted it.
    pub fn grant(&self) -> &v1::ReserveResponse {
        &self.grant
    }

    /// A [`Lease`] that renews it. Nothing else does.
    ///
    /// # Errors
    ///
    /// Those of [`Lease::new`].
    pub async fn lease(&self, grace: Duration) -> Result<Lease, ClientError> {
        Lease::new(&self.client, &self.request, &self.grant, self.sent_at, grace).await
    }

    /// Commits the lines of `message`, or everything, and gives back the rest.
    ///
    /// The commit goes on if the future is dropped. If its outcome is unknown, a background task repeats it, unless it has
    /// a `key`. The hold is then no longer released on drop, nor after any attempt to commit actual use.
    ///
    /// # Errors
    ///
    /// Those of [`Client::commit`].
    pub async fn commit(&mut self, message: v1::CommitRequest) -> Result<v1::CommitResponse, ClientError> {
        let message =
            v1::CommitRequest { hold_id: self.id(), r#final: Some(true), validate_only: false, ..message };
        // Actual use can be charged to an expired hold, but not to a released one.
        let limit = if message.actual { REQUEST_ID_WINDOW } else { lifetime(&self.request) };
        let releases_on_failure = std::mem::take(&mut self.releases_on_drop) && !message.actual;
        let (client, (reply, answer)) = (self.client.clone(), oneshot::channel());
        self.client.spawn(&self.runtime, async move {
            let deadline = Instant::now() + limit;
            let mut result = Box::pin(client.with_new_id(|id| client.commit(id, message.clone()))).await;
            // Nobody is left to repeat a commit that was never sent.
            while reply.is_closed()
                && matches!(result, Err(ClientError::Unavailable { .. }))
                && Instant::now() < deadline
            {
                sleep(client.inner.jitter.shorten(PAUSE)).await;
                result = Box::pin(client.with_new_id(|id| client.commit(id, message.clone()))).await;
            }
            let unknown = match &result {
                Err(ClientError::Unknown { request_id, .. }) => *request_id,
                _ => None,
            };
            let is_unseen_rejection = matches!(reply.send(result), Err(Err(ClientError::Rejected { .. })));
            if let Some(id) = unknown.filter(|_| message.key.is_empty()) {
                drop(Box::pin(client.repeat(limit, || client.commit(id, message.clone()))).await);
            } else if is_unseen_rejection && releases_on_failure {
                drop(Box::pin(client.repeat(limit, || client.release_all(message.hold_id))).await);
            }
        });
        let result = answer.await.map_err(|_| runtime_ended())?;
        self.releases_on_drop =
            releases_on_failure && !matches!(result, Ok(_) | Err(ClientError::Unknown { .. }));
        result
    }

    /// Releases the hold now, including what is committed of a capacity. After an outage, it is released as on drop.
    ///
    /// # Errors
    ///
    /// Those of [`Client::release`].
    pub async fn release(mut self) -> Result<v1::ReleaseResponse, ClientError> {
        let result = self.client.release_all(self.id()).await;
        self.releases_on_drop &= result.as_ref().is_err_and(is_transient);
        result
    }
}

impl Drop for ScopedHold {
    fn drop(&mut self) {
        if self.releases_on_drop {
            let (client, hold_id, limit) = (self.client.clone(), self.id(), lifetime(&self.request));
            self.client.spawn(&self.runtime, async move {
                drop(client.repeat(limit, || client.release_all(hold_id)).await);
            });
        }
    }
}

fn lifetime(request: &v1::ReserveRequest) -> Duration {
    Duration::from_millis(request.wait_ms().saturating_add(request.ttl_ms())).min(REQUEST_ID_WINDOW)
}

fn is_transient(error: &ClientError) -> bool {
    matches!(error, ClientError::Unavailable { .. } | ClientError::Unknown { .. })
}

fn runtime_ended() -> ClientError {
    ClientError::Unknown { request_id: None, last: "the runtime has shut down".to_owned() }
}
