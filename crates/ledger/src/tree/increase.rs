//! Requests for more quota, and the raise that an approval gives. A raise lies outside the policy, so plans, templates
//! and rules keep it.

use std::sync::Arc;

use super::{CapSelector, PeriodUse, Planned, Policy, Quota, cap_id};
use crate::value::{DAY_MS, Every, time_text};
use crate::{Amount, Limit, LogTime};

/// Numbered as a hold id.
pub type IncreaseId = u64;

const OPEN_MS: u64 = 14 * DAY_MS;

/// The part of a policy that a request is about.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum IncreaseTarget {
    #[default]
    Limit,
    Cap(Every, Option<CapSelector>),
    /// Its approval patches the policy, and leaves no raise.
    Guarantee,
}

impl IncreaseTarget {
    pub(crate) fn cap_id(&self) -> Option<u64> {
        if let Self::Cap(every, selector) = self { Some(cap_id(*every, selector.as_ref())) } else { None }
    }

    /// Its amount in a policy; `None` for a limit or a cap that the policy lacks.
    pub(crate) fn amount_in(&self, policy: &Policy, zero: Amount) -> Option<Amount> {
        match self {
            Self::Limit => policy.effective(),
            Self::Cap(..) => policy.pacing().cap(self.cap_id()?).map(|cap| cap.amount),
            Self::Guarantee => Some(policy.sharing().guarantee.unwrap_or(zero)),
        }
    }

    pub(crate) fn noun(&self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::Cap(..) => "cap",
            Self::Guarantee => "guarantee",
        }
    }

    /// "12", "50/day,model=large" or "a guarantee of 12".
    pub(crate) fn amount_text(&self, amount: Amount) -> String {
        match self {
            Self::Limit => amount.to_string(),
            Self::Cap(every, None) => format!("{amount}/{every}"),
            Self::Cap(every, Some(selector)) => format!("{amount}/{every},{selector}"),
            Self::Guarantee => format!("a guarantee of {amount}"),
        }
    }

    pub(crate) fn text(&self, raise: Raise) -> String {
        let end = raise.until.map_or("with no end".into(), |until| format!("until {}", time_text(until)));
        format!("{} {end}", self.amount_text(raise.amount))
    }
}

/// A limit or a cap with its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Raise {
    pub amount: Amount,
    pub until: Option<LogTime>,
}

impl Raise {
    pub(crate) fn end(self) -> LogTime {
        self.until.unwrap_or(LogTime::MAX)
    }

    /// Whether it takes the place of an earlier one. A lasting and a temporary raise stand side by side while each adds
    /// something.
    pub(crate) fn replaces(self, old: Self) -> bool {
        self.until.is_some() == old.until.is_some() || self.until.is_none() && old.amount <= self.amount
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
}

/// A quota keeps all of its raises, and one request of each other kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Open,
    Raise,
    /// Approved, and without a raise in force.
    Done,
    Refused,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Increase {
    pub id: IncreaseId,
    pub state: IncreaseState,
    pub target: IncreaseTarget,
    /// It was asked within the hard limit, and so for a higher soft limit.
    pub is_soft: bool,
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
    fn slot(&self) -> Slot {
        match self.state {
            IncreaseState::Open => Slot::Open,
            IncreaseState::Approved if self.target != IncreaseTarget::Guarantee => Slot::Raise,
            IncreaseState::Approved | IncreaseState::Ended => Slot::Done,
            IncreaseState::Denied | IncreaseState::Withdrawn | IncreaseState::Lapsed => Slot::Refused,
        }
    }

    pub(crate) fn approved_guarantee(&self) -> Option<Amount> {
        Some(self.approved.filter(|_| self.target == IncreaseTarget::Guarantee)?.amount)
    }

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
        let terms = self.target.text(self.approved.unwrap_or(self.asked));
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
    /// By slot and id.
    pub(crate) kept: Vec<Increase>,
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

    fn raises(&self) -> impl Iterator<Item = &Increase> {
        self.kept.iter().filter(|it| it.slot() == Slot::Raise)
    }

    /// The highest raise of a cap at a time.
    pub(super) fn cap_raise(&self, id: u64, time: LogTime) -> Option<Amount> {
        let raises = self.raises().filter(|it| it.target.cap_id() == Some(id)).filter_map(|it| it.approved);
        raises.filter(|raise| time < raise.end()).map(|raise| raise.amount).max()
    }

    fn record(&mut self, increase: Increase) {
        let (id, now) = (increase.id, increase.changed_at);
        if self.kept.iter().all(|kept| kept.id != id) {
            (self.day, self.asks) = (now / DAY_MS, self.asks_today(now).saturating_add(1));
        }
        let is_replaced = |old: &mut Increase| {
            let raises = increase.approved.zip(old.approved);
            (increase.slot(), old.slot(), &old.target) == (Slot::Raise, Slot::Raise, &increase.target)
                && raises.is_some_and(|(new, old)| new.replaces(old))
        };
        let replaced = self.kept.extract_if(.., is_replaced).last();
        replaced.into_iter().for_each(|old| self.keep(old.ended(now, &format!("increase {id} replaced it"))));
        self.keep(increase);
    }

    fn keep(&mut self, new: Increase) {
        self.kept.retain(|old| old.id != new.id && (old.slot() != new.slot() || new.slot() == Slot::Raise));
        self.kept.push(new);
        self.kept.sort_by_key(|it| (it.slot(), it.id));
    }
}

impl Policy {
    /// The soft limit, if it denies requests once its grace has ended.
    pub(crate) fn enforced_soft_limit(&self) -> Option<Amount> {
        self.terms().grace_ms.and(self.terms().soft)
    }

    /// Why a change to another policy ends the raises of the limit and the requests for one, if it does.
    pub(crate) fn ends_increases(&self, new: &Self) -> Option<&'static str> {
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
    pub fn kept_increases(&self) -> impl Iterator<Item = &Increase> {
        self.increases().into_iter().flat_map(|all| &all.kept)
    }

    /// Stores a new request, or the new state of one.
    pub(crate) fn record_increase(&mut self, increase: Increase) {
        let now = increase.changed_at;
        if (increase.state, &increase.target) == (IncreaseState::Ended, &IncreaseTarget::Limit)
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

    /// The open request, and those whose raise is in force.
    pub(crate) fn live_increases(&self) -> impl Iterator<Item = &Increase> {
        self.kept_increases().take_while(|it| it.slot() <= Slot::Raise)
    }

    #[inline]
    pub fn open_increase(&self) -> Option<&Increase> {
        self.increases()?.kept.first().filter(|it| it.slot() == Slot::Open)
    }

    /// The requests whose raise is in force, also those of caps.
    pub fn approved_increases(&self) -> impl Iterator<Item = &Increase> {
        self.increases().into_iter().flat_map(Increases::raises)
    }

    pub fn raises_of(&self, target: &IncreaseTarget) -> impl Iterator<Item = Raise> {
        self.approved_increases().filter(move |it| it.target == *target).filter_map(|it| it.approved)
    }

    /// The request with the highest raise of the limit. Of two, that is the temporary one.
    #[inline]
    pub fn approved_increase(&self) -> Option<&Increase> {
        let raises = self.increases()?.raises().filter(|it| it.target == IncreaseTarget::Limit);
        raises.max_by_key(|it| it.approved.map(|raise| raise.amount))
    }

    /// The highest raise of the limit.
    #[inline]
    pub fn raise(&self) -> Option<Raise> {
        self.approved_increase()?.approved
    }

    /// The highest raise of the limit that is still in force at a time.
    pub fn raise_at(&self, time: LogTime) -> Option<Amount> {
        let raises =
            self.raises_of(&IncreaseTarget::Limit).filter(|it| it.until.is_none_or(|end| time < end));
        raises.map(|raise| raise.amount).max()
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
            let [before, after] =
                [&self.policy, new].map(|policy| it.target.amount_in(policy, it.asked.amount.clamped(0)));
            let cut = match it.target {
                IncreaseTarget::Limit => self.policy.ends_increases(new),
                IncreaseTarget::Cap(..) if after.is_none() => Some("the cap was removed"),
                IncreaseTarget::Cap(..) => (after < before).then_some("the cap was cut"),
                IncreaseTarget::Guarantee => new.effective().and(self.policy.ends_increases(new)),
            };
            let after = if it.is_soft { new.enforced_soft_limit().or(after) } else { after };
            let is_covered = it.approved.is_none() && after >= Some(it.asked.amount);
            cut.map(str::to_owned)
                .or_else(|| is_covered.then(|| format!("the {} now covers it", it.target.noun())))
        };
        self.live_increases().filter_map(|it| Some(it.ended(now, &cause(it)?))).collect()
    }

    /// This quota once the scheduled changes of its policy up to a time have taken effect.
    pub(crate) fn with_changes_until(&self, time: LogTime) -> Self {
        let mut later = self.clone();
        later.live_mut().schedule.retain(|it| it.start > time || !matches!(it.plan, Planned::Change { .. }));
        for item in self.schedule().iter().filter(|it| it.start <= time) {
            if let Planned::Change { policy, fields } = &item.plan {
                later.replace_policy(later.policy.changed(policy, fields.as_deref()), item.start);
            }
        }
        later
    }

    /// Returns the old policy. Unlike `set_policy`, it leaves the meter alone.
    pub(crate) fn replace_policy(&mut self, new: Policy, now: LogTime) -> Policy {
        for ended in self.increases_ended_by(&new, now) {
            self.record_increase(ended);
        }
        std::mem::replace(&mut self.policy, new)
    }
}
