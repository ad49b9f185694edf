//! The identity of a period or of a cap's window, by which a refund frees only the windows that counted its charge.

use super::{Cap, CapUse, Quota};
use crate::{Amount, LogTime, Revision};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowId {
    /// The mean length of a cap; 0 for the period.
    pub cap_ms: u64,
    /// The first charge that it counted. A reset starts another window.
    pub first_spend: Revision,
}

impl WindowId {
    /// Caps of one length that began with the same charge share an id.
    pub(crate) fn of(cap: Cap<Amount>, current: CapUse) -> Self {
        Self { cap_ms: cap.every.mean_ms(), first_spend: current.first_spend }
    }
}

impl Quota {
    /// The running windows that had begun by the time of a spend. For caps, that of late use counts.
    pub(crate) fn windows(
        &self,
        now: LogTime,
        spent_at: LogTime,
        used_at: LogTime,
    ) -> impl Iterator<Item = WindowId> {
        let period = self.counting(now).filter(|period| !self.has_turned(now) && period.start <= spent_at);
        let caps = self.all_caps_at(now).filter(move |(_, current)| current.window.start <= used_at);
        let caps = caps.map(|(cap, it)| WindowId::of(cap, it));
        period.map(|_| WindowId { cap_ms: 0, first_spend: self.meter().first_spend }).into_iter().chain(caps)
    }

    pub(crate) fn is_running(&self, window: WindowId, now: LogTime) -> bool {
        self.windows(now, LogTime::MAX, LogTime::MAX).any(|running| running == window)
    }

    /// Names the running windows that have no charge yet.
    pub(crate) fn name_windows(&mut self, now: LogTime, revision: Revision) {
        let name = |first_spend| if first_spend == 0 { revision } else { first_spend };
        if self.counting(now).is_some() {
            self.meter_mut().first_spend = name(self.meter().first_spend);
        }
        let caps = self.all_caps_at(now).map(|(_, it)| CapUse { first_spend: name(it.first_spend), ..it });
        self.set_cap_uses(caps.collect());
    }

    /// Takes units off a running period or plain cap.
    pub(crate) fn free(&mut self, window: WindowId, units: i128, now: LogTime) {
        if window.cap_ms == 0 {
            let meter = self.meter_mut();
            for period in meter.period.iter_mut().chain(&mut meter.suspended) {
                period.used = period.used.total(period.used.units() - units);
            }
            return;
        }
        let plain = self.policy.pacing().caps.len();
        self.add_to_caps(now, -units, |index, cap, it| index < plain && WindowId::of(cap, it) == window);
    }
}
