//! The state of an autoscaled limit.

use rust_decimal::Decimal;

use super::Automation;
use crate::LogTime;
use crate::tree::Place;

/// Where utilization pushes a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// It is at the upper threshold or above.
    Up,
    /// It is under the lower threshold.
    Down,
}

/// Every autoscaled quota has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Scaler {
    /// With the time since which it has lasted.
    pub pressure: Option<(Direction, LogTime)>,
    /// When it last decided.
    pub decided_at: Option<LogTime>,
    /// The backoff while changes are blocked.
    pub backoff_ms: u64,
    /// The start of the lull of the last change, if that was a cut.
    pub lull_since: Option<LogTime>,
    /// The stabilization window: how long a lull must last before a cut.
    pub stabilization_ms: u64,
    /// The limit that it would have set, in shadow.
    pub shadow_limit: Option<Decimal>,
    /// When it decides next.
    pub due: Option<LogTime>,
}

impl Automation {
    pub(crate) fn scaler(&self, quota: Place) -> Option<&Scaler> {
        self.scalers.get(&quota)
    }

    pub(crate) fn scalers(&self) -> impl Iterator<Item = &Scaler> {
        self.scalers.values()
    }
}
