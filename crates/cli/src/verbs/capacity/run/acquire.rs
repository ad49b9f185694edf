//! Getting the hold: at once, from the ledger's queue, or after rechecks if the queue does not take the request.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, Lease, v1};
use quorate_describe::{over_text, sentence};
use tokio::time::{Instant, sleep, sleep_until};
use tonic::Code;

use super::recheck::{may_pass, until_it_fits};
use super::signals::Signals;
use super::{report, settle};
use crate::args::job;
use crate::call::context::now_ms;
use crate::call::failure::Failure;
use crate::verbs::capacity::waiting;

/// Between the repeats of a call that an outage has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How the lease keeps its hold.
#[derive(Clone, Copy)]
pub(super) struct Renewal {
    pub(super) grace: Duration,
    pub(super) ttl_ms: u64,
}

pub(super) async fn acquire(
    client: &Client,
    mut request: v1::ReserveRequest,
    renewal: Renewal,
    wait: Duration,
    signals: &mut Signals,
) -> Result<(Lease, v1::ReserveResponse), Failure> {
    let deadline = Instant::now() + wait;
    let mut may_queue = true;
    loop {
        let sent_at = Instant::now();
        let left_ms = u64::try_from(deadline.saturating_duration_since(sent_at).as_millis()).ok();
        request.wait_ms = left_ms.filter(|ms| may_queue && *ms > 0);
        let reservation = Box::pin(reserve(client, &request, deadline));
        let answer = waiting::until_answered(client, reservation, signals, report).await?;
        let error = match answer {
            Ok(response) => {
                let hold_id = response.hold_id;
                let Some(grant) = queue(client, &request, response, deadline, signals).await? else {
                    // Past the deadline this is one last try, whose denial has the figures of now.
                    continue;
                };
                let lease = tokio::select! {
                    biased;
                    lease = Box::pin(take_over(client, &request, &grant, sent_at, renewal, deadline)) => lease,
                    code = signals.interruption() => {
                        settle::release(client, hold_id).await;
                        return Err(Failure::Answered(code));
                    }
                };
                match lease {
                    Ok(lease) => return Ok((lease, grant)),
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
            // A new request could leave a second waiter behind.
            Err(error @ ClientError::Unknown { .. }) if request.wait_ms.is_some() => return Err(error.into()),
            Err(error) if request.wait_ms.is_some() && refuses_a_place(&error) => {
                may_queue = false;
                continue;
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

/// A request that may have been queued is repeated under its id, until its outcome is known or the deadline passes.
async fn reserve(
    client: &Client,
    request: &v1::ReserveRequest,
    deadline: Instant,
) -> Result<v1::ReserveResponse, ClientError> {
    let (id, mut last) = match Box::pin(client.with_new_id(|id| client.reserve(id, request.clone()))).await {
        Err(ClientError::Unknown { request_id: Some(id), last }) if request.wait_ms.is_some() => (id, last),
        outcome => return outcome,
    };
    report(&format!("waiting: the outcome is unknown: {last}"));
    while Instant::now() < deadline {
        sleep(RETRY_PAUSE).await;
        match Box::pin(client.reserve(id, request.clone())).await {
            Err(error) if is_outage(&error) => {}
            Err(error) if !is_verdict(&error) => {
                last = error.to_string();
                break;
            }
            outcome => return outcome,
        }
    }
    Err(ClientError::Unknown { request_id: Some(id), last })
}

/// Keeps a grant through an outage until the deadline, and releases one that cannot be used.
async fn take_over(
    client: &Client,
    request: &v1::ReserveRequest,
    grant: &v1::ReserveResponse,
    sent_at: Instant,
    Renewal { grace, ttl_ms }: Renewal,
    deadline: Instant,
) -> Result<Lease, ClientError> {
    loop {
        let leasing = async {
            let mut lease = Lease::new(client, request, grant, sent_at, grace).await?;
            if ttl_ms > request.ttl_ms() {
                lease.prefer_ttl(ttl_ms);
                lease.renew_now().await?;
            }
            Ok(lease)
        };
        match Box::pin(leasing).await {
            Err(error) if is_outage(&error) && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            Err(error) if !matches!(error.reason(), Some(Reason::HoldClosed(_))) => {
                settle::release(client, grant.hold_id).await;
                return Err(error);
            }
            outcome => return outcome,
        }
    }
}

/// The grant; `None` if the waiter or its hold has expired.
async fn queue(
    client: &Client,
    request: &v1::ReserveRequest,
    response: v1::ReserveResponse,
    deadline: Instant,
    signals: &mut Signals,
) -> Result<Option<v1::ReserveResponse>, Failure> {
    if response.outcome() == v1::Outcome::Waiting {
        report(&waiting::queued_text(&response, now_ms()));
        response.notes.iter().for_each(|note| report(&format!("note: {note}")));
    }
    tokio::select! {
        biased;
        outcome = waiting::until_granted(client, request, &response, signals, report) => match outcome {
            Ok(grant) => {
                if let Some(choice) = job::choice_text(request, &grant) {
                    report(&format!("granted {choice}"));
                }
                grant.warnings.iter().for_each(|warning| report(&format!("warning: {}", over_text(warning))));
                Ok(Some(grant))
            }
            Err(Failure::WaitTimedOut(_) | Failure::WaitEnded(_, v1::HoldState::Expired)) => Ok(None),
            // The client cancels no replay, but nobody else has this request's id.
            Err(failure @ Failure::Client(ClientError::Unknown { .. })) if response.replayed => {
                settle::release(client, response.hold_id).await;
                Err(failure)
            }
            Err(failure) => Err(failure),
        },
        // A request that arrived late has a later deadline in the ledger.
        () = sleep_until(deadline + waiting::DRAIN) => {
            settle::release(client, response.hold_id).await;
            Ok(None)
        }
    }
}

fn is_outage(error: &ClientError) -> bool {
    matches!(error, ClientError::Unavailable { .. } | ClientError::Unknown { .. })
}

/// Whether a rejection holds for the earlier tries of its request too, unlike that of an expired token or id.
fn is_verdict(error: &ClientError) -> bool {
    let ClientError::Rejected { status, .. } = error else { return false };
    !matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied)
        && !matches!(error.reason(), None | Some(Reason::RequestIdExpired(_)))
}

/// Such as a full queue. Any other fault of the request fails again without the queue.
fn refuses_a_place(error: &ClientError) -> bool {
    matches!(error.reason(), Some(Reason::PreconditionFailed(_) | Reason::Malformed(_)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{denied, rejection};

    #[test]
    fn a_refused_token_or_id_says_nothing_of_an_earlier_try() {
        for (code, why, expected) in [
            (Code::ResourceExhausted, denied(), true),
            (Code::Unauthenticated, rejection(Reason::PreconditionFailed(Default::default())), false),
            (Code::FailedPrecondition, rejection(Reason::RequestIdExpired(Default::default())), false),
        ] {
            let error = ClientError::Rejected {
                status: tonic::Status::new(code, ""),
                rejection: Some(Box::new(why)),
            };
            assert_eq!(is_verdict(&error), expected, "{error}");
        }
    }
}
