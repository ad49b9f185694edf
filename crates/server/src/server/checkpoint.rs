//! Writes the rows of the state every now and then, and makes the state durable; and keeps copies of
//! them, to read the past from. An idle node writes nothing.

use std::time::Duration;

use quorate_engine::replica::Replica;
use quorate_engine::replica::recovery::RecoveryError;
use quorate_store::StoreError;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

/// Goes on until the store fails. A keyframe is not made before there are so many events since the last.
pub(super) async fn run(
    applied: &Replica,
    node: u64,
    interval: Duration,
    keyframe_events: u64,
) -> RecoveryError {
    // Nodes that start together flush in turn, so that the quorum masks the pause of each.
    let first = Instant::now() + interval / 3 * u32::try_from(node % 3 + 1).unwrap_or(1);
    let (mut ticks, mut flushed) = (interval_at(first, interval), 0);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        if let Err(error) = checkpoint(applied, &mut flushed, keyframe_events).await {
            return error;
        }
        ticks.tick().await;
    }
}

/// The last one before the node stops, so that the next start has nothing to fold.
pub(super) async fn finish(applied: &Replica) -> Result<(), StoreError> {
    applied.checkpoint()?;
    applied.store().flush().await
}

/// `flushed` counts the checkpoints that are durable. A busy node writes further ones in between.
async fn checkpoint(applied: &Replica, flushed: &mut u64, keyframe_events: u64) -> Result<(), RecoveryError> {
    applied.checkpoint_in_steps().await?;
    let written = applied.checkpoints();
    if std::mem::replace(flushed, written) < written {
        applied.store().flush().await?;
        if applied.keyframe(keyframe_events).await? {
            applied.drop_keyframes().await?;
        }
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
    async fn rows_that_somebody_else_has_written_become_durable_too() {
        let disk = Disk::new(1);
        let store = SimulatedStore::new(Arc::clone(&disk)).open().expect("an empty disk").state;
        let applied = Replica::open(store).expect("an empty ledger");
        assert!(applied.checkpoint().expect("what is built in is written"));
        assert_eq!(disk.durable(Space::Rows), []);
        checkpoint(&applied, &mut 0, u64::MAX).await.expect("the disk works");
        assert_eq!(disk.durable(Space::Rows), disk.content(Space::Rows));
    }
}
