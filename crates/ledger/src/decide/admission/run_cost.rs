//! The cost of a declared run time beyond the TTL. A held amount counts in all windows of a budget, so a job holds its
//! cost only until the first of them ends. The longer windows are checked when a job starts or grows.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use super::charge::Admission;
use super::{Step, admit};
use crate::decide::{Context, quota_name};
use crate::event::{Overrun, OverrunReason};
use crate::hold::RunTime;
use crate::money::Billing;
use crate::outcome::Blocking;
use crate::tree::{Enforcement, Metering, Planned, Rule};
use crate::value::MAX_TOTAL;
use crate::{Amount, LogTime, PackedHold, Place, Quota, State, rules};

/// The running jobs whose cost counts against a longer window.
const MAX_JOBS: usize = 4096;
const JOBS_PER_STEP: usize = 32;

/// How much of the cost of its run a step holds.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum RunCost {
    /// No more than before.
    #[default]
    Kept,
    /// That of the running windows.
    Held,
    /// The same, and the longer windows must have room for the rest.
    Admitted,
}

/// The end of a run whose cost is held beyond its expiry.
pub(super) fn run_end(
    state: &State,
    run: Option<RunTime>,
    expires_at: Option<NonZeroU64>,
) -> Option<LogTime> {
    let (run, expiry) = run.zip(expires_at)?;
    (run.is_declared && run.ends_at > expiry.get() && state.has(rules::RUN_COST)).then_some(run.ends_at)
}

/// Whether a hold may hold cost beyond its expiry.
pub(crate) fn applies_to(state: &State, hold: &PackedHold) -> bool {
    run_end(state, state.job_terms(hold.id).run, hold.expires_at).is_some()
        && state.billing(hold.id).is_some()
}

/// Whether the budgets of a hold can pay for its run after an accrual. In a new window, it thus goes before any waiter.
pub(super) fn can_hold(cx: Context<'_>, hold: &PackedHold, accrued_until: LogTime) -> bool {
    let state = cx.state;
    if !applies_to(state, hold) || hold.is_expired(cx.now) {
        return false;
    }
    let lines = state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines);
    let mut windows =
        lines.flat_map(|it| state.places_up((it.key.scope, it.key.budget))).flat_map(|it| allowances(cx, it));
    // As in a move, new windows count only the held cost.
    let are_new = windows.all(|it| it.start >= accrued_until || it.end == LogTime::MAX);
    let metering = if are_new { Metering::moving(cx.now) } else { Metering::taking(cx.now) };
    let step = &mut Step { run_cost: RunCost::Held, ..Step::keeping(state, hold) };
    admit(cx, step, Admission { metering, explains: false, ..Admission::new(cx.now, false) }).is_ok()
}

/// A limit or a cap, in its running window.
pub(crate) struct Allowance {
    pub(crate) rule: Rule,
    pub(crate) limit: Amount,
    used: Amount,
    start: LogTime,
    /// `LogTime::MAX` without a period.
    pub(crate) end: LogTime,
}

pub(crate) fn allowances(cx: Context<'_>, place: Place) -> impl Iterator<Item = Allowance> {
    let account = cx.state.account(place.0, place.1);
    let counted = account.and_then(|it| Some((it.used, it.quota.as_ref().filter(|it| is_counted(it))?)));
    counted.into_iter().flat_map(move |(used, quota)| {
        let (used, start, end) =
            quota.period_at(cx.now).map_or((used, 0, LogTime::MAX), |it| (it.used, it.start, it.end));
        let limit = quota.ceiling_in(cx.state, cx.now).map(|it| Allowance {
            rule: it.rule,
            limit: it.amount,
            used,
            start,
            end,
        });
        let caps = quota.caps_at(cx.now).map(|(cap, current)| Allowance {
            rule: Rule::Cap,
            limit: cap.amount,
            used: current.used,
            start: current.window.start,
            end: current.window.end,
        });
        limit.into_iter().chain(caps)
    })
}

fn is_counted(quota: &Quota) -> bool {
    quota.policy.terms().enforcement != Enforcement::Off
}

/// The first end of a window at or above a place, or the first time at which a ceiling may fall. A rate has no window in
/// which to hold.
pub(super) fn horizon(cx: Context<'_>, line: Place) -> LogTime {
    let ends = cx.state.places_up(line).filter_map(|place| {
        let quota = cx.state.quota_at(place).filter(|quota| is_counted(quota))?;
        let of_labels = quota.all_caps_at(cx.now).map(|(_, current)| current.window.end);
        let of_rate = quota.tokens_at(cx.now).map(|_| cx.now);
        let of_schedule = quota.schedule().iter().map(|item| match item.plan {
            Planned::Override { end, .. } if item.start <= cx.now => end,
            _ => item.start,
        });
        let of_credits = cx.state.open_credits(place).filter_map(|credit| credit.terms.until);
        let of_loans =
            cx.state.loans(place.0, place.1).filter(|loan| loan.to == place.0).map(|loan| loan.until);
        let falls =
            of_schedule.chain(of_credits).chain(of_loans).chain(quota.raise().and_then(|raise| raise.until));
        let ends = allowances(cx, place).map(|it| it.end).chain(of_labels).chain(of_rate);
        ends.chain(falls.filter(|time| *time > cx.now)).min()
    });
    ends.min().unwrap_or(LogTime::MAX)
}

/// The units that a run will cost a place before a time, and does not hold.
fn unheld(state: &State, billing: &Billing, place: Place, until: LogTime) -> i128 {
    let lines = billing
        .lines
        .iter()
        .filter(|it| billing.prepaid && state.is_below((it.key.scope, it.key.budget), place));
    lines
        .map(|line| (billing.accrued(line, until).0 - line.held.units()).clamp(0, MAX_TOTAL))
        .fold(0, i128::saturating_add)
}

/// The windows that cannot pay for the rest of a job beside the rest of the running ones.
pub(super) fn overruns(cx: Context<'_>, step: &Step<'_>, billing: &Billing) -> Vec<Overrun> {
    let (state, mut found) = (cx.state, Vec::new());
    let own_end = run_end(state, step.run(state), step.expires_at);
    let accruing = billing.lines.iter().filter(|line| !line.hourly.is_zero() && state.has(rules::RUN_COST));
    let places: BTreeSet<_> =
        accruing.flat_map(|line| state.places_up((line.key.scope, line.key.budget))).collect();
    for place in places.into_iter().filter(|place| state.quota_at(*place).is_some_and(Quota::is_enforced)) {
        for allowance in allowances(cx, place) {
            let own = own_end.map_or(0, |end| unheld(state, billing, place, end.min(allowance.end)));
            let others = unheld_by_others(state, step, place, allowance.end);
            found.extend(overrun(cx, step, place, &allowance, own, others));
        }
    }
    found
}

fn unheld_by_others(state: &State, step: &Step<'_>, place: Place, until: LogTime) -> i128 {
    let runs =
        state.pool.unfunded.iter().take_while(|(funded_until, _)| *funded_until < until).take(MAX_JOBS);
    let others =
        runs.filter(|(_, id)| step.before.is_none_or(|hold| hold.id != *id)).filter_map(|&(_, id)| {
            Some(unheld(state, state.billing(id)?, place, state.job_terms(id).run?.ends_at.min(until)))
        });
    others.fold(0, i128::saturating_add)
}

/// The steps that those jobs add to a decision, at most.
pub(crate) fn steps(state: &State) -> usize {
    if state.has(rules::RUN_COST) { state.pool.unfunded.len().min(MAX_JOBS) / JOBS_PER_STEP } else { 0 }
}

/// `None` also if the held cost alone does not fit, which the limit itself says.
fn overrun(
    cx: Context<'_>,
    step: &Step<'_>,
    (scope, resource): Place,
    &Allowance { rule, limit, used, end, .. }: &Allowance,
    own: i128,
    others: i128,
) -> Option<Overrun> {
    let state = cx.state;
    let charge = step.charges.iter().find(|it| (it.scope.id, it.resource) == (scope, resource));
    let growth = charge.map_or(0, |it| it.change.growth());
    let held = state.account(scope, resource)?.held.units() + state.accruing(scope, resource, cx.now);
    let room = limit.units() - used.units() - held;
    let (asked, number) = (growth.saturating_add(own), |units| limit.total(units).number());
    let shortfall = asked.saturating_add(others).saturating_sub(room);
    if shortfall <= 0 || growth > room.max(0) || own == 0 && others == 0 {
        return None;
    }
    let resets = end < LogTime::MAX;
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
        fits_at: (resets && waiting_can_help).then_some(end),
    };
    Some(Overrun { scope, resource, blocking, reason: OverrunReason::Forced })
}
