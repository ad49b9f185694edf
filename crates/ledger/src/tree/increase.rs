//! Requests for more quota, and the raise that an approval gives. A raise lies outside the policy, so plans, templates
//! and rules keep it.

use std::sync::Arc;

use super::{PeriodUse, Policy, Quota};
use crate::value::{DAY_MS, time_text};
use crate::{Amount, Limit, LogTime};

/// Numbered as a hold id.
pub type IncreaseId = u64;

const OPEN_MS: u64 = 14 * DAY_MS;

/// The open request, the approved one, the last whose raise has ended, and the last that got none.
pub(crate) const INCREASES_KEPT: usize = 4;

/// A limit with its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Raise {
    pub amount: Amount,
    pub until: Option<LogTime>,
}

impl Raise {
    pub(crate) fn end(self) -> LogTime {
        self.until.unwrap_or(LogTime::MAX)
    }

    pub(crate) fn text(self) -> String {
        let end = self.until.map_or("with no end".into(), |until| format!("until {}", time_text(until)));
        format!("{} {end}", self.amount)
    }
}

/// The requests that a policy approves by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AutoApprove<A> {
    /// Absolute, so that repeated requests cannot ratchet the limit up.
    pub up_to: A,
    pub for_ms: Option<u64>,
}

/// In the order of the API's enum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IncreaseState {
    Open,
    /// Its raise is in force.
    Approved,
    Denied,
    Withdrawn,
    Lapsed,
    /// Its raise has ended.
    Ended,
}

impl IncreaseState {
    pub const ALL: [Self; 6] =
        [Self::Open, Self::Approved, Self::Denied, Self::Withdrawn, Self::Lapsed, Self::Ended];

    pub(crate) fn text(self) -> &'static str {
        ["is open", "was approved", "was denied", "was withdrawn", "has lapsed", "has ended"][self as usize]
    }

    fn slot(self) -> usize {
        match self {
            Self::Open => 0,
            Self::Approved => 1,
            Self::Ended => 2,
            Self::Denied | Self::Withdrawn | Self::Lapsed => 3,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Increase {
    pub id: IncreaseId,
    pub state: IncreaseState,
    pub asked: Raise,
    pub reason: Arc<str>,
    /// A principal; on an open cluster, an actor.
    pub asked_by: Arc<str>,
    pub asked_at: LogTime,
    pub approved: Option<Raise>,
    /// Empty if the policy approved it.
    pub decided_by: Arc<str>,
    pub changed_at: LogTime,
    /// The decider's reason, or the cause of a lapse or an end.
    pub outcome: Arc<str>,
}

impl Increase {
    pub(crate) fn deadline(&self) -> Option<LogTime> {
        match self.state {
            IncreaseState::Open => Some(self.asked.end().min(self.asked_at.saturating_add(OPEN_MS))),
            IncreaseState::Approved => self.approved?.until,
            _ => None,
        }
    }

    /// An open request lapses, and a raise ends.
    pub(crate) fn ended(&self, now: LogTime, cause: &str) -> Self {
        let state = if self.approved.is_some() { IncreaseState::Ended } else { IncreaseState::Lapsed };
        Self { state, changed_at: now, outcome: cause.into(), ..self.clone() }
    }

    /// For notes and notifications.
    pub(crate) fn text(&self) -> String {
        let Self { id, asked_by, reason, decided_by, outcome, .. } = self;
        let part =
            |word: &str, text: &str| if text.is_empty() { String::new() } else { format!("{word}{text}") };
        let terms = self.approved.unwrap_or(self.asked).text();
        let by = part(" by ", if self.state == IncreaseState::Ended { "" } else { decided_by });
        match self.state {
            IncreaseState::Open => {
                format!("increase {id}{} asks for {terms}: {reason}", part(" by ", asked_by))
            }
            state => format!("increase {id} to {terms} {}{by}{}", state.text(), part(": ", outcome)),
        }
    }
}

/// The requests that a quota keeps.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Increases {
    pub(crate) slots: [Option<Increase>; INCREASES_KEPT],
    /// The UTC day of the last request, from the Unix epoch.
    pub day: u64,
    /// The requests of that day.
    pub asks: u32,
    /// The highest raise that ended within a period, until the end of that period. Its use is no overage.
    pub covered: Option<Raise>,
}

impl Increases {
    pub fn restore(
        requests: impl IntoIterator<Item = Increase>,
        day: u64,
        asks: u32,
        covered: Option<Raise>,
    ) -> Self {
        let mut all = Self::default();
        requests.into_iter().for_each(|increase| all.record(increase));
        Self { day, asks, covered, ..all }
    }

    pub(crate) fn asks_today(&self, now: LogTime) -> u32 {
        if self.day == now / DAY_MS { self.asks } else { 0 }
    }

    fn record(&mut self, increase: Increase) {
        let (id, now) = (increase.id, increase.changed_at);
        if self.slots.iter_mut().find_map(|slot| slot.take_if(|kept| kept.id == id)).is_none() {
            (self.day, self.asks) = (now / DAY_MS, self.asks_today(now).saturating_add(1));
        }
        let replaced = self.slots[increase.state.slot()].replace(increase);
        if let Some(raise) = replaced.filter(|it| it.state == IncreaseState::Approved) {
            self.slots[IncreaseState::Ended.slot()] =
                Some(raise.ended(now, &format!("increase {id} replaced it")));
        }
    }
}

impl Policy {
    /// Why a change to another policy ends raises and open requests, if it does.
    fn ends_increases(&self, new: &Self) -> Option<&'static str> {
        // Autoscaling moves a limit by itself, so only its maximum can be cut.
        let top = |policy: &Self| {
            let scaled = policy.autoscale().filter(|it| !it.shadow);
            policy.effective_of(scaled.map_or(policy.limit, |it| Limit::Amount(it.max)))
        };
        match top(new) {
            None => Some("the limit was removed"),
            limit if limit < top(self) => Some("the limit was cut"),
            _ => (self.period_length() != new.period_length()).then_some("the period was changed"),
        }
    }
}

impl Quota {
    #[doc(hidden)]
    pub fn kept_increases(&self) -> impl Iterator<Item = &Increase> {
        self.increases().into_iter().flat_map(|all| all.slots.iter().flatten())
    }

    /// Stores a new request, or the new state of one.
    pub(crate) fn record_increase(&mut self, increase: Increase) {
        let now = increase.changed_at;
        if increase.state == IncreaseState::Ended
            && let Some(period) = self.period_at(now).filter(|period| period.start < now)
            && let Some(amount) = self.highest_raise(period).max(increase.approved.map(|it| it.amount))
        {
            self.increases_mut().covered = Some(Raise { amount, until: Some(period.end) });
        }
        self.increases_mut().record(increase);
    }

    pub(super) fn highest_raise(&self, period: PeriodUse) -> Option<Amount> {
        let ended = self.increases()?.covered.filter(|it| it.until == Some(period.end));
        self.active_raise().max(ended.map(|it| it.amount))
    }

    /// The open request and the approved one.
    pub(crate) fn live_increases(&self) -> impl Iterator<Item = &Increase> {
        self.open_increase().into_iter().chain(self.approved_increase())
    }

    #[inline]
    #[doc(hidden)]
    pub fn open_increase(&self) -> Option<&Increase> {
        self.increases()?.slots[IncreaseState::Open.slot()].as_ref()
    }

    #[inline]
    #[doc(hidden)]
    pub fn approved_increase(&self) -> Option<&Increase> {
        self.increases()?.slots[IncreaseState::Approved.slot()].as_ref()
    }

    #[inline]
    #[doc(hidden)]
    pub fn raise(&self) -> Option<Raise> {
        self.approved_increase()?.approved
    }

    /// The raise, unless a change to this policy would end it.
    pub(crate) fn raise_under(&self, new: &Policy) -> Option<Raise> {
        self.raise().filter(|_| self.policy.ends_increases(new).is_none())
    }

    /// The limit that nesting would count under a policy.
    pub(crate) fn nested_limit(&self, policy: &Policy) -> Option<Amount> {
        policy.effective().max(self.raise_under(policy).map(|raise| raise.amount))
    }

    /// The amount of the raise, unless an override suspends it.
    #[inline]
    pub(super) fn active_raise(&self) -> Option<Amount> {
        Some(self.raise().filter(|_| self.active_override().is_none())?.amount)
    }

    /// A limit or a soft limit, lifted so that it reaches the raise together with the rollover.
    #[inline]
    pub(crate) fn lifted(&self, line: Amount, now: LogTime) -> Amount {
        let Some(raise) = self.active_raise() else { return line };
        line.max(self.period_at(now).map_or(raise, |period| raise.saturating_sub(period.rolled_over)))
    }

    /// The limit to which the rollover is added.
    #[inline]
    pub(crate) fn limit_at(&self, now: LogTime) -> Option<Amount> {
        self.unraised().map(|limit| self.lifted(limit, now))
    }

    /// The requests that a change to a policy ends, as they are afterwards.
    pub(crate) fn increases_ended_by(&self, new: &Policy, now: LogTime) -> Vec<Increase> {
        let cause = |it: &Increase| {
            let is_covered = it.approved.is_none() && new.effective() >= Some(it.asked.amount);
            self.policy.ends_increases(new).or(is_covered.then_some("the limit now covers it"))
        };
        self.live_increases().filter_map(|it| Some(it.ended(now, cause(it)?))).collect()
    }

    /// Returns the old policy. Unlike `set_policy`, it leaves the meter alone.
    pub(crate) fn replace_policy(&mut self, new: Policy, now: LogTime) -> Policy {
        for ended in self.increases_ended_by(&new, now) {
            self.record_increase(ended);
        }
        std::mem::replace(&mut self.policy, new)
    }
}
