//! Getting the hold: at once, from the ledger's queue, or after rechecks if the queue does not take the request.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, Lease, v1};
use quorate_describe::{over_text, sentence};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::Code;
use uuid::Uuid;

use super::recheck::{may_pass, until_it_fits};
use super::signals::Signals;
use super::{report, settle};
use crate::{Failure, now_ms, waiting};

/// How long a signal waits for a reservation in flight, in order to release it.
const DRAIN: Duration = Duration::from_secs(2);

pub(super) async fn acquire(
    client: &Client,
    mut request: v1::ReserveRequest,
    grace: Duration,
    wait: Duration,
    signals: &mut Signals,
) -> Result<Lease, Failure> {
    let mut deadline = Instant::now() + wait;
    let mut may_queue = request.booking_id == 0;
    // The id of a request whose outcome is unknown. A new one could leave a second waiter behind.
    let mut unknown = None;
    loop {
        let sent_at = Instant::now();
        if unknown.is_none() {
            let left_ms = u64::try_from(deadline.saturating_duration_since(sent_at).as_millis()).ok();
            request.wait_ms = left_ms.filter(|ms| may_queue && *ms > 0);
        }
        let error = match reserve(client, &request, unknown, signals).await? {
            Ok(response) => {
                unknown = None;
                let hold_id = response.hold_id;
                let Some(grant) = queue(client, &request, response, deadline, signals).await? else {
                    // One last try, whose denial has the figures of now.
                    deadline = Instant::now();
                    continue;
                };
                match Box::pin(Lease::new(client, &request, &grant, sent_at, grace)).await {
                    Ok(lease) => return Ok(lease),
                    Err(error)
                        if matches!(error.reason(), Some(Reason::HoldClosed(_)))
                            && Instant::now() < deadline =>
                    {
                        report(&format!(
                            "waiting again, as hold {hold_id} ended before the command could start"
                        ));
                        continue;
                    }
                    Err(error) => error,
                }
            }
            Err(error @ ClientError::Unknown { request_id, .. }) => {
                unknown = request_id.filter(|_| request.wait_ms.is_some());
                error
            }
            Err(error @ ClientError::Rejected { .. }) => {
                if unknown.take().is_some() {
                    continue;
                }
                if request.wait_ms.is_some() && refuses_a_place(&error) {
                    may_queue = false;
                    continue;
                }
                error
            }
            Err(error) => error,
        };
        if !may_pass(&error) || Instant::now() >= deadline {
            return Err(error.into());
        }
        report(&match &error {
            ClientError::Rejected { rejection: Some(rejection), .. } => {
                format!("waiting: {}", sentence(rejection))
            }
            error => format!("waiting: {error}"),
        });
        tokio::select! {
            outcome = Box::pin(until_it_fits(client, &request, error)) => match outcome {
                Err(error) if request.wait_ms.is_some() && refuses_a_place(&error) => may_queue = false,
                outcome => outcome?,
            },
            () = sleep_until(deadline) => {}
            code = signals.interruption() => return Err(Failure::Answered(code)),
        }
    }
}

/// The outer error is an interruption.
async fn reserve(
    client: &Client,
    request: &v1::ReserveRequest,
    id: Option<Uuid>,
    signals: &mut Signals,
) -> Result<Result<v1::ReserveResponse, ClientError>, Failure> {
    let mut reservation = Box::pin(async {
        match id {
            Some(id) => client.reserve(id, request.clone()).await,
            None => client.with_new_id(|id| client.reserve(id, request.clone())).await,
        }
    });
    tokio::select! {
        outcome = &mut reservation => Ok(outcome),
        code = signals.interruption() => {
            match timeout(DRAIN, reservation).await {
                Ok(Ok(response)) => settle::release(client, response.hold_id).await,
                Ok(Err(ClientError::Rejected { .. })) => {}
                _ => report("interrupted while reserving; a hold that was made will expire"),
            }
            Err(Failure::Answered(code))
        }
    }
}

/// The grant; `None` at the deadline.
async fn queue(
    client: &Client,
    request: &v1::ReserveRequest,
    response: v1::ReserveResponse,
    deadline: Instant,
    signals: &mut Signals,
) -> Result<Option<v1::ReserveResponse>, Failure> {
    if response.outcome() == v1::Outcome::Waiting {
        report(&waiting::queued_text(&response, now_ms()));
    }
    tokio::select! {
        biased;
        outcome = waiting::until_granted(client, request, &response, signals, report) => match outcome {
            Ok(grant) => {
                grant.warnings.iter().for_each(|warning| report(&format!("warning: {}", over_text(warning))));
                Ok(Some(grant))
            }
            Err(Failure::WaitTimedOut(_)) => Ok(None),
            Err(failure) => Err(failure),
        },
        // A request that arrived late has a later deadline in the ledger.
        () = sleep_until(deadline + DRAIN) => {
            settle::release(client, response.hold_id).await;
            Ok(None)
        }
    }
}

/// Such as a cluster below version 14, or a full queue. Any other precondition fails again without the queue.
fn refuses_a_place(error: &ClientError) -> bool {
    matches!(error.reason(), Some(Reason::PreconditionFailed(_)))
        || matches!(error, ClientError::Rejected { status, .. } if status.code() == Code::Unimplemented)
}
