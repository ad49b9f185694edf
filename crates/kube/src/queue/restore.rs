//! A restored ledger has waiters that have left since its backup. They may give notice to running work until they are
//! released, so nothing is stopped before that.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

/// Above the longest interval between two polls of the ledger.
const QUIET: Duration = Duration::from_secs(10);

/// The newest epoch, and the end of the release of its stale waiters.
#[derive(Default)]
pub(crate) struct Restore(Mutex<(u64, Option<Instant>)>);

impl Restore {
    fn lock(&self) -> MutexGuard<'_, (u64, Option<Instant>)> {
        self.0.lock().expect("nothing panics while it holds the epoch")
    }

    pub(crate) fn may_have_stale_waiters(&self, epoch_id: u64) -> bool {
        let mut known = self.lock();
        if known.0 != epoch_id {
            *known = (epoch_id, Some(Instant::now() + QUIET));
        }
        known.1.is_some_and(|end| Instant::now() < end)
    }

    /// More of them may follow.
    pub(crate) fn note_stale_waiter(&self) {
        let end = &mut self.lock().1;
        *end = end.filter(|end| Instant::now() < *end).map(|_| Instant::now() + QUIET);
    }
}
