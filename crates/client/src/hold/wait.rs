//! Waiting for the grant of a queued reservation.

use std::time::Duration;

use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use super::watch::{HoldWatch, POLL};
use crate::v1::event::Body;
use crate::v1::rejection::Reason;
use crate::{Client, ClientError, Read, v1};

/// Between reads beside a watch, which goes silent when its scope is moved.
const RESYNC: Duration = Duration::from_secs(10);

/// How a waiter left the queue.
#[derive(Debug, Clone, PartialEq)]
#[must_use = "it may not have been granted"]
pub enum WaitOutcome {
    /// The hold has the waiter's id, and its time to live has begun.
    Granted(Box<v1::ReserveResponse>),
    /// Its deadline passed.
    TimedOut,
    /// Somebody released it.
    Cancelled,
}

impl Client {
    /// Waits until a reservation with `wait_ms` has left the queue. A `response` that is a grant is returned at once.
    ///
    /// It needs the permission `settle`. Dropping the future keeps the place: [`Client::release`] gives it up.
    ///
    /// # Errors
    ///
    /// [`ClientError::Rejected`] when the request has become invalid or forbidden. [`ClientError::Unavailable`] when an
    /// outage outlasts `wait_ms`: the hold may have been granted, and another call tells.
    pub async fn wait_for_grant(
        &self,
        request: &v1::ReserveRequest,
        response: &v1::ReserveResponse,
    ) -> Result<WaitOutcome, ClientError> {
        if response.outcome() != v1::Outcome::Waiting {
            return Ok(WaitOutcome::Granted(Box::new(response.clone())));
        }
        let (started, wait) = (Instant::now(), Duration::from_millis(request.wait_ms()));
        let (client, mut watch) = (self.reading(Read::Linearizable), HoldWatch::new(self, request, response));
        loop {
            let pause = wait.saturating_sub(started.elapsed()).clamp(POLL, RESYNC);
            if let Ok(Some(outcome)) = timeout(pause, watch.find(|event| outcome_of(event, response))).await {
                return outcome;
            }
            let hold = match Box::pin(client.get_hold(response.hold_id)).await {
                Err(ClientError::Unavailable { .. }) if started.elapsed() < wait => continue,
                read => read?.hold.unwrap_or_default(),
            };
            let outcome = match hold.state() {
                v1::HoldState::Waiting => continue,
                v1::HoldState::Held | v1::HoldState::Committed => {
                    granted(response, hold.revision, hold.expires_at_ms, Vec::new())
                }
                v1::HoldState::Expired => WaitOutcome::TimedOut,
                v1::HoldState::Released | v1::HoldState::Unspecified => WaitOutcome::Cancelled,
            };
            if !watch.is_open {
                return Ok(outcome);
            }
            // Only the event has the warnings of a grant, or a rejection.
            let exact = timeout(POLL, watch.find(|event| outcome_of(event, response))).await;
            return exact.ok().flatten().unwrap_or(Ok(outcome));
        }
    }
}

fn outcome_of(event: v1::Event, queued: &v1::ReserveResponse) -> Option<Result<WaitOutcome, ClientError>> {
    Some(match event.body? {
        Body::Reserved(reserved) => {
            let loud =
                reserved.overruns.into_iter().filter(|over| over.reason() != v1::OverrunReason::Shadow);
            let warnings = loud.filter_map(|over| over.blocking).collect();
            Ok(granted(queued, event.revision, reserved.expires_at_ms, warnings))
        }
        Body::Dequeued(dequeued) => match dequeued.cause() {
            v1::WaitEnd::TimedOut => Ok(WaitOutcome::TimedOut),
            v1::WaitEnd::Cancelled => Ok(WaitOutcome::Cancelled),
            v1::WaitEnd::Rejected | v1::WaitEnd::Unspecified => {
                Err(rejected(dequeued.rejection.unwrap_or_default()))
            }
        },
        _ => return None,
    })
}

fn granted(
    queued: &v1::ReserveResponse,
    revision: u64,
    expires_at_ms: u64,
    warnings: Vec<v1::Blocking>,
) -> WaitOutcome {
    WaitOutcome::Granted(Box::new(v1::ReserveResponse {
        outcome: v1::Outcome::Granted.into(),
        revision,
        expires_at_ms,
        warnings,
        deadline_ms: 0,
        ..queued.clone()
    }))
}

/// An event has no status code.
fn rejected(rejection: v1::Rejection) -> ClientError {
    let code = match &rejection.reason {
        Some(Reason::Malformed(_)) => Code::InvalidArgument,
        Some(Reason::UnknownScopes(_) | Reason::UnknownResources(_) | Reason::UnknownQuotas(_)) => {
            Code::NotFound
        }
        Some(Reason::PreconditionFailed(failed)) if failed.reason == "PERMISSION_DENIED" => {
            Code::PermissionDenied
        }
        Some(Reason::PreconditionFailed(failed)) if failed.reason == "UNAUTHENTICATED" => {
            Code::Unauthenticated
        }
        _ => Code::FailedPrecondition,
    };
    let status = Status::new(code, quorate_describe::sentence(&rejection));
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}
