//! When the next hold is halfway through a max-run, and has to be replaced.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_client::v1;

/// The time of the next renewal among the holds that this replica has seen.
pub(crate) struct RenewalTimer(AtomicU64);

impl Default for RenewalTimer {
    fn default() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }
}

/// When the nth part of a hold's run time is over.
pub(crate) fn part_over_ms(hold: &v1::Hold, nth: u64) -> Option<u64> {
    Some(hold.created_at_ms + hold.ends_at_ms.checked_sub(hold.created_at_ms)? / nth)
}

impl RenewalTimer {
    pub(crate) fn note(&self, hold: &v1::Hold) {
        self.0.fetch_min(part_over_ms(hold, 2).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Whether a renewal is due. If so, the timer starts over.
    pub(crate) fn take_due(&self) -> bool {
        let is_due = self.0.load(Ordering::Relaxed) <= SystemClock.now_ms();
        if is_due {
            self.0.store(u64::MAX, Ordering::Relaxed);
        }
        is_due
    }

    /// For holds that were made unseen.
    pub(crate) fn look_now(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}
