//! Indexes new holds between log entries, so that deciding them does not wait for it.

use std::sync::Weak;
use std::time::Duration;

use quorate_engine::replica::Replica;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

/// Holds per turn of the state's lock, which is then held for under a millisecond.
const SLICE: usize = 256;

/// So many of the newest holds are left to be scanned: most short-lived ones are gone before their turn.
const UNINDEXED: usize = 1_024;

/// The pause between slices while commands are applied. Keeping up with a saturated node would cost it a seventh of
/// its throughput.
const BUSY: Duration = Duration::from_millis(25);

/// The pause when there is no backlog, and how long after its last event a node counts as idle: large batches come with
/// gaps.
const IDLE: Duration = Duration::from_millis(500);

/// Runs until the node is gone.
pub(crate) async fn run(replica: Weak<Replica>) {
    let (mut seen, mut seen_at) = (0, Instant::now());
    while let Some(replica) = replica.upgrade() {
        let (revision, backlog) = {
            let state = replica.read();
            (state.revision(), state.unindexed_holds().saturating_sub(UNINDEXED))
        };
        let is_indexing = backlog > 0 && replica.try_index_holds(SLICE);
        drop(replica);
        if revision != seen {
            (seen, seen_at) = (revision, Instant::now());
        }
        match backlog {
            0 => sleep(IDLE).await,
            _ if is_indexing && seen_at.elapsed() >= IDLE => yield_now().await,
            _ => sleep(BUSY).await,
        }
    }
}
