//! Log time, given the time of day. It never goes back, and it never stands still, or no hold would expire: when it
//! is ahead it is slewed, that is, it runs slowly until the time of day has caught up.

use std::time::Duration;

use quorate_ledger::LogTime;
use quorate_ledger::retry::AHEAD_MS;

use super::keeper::millis;

/// Slewed time takes this many times as long.
pub(super) const SLOWDOWN: u32 = 2;

/// A time that goes on with the monotonic clock. It keeps fractions of milliseconds, which add up over many entries.
#[derive(Debug, Clone, Copy)]
pub(super) struct Line {
    /// It stood here …
    base: Duration,
    /// … at this moment of the monotonic clock.
    since: Duration,
}

impl Line {
    pub(super) fn new(time: LogTime, moment: Duration) -> Self {
        Self { base: Duration::from_millis(time), since: moment }
    }

    pub(super) fn elapsed(self, moment: Duration) -> Duration {
        moment.saturating_sub(self.since)
    }

    pub(super) fn at(self, moment: Duration) -> LogTime {
        millis(self.after(moment, 1))
    }

    fn after(self, moment: Duration, slowdown: u32) -> Duration {
        self.base.saturating_add(self.elapsed(moment) / slowdown)
    }
}

/// The log time of one term.
#[derive(Debug)]
pub(super) struct Slew {
    latest: Line,
    /// Of the last entry.
    stamped: Line,
    /// While log time is ahead: where it would be at full speed.
    unslewed: Option<Line>,
    /// The moment at which it last kept up with a request id.
    pulled: Option<Duration>,
}

impl Slew {
    pub(super) fn new(time: LogTime, moment: Duration) -> Self {
        let line = Line::new(time, moment);
        Self { latest: line, stamped: line, unslewed: None, pulled: None }
    }

    /// The log time that was last read.
    pub(super) fn latest(&self) -> LogTime {
        millis(self.latest.base)
    }

    /// Where log time would be had it not been slewed; `None` unless it is ahead.
    pub(super) fn unslewed(&self, moment: Duration) -> Option<LogTime> {
        Some(self.unslewed?.at(moment))
    }

    /// How long ago it last kept up with a request id.
    pub(super) fn pulled_ago(&self, moment: Duration) -> Option<Duration> {
        Some(moment.saturating_sub(self.pulled?))
    }

    /// Log time at a moment, given that of the last entry and the time of day.
    pub(super) fn advance(&mut self, moment: Duration, last: LogTime, day: LogTime) -> LogTime {
        let before = self.latest;
        let base = before.after(moment, SLOWDOWN).max(Duration::from_millis(last.max(day)));
        self.latest = Line { base, since: moment };
        self.unslewed = (self.latest() > day).then(|| self.unslewed.unwrap_or(before));
        self.latest()
    }

    /// The time for an entry, at the moment to which it was advanced.
    ///
    /// Log time also seems ahead when the clocks of the nodes are behind. Slewing it would then leave the ids of clients
    /// with right clocks too far ahead within minutes. So it keeps up with ids, but from entry to entry never runs
    /// faster than real time: no hold ends before its TTL has passed. A client whose clock is as far ahead as log time
    /// looks the same, and so can only be reported.
    pub(super) fn stamp(&mut self, moment: Duration, newest_id_ms: u64) -> LogTime {
        let most = self.stamped.after(moment, 1);
        if self.unslewed.is_some() && newest_id_ms <= millis(most).saturating_add(AHEAD_MS) {
            let wanted = most.min(Duration::from_millis(newest_id_ms));
            if wanted > self.latest.base {
                self.latest.base = wanted;
                self.pulled = Some(moment);
            }
        }
        self.stamped = self.latest;
        self.latest()
    }
}
