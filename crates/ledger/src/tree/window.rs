//! The identity of a period or of a cap's window, by which a refund frees only the windows that counted its charge.

use super::{CapUse, Quota};
use crate::{LogTime, Revision};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowId {
    /// The mean length of a cap; 0 for the period.
    pub cap_ms: u64,
    /// The first charge that it counted. A reset starts another window.
    pub first_spend: Revision,
}

impl Quota {
    /// The running windows that had begun by the time of a spend.
    pub(crate) fn windows(&self, now: LogTime, spent_at: LogTime) -> impl Iterator<Item = WindowId> {
        let period = self.counting(now).filter(|period| !self.has_turned(now) && period.start <= spent_at);
        let caps = self.caps_at(now).filter(move |(_, current)| current.window.start <= spent_at);
        let caps =
            caps.map(|(cap, it)| WindowId { cap_ms: cap.every.mean_ms(), first_spend: it.first_spend });
        period.map(|_| WindowId { cap_ms: 0, first_spend: self.meter().first_spend }).into_iter().chain(caps)
    }

    pub(crate) fn is_running(&self, window: WindowId, now: LogTime) -> bool {
        self.windows(now, LogTime::MAX).any(|running| running == window)
    }

    /// Names the running windows that have no charge yet.
    pub(crate) fn name_windows(&mut self, now: LogTime, revision: Revision) {
        let name = |first_spend| if first_spend == 0 { revision } else { first_spend };
        if self.counting(now).is_some() {
            self.meter_mut().first_spend = name(self.meter().first_spend);
        }
        let caps = self.caps_at(now).map(|(_, it)| CapUse { first_spend: name(it.first_spend), ..it });
        self.set_cap_uses(caps.collect());
    }

    /// Takes units off a running window.
    pub(crate) fn free(&mut self, window: WindowId, units: i128, now: LogTime) {
        if window.cap_ms == 0 {
            let meter = self.meter_mut();
            for period in meter.period.iter_mut().chain(&mut meter.suspended) {
                period.used = period.used.total(period.used.units() - units);
            }
            return;
        }
        let caps = self.caps_at(now).map(|(cap, it)| {
            let units = if cap.every.mean_ms() == window.cap_ms { units } else { 0 };
            CapUse { used: it.used.total(it.used.units() - units), ..it }
        });
        self.set_cap_uses(caps.collect());
    }
}
