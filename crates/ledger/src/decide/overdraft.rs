//! The overdraft mode: a call is admitted if its minimum fits, and it holds its worst case.
//!
//! For example, a budget has $1 left, and a call costs from $0.01 to $5. The call is granted and holds $5. The budget is
//! now overdrawn, so the minimum of the next call does not fit, and that call waits. If the first call commits $0.20, the
//! second starts in the same log entry. If it commits $3, the second is denied. A limit is therefore exceeded by one
//! call at most.
//!
//! A rate is no stock that a worst case could protect. It gives up the minimum at the grant, and the rest at the commit
//! (see `evolve::overdraft`). Its debt then delays later calls.

use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::admission::charge::{Admission, Change, Charge, Over, over_rate};
use super::admission::{self, Admitted, Step};
use super::lines::Found;
use super::pool::queue::lacks_room;
use super::reserve::NewHold;
use super::{Context, reported};
use crate::command::{Mode, Reserve, Settlement};
use crate::event::{OverrunReason, Touched};
use crate::hold::{ByResource, Overdraft, QueuedOverdraft};
use crate::outcome::Blocking;
use crate::pool::Waiter;
use crate::tree::Rule;
use crate::{Amount, HoldId, LogTime, Rejection, ResourceId, ResourceKind, State, malformed, refusal};

/// A cap with a window up to this long acts like a rate: calls wait for it, and it lowers no output limit.
const SHORT_WINDOW_MS: u64 = 60_000;

/// The oldest distinct waiters of a tree for which later calls leave a rate's tokens.
const MAX_EARLIER: usize = 256;

/// `step` has the full amounts of `lines`.
pub(super) fn admit(
    cx: Context<'_>,
    step: &Step<'_>,
    lines: &[Found<'_>],
    explains: bool,
) -> Result<(Admitted, Overdraft), Rejection> {
    check_capacities(cx.state, lines)?;
    let least: Vec<_> = lines.iter().map(|line| Found { amount: line.minimum, ..*line }).collect();
    let fitting = admit_lines(cx, step, &least, Admission { explains, ..Admission::new(cx.now, false) })?;
    check_turn(cx, step, &least)?;
    let whole = admit_lines(cx, step, lines, Admission::new(cx.now, true))?;

    let home = lines[0].scope.id;
    let minimums = whole.touched.iter().filter(|held| held.scope == home).filter_map(|held| {
        let same =
            fitting.touched.iter().find(|least| (least.scope, least.resource) == (home, held.resource));
        let minimum = same.map_or(Decimal::ZERO, |least| least.held_change);
        (minimum < held.held_change).then(|| (held.name.clone(), minimum.normalize()))
    });
    let mut overdrawn = whole.overruns.iter().filter(|overrun| overrun.reason == OverrunReason::Forced);
    let is_covered = !overdrawn.any(|overrun| bounds_the_call(cx, &overrun.blocking));
    let overdraft = Overdraft {
        minimums: minimums.collect(),
        covered: if is_covered { ByResource::new() } else { covered(cx, step, lines, &least, &fitting) },
        pricing: reported::pricing(cx, step, lines),
    };
    // A worst case is rarely used, so only the minimums cause warnings.
    Ok((Admitted { overruns: fitting.overruns, ..whole }, overdraft))
}

fn admit_lines(
    cx: Context<'_>,
    step: &Step<'_>,
    lines: &[Found<'_>],
    admission: Admission,
) -> Result<Admitted, Rejection> {
    admission::admit(cx, &mut NewHold::of(lines, false).in_place_of(cx.state, step), admission)
}

/// A stream of small calls would keep a bucket too low for a large one. So a call must also leave the largest minimum
/// of the earlier waiters under each of its rates, if that is more than its own.
fn check_turn(
    cx @ Context { state, .. }: Context<'_>,
    step: &Step<'_>,
    least: &[Found<'_>],
) -> Result<(), Rejection> {
    let root = state.root_of(least[0].scope.id);
    let earlier = || {
        let waiters = state.pool.firsts(root).take(MAX_EARLIER);
        waiters.take_while(|waiter| step.waiter.is_none_or(|own| waiter.id < own.id))
    };
    let awaited = least.iter().filter(|line| state.pool.has_waiters_for((root, line.resource)));
    let places = awaited.flat_map(|line| state.path_up(line.scope.id).map(move |scope| (line, scope)));
    let denied = places.filter_map(|(line, scope)| {
        let quota = scope.quota(line.resource)?;
        let (own, burst) = (line.amount.units(), quota.tokens_at(cx.now)?.burst.units());
        let below = earlier().filter(|waiter| state.is_within(waiter.home(), scope.id));
        let largest = below.filter_map(|waiter| minimum_of(state, waiter, line.resource)).max()?;
        let needed = (largest > own).then(|| (own + largest).min(burst))?;
        let charge = Charge::new(scope, line.resource, Change::of(0, needed), 0);
        match over_rate(cx, &charge, quota, Admission::new(cx.now, false))? {
            Over::Denied(blocking) => Some(blocking),
            Over::Granted(_) => None,
        }
    });
    let mut denied: Vec<_> = denied.collect();
    denied.sort_by_key(|blocking| blocking.quota.scope.segments().count());
    if denied.is_empty() { Ok(()) } else { Err(Rejection::Denied(denied)) }
}

/// In units; `None` unless the waiter is a call with a line of the resource.
fn minimum_of(state: &State, waiter: &Waiter, resource: ResourceId) -> Option<i128> {
    let minimums = &waiter.terms.overdraft.as_ref()?.minimums;
    let amount = waiter.lines.iter().find(|line| line.resource == resource)?.held;
    let minimum =
        minimums.get(&state.resource(resource).name).and_then(|it| Amount::new(*it, amount.scale()).ok());
    Some(minimum.unwrap_or(amount).units())
}

/// Capacities exist only once, so no call may overdraw one.
fn check_capacities(state: &State, lines: &[Found<'_>]) -> Result<(), Rejection> {
    let ranged = lines.iter().filter(|line| line.minimum < line.amount);
    let mut resources = ranged.map(|line| state.resource(line.resource));
    resources.find(|resource| resource.kind == ResourceKind::Capacity).map_or(Ok(()), |resource| {
        let problem =
            format!("give a minimum for {}, a capacity; only budgets can be overdrawn", resource.name);
        Err(malformed("lines", problem))
    })
}

/// How much of each line would fit if no other call ran and the other lines used their minimums.
fn covered(
    cx: Context<'_>,
    step: &Step<'_>,
    lines: &[Found<'_>],
    least: &[Found<'_>],
    fitting: &Admitted,
) -> ByResource {
    let ranged = lines.iter().enumerate().filter(|(_, line)| line.minimum < line.amount);
    let covered = ranged.filter_map(|(position, line)| {
        let mut tried = least.to_vec();
        tried[position] = *line;
        let quiet = Admission { explains: false, ..Admission::new(cx.now, false) };
        let Err(Rejection::Denied(blocking)) = admit_lines(cx, step, &tried, quiet) else { return None };
        // The blocking budget may be the line's cost, which grows in proportion from that of all minimums.
        let amounts = blocking.iter().filter(|it| bounds_the_call(cx, it)).filter_map(|it| {
            let available = it.requested.checked_sub(it.shortfall)?.checked_add(it.held)?;
            let is_same =
                |touched: &&Touched| (&touched.path, &touched.name) == (&it.quota.scope, &it.quota.resource);
            let base =
                fitting.touched.iter().find(is_same).map_or(Decimal::ZERO, |touched| touched.held_change);
            let spare = available.checked_sub(base)?.max(Decimal::ZERO);
            let range = line.amount.number().checked_sub(line.minimum.number())?;
            let per_unit = range.checked_div(it.requested.checked_sub(base)?.abs())?;
            per_unit.checked_mul(spare)?.checked_add(line.minimum.number())
        });
        let resource = cx.state.resource(line.resource);
        let amount = amounts.min()?.trunc_with_scale(resource.decimals.into());
        Some((resource.name.clone(), amount.normalize()))
    });
    covered.collect()
}

/// Whether a quota lacks capacity even without the running calls, and does not soon refill.
fn bounds_the_call(cx: Context<'_>, blocking: &Blocking) -> bool {
    blocking.rule != Rule::Rate
        && blocking.shortfall > blocking.held
        && short_window_end(cx, blocking).is_none()
}

/// When a cap with a short window resets.
fn short_window_end(cx: Context<'_>, blocking: &Blocking) -> Option<LogTime> {
    if !matches!(blocking.rule, Rule::Cap | Rule::LabelCap) {
        return None;
    }
    let scope = cx.state.scope_at(&blocking.quota.scope)?;
    let quota = scope.quota(cx.state.resource_id(&blocking.quota.resource)?)?;
    // A denial names a cap only by its amount. Of several with that amount, the longest counts.
    let caps = quota.all_caps_at(cx.now).filter(|(cap, _)| cap.amount.number() == blocking.limit);
    let (cap, current) = caps.max_by_key(|(cap, _)| cap.every.mean_ms())?;
    (cap.every.mean_ms() <= SHORT_WINDOW_MS).then_some(current.window.end)
}

/// Whether the minimums would fit once the running holds have ended, or a rate has refilled before the deadline.
pub(crate) fn may_wait(cx: Context<'_>, rejection: &Rejection, deadline: LogTime) -> bool {
    let Rejection::Denied(blocking) = rejection else { return false };
    blocking.iter().all(|it| {
        if it.rule == Rule::Rate {
            return it.fits_at.is_some_and(|time| time < deadline);
        }
        let resets_in_time = || short_window_end(cx, it).is_some_and(|end| end < deadline);
        it.shortfall <= it.held || lacks_room(cx.state, it) || it.requested <= it.limit && resets_in_time()
    })
}

/// What a waiter must remember of a request in the overdraft mode.
pub(super) fn queued(reserve: &Reserve) -> Option<Arc<QueuedOverdraft>> {
    (reserve.mode == Mode::Overdraft).then(|| {
        let minimums = reserve.lines().iter().filter_map(|line| Some((line.resource.clone(), line.minimum?)));
        Arc::new(QueuedOverdraft {
            minimums: minimums.collect(),
            cost: reserve.cost.as_deref().copied(),
            minimum_cost: reserve.minimum_cost.as_deref().copied(),
            optional: reserve.optional.clone(),
        })
    })
}

/// Its worst case is no amount to commit or to keep a part of, and rates settle with it once, at its end.
#[inline]
pub(super) fn check_settlement(state: &State, id: HoldId, settlement: &Settlement) -> Result<(), Rejection> {
    let changes_lines = match settlement {
        Settlement::Commit(_) | Settlement::Resize(_) => true,
        Settlement::Release(lines) => !lines.is_empty(),
        _ => false,
    };
    if changes_lines && state.overdraft(id).is_some() {
        let problem =
            format!("hold {id} is in the overdraft mode: commit it with --actual, or release all of it");
        return Err(refusal(reason::ACTUAL_USE_REQUIRED, problem));
    }
    Ok(())
}
