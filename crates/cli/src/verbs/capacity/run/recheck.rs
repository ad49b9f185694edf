//! Waiting outside the ledger's queue.
//!
//! A request fits only when every quota in its way has changed, so watching one of them is enough. The watch begins
//! before the check, so no change falls between the two. A check records nothing, so it wakes no other waiter.

use std::time::Duration;

use quorate_base::reason;
use quorate_client::v1::event::Body;
use quorate_client::v1::rejection::Reason;
use quorate_client::v1::watch_request::Start;
use quorate_client::v1::watch_response::Item;
use quorate_client::{Client, ClientError, Watcher, v1};
use quorate_describe::is_hidden;
use tokio::time::{Instant, sleep, sleep_until};

use super::report;
use crate::call::context::now_ms;

/// Between two checks, however busy the quota is.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// Between checks without a watch.
const POLL: Duration = Duration::from_secs(1);
/// Between checks with a watch, for changes that do not name the quota, such as a lower price.
const RESYNC: Duration = Duration::from_secs(60);

/// Any denial may: even a request above the limit fits once that is raised.
pub(super) fn may_pass(error: &ClientError) -> bool {
    matches!(error, ClientError::Unavailable { .. } | ClientError::Unknown { .. })
        || matches!(error.reason(), Some(Reason::Denied(_) | Reason::Locked(_)))
        || awaits_booking(error)
}

/// Whether the booking to draw on has not begun, or has too little left.
pub(super) fn awaits_booking(error: &ClientError) -> bool {
    let Some(Reason::PreconditionFailed(failed)) = error.reason() else { return false };
    matches!(failed.reason.as_str(), reason::BOOKING_NOT_OPEN | reason::BOOKING_EXCEEDED)
}

/// Returns once the request would be granted or queued.
pub(super) async fn until_it_fits(
    client: &Client,
    request: &v1::ReserveRequest,
    mut last: ClientError,
) -> Result<(), ClientError> {
    let mut forbidden = None;
    loop {
        let earliest = Instant::now() + MIN_PAUSE;
        let quota = last.reason().and_then(obstacle);
        let mut watcher = None;
        // Each alternative has quotas of its own in its way, so they are polled.
        if let Some(name) = quota.as_ref().filter(|_| quota != forbidden && request.alternatives.is_empty()) {
            match Box::pin(watch(client, name)).await {
                Ok(open) => watcher = Some(open),
                Err(error @ ClientError::Rejected { .. }) => {
                    report(&format!("checking every second, as the watch is refused: {error}"));
                    forbidden.clone_from(&quota);
                }
                // The check finds the same outage.
                Err(_) => {}
            }
        }
        last = match Box::pin(client.check(request.clone())).await {
            Err(error) if may_pass(&error) => error,
            outcome => return outcome.map(drop),
        };
        if last.reason().and_then(obstacle) == quota {
            let due = Box::pin(time_to_retry(client, &last)).await;
            tokio::select! {
                () = sleep(due) => {}
                () = Box::pin(next_change(watcher)) => {}
            }
        }
        sleep_until(earliest).await;
    }
}

/// The deepest quota in the way that the caller can see.
fn obstacle(reason: &Reason) -> Option<v1::QuotaName> {
    match reason {
        Reason::Denied(denied) => {
            let blocking = denied.blocking.iter().rfind(|blocking| !is_hidden(blocking))?;
            Some(v1::QuotaName { scope: blocking.scope.clone(), resource: blocking.resource.clone() })
        }
        Reason::Locked(locked) => locked.locks.last()?.quota.clone(),
        _ => None,
    }
}

/// Returns once the watch has begun. It covers the scopes below the quota, siblings of the request included.
async fn watch(client: &Client, quota: &v1::QuotaName) -> Result<Watcher, ClientError> {
    let filter = v1::EventFilter {
        scope: quota.scope.clone(),
        resource: quota.resource.clone(),
        ..Default::default()
    };
    let mut watcher = client.watch(v1::WatchRequest {
        start: Some(Start::Now(true)),
        filter: Some(filter),
        omit_commands: true,
        ..Default::default()
    });
    watcher.next().await?;
    Ok(watcher)
}

async fn next_change(watcher: Option<Watcher>) {
    if let Some(mut watcher) = watcher {
        while let Ok(message) = watcher.next().await {
            if matches!(&message.item, Some(Item::Events(batch)) if batch.events.iter().any(may_make_room)) {
                return;
            }
        }
    }
    sleep(POLL).await;
}

/// By exclusion, so that a kind of event from a later release wakes too.
fn may_make_room(event: &v1::Event) -> bool {
    !matches!(
        event.body,
        Some(
            Body::Rejected(_)
                | Body::DenialsCounted(_)
                | Body::Unchanged(_)
                | Body::Reserved(_)
                | Body::Renewed(_)
                | Body::CostStarted(_)
        )
    )
}

/// A period turns and a rate refills without an event.
async fn time_to_retry(client: &Client, error: &ClientError) -> Duration {
    let Some(Reason::Denied(denied)) = error.reason() else { return RESYNC };
    let times = denied.blocking.iter().flat_map(|blocking| [blocking.fits_at_ms, blocking.period_ends_at_ms]);
    let Some(at_ms) = times.filter(|ms| *ms > 0).min() else { return RESYNC };
    RESYNC.min(time_until(client, at_ms).await)
}

/// The time that is left until a log time.
pub(super) async fn time_until(client: &Client, at_ms: u64) -> Duration {
    // The clock of this machine may be wrong, so it serves only if the cluster does not answer.
    let time = client.get_time(v1::GetTimeRequest {}).await;
    let log_time_ms = time.map_or_else(|_| now_ms(), |time| time.log_time_ms.max(time.time_of_day_ms));
    Duration::from_millis(at_ms.saturating_sub(log_time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watched(rules: &[(&str, v1::Rule)]) -> Option<String> {
        let blocking = rules
            .iter()
            .map(|&(scope, rule)| v1::Blocking {
                scope: scope.to_owned(),
                rule: rule.into(),
                ..Default::default()
            })
            .collect();
        obstacle(&Reason::Denied(v1::rejection::Denied { blocking })).map(|quota| quota.scope)
    }

    #[test]
    fn the_deepest_visible_quota_in_the_way_is_watched() {
        assert_eq!(watched(&[("a", v1::Rule::HardLimit), ("a/b", v1::Rule::Rate)]).as_deref(), Some("a/b"));
        assert_eq!(watched(&[("a", v1::Rule::Hidden)]), None);
    }

    #[test]
    fn the_denial_of_another_waiter_wakes_nobody() {
        let wakes = |body| may_make_room(&v1::Event { body, ..Default::default() });
        assert!(!wakes(Some(Body::Rejected(Default::default()))));
        assert!(wakes(Some(Body::Released(Default::default()))));
        assert!(wakes(None));
    }
}
