//! A policy with its running state: clocks, a schedule and meters.

use std::sync::Arc;

use quorate_base::planted::{Bug, planted};

use super::{
    Bucket, CapUse, CreditMeter, Enforcement, Exceptions, Increase, Increases, Limit, Meter, Policy,
    PolicyField,
};
use crate::{Amount, LogTime, Revision};

/// Most changes and overrides that wait on one quota.
pub const MAX_SCHEDULED: usize = 32;

/// Why a quota admits nothing new.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    /// Shown to everyone who is refused.
    pub reason: Arc<str>,
    /// Who locked it.
    pub actor: Arc<str>,
}

/// A time that runs while use is over a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    /// When use first exceeded the line.
    pub since: LogTime,
    /// Whether the time is up: recorded by an event.
    pub ended: bool,
}

/// Which clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClockKind {
    /// Runs while use is over soft.
    Grace,
    /// Runs while use is over the effective limit.
    Burst,
}

/// Both clocks of a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Clocks {
    /// Runs while use is over soft.
    pub grace: Option<Clock>,
    /// Runs while use is over the effective limit.
    pub burst: Option<Clock>,
}

/// Something that will happen to a quota by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scheduled {
    /// The revision of the event that scheduled it, plus the offset of its epoch.
    pub id: Revision,
    /// When it takes effect.
    pub start: LogTime,
    /// What happens then.
    pub plan: Planned,
    /// Why; "" when nobody said.
    pub reason: Arc<str>,
    /// Who scheduled it.
    pub actor: Arc<str>,
}

/// What a schedule does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Planned {
    /// Changes the policy for good.
    Change {
        /// What it says then.
        policy: Policy,
        /// Which fields of it are changed, ascending; the others are as they are then. All when
        /// absent.
        fields: Option<Box<[PolicyField]>>,
    },
    /// Replaces the limit for a while.
    Override {
        /// The hard limit meanwhile.
        limit: Limit,
        /// When the limit of the policy is back; not part of the while.
        end: LogTime,
        /// Whether it has begun: recorded by an event.
        active: bool,
    },
}

/// What runs on a quota by itself; most quotas have nothing of it, and then there is no box.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Live {
    /// While use is over a line.
    pub clocks: Clocks,
    /// How many requests it would have denied, under WARN or SHADOW.
    pub would_deny: u64,
    /// By their ids.
    pub schedule: Vec<Scheduled>,
}

/// The policy on one (scope, resource), with what runs on it. Its version is kept by the account:
/// it goes on rising when a quota is deleted and made again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quota {
    /// What was said about it.
    pub policy: Policy,
    /// Present while locked.
    pub lock: Option<Box<Lock>>,
    running: Option<Box<Running>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Running {
    live: Live,
    meter: Meter,
    /// One for each cap of the policy.
    caps: Box<[CapUse]>,
    retired_caps: Box<[(u64, CapUse)]>,
    credits: Option<Box<CreditMeter>>,
    increases: Option<Box<Increases>>,
    exceptions: Option<Box<Exceptions>>,
}

const NO_METER: &Meter = &Meter {
    period: None,
    bucket: Bucket { deficit: 0, at: 0 },
    denials: 0,
    exhausted: false,
    first_spend: 0,
    suspended: None,
    forfeited: None,
    keeps_rollover: false,
};

/// The ceiling at one time, and the rule it comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ceiling {
    /// No more than this may be taken.
    pub amount: Amount,
    /// Why.
    pub rule: Rule,
}

impl Quota {
    /// A quota on which nothing runs.
    pub fn new(policy: Policy) -> Self {
        Self { policy, lock: None, running: None }
    }

    /// What stands in for none.
    pub(crate) fn inheriting() -> Self {
        Self::new(Policy::inheriting())
    }

    /// A quota as it was stored.
    pub fn restore(policy: Policy, lock: Option<Lock>, live: Live) -> Self {
        Self::restore_metered(policy, lock, live, Meter::default())
    }

    pub fn restore_metered(policy: Policy, lock: Option<Lock>, live: Live, meter: Meter) -> Self {
        let running = Running { live, meter, ..Running::default() };
        Self {
            policy,
            lock: lock.map(Box::new),
            running: (running != Running::default()).then(|| Box::new(running)),
        }
    }

    #[inline]
    fn live(&self) -> Option<&Live> {
        self.running.as_deref().map(|running| &running.live)
    }

    /// What it counts over time, as of its last change.
    #[inline]
    pub fn meter(&self) -> &Meter {
        self.running.as_deref().map_or(NO_METER, |running| &running.meter)
    }

    #[inline]
    pub(crate) fn meter_mut(&mut self) -> &mut Meter {
        &mut self.running.get_or_insert_default().meter
    }

    #[inline]
    pub fn cap_uses(&self) -> &[CapUse] {
        self.running.as_deref().map_or(&[], |running| &running.caps)
    }

    pub fn set_cap_uses(&mut self, uses: Box<[CapUse]>) {
        if *uses != *self.cap_uses() {
            self.running.get_or_insert_default().caps = uses;
            self.tidy();
        }
    }

    /// The ids of removed caps with their use, in case they are set again within their windows.
    pub fn retired_caps(&self) -> &[(u64, CapUse)] {
        self.running.as_deref().map_or(&[], |running| &running.retired_caps)
    }

    pub fn set_retired_caps(&mut self, caps: Box<[(u64, CapUse)]>) {
        if *caps != *self.retired_caps() {
            self.running.get_or_insert_default().retired_caps = caps;
            self.tidy();
        }
    }

    /// Never empty.
    pub fn exceptions(&self) -> Option<&Exceptions> {
        self.running.as_deref()?.exceptions.as_deref()
    }

    pub fn set_exceptions(&mut self, exceptions: Exceptions) {
        self.running.get_or_insert_default().exceptions =
            (!exceptions.fields.is_empty()).then(|| exceptions.into());
        self.tidy();
    }

    /// As of its last change.
    #[inline]
    pub fn credit_meter(&self) -> Option<CreditMeter> {
        self.running.as_deref()?.credits.as_deref().copied()
    }

    pub fn set_credit_meter(&mut self, meter: CreditMeter) {
        let credits = &mut self.running.get_or_insert_default().credits;
        if meter == CreditMeter::default() {
            *credits = None;
            self.tidy();
        } else {
            **credits.get_or_insert_default() = meter;
        }
    }

    #[inline]
    pub fn increases(&self) -> Option<&Increases> {
        self.running.as_deref()?.increases.as_deref()
    }

    pub fn increases_mut(&mut self) -> &mut Increases {
        self.running.get_or_insert_default().increases.get_or_insert_default()
    }

    /// The clocks at a time: none runs on into another period.
    #[inline]
    pub fn clocks_now(&self, now: LogTime) -> Clocks {
        if self.has_turned(now) { Clocks::default() } else { self.clocks() }
    }

    /// Whether what goes over it is denied.
    #[inline]
    pub fn is_enforced(&self) -> bool {
        self.policy.terms().enforcement == Enforcement::Enforce
    }

    /// Whether it says what is allowed, and does not leave that to its ancestors.
    #[inline]
    pub fn governs(&self) -> bool {
        self.hard() != Limit::Inherit
    }

    /// The clocks.
    #[inline]
    pub fn clocks(&self) -> Clocks {
        self.live().map_or_else(Clocks::default, |live| live.clocks)
    }

    /// How many requests it would have denied, under WARN or SHADOW.
    pub fn would_deny(&self) -> u64 {
        self.live().map_or(0, |live| live.would_deny)
    }

    /// What is going to happen to it, by id.
    #[inline]
    pub fn schedule(&self) -> &[Scheduled] {
        self.live().map_or(&[], |live| &live.schedule)
    }

    /// The override that replaces the limit now.
    #[inline]
    pub fn active_override(&self) -> Option<&Scheduled> {
        self.schedule().iter().find(|item| matches!(item.plan, Planned::Override { active: true, .. }))
    }

    /// The hard limit now: that of the policy, or of the override that replaces it.
    #[inline]
    pub fn hard(&self) -> Limit {
        match self.active_override().map(|item| &item.plan) {
            Some(Planned::Override { limit, .. }) => *limit,
            _ => self.policy.limit,
        }
    }

    /// The effective limit now: hard × overcommit, or an approved raise above that.
    #[inline]
    pub fn effective(&self) -> Option<Amount> {
        self.unraised().max(self.active_raise())
    }

    #[inline]
    pub(super) fn unraised(&self) -> Option<Amount> {
        self.policy.effective_of(self.hard())
    }

    /// What may be taken at most, at a time. `None`: nothing here limits.
    #[inline]
    pub fn ceiling(&self, now: LogTime) -> Option<Ceiling> {
        if !self.policy.has_terms() && self.running.is_none() {
            // Most quotas: nothing but a limit.
            return match self.policy.limit {
                Limit::Amount(amount) => Some(Ceiling { amount, rule: Rule::HardLimit }),
                Limit::Unlimited | Limit::Inherit => None,
            };
        }
        let ceiling = self.ceiling_by_terms(now)?;
        let Some(period) = self.period_at(now) else { return Some(ceiling) };
        let turns = ceiling.rule == Rule::HardLimit && self.policy.timing().period.is_some();
        let rule = if turns { Rule::PeriodLimit } else { ceiling.rule };
        let amount = if self.active_override().is_some() {
            ceiling.amount
        } else {
            ceiling.amount.plus(period.rolled_over)
        };
        Some(Ceiling { amount, rule })
    }

    #[inline]
    fn ceiling_by_terms(&self, now: LogTime) -> Option<Ceiling> {
        // Credits raise neither a burst nor a soft limit.
        let raise = self.credits_at(now).map_or(0, |credits| credits.raise());
        let hard = self
            .limit_at(now)
            .map(|limit| Ceiling { amount: limit.total(limit.units() + raise), rule: Rule::HardLimit });
        if self.active_override().is_some() {
            // It says what holds meanwhile, whatever the policy says of bursts and soft limits.
            return hard;
        }
        let terms = self.policy.terms();
        let with_burst = match (hard, terms.burst) {
            (Some(hard), Some(burst)) if burst > hard.amount => {
                if self.has_ended(ClockKind::Burst, now) {
                    Some(Ceiling { rule: Rule::BurstEnded, ..hard })
                } else {
                    Some(Ceiling { amount: burst, rule: Rule::BurstLimit })
                }
            }
            (hard, _) => hard,
        };
        let grace_ended = || self.has_ended(ClockKind::Grace, now);
        match (with_burst, terms.soft.map(|soft| self.lifted(soft, now))) {
            (ceiling, Some(soft)) if grace_ended() && ceiling.is_none_or(|ceiling| soft < ceiling.amount) => {
                Some(Ceiling { amount: soft, rule: Rule::SoftLimit })
            }
            (ceiling, _) => ceiling,
        }
    }

    /// When a clock that runs (or has run out) ends.
    pub fn ends(&self, kind: ClockKind) -> Option<LogTime> {
        let clocks = self.clocks();
        let (clock, length) = match kind {
            ClockKind::Grace => (clocks.grace?, self.policy.terms().grace_ms?),
            ClockKind::Burst => (clocks.burst?, self.policy.terms().max_burst_ms?),
        };
        Some(clock.since.saturating_add(length))
    }

    /// Whether the time of a clock is up, recorded or not.
    fn has_ended(&self, kind: ClockKind, now: LogTime) -> bool {
        let clocks = self.clocks();
        let clock = match kind {
            ClockKind::Grace => clocks.grace,
            ClockKind::Burst => clocks.burst,
        };
        !self.has_turned(now)
            && (clock.is_some_and(|clock| clock.ended) || self.ends(kind).is_some_and(|end| now >= end))
    }

    /// Notes that the time of a clock is up.
    pub(crate) fn end(&mut self, kind: ClockKind) {
        let clocks = &mut self.live_mut().clocks;
        let clock = match kind {
            ClockKind::Grace => &mut clocks.grace,
            ClockKind::Burst => &mut clocks.burst,
        };
        clock.as_mut().expect("what has ended was running").ended = true;
    }

    /// The clocks after use has become `taken` at a time.
    pub fn clocks_at(&self, taken: Amount, now: LogTime) -> Clocks {
        let terms = self.policy.terms();

        let before = self.clocks_now(now);
        let taken = self.period_at(now).map_or(taken, |period| taken.saturating_sub(period.rolled_over));
        let run = |line: Option<Amount>, length: Option<u64>, clock: Option<Clock>| {
            let (line, length) = (line?, length?);
            if taken <= self.lifted(line, now) {
                return None;
            }
            let running = clock.filter(|_| !planted(Bug::GraceBeginsAnew));
            let Clock { since, ended } = running.unwrap_or(Clock { since: now, ended: false });
            // An event of its own says that it has ended. It may have been given more time since.
            Some(Clock { since, ended: ended && now >= since.saturating_add(length) })
        };
        // It is the only ceiling while it is active.
        if self.active_override().is_some() {
            return Clocks::default();
        }
        Clocks {
            grace: run(terms.soft, terms.grace_ms, before.grace),
            burst: run(terms.burst.and(self.unraised()), terms.max_burst_ms, before.burst),
        }
    }

    /// As it will be at a time by its overrides, its raise and its clocks, when so much is taken then.
    pub(crate) fn go_on(&mut self, taken: Amount, time: LogTime) {
        if self.running.is_none() && !self.policy.has_terms() {
            return;
        }
        let due = self.approved_increases().filter(|it| it.deadline().is_some_and(|end| end <= time));
        for ended in due.map(|it| it.ended(time, "")).collect::<Vec<_>>() {
            self.record_increase(ended);
        }
        let schedule = &mut self.live_mut().schedule;
        schedule.retain(|item| !matches!(item.plan, Planned::Override { end, .. } if end <= time));
        for item in schedule {
            if let Planned::Override { active, .. } = &mut item.plan {
                *active = item.start <= time;
            }
        }
        self.live_mut().clocks = self.clocks_at(taken, time);
    }

    /// When something next happens to it by itself.
    #[inline]
    pub fn next_deadline(&self) -> Option<LogTime> {
        self.live()?;
        let clocks = self.clocks();
        let running = |clock: Option<Clock>, kind| {
            clock
                .filter(|clock| !clock.ended)
                .and_then(|_| self.ends(kind))
                .filter(|end| !self.has_turned(*end))
        };
        let scheduled = self.schedule().iter().map(|item| match item.plan {
            Planned::Override { active: true, .. } if planted(Bug::OverrideForEver) => LogTime::MAX,
            Planned::Override { end, active: true, .. } => end,
            Planned::Override { .. } | Planned::Change { .. } => item.start,
        });
        scheduled
            .chain(running(clocks.grace, ClockKind::Grace))
            .chain(running(clocks.burst, ClockKind::Burst))
            .chain(self.live_increases().filter_map(Increase::deadline))
            .min()
    }

    pub(crate) fn live_mut(&mut self) -> &mut Live {
        &mut self.running.get_or_insert_default().live
    }

    /// Drops the box when nothing runs any more.
    pub(crate) fn tidy(&mut self) {
        if self.running.as_deref().is_some_and(|running| *running == Running::default()) {
            self.running = None;
        }
    }
}

/// Which rule blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// The effective limit: hard × overcommit.
    HardLimit,
    /// The ceiling of a burst.
    BurstLimit,
    /// The effective limit, because the time of a burst is up.
    BurstEnded,
    /// The soft limit: a warning, or a denial because its grace is up.
    SoftLimit,
    /// The effective limit of the current period, with what rolled over.
    PeriodLimit,
    /// A token bucket.
    Rate,
    /// What bookings leave of the limit.
    Booked,
    /// Above the subtree of whoever is told, and so without figures. The ledger itself never says this.
    Hidden,
    /// A further window on a budget.
    Cap,
    /// The guarantees of others, which only a preemptible request may borrow.
    Guaranteed,
    /// The parts of idle guarantees that are not lent.
    LendingLimit,
    /// Room that is kept for a waiter.
    Earmarked,
    /// A cap on the use with one label.
    LabelCap,
}

impl Rule {
    /// Whether it is a rate or a cap, which bounds use beside the limit.
    pub fn is_pacing(self) -> bool {
        matches!(self, Self::Rate | Self::Cap | Self::LabelCap)
    }
}
