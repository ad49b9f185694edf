//! Refresh-ahead for stale reads: while callers allow a staleness, the node confirms in the background that its
//! replica is current, so that none of them waits for the leader.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::service::Service;

/// A smaller staleness would take too many rounds to keep.
const MIN_LAG_MS: u64 = 50;

/// It goes on for one to two of these after the last stale read.
const WINDOW: Duration = Duration::from_secs(30);

/// The longest pause between two rounds, and the timeout of one.
const LONGEST: Duration = Duration::from_secs(1);

const NONE: u64 = u64::MAX;

pub(in crate::service) struct Refresh {
    /// The smallest staleness that was allowed in this window.
    lag_ms: AtomicU64,
    wanted: Notify,
}

impl Default for Refresh {
    fn default() -> Self {
        Self { lag_ms: AtomicU64::new(NONE), wanted: Notify::new() }
    }
}

impl Refresh {
    pub(in crate::service) fn note(&self, max_lag_ms: u64) {
        if (MIN_LAG_MS..self.lag_ms.load(Relaxed)).contains(&max_lag_ms) {
            self.lag_ms.fetch_min(max_lag_ms, Relaxed);
            self.wanted.notify_one();
        }
    }
}

impl Service {
    /// Runs for ever.
    pub(crate) async fn refresh_ahead(self) {
        let Refresh { lag_ms, wanted } = &*self.refresh;
        loop {
            let lag = lag_ms.swap(NONE, Relaxed);
            if lag == NONE {
                wanted.notified().await;
                continue;
            }
            let end = Instant::now() + WINDOW;
            while Instant::now() < end {
                // After a failure the next read asks the leader itself, and reports what it gets.
                drop(self.node.linearize(Instant::now() + LONGEST).await);
                let pause = Duration::from_millis(lag.min(lag_ms.load(Relaxed)) / 3).min(LONGEST);
                tokio::select! {
                    () = sleep(pause) => {}
                    () = wanted.notified() => {}
                }
            }
        }
    }
}
