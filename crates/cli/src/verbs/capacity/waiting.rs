//! Blocks `reserve` and `run` while their request is in the queue.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, WaitOutcome, v1};
use tokio::time::timeout;

use super::run::Signals;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::render::output::replayed;
use crate::render::time::utc_and_distance;

/// How long a signal waits for a reservation in flight, in order to release it.
pub(crate) const DRAIN: Duration = Duration::from_secs(2);

/// What a reservation with an unknown outcome may leave behind.
pub(crate) const LEFT_BEHIND: &str = "a hold that was made stays for its time to live, and a waiter until its deadline; see: quorate hold list --include-waiters";

/// The answer to a reservation. The outer error is an interruption, which releases what was reserved.
pub(crate) async fn until_answered(
    client: &Client,
    mut reservation: impl Future<Output = Result<v1::ReserveResponse, ClientError>> + Unpin,
    signals: &mut Signals,
    report: impl Fn(&str),
) -> Result<Result<v1::ReserveResponse, ClientError>, Failure> {
    tokio::select! {
        outcome = &mut reservation => Ok(outcome),
        code = signals.interruption() => {
            match timeout(DRAIN, reservation).await {
                Ok(Ok(response)) => report(&release_interrupted(client, response.hold_id).await),
                Ok(Err(ClientError::Unknown { .. })) | Err(_) => {
                    report(&format!("interrupted while reserving; {LEFT_BEHIND}"));
                }
                Ok(Err(_)) => {}
            }
            Err(Failure::Answered(code))
        }
    }
}

/// A signal releases the waiter, or its hold if the grant came first.
pub(crate) async fn until_granted(
    client: &Client,
    request: &v1::ReserveRequest,
    response: &v1::ReserveResponse,
    signals: &mut Signals,
    report: impl Fn(&str),
) -> Result<v1::ReserveResponse, Failure> {
    let hold_id = response.hold_id;
    tokio::select! {
        biased;
        outcome = Box::pin(client.wait_for_grant(request, response)) => match outcome? {
            WaitOutcome::Granted(grant) => Ok(*grant),
            WaitOutcome::TimedOut => Err(Failure::WaitTimedOut(hold_id)),
            WaitOutcome::Cancelled => Err(Failure::WaitCancelled(hold_id)),
            WaitOutcome::Ended(state) => Err(Failure::WaitEnded(hold_id, state)),
        },
        code = signals.interruption() => {
            report(&release_interrupted(client, hold_id).await);
            Err(Failure::Answered(code))
        }
    }
}

/// Fails if a replayed answer names a hold that is known to have ended. Acknowledges that of a blocking attempt.
pub(crate) async fn check_replay(
    context: &Context<'_>,
    response: &v1::ReserveResponse,
) -> Result<(), Failure> {
    if !response.replayed {
        return Ok(());
    }
    let (client, hold_id) = (&context.client, response.hold_id);
    let may_expire = match Box::pin(client.get_hold(hold_id)).await.map(|read| read.hold.unwrap_or_default())
    {
        Ok(hold) if matches!(hold.state(), v1::HoldState::Expired | v1::HoldState::Released) => {
            return Err(Failure::WaitEnded(hold_id, hold.state()));
        }
        Ok(hold) => hold.unacknowledged,
        // The permission `reserve` can acknowledge a hold, but not read it.
        Err(_) => true,
    };
    if may_expire && let Err(error) = client.acknowledge(hold_id).await {
        return match error.reason() {
            Some(Reason::HoldClosed(closed)) if closed.state() != v1::HoldState::Committed => {
                Err(Failure::WaitEnded(hold_id, closed.state()))
            }
            Some(Reason::HoldClosed(_) | Reason::UnknownHold(_)) => Ok(()),
            _ => Err(error.into()),
        };
    }
    Ok(())
}

/// Returns the line to report.
async fn release_interrupted(client: &Client, hold_id: u64) -> String {
    match release(client, hold_id).await {
        Ok(()) => format!("interrupted: hold {hold_id} is released"),
        Err(error) => format!("interrupted, and hold {hold_id} could not be released: {error}"),
    }
}

pub(crate) async fn release(client: &Client, hold_id: u64) -> Result<(), ClientError> {
    let request = v1::ReleaseRequest { hold_id, ..Default::default() };
    Box::pin(client.with_new_id(|id| client.release(id, request.clone()))).await.map(drop)
}

pub(crate) fn queued_text(response: &v1::ReserveResponse, now_ms: u64) -> String {
    let (hold_id, deadline) = (response.hold_id, utc_and_distance(response.deadline_ms, now_ms));
    let again = replayed(response.replayed);
    format!("waiting: hold {hold_id} is queued until {deadline}{again}; see: quorate queue explain {hold_id}")
}
