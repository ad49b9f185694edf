//! Admission to a shared pool: lending limits, and the room of claimants and opening bookings.

use std::num::NonZeroU64;

use super::forecast::{self, Forecast, Opening};
use super::{booked, firm, heads};
use crate::decide::admission::Step;
use crate::decide::admission::charge::Change;
use crate::decide::quota::transfer::most;
use crate::decide::{Context, legacy, quota_name};
use crate::event::{Overrun, OverrunReason};
use crate::hold::{BookingId, RunTime};
use crate::outcome::Blocking;
use crate::pool::{Demand, Loads, Need, View};
use crate::tree::Rule;
use crate::{Amount, HoldLine, Place, ResourceKind, Revision, ScopeId, State, rules};

/// The growth of a step's capacities: the part that its booking covers, and the rest.
pub(crate) fn growth(state: &State, step: &Step<'_>) -> (Demand, Demand) {
    let booked = || step.booking.into_iter().flat_map(|booking| &booking.lines);
    let is_drawn = |place| booked().any(|line| state.is_below(place, (line.scope, line.resource)));
    let changes = step.changes.iter().map(|(scope, resource, change)| ((*scope, *resource), change.growth()));
    let (drawn, mut demand): (Demand, Demand) = changes
        .filter(|(place, units)| *units != 0 && state.resource(place.1).kind == ResourceKind::Capacity)
        .partition(|(place, _)| is_drawn(*place));
    demand.extend(step.overdraft(state));
    (drawn, demand)
}

pub(super) fn intrusions(cx: Context<'_>, step: &Step<'_>) -> Vec<Overrun> {
    let (state, (drawn, demand)) = (cx.state, growth(cx.state, step));
    let mut found = if step.is_firm(state) { firm::of_step(cx, step, &demand) } else { Vec::new() };
    if step.starts_in.is_none() {
        found.extend(behind_claims(cx, step, &demand));
        found.extend(behind_earlier_promises(cx, step, &drawn));
        found.extend(into_openings(cx, step));
    }
    if found.is_empty() && step.is_firm(state) {
        found.extend(heads::of_step(cx, step, demand));
    }
    found
}

/// A load over a ceiling, unless the limit itself says it all.
pub(crate) fn lending_limit(
    state: &State,
    demand: &Demand,
    (place, asked): (Place, i128),
    load: i128,
    ceiling: i128,
) -> Option<Overrun> {
    let can_fit = asked > ceiling || state.loads(View::Kept).with(demand, 1).at(place) <= ceiling;
    (state.taken_at(place) + asked <= ceiling || !can_fit)
        .then(|| overrun(state, place, Rule::LendingLimit, asked, load - ceiling, can_fit))
}

/// A demand must fit beside the live holds, and beside the claimants and opening bookings ahead of it.
fn behind_claims(cx: Context<'_>, step: &Step<'_>, demand: &Demand) -> Vec<Overrun> {
    let state = cx.state;
    let Some(root) = demand.iter().find(|(_, units)| *units > 0).map(|(place, _)| state.root_of(place.0))
    else {
        return Vec::new();
    };
    let claim = step.waiter.filter(|waiter| waiter.is_claimant()).map(|waiter| waiter.revision);
    let claimed =
        claim.map_or_else(|| state.loads(View::Claimed), |claim| claimed_before(state, root, claim));
    // Among firm holds alone, the firm formula has kept the room of bookings.
    let is_lent = |place: &Place| !step.is_firm(state) || forecast::is_lent(state, (root, place.1));
    let made_before = claim.map_or(BookingId::MAX, |claim| state.epoch().hold_offset().saturating_add(claim));
    let mut openings = if demand.iter().any(|(place, _)| is_lent(place)) {
        let notice_ms = if step.is_firm(state) { 0 } else { state.tree.notice_of(step.after) };
        forecast::openings_for(cx, root, made_before, notice_ms)
    } else {
        Vec::new()
    };
    let end = step.run(state).map(|run| run.ends_at);
    openings.retain(|opening| end.is_none_or(|end| opening.at < end));
    if claim.is_some() {
        openings.iter_mut().for_each(|opening| opening.end_notices(state, root));
    }
    let [current, with_claims] = [state.loads(View::Current), claimed.clone()].map(|it| it.with(demand, 1));
    let booked = Forecast::new(&claimed, &openings);
    let with_bookings = booked.clone().with(demand, 1);
    let mut found = Vec::new();
    for (place, asked) in state.spread(demand).into_iter().filter(|(_, asked)| *asked > 0) {
        let ceiling = forecast::ceiling(cx, place);
        if ceiling == i128::MAX && openings.is_empty() {
            continue;
        }
        let over =
            |rule, shortfall| (shortfall > 0).then(|| overrun(state, place, rule, asked, shortfall, true));
        let is_full = current.at(place) > ceiling;
        let by_claims = with_claims.at(place).saturating_sub(ceiling.max(claimed.at(place)));
        found.extend(if is_full {
            lending_limit(state, demand, (place, asked), current.at(place), ceiling)
        } else {
            over(Rule::Earmarked, by_claims)
        });
        // A denial names its first cause, but a forced request must learn that it delays a booking.
        let warns = cx.force && forecast::booked_places(state, &openings).contains(&place);
        if is_lent(&place) && (warns || !is_full && by_claims <= 0) {
            found.extend(over(Rule::Booked, with_bookings.excess_over(&booked, place, ceiling)));
        }
    }
    found
}

/// An opening that has counted on the end of a run time, or of a late draw, has no notice left to make further room.
fn into_openings(cx: Context<'_>, step: &Step<'_>) -> Option<Overrun> {
    let state = cx.state;
    let run =
        step.extended(state).and_then(|it| Some(state.job_terms(it.id).run?.ends_at..step.new_run?.ends_at));
    let overstay = step.overstay(state);
    run.as_ref().or(overstay.as_ref())?;
    let demand = state.demand(step.after);
    let (line, drawn_at) = (demand.first()?.0, step.before.map_or(cx.now, |hold| hold.created_at));
    let mut openings = forecast::openings(cx, state.root_of(line.0));
    openings.retain(|&Opening { at, .. }| {
        run.as_ref().is_some_and(|it| it.contains(&at))
            || overstay.as_ref().is_some_and(|it| it.contains(&at))
                && forecast::is_late(state, step.after, drawn_at, at)
    });
    openings.first()?;
    let without = Forecast::new(&state.loads(View::Projected), &openings);
    let with = without.clone().with(&demand, 1);
    let mut lent = state.spread(&demand).into_iter().filter(|(place, _)| forecast::is_lent(state, *place));
    lent.find_map(|(place, asked)| {
        let shortfall = with.excess_over(&without, place, forecast::ceiling(cx, place));
        (shortfall > 0).then(|| overrun(state, place, Rule::Booked, asked, shortfall, true))
    })
}

fn claimed_before(state: &State, root: ScopeId, revision: Revision) -> Loads<'_> {
    let earlier = state.pool.claimants(root).take_while(|claimant| claimant.revision < revision);
    earlier.fold(state.loads(View::Current), |loads, claimant| loads.with(&claimant.demand(&state.tree), 1))
}

/// A booking at short notice waits for its own victims, and takes no room of earlier bookings or claimants.
fn behind_earlier_promises(cx: Context<'_>, step: &Step<'_>, drawn: &Demand) -> Option<Overrun> {
    let (state, booking) = (cx.state, step.booking?);
    let root = state.root_of(drawn.first()?.0.0);
    state.pool.notices(root).next()?;
    let claimed = claimed_before(state, root, booking.id.saturating_sub(state.epoch().hold_offset()));
    let mut openings = forecast::openings_for(cx, root, booking.id, 0);
    openings.retain(|opening| opening.at < booking.windows[0].end);
    openings.iter_mut().for_each(|opening| opening.end_notices(state, root));
    let without = Forecast::new(&claimed, &openings);
    let with = without.clone().with(drawn, 1);
    state.spread(drawn).into_iter().find_map(|(place, asked)| {
        let ceiling =
            state.enforced_ceiling(place, cx.now).filter(|it| state.taken_at(place) + asked <= *it)?;
        let shortfall = with.excess_over(&without, place, ceiling);
        (shortfall > 0).then(|| overrun(state, place, Rule::Earmarked, asked, shortfall, true))
    })
}

/// The deepest scope whose ceiling a demand would pass.
pub(crate) fn deepest_excess(cx: Context<'_>, demand: &Demand, view: View) -> Option<ScopeId> {
    let (state, loads) = (cx.state, cx.state.loads(view).with(demand, 1));
    let short = state.spread(demand).into_keys().filter(|place| {
        state.enforced_ceiling(*place, cx.now).is_some_and(|ceiling| loads.at(*place) > ceiling)
    });
    short.map(|place| place.0).max_by_key(|scope| state.path_up(*scope).count())
}

/// Whether guarantees, bookings and heads leave room for the least firm request of a scope.
pub(crate) fn has_firm_room(cx: Context<'_>, scope: ScopeId, need: &Need, priority: i32) -> bool {
    let state = cx.state;
    let lines = need.units.iter().map(|units| (scope, units.0));
    let span_ms = state.tree.default_spans(lines).into_iter().flatten().fold(need.span_ms, u64::min);
    let line = |&(resource, units): &(_, _)| {
        let (used, change) = (state.zero(resource), Change::of(0, units));
        (HoldLine { scope, resource, held: used.clamped(units), used }, (scope, resource, change))
    };
    let (after, changes): (Vec<_>, Vec<_>) = need.units.iter().map(line).unzip();
    let new_run =
        Some(RunTime { ends_at: cx.now.saturating_add(span_ms), notice_at: None, is_declared: true });
    let step =
        Step { after: &after, changes: &changes, new_run, priority, starts_in: Some(0), ..Step::default() };
    booked::of_step(cx, &step).is_empty() && intrusions(cx, &step).is_empty()
}

pub(crate) fn fits_empty_pool(cx: Context<'_>, demand: &Demand) -> bool {
    deepest_excess(cx, demand, View::Kept).is_none()
}

/// Its limit is the use that the rule would admit.
pub(crate) fn overrun(
    state: &State,
    (scope, resource): Place,
    rule: Rule,
    asked: i128,
    shortfall: i128,
    waiting_can_help: bool,
) -> Overrun {
    let number = |units: i128| state.zero(resource).total(units).number();
    let (used, held) =
        state.account(scope, resource).map_or((0, 0), |account| (account.used.units(), account.held.units()));
    let shortfall = shortfall.min(used + held + asked);
    let blocking = Blocking {
        quota: quota_name(state, state.scope(scope), resource),
        rule,
        limit: number(used + held + asked - shortfall),
        used: number(used),
        held: number(held),
        requested: number(asked),
        shortfall: number(shortfall),
        waiting_can_help,
        fits_at: None,
    };
    Overrun { scope, resource, blocking, reason: OverrunReason::Forced }
}

pub(crate) fn room(
    cx: Context<'_>,
    (scope, resource): Place,
    preemptible: bool,
    is_visible: &dyn Fn(ScopeId) -> bool,
) -> Option<Amount> {
    let (state, zero) = (cx.state, cx.state.zero(resource));
    let places = state.places_up((scope, resource)).filter(|(above, _)| is_visible(*above));
    let free =
        places.filter_map(|it| Some(state.enforced_ceiling(it, cx.now)? - state.taken_at(it))).min()?;
    let intrusions = if state.has(rules::FAIR_SHARING) { intrusions } else { legacy::shared_intrusions };
    let fits = |units| {
        let after = &[HoldLine { scope, resource, held: zero.clamped(units), used: zero }];
        let expires_at = NonZeroU64::new(cx.now.saturating_add(1));
        let changes = &[(scope, resource, Change::of(0, units))];
        let step = Step { after, expires_at, preemptible, changes, ..Step::default() };
        intrusions(cx, &step).iter().all(|overrun| !is_visible(overrun.scope))
    };
    (state.resource(resource).kind == ResourceKind::Capacity)
        .then(|| zero.clamped(most(free.max(0), 1, fits)))
}
