//! The run time, alternative and pending acknowledgement of a hold.

use std::borrow::Cow;
use std::num::NonZeroU64;

use super::{HoldFlags, HoldLine};
use crate::LogTime;

/// Kept beside the few holds that have any.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct JobTerms {
    pub run: Option<RunTime>,
    /// 0 for the first lines of its request.
    pub alternative: u8,
    pub acknowledge_by: Option<LogTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunTime {
    pub ends_at: LogTime,
    /// `None` once the notice is given.
    pub notice_at: Option<LogTime>,
    /// By the request, and not by a quota.
    pub is_declared: bool,
}

impl JobTerms {
    #[inline]
    pub fn any(&self) -> bool {
        *self != Self::default()
    }

    pub(crate) fn deadline(&self) -> Option<LogTime> {
        self.run.map(|run| run.notice_at.unwrap_or(run.ends_at)).into_iter().chain(self.acknowledge_by).min()
    }
}

/// A hold as bookings and guarantees count it: the held amounts end, and the used ones stay.
pub(crate) struct PlannedHold<'a> {
    pub(crate) lines: Cow<'a, [HoldLine]>,
    pub(crate) end: Option<NonZeroU64>,
}

impl<'a> PlannedHold<'a> {
    /// Beside a declared run time, an expiry is only a heartbeat.
    pub(crate) fn new(
        lines: &'a [HoldLine],
        expires_at: Option<NonZeroU64>,
        flags: HoldFlags,
        run: Option<RunTime>,
    ) -> Self {
        let end = expires_at.filter(|_| !flags.lasting);
        let Some(run) = run.filter(|run| run.is_declared || end.is_none_or(|end| end.get() >= run.ends_at))
        else {
            return Self { lines: lines.into(), end };
        };
        let held = |line: &HoldLine| HoldLine { held: line.live(), used: line.used.clamped(0), ..*line };
        Self { lines: lines.iter().map(held).collect(), end: NonZeroU64::new(run.ends_at) }
    }
}
