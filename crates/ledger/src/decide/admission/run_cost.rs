//! The cost of a declared run time. A held amount counts in all windows of a budget, so a job holds its cost only until
//! its *horizon*, where the first of them ends. Each longer window keeps the *rest* of the run from other requests.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use super::charge::{self, Admission, Change, Charge, Over};
use super::{Step, admit};
use crate::decide::{Context, quota_name};
use crate::event::{Overrun, OverrunReason};
use crate::hold::RunTime;
use crate::money::{Billing, BillingLine};
use crate::outcome::Blocking;
use crate::pool::Waiter;
use crate::tree::{Enforcement, Increase, Metering, Planned, Rule};
use crate::value::{MAX_TOTAL, MAX_UNITS, Window};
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

/// Whether a move exceeds a window only by held cost that falls after it, which its jobs give back in the next entry.
pub(super) fn is_later_cost(cx: Context<'_>, moved: ScopeId, charge: &Charge<'_>, over: &Over) -> bool {
    let (Over::Denied(blocking), labels) = (over, Labels::default()) else { return false };
    let windows = allowances(cx, (charge.scope.id, charge.resource), &labels)
        .filter(|it| it.rule == blocking.rule && it.limit.number() == blocking.limit);
    windows.max_by_key(|it| it.window.end).is_some_and(|last| {
        let later = held_after(cx, (moved, charge.resource), last.window.end, None);
        last.limit.total(later).number() >= blocking.shortfall
    })
}

/// The cost that the other runs below a place hold for the time after both their expiry and another time. A run whose
/// price changes before then counts with nothing.
fn held_after(cx: Context<'_>, place: Place, time: LogTime, own: Option<HoldId>) -> i128 {
    let state = cx.state;
    let runs = state.holds.jobs.keys().take(MAX_JOBS).filter(|id| Some(**id) != own);
    let runs = runs.filter_map(|id| state.live_hold(*id)).filter(|hold| applies_to(state, hold));
    let runs = runs.filter_map(|hold| Some((state.billing(hold.id)?, hold.expires_at?.get().max(time))));
    let later = runs.flat_map(|(billing, from)| {
        let is_steady = move |line: &&BillingLine| {
            state
                .tariff()
                .next_change(line.key.scope, line.key.priced, cx.now.saturating_add(1))
                .is_none_or(|it| it >= from)
        };
        let lines = lines_below(state, billing, place).filter(|line| !line.hourly.is_zero());
        lines.filter(is_steady).map(move |line| (line.held.units() - billing.accrued(line, from).0).max(0))
    });
    later.fold(0, i128::saturating_add).min(MAX_TOTAL)
}

fn lines_below<'a>(
    state: &State,
    billing: &'a Billing,
    place: Place,
) -> impl Iterator<Item = &'a BillingLine> {
    billing.lines.iter().filter(move |it| state.is_below((it.key.scope, it.key.budget), place))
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
            let cap = allowance(Rule::LabelCap, meter.cap.amount, reading.used, meter.current.window);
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
        let falls = of_schedule
            .chain(of_credits)
            .chain(of_loans)
            .chain(quota.approved_increases().filter_map(Increase::deadline));
        let ends = of_caps.chain(of_period).chain(falls).filter(|time| *time > cx.now);
        ends.chain(quota.tokens_at(cx.now).map(|_| cx.now)).min()
    });
    ends.min().unwrap_or(LogTime::MAX)
}

/// The units that a hold will cost a place before a time, and does not hold.
fn unheld(state: &State, billing: &Billing, place: Place, until: LogTime) -> i128 {
    lines_below(state, billing, place)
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
        let end = victim_end(step, id).map_or(end, |it| end.min(it));
        Some(unheld(cx.state, billing, place, end.min(until)))
    });
    rests.fold(0, i128::saturating_add)
}

/// The cost before a time of the running holds without a declared run time. A job that took it would end them at their
/// next renewal. Preemptible ones yield to a firm job, and none can cost more than its own budgets allow.
fn renewals(cx: Context<'_>, step: &Step<'_>, place: Place, until: LogTime) -> i128 {
    let (state, root, is_firm) = (cx.state, cx.state.root_of(place.0), step.is_firm(cx.state));
    let mut by_depth = BTreeMap::<_, i128>::new();
    for &(_, id) in state.pool.open_ended.range((root, 0)..=(root, HoldId::MAX)).take(MAX_JOBS) {
        let yields = step.before.is_some_and(|it| it.id == id) || is_firm && state.preemptible(id).is_some();
        let Some(billing) = state.billing(id).filter(|_| !yields) else { continue };
        let end = state.notice_end(id).or_else(|| victim_end(step, id));
        let end = end.into_iter().chain(state.job_terms(id).run.map(|run| run.ends_at)).fold(until, Ord::min);
        for line in lines_below(state, billing, place) {
            let sum = by_depth.entry((state.path_up(line.key.scope).count(), line.key.scope)).or_default();
            *sum = sum.saturating_add((billing.accrued(line, end).0 - line.held.units()).max(0));
        }
    }
    let labels = Labels::default();
    while let Some(((depth, scope), cost)) = by_depth.pop_last() {
        let Some(parent) = state.scope(scope).parent.filter(|_| scope != place.0) else { return cost };
        let is_enforced = state.quota_at((scope, place.1)).is_some_and(Quota::is_enforced);
        let lasting =
            allowances(cx, (scope, place.1), &labels).filter(|it| is_enforced && it.window.end >= until);
        let sum = by_depth.entry((depth - 1, parent)).or_default();
        *sum = sum.saturating_add(lasting.map(|it| it.room().max(0)).fold(cost, Ord::min));
    }
    0
}

/// The steps that those jobs add to the decision of a waiter, at most.
pub(crate) fn steps(state: &State, waiter: &Waiter) -> usize {
    let open_ended = waiter.terms.run_ms.map_or(0, |_| state.pool.open_ended.len());
    let jobs = state.pool.unfunded.len().min(MAX_JOBS) + open_ended.min(MAX_JOBS);
    if state.has(rules::RUN_COST) { jobs / JOBS_PER_STEP } else { 0 }
}

fn victim_end(step: &Step<'_>, id: HoldId) -> Option<LogTime> {
    Some(step.victims[step.victims.binary_search_by_key(&id, |it| it.0).ok()?].1)
}

/// Lowers the charges of a probe by the cost that its victims hold for the time after their notice.
#[inline]
pub(super) fn deduct_victims(cx: Context<'_>, step: &mut Step<'_>) {
    let (state, victims) = (cx.state, step.victims);
    for charge in step.charges.iter_mut().filter(|_| !victims.is_empty()) {
        let place = (charge.scope.id, charge.resource);
        let billings = victims.iter().filter_map(|&(id, end)| Some((state.billing(id)?, end)));
        let later = billings.flat_map(|(billing, end)| {
            let lines = lines_below(state, billing, place);
            lines.map(move |line| (line.held.units() - billing.accrued(line, end).0).max(0))
        });
        let returned = later.fold(0, i128::saturating_add);
        // Admission lets a charge pass that gives back, so an overdrawn budget is checked here.
        let net = (charge.change.growth() - returned).min(0);
        let is_enforced = charge.quota().is_some_and(Quota::is_enforced);
        if !is_enforced || allowances(cx, place, &Labels::default()).all(|it| net <= it.room()) {
            charge.change.held -= returned;
        }
    }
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
            let mut growth = if admission.metering.spent_at.is_none() && end < LogTime::MAX {
                change.held
            } else {
                change.growth()
            };
            let mut rest = if growth > 0 || step.run_cost != RunCost::Held { unheld_until(end) } else { 0 };
            if let Some(moved) = step.moved.filter(|_| growth > 0 && !is_of_labels) {
                growth -= held_after(cx, (moved, place.1), end, None).min(growth);
                rest = rests(cx, step, (moved, place.1), end);
            }
            let is_asking = growth > 0 || rest > 0 || change.accrues() || !step.victims.is_empty();
            if is_asking && growth <= allowance.room().max(0) {
                let admitted = own.filter(|_| step.run_cost == RunCost::Admitted);
                let renewed =
                    || admitted.map_or(0, |(_, run_end)| renewals(cx, step, place, run_end.min(end)));
                let others =
                    if is_of_labels { 0 } else { rests(cx, step, place, end).saturating_add(renewed()) };
                let asked = growth.saturating_add(rest);
                found.extend(
                    overrun(state, place, allowance, asked, others).filter(|_| rest > 0 || others > 0),
                );
            }
            // After a cut, runs no longer have their later cost, and share the new limit from one renewal to the next.
            if let Some((billing, _)) = own.filter(|_| is_renewal && growth <= 0 && allowance.room() < 0) {
                let lines = || lines_below(state, billing, place).filter(|it| !it.hourly.is_zero());
                let due: i128 = lines().map(|it| billing.accrued(it, expiry.min(end)).0.min(MAX_UNITS)).sum();
                let own_held = lines().map(|it| it.held.units()).sum::<i128>() - change.held;
                let later = held_after(cx, place, 0, step.before.map(|hold| hold.id));
                let shared = Allowance { held: (allowance.held - own_held - later).max(0), ..allowance };
                found.extend(overrun(state, place, shared, change.used + due, 0).filter(|_| due > 0));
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
