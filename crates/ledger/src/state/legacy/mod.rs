//! Superseded reads of the state.

mod reversal;

use crate::retry::before_window;
use crate::{LogTime, Quota, RequestId};

/// Before `OVERRIDE_ROLLOVER`, these units came on top of an override.
pub(crate) fn rollover_of_override(quota: &Quota, now: LogTime) -> i128 {
    quota.active_override().and_then(|_| quota.period_at(now)).map_or(0, |period| period.rolled_over.units())
}

/// Before `REQUEST_FLOOR`, log time alone made ids expire.
pub(crate) fn request_floor(floor: RequestId, now: LogTime) -> RequestId {
    floor.max(before_window(now))
}
