//! A Raft snapshot on request.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;

use super::Error;
use super::context::Context;

/// The interval at which the metrics are checked for the snapshot.
const POLL: Duration = Duration::from_millis(20);

/// Takes a snapshot on this node; returns the log index it stands at.
pub(super) async fn take(context: &Context, deadline: Instant) -> Result<u64, Error> {
    let wanted = context.applied_index();
    if wanted == 0 {
        return Err(Error::refused("this node has applied nothing that a snapshot could hold"));
    }
    let mut is_triggered = false;
    while Instant::now() < deadline {
        let taken = {
            let metrics = context.raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.snapshot.map_or(0, |log_id| log_id.index)
        };
        if taken >= wanted && is_triggered {
            return Ok(taken);
        }
        // Raft ignores this while it builds an earlier snapshot.
        context.raft.trigger().snapshot().await.map_err(Error::stopping)?;
        is_triggered = true;
        tokio::time::sleep(POLL).await;
    }
    Err(Error::unavailable("the snapshot was not done in time; see `cluster status`"))
}
