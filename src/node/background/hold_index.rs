//! Indexes new holds between log entries, so that deciding them does not wait for it.

use std::sync::Weak;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::sleep;

use crate::replica::Replica;

/// Holds per turn of the state's lock, which is then held for about 0.2 ms.
const SLICE: usize = 256;

/// So many of the newest holds are left to be scanned: most short-lived ones are gone before their turn.
const UNINDEXED: usize = 1_024;

/// The pause between slices while commands are applied: indexing takes a few percent of a core at most.
const BUSY: Duration = Duration::from_millis(5);

/// The pause when there is no backlog.
const IDLE: Duration = Duration::from_millis(250);

/// Runs until the node is gone.
pub(in crate::node) async fn run(replica: Weak<Replica>) {
    let mut seen = 0;
    while let Some(replica) = replica.upgrade() {
        let (revision, backlog) = {
            let state = replica.read();
            (state.revision(), state.unindexed_holds().saturating_sub(UNINDEXED))
        };
        let is_indexing = backlog > 0 && replica.try_index_holds(SLICE);
        drop(replica);
        let is_quiet = std::mem::replace(&mut seen, revision) == revision;
        match backlog {
            0 => sleep(IDLE).await,
            _ if is_indexing && is_quiet => yield_now().await,
            _ => sleep(BUSY).await,
        }
    }
}
