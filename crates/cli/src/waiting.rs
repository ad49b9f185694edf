//! Blocks `reserve` and `run` while their request is in the queue.

use quorate_client::{Client, ClientError, WaitOutcome, v1};

use super::Failure;
use super::output::replayed;
use super::run::Signals;
use super::times::utc_and_distance;

/// A signal releases the waiter, or its hold if the grant came first.
pub(super) async fn until_granted(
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
        },
        code = signals.interruption() => {
            report(&match release(client, hold_id).await {
                Ok(()) => format!("interrupted: hold {hold_id} is released"),
                Err(error) => format!("interrupted, and hold {hold_id} could not be released: {error}"),
            });
            Err(Failure::Answered(code))
        }
    }
}

pub(super) async fn release(client: &Client, hold_id: u64) -> Result<(), ClientError> {
    let request = v1::ReleaseRequest { hold_id, ..Default::default() };
    Box::pin(client.with_new_id(|id| client.release(id, request.clone()))).await.map(drop)
}

pub(super) fn queued_text(response: &v1::ReserveResponse, now_ms: u64) -> String {
    let (hold_id, deadline) = (response.hold_id, utc_and_distance(response.deadline_ms, now_ms));
    let again = replayed(response.replayed);
    format!("waiting: hold {hold_id} is queued until {deadline}{again}; see: quorate queue explain {hold_id}")
}
