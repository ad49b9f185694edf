//! The one admission, through which every change of a counter goes.

pub(crate) mod bill;
pub(super) mod charge;
pub(super) mod explain;
mod label_caps;
pub(super) mod overflow;
mod packs;
mod renewed_holds;
pub(crate) mod run_cost;

use std::num::NonZeroU64;
use std::sync::Arc;

use self::charge::{Admission, Change, Charge, Over};
use self::run_cost::RunCost;
use super::pool::{self, booking};
use super::{Context, quota_name};
use crate::event::{ItemizedCost, Overrun, Touched};
use crate::hold::{HoldFlags, PlannedHold, RunTime, Tags};
use crate::outcome::Blocking;
use crate::pool::{Booking, Demand, Jump, Waiter, during};
use crate::state::Reversal;
use crate::value::{Width, Window};
use crate::{
    HoldId, HoldLine, Labels, LogTime, Name, PackedHold, QuotaName, Rejection, ResourceId, ResourceKind,
    ScopeId, State, rules,
};

/// What changes at the scope of a line, and so at all its ancestors.
pub(super) type LineChange = (ScopeId, ResourceId, Change);

/// What a command does to a hold, or spends without one.
#[derive(Default)]
pub(crate) struct Step<'a> {
    /// Without their cost.
    pub(super) changes: &'a [LineChange],
    /// Their sums at each account, from the root down.
    pub(super) charges: Vec<Charge<'a>>,
    pub(super) before: Option<&'a PackedHold>,
    /// The lines of the hold afterwards.
    pub(super) after: &'a [HoldLine],
    pub(super) expires_at: Option<NonZeroU64>,
    /// What the hold draws on.
    pub(super) booking: Option<&'a Booking>,
    /// `None` keeps those of `before`.
    pub(super) tags: Option<&'a Arc<Tags>>,
    pub(super) reversal: Option<&'a Reversal>,
    /// Whether it records use that has happened, which neither a lock nor a missing price refuses.
    pub(super) is_actual: bool,
    /// Whether one of its lines is a reported cost.
    pub(super) reports_cost: bool,
    /// The resources whose lines need no quota that governs them.
    pub(super) optional: &'a [Name],
    /// They price a spend for which the labels of `tags` lack a required price.
    pub(super) fallback_labels: Option<&'a Labels>,
    /// The time whose prices late use pays.
    pub(super) used_at: Option<LogTime>,
    /// Of a new hold.
    pub(super) preemptible: bool,
    pub(super) priority: i32,
    pub(super) waiter: Option<&'a Waiter>,
    /// `None` keeps those of `before`.
    pub(super) new_flags: Option<HoldFlags>,
    pub(super) new_run: Option<RunTime>,
    pub(super) run_cost: RunCost,
    /// As in an `Attempt`.
    pub(super) starts_in: Option<u64>,
    pub(super) victims: &'a [(HoldId, LogTime)],
    /// The scope of a move, which has charges and no lines.
    pub(super) moved: Option<ScopeId>,
    /// Of an accrual, which only charges a hold up to this time.
    pub(super) accrues_until: Option<LogTime>,
}

impl<'a> Step<'a> {
    #[inline(always)]
    pub(super) fn new(state: &'a State, changes: &'a [LineChange]) -> Self {
        Self { changes, charges: charge::charges(state, changes.iter().copied()), ..Self::default() }
    }

    /// A step that keeps the lines of a hold.
    pub(super) fn keeping(state: &'a State, hold: &'a PackedHold) -> Self {
        let (expires_at, booking) = (hold.expires_at, state.booking_of(hold.id));
        Self { before: Some(hold), after: &hold.lines, expires_at, booking, ..Self::default() }
    }

    pub(super) fn is_pooled(&self, state: &State) -> bool {
        self.after.iter().any(|line| state.is_pooled((line.scope, line.resource)))
    }

    pub(super) fn is_firm(&self, state: &State) -> bool {
        !self.preemptible && self.before.is_none_or(|hold| state.preemptible(hold.id).is_none())
    }

    pub(super) fn run(&self, state: &State) -> Option<RunTime> {
        self.new_run.or_else(|| state.job_terms(self.before?.id).run)
    }

    /// Its hold, if that runs longer and so is admitted anew. The window of a booking was admitted already.
    pub(super) fn extended(&self, state: &State) -> Option<&'a PackedHold> {
        let end = self.new_run?.ends_at;
        let ends_later =
            |hold: &&PackedHold| state.job_terms(hold.id).run.is_some_and(|run| run.ends_at < end);
        self.before.filter(ends_later).filter(|_| self.booking.is_none_or(|it| end > it.windows[0].end))
    }

    /// The time that a firm draw adds after its window.
    pub(super) fn overstay(&self, state: &State) -> Option<std::ops::Range<LogTime>> {
        let window = self.booking.filter(|_| self.is_firm(state))?.windows[0];
        let end = |hold: PlannedHold<'_>| hold.end.map_or(LogTime::MAX, NonZeroU64::get);
        let from = self.before.map_or(0, |hold| end(state.planned(hold))).max(window.end);
        Some(from..end(self.planned(state))).filter(|added| !added.is_empty())
    }

    /// The growth of a forced draw beyond its booking.
    pub(super) fn overdraft(&self, state: &State) -> Demand {
        let Some(booking) = self.booking.filter(|_| state.has(rules::OVERDRAFTS)) else {
            return Demand::new();
        };
        let before = state.drawn_by(booking, self.before.into_iter().flat_map(|hold| &hold.lines));
        let after = state.drawn_by(booking, self.after.iter());
        let lines = booking.lines.iter().enumerate().map(|(position, line)| {
            let left = (line.amount.units() - state.bookings.drawn_units(booking.id, position)).max(0);
            ((line.scope, line.resource), after[position].units() - before[position].units() - left)
        });
        lines.filter(|(_, units)| *units > 0).collect()
    }

    pub(super) fn overdraft_jumps(&self, state: &State, start: LogTime) -> impl Iterator<Item = Jump> {
        let end = self.booking.map_or(start, |booking| booking.windows[0].end);
        self.overdraft(state)
            .into_iter()
            .flat_map(move |(place, units)| during(place, Window { start, end }, units))
    }

    pub(super) fn labels(&self) -> Labels {
        self.tags.map(|tags| tags.labels.clone()).or_else(|| Some(self.before?.labels())).unwrap_or_default()
    }

    /// Whether a reported cost replaces the prices of its budgets.
    pub(super) fn is_unpriced(&self, state: &State) -> bool {
        self.reports_cost || self.before.is_some_and(|hold| state.money.markups().contains_key(&hold.id))
    }

    pub(super) fn flags(&self, state: &State) -> HoldFlags {
        self.new_flags.or_else(|| Some(state.hold_flags(self.before?.id))).unwrap_or_default()
    }

    /// The hold afterwards.
    pub(super) fn planned(&self, state: &State) -> PlannedHold<'a> {
        let planned = PlannedHold::new(self.after, self.expires_at, self.flags(state), self.run(state));
        PlannedHold { end: planned.end.map(|end| end.saturating_add(self.starts_in.unwrap_or(0))), ..planned }
    }
}

/// The accounts after a step, with the limits that it passed and its cost.
pub(super) struct Admitted {
    pub(super) touched: Vec<Touched>,
    pub(super) overruns: Vec<Overrun>,
    pub(super) cost: Option<ItemizedCost>,
}

/// Admits a step whole, or names all that blocks it. The locks of its own lines have been checked. Each check returns at
/// once where the step's resources have no price, booking or guarantee.
pub(super) fn admit<'a>(
    cx: Context<'a>,
    step: &mut Step<'a>,
    admission: Admission,
) -> Result<Admitted, Rejection> {
    // A draw stays within its booking.
    if let Some(booking) = step.booking.filter(|_| admission.is_checked && !cx.force) {
        booking::check_left(cx, booking, step)?;
    }

    // Cost: further charges, on budgets.
    let has_label_caps = !cx.state.money.cap_counters().is_empty();
    let mut cost = bill::add_cost(cx, step, admission)?;
    if has_label_caps && cost.is_none() {
        cost = label_caps::recorded_labels(step);
    }
    run_cost::deduct_victims(cx, step);
    if cost.is_some() && admission.is_checked {
        packs::deduct(cx, step, admission);
    }

    // Limits, caps and rates, at each account.
    let (mut touched, mut findings) = (Vec::with_capacity(step.charges.len()), Findings::default());
    for charge in &step.charges {
        let over_limit = || charge::over_limit(cx, charge, admission, step.booking.is_some());
        let Some(after) = charge.touched(cx, admission) else {
            findings.add_uncountable(cx, charge, admission, over_limit());
            continue;
        };
        let reversal =
            step.reversal.filter(|it| it.offsets.contains_key(&(charge.scope.id, charge.resource)));
        let receipted = reversal.filter(|it| admission.is_checked && !it.parts.is_empty());
        if let Some(quota) = charge.quota().filter(|_| charge.needs_room(admission) || receipted.is_some()) {
            // No victim makes room for a drawn line.
            let is_vacated = step.starts_in.is_some()
                && cx.state.resource(charge.resource).kind == ResourceKind::Capacity
                && step.booking.is_none_or(|it| it.lines.iter().all(|line| line.resource != charge.resource));
            let counts =
                |over: &Over| step.moved.is_none_or(|it| !run_cost::is_later_cost(cx, it, charge, over));
            if charge.needs_room(admission) && !is_vacated {
                let needs_balance = |_: &Over| step.moved.is_none_or(|it| !charge.is_past_use(cx, it));
                findings.add(charge, over_limit().filter(counts).filter(needs_balance));
            }
            if !quota.cap_uses().is_empty() {
                charge::over_caps(cx, charge, quota, admission, receipted)
                    .for_each(|over| findings.add(charge, Some(over).filter(counts)));
            }
            if quota.policy.has_terms() && admission.metering.takes_tokens {
                findings.add(charge, charge::over_rate(cx, charge, quota, admission));
            }
        }
        if has_label_caps && admission.is_checked {
            label_caps::check(cx, step, charge, admission, |over| findings.add(charge, Some(over)));
        }
        if charge.change.used != 0 || charge.change.held != 0 || reversal.is_some() {
            touched.push(after);
        }
    }

    // Bookings, guarantees, earmarks and running jobs: room that is kept for others.
    let mut intrusions = pool::intrusions(cx, step, admission);
    let billing = cost.as_ref().and_then(|cost| cost.0.billing.as_ref());
    intrusions.extend(run_cost::overruns(cx, step, billing, admission));
    let is_blocked = !findings.denied.is_empty() || !findings.uncountable.is_empty();
    if is_blocked || !intrusions.is_empty() && !admission.force {
        return Err(findings.rejection(cx, intrusions, admission));
    }
    findings.overruns.append(&mut intrusions);

    // Time cannot be refused, so the hold's later cost must be countable now.
    if step.accrues_until.is_none() {
        overflow::check_step(cx, step, billing, admission.is_checked)?;
    }
    Ok(Admitted { touched, overruns: findings.overruns, cost })
}

/// The results of the checks at the accounts.
#[derive(Default)]
struct Findings<'a> {
    denied: Vec<(&'a Charge<'a>, Blocking)>,
    overruns: Vec<Overrun>,
    uncountable: Vec<QuotaName>,
}

impl<'a> Findings<'a> {
    #[inline]
    fn add(&mut self, charge: &'a Charge<'a>, over: Option<Over>) {
        match over {
            Some(Over::Denied(blocking)) => self.denied.push((charge, blocking)),
            Some(Over::Granted(overrun)) => self.overruns.push(overrun),
            None => {}
        }
    }

    /// A charge that is over its limit anyway is denied for that.
    fn add_uncountable(
        &mut self,
        cx: Context<'_>,
        charge: &'a Charge<'a>,
        admission: Admission,
        over: Option<Over>,
    ) {
        match over.filter(|_| charge.needs_room(admission) || cx.state.width() == Width::Narrow) {
            Some(Over::Denied(blocking)) => self.denied.push((charge, blocking)),
            _ => self.uncountable.push(quota_name(cx.state, charge.scope, charge.resource)),
        }
    }

    fn rejection(self, cx: Context<'_>, intrusions: Vec<Overrun>, admission: Admission) -> Rejection {
        if !self.uncountable.is_empty() {
            return Rejection::Uncountable(self.uncountable);
        }
        let mut denied = explain::with_times(cx, self.denied, admission);
        denied.extend(intrusions.into_iter().map(|overrun| overrun.blocking));
        denied.sort_by_key(|blocking| blocking.quota.scope.segments().count());
        Rejection::Denied(denied)
    }
}
