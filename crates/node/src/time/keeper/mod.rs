//! Which time of day a leader believes. Knows nothing of clocks, nodes and networks.

use std::time::Duration;

use quorate_base::planted::{Bug, planted};
use quorate_ledger::LogTime;

use super::slew::{Line, Slew};

/// The count is drawn toward the own clock this often, …
const CORRECTION: Duration = Duration::from_secs(60);

/// … by at most one part in so many of the time between: more than any two oscillators differ by,
/// and too little for a clock that was set to move the count.
const LARGEST_DRIFT: u128 = 1_000;

/// How far from the expected log time a clock is still plausible. It covers a restart, which no monotonic clock counts.
const PLAUSIBLE_MS: u64 = 5 * 60_000;

/// Judges what time it is while this node leads.
#[derive(Debug)]
pub(super) struct Timekeeper {
    /// How far the own clock may be from the count, in milliseconds.
    bound: u64,
    /// The last log time, counted on since this node first saw it, as a follower too.
    observed: Option<(LogTime, Line)>,
    reign: Option<TermClock>,
}

/// One time of leading.
#[derive(Debug)]
struct TermClock {
    term: u64,
    /// The time of day by the monotonic clock.
    count: Line,
    /// The least that the time of day can be, had the clock been wrong when the term began. `None` for a new ledger.
    earliest: Option<Line>,
    log: Slew,
    refusal: Refusal,
    /// The own clock when the term began, counted on: no later step moves it.
    unstepped: Line,
}

/// What is to be said of the own clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Refusal {
    /// It is followed.
    None,
    /// It is refused, and no entry says so yet.
    Untold,
    /// It is refused, and an entry that says so was proposed.
    Told,
}

/// What time it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reading {
    /// Log time.
    pub time: LogTime,
    pub day: LogTime,
    /// Something about the own clock that was not so at the last reading.
    pub news: Option<News>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum News {
    /// It is refused from now on.
    Refused,
    /// It is followed again.
    Followed,
}

impl Timekeeper {
    pub(super) fn new(bound: u64) -> Self {
        Self { bound, observed: None, reign: None }
    }

    pub(super) fn bound(&self) -> u64 {
        self.bound
    }

    /// Whether it knows what time it is in a term that this node leads. Not if the last log time is far beyond all
    /// that was read here: that was inherited and applied late, so the clocks were judged without it.
    pub(super) fn reigns(&self, term: u64, last: LogTime) -> bool {
        let knows = |reign: &TermClock| last <= reign.log.latest().saturating_add(self.bound);
        self.reign.as_ref().is_some_and(|reign| reign.term == term && knows(reign))
    }

    /// Notes the last log time, so that it is known later how long the log has been idle.
    pub(super) fn observe(&mut self, moment: Duration, last: LogTime) -> Line {
        self.observed.take_if(|(seen, _)| *seen != last);
        self.observed.get_or_insert((last, Line::new(last, moment))).1
    }

    /// Begins a time of leading at a monotonic moment, given the last log time, the own clock and
    /// those of others. Returns the time of day.
    pub(super) fn begin(
        &mut self,
        term: u64,
        moment: Duration,
        last: LogTime,
        own: LogTime,
        others: &[LogTime],
    ) -> LogTime {
        let mut clocks = others.to_vec();
        clocks.push(own);
        clocks.sort_unstable();
        let lower = clocks[(clocks.len() - 1) / 2];
        let higher = clocks[clocks.len() / 2];
        // Of two that disagree the lower is the lesser evil: time that is behind catches up, what has expired stays so.
        // That it is behind the log does not prove it wrong, since log time may be ahead. The log must also vouch for
        // the higher.
        let behind = last.saturating_sub(lower);
        let slack = behind.min(PLAUSIBLE_MS.max(self.bound));
        let expected = self.observe(moment, last).at(moment);
        let plausible = last.saturating_sub(slack)..=expected.saturating_add(slack);
        let middle = if behind > self.bound && plausible.contains(&higher) { higher } else { lower };
        let middle = if planted(Bug::OwnClockBelieved) { own } else { middle };
        self.reign = Some(TermClock {
            term,
            count: Line::new(middle, moment),
            earliest: (last > 0).then(|| Line::new(last.min(middle), moment)),
            log: Slew::new(last.max(middle), moment),
            refusal: Refusal::None,
            unstepped: Line::new(own, moment),
        });
        middle
    }

    /// Moves the count to where a quorum of the voters' clocks is. Returns the new time of day, if there is one.
    pub(super) fn reconsider(
        &mut self,
        moment: Duration,
        clocks: &mut [LogTime],
        voters: usize,
    ) -> Option<LogTime> {
        let (bound, reign) = (self.bound, self.reign.as_mut()?);
        clocks.sort_unstable();
        let quorum =
            clocks.windows(voters / 2 + 1).find(|quorum| quorum[quorum.len() - 1] - quorum[0] <= bound)?;
        let (agreed, count) = (quorum[quorum.len() / 2], reign.count.at(moment));
        if agreed.abs_diff(count) <= bound {
            return None;
        }
        let day = if agreed > count {
            if voters > 1 && reign.unstepped.at(moment).abs_diff(agreed) <= bound {
                // The others have come round to a clock that never stepped, so no faulty time server has moved all.
                agreed
            } else {
                // It may be a glitch, or has no witness: making up for slewing ends nothing before its time.
                agreed.min(reign.log.unslewed(moment)?)
            }
        } else {
            // A sole voter has no witness but the log: the step back must undo a jump since its last entry.
            let undoes_a_jump =
                reign.earliest.is_some_and(|line| line.at(moment) <= agreed.saturating_add(bound));
            (voters > 1 || undoes_a_jump).then_some(agreed)?
        };
        reign.count = Line::new(day, moment);
        Some(day)
    }

    /// What time it is at a monotonic moment, given the last log time and the own clock.
    pub(super) fn read(&mut self, moment: Duration, last: LogTime, own: LogTime) -> Reading {
        let reign = self.reign.as_mut().expect("a reign has begun");
        let (count, elapsed) = (reign.count.at(moment), reign.count.elapsed(moment));
        let follows = own.abs_diff(count) <= self.bound || planted(Bug::LeaderClockFollowed);
        if follows && elapsed >= CORRECTION {
            let drift = u64::try_from(elapsed.as_millis() / LARGEST_DRIFT).unwrap_or(u64::MAX);
            let corrected = own.clamp(count.saturating_sub(drift), count.saturating_add(drift));
            reign.count = Line::new(corrected, moment);
        }
        let news = match (follows, reign.refusal) {
            (false, Refusal::None) => {
                reign.refusal = Refusal::Untold;
                Some(News::Refused)
            }
            (true, Refusal::Untold | Refusal::Told) => {
                reign.refusal = Refusal::None;
                Some(News::Followed)
            }
            _ => None,
        };
        let day = if follows { own } else { count };
        Reading { time: reign.log.advance(moment, last, day), day, news }
    }

    /// The time for an entry that is made at the moment of the last reading.
    pub(super) fn stamp(&mut self, moment: Duration, newest_id_ms: u64) -> LogTime {
        self.reign.as_mut().expect("a reign has begun").log.stamp(moment, newest_id_ms)
    }

    /// How long ago a request id last kept log time from being slewed.
    pub(super) fn pulled_ago(&self, moment: Duration) -> Option<Duration> {
        self.reign.as_ref()?.log.pulled_ago(moment)
    }

    /// Whether the own clock was refused at the last reading.
    pub(super) fn refuses(&self) -> bool {
        self.reign.as_ref().is_some_and(|reign| reign.refusal != Refusal::None)
    }

    /// Whether the entry that is about to be proposed is the one to say that the clock is refused.
    pub(super) fn tell(&mut self) -> bool {
        self.replace(Refusal::Untold, Refusal::Told)
    }

    /// The entry that was to say it may be lost.
    pub(super) fn untell(&mut self) {
        self.replace(Refusal::Told, Refusal::Untold);
    }

    fn replace(&mut self, from: Refusal, to: Refusal) -> bool {
        match &mut self.reign {
            Some(reign) if reign.refusal == from => {
                reign.refusal = to;
                true
            }
            _ => false,
        }
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
