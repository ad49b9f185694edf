//! What the ledger does by itself: rules assign quotas, limits follow use, and alerts fire.
//!
//! Folding an event only notes what is due. The reactor then records the consequences as events of the same log
//! entry, without a request, so that `verify` derives them again.

mod alert;
mod assignment;
mod notice;
mod outbox;
mod rule;
mod scan;
mod selector;
mod store;

use rust_decimal::Decimal;

use crate::value::{Name, Path};
use crate::{LogTime, Place};

pub use self::{alert::*, assignment::*, notice::*, outbox::*, rule::*, scan::*, selector::*, store::*};

/// With one decimal, cut toward zero. `whole` is above 0.
pub(crate) fn percent_text(part: i128, whole: i128) -> String {
    match part * 1000 / whole {
        tenths if tenths % 10 == 0 => (tenths / 10).to_string(),
        tenths => format!("{}.{}", tenths / 10, tenths % 10),
    }
}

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

/// Identifies a rule or an alert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Named {
    /// Where it was put.
    pub scope: Path,
    /// Unique there.
    pub name: Name,
}
