//! A firm job cannot be reclaimed, so with a declared run time it must fit each cut and each guarantee that is
//! scheduled before its end.

use std::collections::BTreeSet;
use std::ops::Range;

use super::firm::{self, Cut, MAX_EXPIRIES};
use super::shared::{self, overrun};
use crate::decide::Context;
use crate::decide::admission::Step;
use crate::decide::quota::guarantee::{self, ScheduledPool};
use crate::decide::quota::pending::MAX_SEARCHED;
use crate::event::Overrun;
use crate::pool::{Demand, Jump, View, Waiter};
use crate::tree::Rule;
use crate::{HoldId, LogTime, Place, State, rules};

const JOBS_PER_STEP: usize = 8;

/// The places at which a new, larger or longer job would exceed a cut, or take the room of a scheduled guarantee.
#[inline]
pub(super) fn of_step(cx: Context<'_>, step: &Step<'_>) -> Vec<Overrun> {
    let state = cx.state;
    let is_job = step.booking.is_none() && step.is_firm(state) && state.has(rules::RUNS_FIT_CUTS);
    let Some(run) = step.run(state).filter(|run| is_job && run.is_declared) else { return Vec::new() };
    let end = run.ends_at.saturating_add(step.starts_in.unwrap_or(0));
    // A longer run was admitted until its old end, where `firm_use` stops counting it.
    let (from, demand) = match step.extended(state).and_then(|hold| state.job_terms(hold.id).run) {
        Some(old) => (old.ends_at, state.demand(step.after)),
        None => (cx.now, shared::growth(state, step).1),
    };
    let places = state.spread(&demand).into_iter().filter(|(_, asked)| *asked > 0);
    let found = places.filter_map(|(place, asked)| {
        let excess =
            |cut: Cut| firm_use(cx, place, cut.from, step.waiter.map(|it| it.id)) + asked - cut.ceiling;
        let shortfall = during(state, place, from..end).map(excess).max().filter(|it| *it > 0)?;
        let last = state.quota_at(place)?.with_changes_until(LogTime::MAX).policy.effective();
        let can_fit = last.is_none_or(|it| asked <= it.units());
        Some(overrun(state, place, Rule::Guaranteed, asked, shortfall, can_fit))
    });
    let mut found: Vec<_> = found.collect();
    if found.is_empty() {
        let excess = beside_guarantees(cx, &demand, &(from..end), View::Firm, step.waiter);
        found.extend(excess.map(|(place, shortfall)| {
            overrun(state, place, Rule::Guaranteed, state.spread(&demand)[&place], shortfall, true)
        }));
    }
    found
}

/// The shortfall of a demand at the first scheduled change of guarantees that it does not fit.
fn beside_guarantees(
    cx: Context<'_>,
    demand: &Demand,
    span: &Range<LogTime>,
    view: View,
    waiter: Option<&Waiter>,
) -> Option<(Place, i128)> {
    let state = cx.state;
    let (times, places) = (guarantee::changes(state, demand, span), state.spread(demand));
    for (&time, &until) in times.iter().zip(times.iter().skip(1).chain([&span.end])) {
        let pool = ScheduledPool::at(cx, demand, time);
        let (mut without, mut booked) = (pool.promised(), Vec::new());
        if view == View::Firm {
            let tops: BTreeSet<_> = demand.iter().map(|(line, _)| state.top_of(*line)).collect();
            without = pool.firm().with(demand, -i128::from(waiter.is_some_and(Waiter::is_claimant)));
            let ended = tops.first().into_iter().flat_map(|top| firm::ended(state, top.0, time));
            ended.for_each(|id| without.add_all(&state.demand_of(id), -1));
            booked.extend(
                tops.iter().flat_map(|top| firm::binding_bookings(Context { now: time, ..cx }, *top, until)),
            );
            booked.sort_unstable_by_key(|jump: &Jump| (jump.time, jump.units));
        }
        let ceilings: Vec<_> =
            places.keys().filter_map(|place| Some((*place, pool.ceiling(*place)?))).collect();
        if let Some(found) = firm::first_excess(without, demand, &ceilings, booked) {
            return Some(found);
        }
    }
    None
}

/// The demand and the run of a firm waiter, if it started now.
fn run_of(cx: Context<'_>, waiter: &Waiter) -> Option<(Demand, Range<LogTime>)> {
    let is_job = waiter.is_firm() && waiter.booking().is_none() && cx.state.has(rules::RUNS_FIT_CUTS);
    let run_ms = waiter.terms.run_ms.filter(|_| is_job)?;
    Some((waiter.demand(&cx.state.tree), cx.now..cx.now.saturating_add(run_ms)))
}

/// The cuts that a waiter would reach if it started now, each with its place and the waiter's units there.
fn of_waiter(cx: Context<'_>, waiter: &Waiter) -> Vec<(Place, i128, Cut)> {
    let Some((demand, run)) = run_of(cx, waiter) else { return Vec::new() };
    let cuts =
        cx.state.spread(&demand).into_iter().flat_map(|(place, asked)| {
            during(cx.state, place, run.clone()).map(move |cut| (place, asked, cut))
        });
    cuts.collect()
}

fn takes_guarantee(cx: Context<'_>, waiter: &Waiter, view: View) -> bool {
    run_of(cx, waiter)
        .is_some_and(|(demand, run)| beside_guarantees(cx, &demand, &run, view, Some(waiter)).is_some())
}

/// Whether a cut or a scheduled guarantee keeps a waiter from starting now.
pub(crate) fn blocks(cx: Context<'_>, waiter: &Waiter) -> bool {
    let exceeds = |(place, asked, cut): (_, i128, Cut)| {
        firm_use(cx, place, cut.from, Some(waiter.id)) + asked > cut.ceiling
    };
    of_waiter(cx, waiter).into_iter().any(exceeds) || takes_guarantee(cx, waiter, View::Firm)
}

/// Whether that holds in an empty pool too.
pub(super) fn excludes(cx: Context<'_>, waiter: &Waiter) -> bool {
    of_waiter(cx, waiter).into_iter().any(|(_, asked, cut)| asked > cut.ceiling)
        || takes_guarantee(cx, waiter, View::Promised)
}

/// The steps that cuts add to the decision of a waiter.
pub(crate) fn steps(cx: Context<'_>, waiter: &Waiter) -> usize {
    let changes =
        run_of(cx, waiter).map_or(0, |(demand, run)| guarantee::changes(cx.state, &demand, &run).len());
    changes * cx.state.deadlines.quotas().len().min(MAX_SEARCHED)
        + (of_waiter(cx, waiter).len() + changes) * cx.state.holds.jobs.len().min(MAX_EXPIRIES)
            / JOBS_PER_STEP
}

fn during(state: &State, place: Place, time: Range<LogTime>) -> impl Iterator<Item = Cut> {
    let cuts = state.quota_at(place).map(|quota| firm::cuts(state, place, quota, None)).unwrap_or_default();
    cuts.into_iter().filter(move |cut| cut.from > 0 && time.contains(&cut.from))
}

/// The firm use of a place at a later time, with the claimants ahead of a waiter. A hold without a run time may be
/// renewed until then.
fn firm_use(cx: Context<'_>, place: Place, time: LogTime, waiter: Option<HoldId>) -> i128 {
    let (state, root) = (cx.state, cx.state.root_of(place.0));
    let below = |(line, units): (Place, i128)| if state.is_below(line, place) { units } else { 0 };
    // Victims have left the view of preemptible holds. Counted as firm, they would refuse their own claimant.
    let victims = state.pool.notices(root).take(MAX_EXPIRIES).map(|(id, _)| id);
    let gone: i128 =
        firm::ended(state, root, time).chain(victims).flat_map(|id| state.demand_of(id)).map(below).sum();
    let ahead = state.pool.claimants(root).take_while(|it| Some(it.id) != waiter);
    let claims = ahead.filter(|it| it.is_firm() && it.ends(&state.tree, cx.now)[1] > time);
    let claimed: i128 = claims.flat_map(|it| it.demand(&state.tree)).map(below).sum();
    state.taken_at(place) - state.load_at(place, View::Preemptible) - gone + claimed
}
