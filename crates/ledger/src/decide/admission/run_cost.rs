//! The cost of a declared run time. A held amount counts in all windows of a budget, so a job holds its cost only until
//! its *horizon*, where the first of them ends. Each longer window keeps the *rest* of the run from other requests.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use super::charge::{self, Admission, Change, Charge};
use super::{Step, admit};
use crate::decide::{Context, quota_name};
use crate::event::{Overrun, OverrunReason};
use crate::hold::RunTime;
use crate::money::Billing;
use crate::outcome::Blocking;
use crate::tree::{Enforcement, Metering, Planned, Rule};
use crate::value::{MAX_TOTAL, Window};
use crate::{
    Amount, HoldId, Labels, LogTime, PackedHold, Place, Quota, Rejection, ResourceKind, ScopeId, State, rules,
};

/// The running jobs of a tree whose rest is kept.
const MAX_JOBS: usize = 4096;
const JOBS_PER_STEP: usize = 32;

/// How much of the cost of its run a step holds.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum RunCost {
    /// No more than before, but that of its TTL until the horizon.
    #[default]
    Kept,
    /// All until the horizon. If that is more than before, the longer windows must have room for the rest.
    Held,
    /// The same for a new, larger or longer job, whose rest needs room in any case.
    Admitted,
}

/// The end of the declared run of an uncommitted hold.
pub(super) fn run_end(
    state: &State,
    run: Option<RunTime>,
    expires_at: Option<NonZeroU64>,
) -> Option<LogTime> {
    let (run, expiry) = run.zip(expires_at)?;
    (run.is_declared && state.has(rules::RUN_COST)).then_some(run.ends_at.max(expiry.get()))
}

pub(crate) fn applies_to(state: &State, hold: &PackedHold) -> bool {
    run_end(state, state.job_terms(hold.id).run, hold.expires_at).is_some()
        && state.billing(hold.id).is_some()
}

/// A renewal adds no cost to a run, but a lock of its budget still refuses it.
pub(crate) fn check_unlocked(state: &State, hold: &PackedHold) -> Result<(), Rejection> {
    let lines = state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines);
    let accruing = lines.filter(|line| !line.hourly.is_zero());
    let changes: Vec<_> = accruing.map(|line| (line.key.scope, line.key.budget, Change::of(0, 1))).collect();
    charge::check_locks(state, &charge::charges(state, changes.into_iter()))
}

/// Whether a move exceeds a window only by held cost that falls after it, which the next renewals give back.
pub(super) fn is_later_cost(
    cx: Context<'_>,
    moved: ScopeId,
    charge: &Charge<'_>,
    blocking: &Blocking,
) -> bool {
    let (state, labels) = (cx.state, Labels::default());
    let windows = allowances(cx, (charge.scope.id, charge.resource), &labels)
        .filter(|it| it.rule == blocking.rule && it.limit.number() == blocking.limit);
    let Some(last) = windows.max_by_key(|it| it.window.end) else { return false };
    let runs = state.holds_within(moved).filter(|hold| applies_to(state, hold));
    let later =
        runs.filter_map(|hold| Some((state.billing(hold.id)?, hold.expires_at?.get().max(last.window.end))));
    let later = later.flat_map(|(billing, from)| {
        let lines = billing.lines.iter().filter(|line| {
            !line.hourly.is_zero()
                && state.is_below((line.key.scope, line.key.budget), (moved, charge.resource))
        });
        lines.map(move |line| (line.held.units() - billing.accrued(line, from).0).max(0))
    });
    last.limit.total(later.fold(0, i128::saturating_add).min(MAX_TOTAL)).number() >= blocking.shortfall
}

/// Whether the budgets of a hold can pay for its run after an accrual. In a new window, it thus goes before any waiter.
pub(super) fn can_hold(cx: Context<'_>, hold: &PackedHold, accrued_until: LogTime) -> bool {
    let state = cx.state;
    if !applies_to(state, hold) || hold.is_expired(cx.now) {
        return false;
    }
    let (lines, labels) =
        (state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines), hold.labels());
    let places = lines.flat_map(|it| state.places_up((it.key.scope, it.key.budget)));
    let mut windows = places.flat_map(|it| allowances(cx, it, &labels)).map(|it| it.window);
    // As in a move, new windows count only the held cost.
    let are_new = windows.all(|it| it.start >= accrued_until || it.end == LogTime::MAX);
    let metering = if are_new { Metering::moving(cx.now) } else { Metering::taking(cx.now) };
    let step = &mut Step { run_cost: RunCost::Held, ..Step::keeping(state, hold) };
    admit(cx, step, Admission { metering, explains: false, ..Admission::new(cx.now, false) }).is_ok()
}

/// A limit or a cap, in its running window.
#[derive(Clone, Copy)]
pub(crate) struct Allowance {
    pub(crate) rule: Rule,
    pub(crate) limit: Amount,
    /// The part of the limit that the next window has again.
    recurring: Amount,
    used: Amount,
    /// With the accruing units.
    held: i128,
    /// Endless without a period.
    pub(crate) window: Window,
}

/// With the label caps that count some labels.
pub(crate) fn allowances<'a>(
    cx: Context<'a>,
    place: Place,
    labels: &'a Labels,
) -> impl Iterator<Item = Allowance> + 'a {
    let Context { state, now, .. } = cx;
    let account = state.account(place.0, place.1);
    let counted = account.and_then(|it| Some((it, it.quota.as_ref().filter(|it| is_counted(it))?)));
    counted.into_iter().flat_map(move |(account, quota)| {
        let held = account.held.units() + state.accruing(place.0, place.1, now);
        let allowance =
            move |rule, limit, used, window| Allowance { rule, limit, recurring: limit, used, held, window };
        let (used, start, end) =
            quota.period_at(now).map_or((account.used, 0, LogTime::MAX), |it| (it.used, it.start, it.end));
        let limit = quota.ceiling_in(state, now).map(|it| Allowance {
            recurring: quota.effective().map_or(it.amount, |limit| limit.min(it.amount)),
            ..allowance(it.rule, it.amount, used, Window { start, end })
        });
        let caps =
            quota.caps_at(now).map(move |(cap, it)| allowance(Rule::Cap, cap.amount, it.used, it.window));
        let label_caps = state.label_cap_meters(place, now).filter_map(move |meter| {
            let reading = meter.reading(labels)?;
            let cap = allowance(Rule::LabelCap, meter.of.cap.amount, reading.used, meter.current.window);
            Some(Allowance { held: reading.pending.units(), ..cap })
        });
        limit.into_iter().chain(caps).chain(label_caps)
    })
}

fn is_counted(quota: &Quota) -> bool {
    quota.policy.terms().enforcement != Enforcement::Off
}

/// The first end of a window at or above a place, or the first time at which a ceiling may fall. Under a rate it is now,
/// since tokens cannot be held for later.
pub(super) fn horizon(cx: Context<'_>, line: Place) -> LogTime {
    let ends = cx.state.places_up(line).filter_map(|place| {
        let quota = cx.state.quota_at(place).filter(|quota| is_counted(quota))?;
        let of_period =
            quota.period_at(cx.now).filter(|_| quota.effective().is_some()).map(|period| period.end);
        let of_caps = quota.all_caps_at(cx.now).map(|(_, current)| current.window.end);
        let of_schedule = quota.schedule().iter().map(|item| match item.plan {
            Planned::Override { end, .. } if item.start <= cx.now => end,
            _ => item.start,
        });
        let of_credits = cx.state.open_credits(place).filter_map(|credit| credit.terms.until);
        let of_loans =
            cx.state.loans(place.0, place.1).filter(|loan| loan.to == place.0).map(|loan| loan.until);
        let falls =
            of_schedule.chain(of_credits).chain(of_loans).chain(quota.raise().and_then(|raise| raise.until));
        let ends = of_caps.chain(of_period).chain(falls).filter(|time| *time > cx.now);
        ends.chain(quota.tokens_at(cx.now).map(|_| cx.now)).min()
    });
    ends.min().unwrap_or(LogTime::MAX)
}

/// The units that a hold will cost a place before a time.
fn cost(state: &State, billing: &Billing, place: Place, until: LogTime) -> i128 {
    let lines = billing.lines.iter().filter(|it| state.is_below((it.key.scope, it.key.budget), place));
    lines.map(|line| billing.accrued(line, until).0.min(MAX_TOTAL)).fold(0, i128::saturating_add)
}

/// The part of that cost that it does not hold.
fn unheld(state: &State, billing: &Billing, place: Place, until: LogTime) -> i128 {
    let lines = billing.lines.iter().filter(|it| state.is_below((it.key.scope, it.key.budget), place));
    lines
        .map(|line| (billing.accrued(line, until).0 - line.held.units()).clamp(0, MAX_TOTAL))
        .fold(0, i128::saturating_add)
}

/// The other runs of a place's tree whose held cost ends before a time, each with that end.
fn other_runs<'a>(
    state: &'a State,
    step: &Step<'_>,
    place: Place,
    until: LogTime,
) -> impl Iterator<Item = (LogTime, HoldId, &'a Billing)> {
    let (root, own) = (state.root_of(place.0), step.before.map(|hold| hold.id));
    let runs = state.pool.unfunded.range((root, 0, 0)..(root, until, 0)).take(MAX_JOBS);
    runs.filter(move |(.., id)| Some(*id) != own)
        .filter_map(|&(_, end, id)| Some((end, id, state.billing(id)?)))
}

/// The rests before a time. A job that could not hold its cost until its horizon has none kept.
fn rests(cx: Context<'_>, step: &Step<'_>, place: Place, until: LogTime) -> i128 {
    let mut horizons = BTreeMap::new();
    let rests = other_runs(cx.state, step, place, until).filter_map(|(held_until, id, billing)| {
        let lines = billing.lines.iter().map(|it| (it.key.scope, it.key.budget));
        let horizon = lines.map(|line| *horizons.entry(line).or_insert_with(|| horizon(cx, line))).min()?;
        let end = cx.state.job_terms(id).run.filter(|_| held_until >= horizon)?.ends_at;
        Some(unheld(cx.state, billing, place, end.min(until)))
    });
    rests.fold(0, i128::saturating_add)
}

/// The steps that those jobs add to a decision, at most.
pub(crate) fn steps(state: &State) -> usize {
    if state.has(rules::RUN_COST) { state.pool.unfunded.len().min(MAX_JOBS) / JOBS_PER_STEP } else { 0 }
}

/// The windows that have room for the held cost of a step, but not for its unheld cost beside the rests of others.
#[inline]
pub(super) fn overruns(
    cx: Context<'_>,
    step: &Step<'_>,
    billing: Option<&Billing>,
    admission: Admission,
) -> Vec<Overrun> {
    let (state, mut found) = (cx.state, Vec::new());
    if state.holds.jobs.is_empty() && step.new_run.is_none()
        || !admission.is_checked
        || !state.has(rules::RUN_COST)
    {
        return found;
    }
    let expiry = step.expires_at.map_or(0, NonZeroU64::get);
    let own = billing.zip(run_end(state, step.run(state), step.expires_at));
    let own = own.map(|(billing, end)| (billing, if step.run_cost == RunCost::Kept { expiry } else { end }));
    let is_renewal = step.before.and_then(|hold| hold.expires_at).is_some_and(|old| old.get() < expiry);
    let accruing = own.iter().flat_map(|(billing, _)| &billing.lines);
    let mut places: BTreeSet<_> =
        accruing.flat_map(|it| state.places_up((it.key.scope, it.key.budget))).collect();
    let charged = step.charges.iter().filter(|_| !state.pool.unfunded.is_empty());
    places.extend(
        charged
            .filter(|it| state.resource(it.resource).kind == ResourceKind::Budget)
            .map(|it| (it.scope.id, it.resource)),
    );
    for place in places.into_iter().filter(|place| state.quota_at(*place).is_some_and(Quota::is_enforced)) {
        let charge = step.charges.iter().find(|it| (it.scope.id, it.resource) == place);
        let change = charge.map(|it| it.change).unwrap_or_default();
        let unheld_until =
            |until: LogTime| own.map_or(0, |(billing, end)| unheld(state, billing, place, end.min(until)));
        for allowance in allowances(cx, place, &step.labels()) {
            let (end, is_of_labels) = (allowance.window.end, allowance.rule == Rule::LabelCap);
            let growth = if admission.metering.spent_at.is_none() && end < LogTime::MAX {
                change.held
            } else {
                change.growth()
            };
            let rest = if growth > 0 || step.run_cost != RunCost::Held { unheld_until(end) } else { 0 };
            if (growth > 0 || rest > 0 || change.accrues()) && growth <= allowance.room().max(0) {
                let others = if is_of_labels { 0 } else { rests(cx, step, place, end) };
                let asked = growth.saturating_add(rest);
                found.extend(
                    overrun(state, place, allowance, asked, others).filter(|_| rest > 0 || others > 0),
                );
            }
            // After a cut, the held cost is no longer there: the job runs until the new limit is spent.
            if let Some((billing, _)) = own.filter(|_| is_renewal && growth <= 0 && allowance.room() < 0) {
                let asked = change.used.saturating_add(cost(state, billing, place, expiry.min(end)));
                found.extend(overrun(state, place, Allowance { held: 0, ..allowance }, asked, 0));
            }
            // The part of a renewal that lies beyond a window is paid by the next one.
            if step.run_cost == RunCost::Kept && expiry > end && unheld_until(expiry) > 0 {
                let others = other_runs(state, step, place, LogTime::MAX)
                    .filter(|_| !is_of_labels)
                    .filter_map(|(_, id, billing)| {
                        Some(unheld(state, billing, place, state.live_hold(id)?.expires_at?.get()))
                    });
                let next =
                    Allowance { limit: allowance.recurring, used: allowance.used.clamped(0), ..allowance };
                let asked = change.held.saturating_add(unheld_until(expiry));
                found.extend(overrun(state, place, next, asked, others.fold(0, i128::saturating_add)));
            }
        }
    }
    found
}

impl Allowance {
    fn room(&self) -> i128 {
        self.limit.units() - self.used.units() - self.held
    }
}

fn overrun(
    state: &State,
    (scope, resource): Place,
    allowance: Allowance,
    asked: i128,
    others: i128,
) -> Option<Overrun> {
    let Allowance { rule, limit, used, held, window, .. } = allowance;
    let shortfall =
        Some(asked.saturating_add(others).saturating_sub(allowance.room())).filter(|it| *it > 0)?;
    let (resets, number) = (window.end < LogTime::MAX, |units| limit.total(units).number());
    let waiting_can_help = asked <= limit.units() - if resets { 0 } else { used.units() };
    let blocking = Blocking {
        quota: quota_name(state, state.scope(scope), resource),
        rule,
        limit: limit.number(),
        used: used.number(),
        held: number(held.saturating_add(others)),
        requested: number(asked),
        shortfall: number(shortfall),
        waiting_can_help,
        fits_at: (resets && waiting_can_help).then_some(window.end),
    };
    Some(Overrun { scope, resource, blocking, reason: OverrunReason::Forced })
}
