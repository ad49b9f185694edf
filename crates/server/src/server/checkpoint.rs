//! The upkeep of the state store: writes the changed rows, flushes them, keeps keyframes for reads of the past, and
//! merges small files. An idle node writes nothing.
//!
//! The Raft log is the write-ahead log of the state, so a flush only shortens the replay at a restart. Each flush makes
//! files, so it follows the number of events and not the time. RocksDB also flushes a full memtable, and Raft flushes
//! before it purges the log.
//!
//! A change of who may call is flushed at the next tick. After a crash, the newest entry is replayed only once there is
//! a leader, and until then a revoked key must not work again.

use std::time::Duration;

use quorate_config::RaftSettings;
use quorate_engine::replica::Replica;
use quorate_engine::replica::recovery::RecoveryError;
use quorate_ledger::Revision;
use quorate_store::StoreError;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

/// Ten minutes by default.
const CHECKPOINTS_PER_MERGE: u32 = 120;

/// How far this process has come.
#[derive(Default)]
struct Done {
    /// A busy node writes further checkpoints between two ticks.
    checkpoints: u64,
    flushed: Revision,
    /// The access generation and the number of removed nodes at the last flush.
    flushed_access: (u64, usize),
}

/// Goes on until the store fails.
pub(super) async fn run(applied: &Replica, node: u64, settings: &RaftSettings) -> RecoveryError {
    let interval = Duration::from_millis(settings.checkpoint_interval_ms);
    // Nodes that start together flush in turn, so that the quorum masks the pause of each.
    let first = Instant::now() + interval / 3 * u32::try_from(node % 3 + 1).unwrap_or(1);
    let (mut ticks, mut done) = (interval_at(first, interval), Done::default());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        if let Err(error) = checkpoint(applied, &mut done, settings).await {
            return error;
        }
        ticks.tick().await;
    }
}

/// Goes on until the store fails. The first round merges what an older release has left.
pub(super) async fn merge_small_files(applied: &Replica, settings: &RaftSettings) -> StoreError {
    loop {
        if let Err(error) = applied.store().merge_small_files().await {
            return error;
        }
        sleep(Duration::from_millis(settings.checkpoint_interval_ms) * CHECKPOINTS_PER_MERGE).await;
    }
}

/// The last one before the node stops, so that the next start has nothing to fold.
pub(super) async fn finish(applied: &Replica) -> Result<(), StoreError> {
    applied.checkpoint()?;
    applied.store().flush().await
}

async fn checkpoint(
    applied: &Replica,
    done: &mut Done,
    settings: &RaftSettings,
) -> Result<(), RecoveryError> {
    let access = (applied.access_generation(), applied.shared_version().removed_nodes.count());
    applied.checkpoint_in_steps().await?;
    let (written, revision) = (applied.checkpoints(), applied.checkpointed()?);
    let has_new_rows = std::mem::replace(&mut done.checkpoints, written) < written;
    let has_long_replay =
        has_new_rows && revision >= done.flushed.saturating_add(settings.flush_after_events);
    if has_long_replay || access != done.flushed_access {
        applied.store().flush().await?;
        (done.flushed, done.flushed_access) = (revision, access);
    }
    if has_new_rows && applied.keyframe(settings.keyframe_after_events).await? {
        applied.drop_keyframes().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_store::simulated::{Disk, SimulatedStore};
    use quorate_store::{Space, Store as _};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rows_are_flushed_only_once_enough_events_have_passed() {
        let disk = Disk::new(1);
        let store = SimulatedStore::new(Arc::clone(&disk)).open().expect("an empty disk").state;
        let applied = Replica::open(store).expect("an empty ledger");
        assert!(applied.checkpoint().expect("what is built in is written"));
        let after = |flush_after_events| RaftSettings { flush_after_events, ..RaftSettings::default() };
        checkpoint(&applied, &mut Done::default(), &after(1)).await.expect("the disk works");
        assert_eq!(disk.durable(Space::Rows), []);
        checkpoint(&applied, &mut Done::default(), &after(0)).await.expect("the disk works");
        assert_eq!(disk.durable(Space::Rows), disk.content(Space::Rows));
    }
}
