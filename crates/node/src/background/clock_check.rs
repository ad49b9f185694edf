//! Lets a leader notice that wrong clocks were corrected, without a restart or an election.

use std::sync::Weak;
use std::time::Duration;

use tokio::time::sleep;

use crate::time::LeaderClock;

const INTERVAL: Duration = Duration::from_secs(1);

/// Checks until the node is gone.
pub(crate) async fn run(clock: Weak<LeaderClock>) {
    loop {
        sleep(INTERVAL).await;
        let Some(clock) = clock.upgrade() else { return };
        clock.recheck().await;
    }
}
