//! Waiting for the grant of a queued reservation.

use std::time::Duration;

use quorate_base::reason;
use tokio::time::{Instant, sleep, timeout};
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
    /// The hold is closed, in this state. It may have been granted before that.
    Ended(v1::HoldState),
}

/// The lines of the alternative that a request was granted.
pub fn granted_lines<'a>(request: &'a v1::ReserveRequest, grant: &v1::ReserveResponse) -> &'a [v1::Line] {
    let other = grant.alternative.checked_sub(1).and_then(|index| request.alternatives.get(index as usize));
    other.map_or(&request.lines, |alternative| &alternative.lines)
}

impl Client {
    /// Waits until a reservation with `wait_ms` has left the queue. A `response` that is a new grant is returned at once.
    ///
    /// It needs the permission `settle`. Dropping the future keeps the place: [`Client::release`] gives it up.
    /// It acknowledges a grant that has `acknowledge_within_ms`.
    ///
    /// # Errors
    ///
    /// [`ClientError::Rejected`] when the request has become invalid or forbidden, or a request in the overdraft mode
    /// can no longer fit. If the hold cannot be read, as when
    /// an outage outlasts `wait_ms`, it is cancelled, and the error is that of the read. [`ClientError::Unknown`] if
    /// it may still wait or have been granted.
    pub async fn wait_for_grant(
        &self,
        request: &v1::ReserveRequest,
        response: &v1::ReserveResponse,
    ) -> Result<WaitOutcome, ClientError> {
        let mut grant = None;
        if response.outcome() != v1::Outcome::Waiting {
            let outcome = WaitOutcome::Granted(Box::new(response.clone()));
            if !response.replayed || request.wait_ms.is_none() {
                return Ok(outcome);
            }
            grant = Some(outcome);
        }
        let (started, wait) = (Instant::now(), Duration::from_millis(request.wait_ms()));
        let (client, mut watch) = (self.reading(Read::Linearizable), HoldWatch::new(self, response));
        let mut left_queue: Option<v1::Hold> = None;
        let hold = loop {
            let left = if left_queue.is_some() { POLL } else { wait.saturating_sub(started.elapsed()) };
            if grant.is_none() {
                let found = watch.find(|event| outcome_of(event, response));
                match timeout(left.clamp(POLL, RESYNC), found).await {
                    Ok(Some(Ok(outcome @ WaitOutcome::Granted(_)))) => grant = Some(outcome),
                    Ok(Some(outcome)) => return outcome,
                    Ok(None) | Err(_) => {}
                }
            }
            if let Some(hold) = left_queue.take() {
                break hold;
            }
            // A grant is read too: after a replay or an outage, its hold may be gone.
            let hold = match Box::pin(client.get_hold(response.hold_id)).await {
                Ok(read) => read.hold.unwrap_or_default(),
                Err(ClientError::Unavailable { .. }) if started.elapsed() < wait => continue,
                Err(error) => return Err(Box::pin(self.abandon_wait(request, response, error)).await),
            };
            match hold.state() {
                v1::HoldState::Waiting => {}
                // Only the event has the warnings of a grant, or a rejection.
                _ if watch.is_open => left_queue = Some(hold),
                _ => break hold,
            }
        };
        match hold.state() {
            state @ (v1::HoldState::Expired | v1::HoldState::Released) => Ok(WaitOutcome::Ended(state)),
            v1::HoldState::Committed if hold.lines.is_empty() && !request.commit => {
                Ok(WaitOutcome::Ended(v1::HoldState::Committed))
            }
            v1::HoldState::Held | v1::HoldState::Committed => {
                while hold.unacknowledged
                    && let Err(error) = self.acknowledge(hold.hold_id).await
                {
                    if let Some(Reason::HoldClosed(closed)) = error.reason() {
                        return Ok(WaitOutcome::Ended(closed.state()));
                    }
                    let is_outage =
                        matches!(error, ClientError::Unavailable { .. } | ClientError::Unknown { .. });
                    if !is_outage || started.elapsed() >= wait {
                        return Err(Box::pin(self.abandon_wait(request, response, error)).await);
                    }
                    sleep(POLL).await;
                }
                let mut outcome = grant.unwrap_or_else(|| {
                    granted(response, hold.revision, hold.expires_at_ms, hold.alternative, Vec::new())
                });
                if let WaitOutcome::Granted(grant) = &mut outcome {
                    add_overdraft(grant, hold);
                }
                Ok(outcome)
            }
            v1::HoldState::Waiting | v1::HoldState::Unspecified => {
                let error = ClientError::Unavailable { last: "the answer has no known state".to_owned() };
                Err(Box::pin(self.abandon_wait(request, response, error)).await)
            }
        }
    }

    /// Lifts the `acknowledge_within_ms` of a hold or a waiter.
    ///
    /// # Errors
    ///
    /// Those of [`Client::update_hold`].
    pub async fn acknowledge(&self, hold_id: u64) -> Result<(), ClientError> {
        let update = v1::UpdateHoldRequest { hold_id, acknowledge: true, ..Default::default() };
        Box::pin(self.with_new_id(|id| self.update_hold(id, update.clone()))).await.map(drop)
    }

    /// Cancels a waiter that cannot be followed. Returns `error` only if nothing is left of the request.
    async fn abandon_wait(
        &self,
        request: &v1::ReserveRequest,
        response: &v1::ReserveResponse,
        error: ClientError,
    ) -> ClientError {
        let hold_id = response.hold_id;
        // The hold of a replay may be in use by the first caller.
        if !response.replayed {
            let release = v1::ReleaseRequest { hold_id, ..Default::default() };
            let is_gone = match Box::pin(self.with_new_id(|id| self.release(id, release.clone()))).await {
                Ok(_) => true,
                Err(refusal) => matches!(refusal.reason(), Some(Reason::HoldClosed(_))),
            };
            // A release does not take back the budget that a committed grant has spent.
            if is_gone && !request.commit {
                return error;
            }
        }
        let last = format!("hold {hold_id} may still wait or be granted, and cannot be read: {error}");
        ClientError::Unknown { request_id: None, last }
    }
}

fn outcome_of(event: v1::Event, queued: &v1::ReserveResponse) -> Option<Result<WaitOutcome, ClientError>> {
    Some(match event.body? {
        Body::Reserved(reserved) => {
            let loud =
                reserved.overruns.into_iter().filter(|over| over.reason() != v1::OverrunReason::Shadow);
            let warnings = loud.filter_map(|over| over.blocking).collect();
            let alternative = reserved.terms.map_or(0, |terms| terms.alternative);
            Ok(granted(queued, event.revision, reserved.expires_at_ms, alternative, warnings))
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
    alternative: u32,
    warnings: Vec<v1::Blocking>,
) -> WaitOutcome {
    WaitOutcome::Granted(Box::new(v1::ReserveResponse {
        outcome: v1::Outcome::Granted.into(),
        revision,
        expires_at_ms,
        alternative,
        warnings,
        deadline_ms: 0,
        ..queued.clone()
    }))
}

/// The answer to a waiter could not say yet what its quotas cover.
fn add_overdraft(grant: &mut v1::ReserveResponse, hold: v1::Hold) {
    let Some(terms) = hold.overdraft else { return };
    if terms.pricing() == v1::Pricing::ReportedCost {
        let cost = hold.lines.into_iter().find(|line| line.resource == "cost_usd");
        grant.held_cost = cost.map_or_else(|| "0".to_owned(), |line| line.held);
    }
    grant.overdraft = Some(terms);
}

/// An event has no status code.
fn rejected(rejection: v1::Rejection) -> ClientError {
    let code = match &rejection.reason {
        Some(Reason::Denied(_)) => Code::ResourceExhausted,
        Some(Reason::Malformed(_)) => Code::InvalidArgument,
        Some(Reason::UnknownScopes(_) | Reason::UnknownResources(_) | Reason::UnknownQuotas(_)) => {
            Code::NotFound
        }
        Some(Reason::PreconditionFailed(failed)) if failed.reason == reason::PERMISSION_DENIED => {
            Code::PermissionDenied
        }
        Some(Reason::PreconditionFailed(failed)) if failed.reason == reason::UNAUTHENTICATED => {
            Code::Unauthenticated
        }
        _ => Code::FailedPrecondition,
    };
    let status = Status::new(code, quorate_describe::sentence(&rejection));
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}
