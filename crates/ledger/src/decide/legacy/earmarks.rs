//! Earmarks and entitlement at cluster version 14, where a tree has one head and lends its room to nobody.

use crate::decide::Context;
use crate::decide::admission::Step;
use crate::decide::pool::booked::Outlook;
use crate::decide::pool::firm;
use crate::decide::pool::shared::{deepest_excess, lending_limit, overrun};
use crate::event::Overrun;
use crate::pool::{Demand, Earmark, Loads, View, Waiter};
use crate::tree::Rule;
use crate::value::Window;
use crate::{LogTime, Place, Quota, ScopeId, State};

/// Most claims that are searched for those behind a claimant.
const MAX_CLAIMANTS: usize = 256;

pub(super) fn add_intrusions(cx: Context<'_>, step: &Step<'_>, demand: &Demand, found: &mut Vec<Overrun>) {
    let state = cx.state;
    if demand.iter().all(|(_, units)| *units < 0) {
        return;
    }
    let claimant = step.waiter.filter(|waiter| waiter.is_claimant());
    let ignored = claimant.map(|claimant| yielding(state, claimant)).unwrap_or_default();
    let current = state.loads(View::Current).with(demand, 1);
    for (place, asked) in state.spread(demand).into_iter().filter(|(_, asked)| *asked > 0) {
        let Some(ceiling) = state.enforced_ceiling(place, cx.now) else { continue };
        if current.at(place) > ceiling {
            found.extend(lending_limit(state, demand, (place, asked), current.at(place), ceiling));
            continue;
        }
        let earmarked = state.loads(View::Earmarked).with(&ignored, -1).at(place);
        if earmarked > 0 && !claimant.is_some_and(|waiter| state.pool.is_ready(&state.tree, waiter)) {
            let others = state.loads(View::Claimed).with(&ignored, -1);
            let booked = booked_shortfall(cx, place, asked + earmarked, LogTime::MAX);
            found.extend(earmark(state, &others, demand, (place, asked), ceiling, booked));
        }
    }
    if claimant.is_none() && found.iter().all(|overrun| overrun.blocking.rule == Rule::Guaranteed) {
        found.extend(behind_head(cx, demand, step.waiter, step.is_firm(state)));
    }
}

/// The earmarks that do not bind a claimant: its own, and those that wait for its victims anyway.
fn yielding(state: &State, claimant: &Waiter) -> Demand {
    let most = if state.pool.is_ready(&state.tree, claimant) { 0 } else { MAX_CLAIMANTS };
    let others = state.pool.old_claimants(state.root_of(claimant.home())).take(most);
    let behind = others
        .filter(|other| other.earmark == Some(Earmark::DependentClaim) && other.revision > claimant.revision);
    behind.chain([claimant]).flat_map(|waiter| state.demand(&waiter.lines)).collect()
}

/// A booking is a request that does not wait, so it leaves earmarked room alone.
pub(crate) fn in_the_way(cx: Context<'_>, demand: &Demand, windows: &[Window]) -> Option<Place> {
    let state = cx.state;
    let head = other_head(state, demand, None).filter(|_| anchors(state, demand, None).is_none());
    let waiters: Vec<_> = state.pool.old_claimants(state.root_of(demand[0].0.0)).chain(head).collect();
    let deadline = waiters.iter().map(|waiter| waiter.terms.deadline).max()?;
    let earmarked = state.spread(&waiters.iter().flat_map(|waiter| state.demand(&waiter.lines)).collect());
    state.spread(demand).into_iter().find_map(|(place, asked)| {
        let (more, outlook) = (asked + earmarked.get(&place)?, Outlook::of(state, place, cx.now)?);
        windows
            .iter()
            .take_while(|window| window.start < deadline)
            .find_map(|window| outlook.first_excess(*window, more, false))
            .map(|_| place)
    })
}

/// Whether a demand adds to a load that has no room beside its earmarks.
fn earmark(
    state: &State,
    others: &Loads<'_>,
    demand: &Demand,
    (place, asked): (Place, i128),
    ceiling: i128,
    booked: i128,
) -> Option<Overrun> {
    let after = others.clone().with(demand, 1).at(place);
    let shortfall = (after - ceiling).max(booked).min(after - others.at(place));
    (shortfall > 0).then(|| overrun(state, place, Rule::Earmarked, asked, shortfall, true))
}

fn booked_shortfall(cx: Context<'_>, place: Place, more: i128, end: LogTime) -> i128 {
    let more = more + cx.state.load_at(place, View::Current) - cx.state.taken_at(place);
    let outlook = cx.state.bookings.timeline(place).and_then(|_| Outlook::of(cx.state, place, cx.now));
    let excess = outlook.and_then(|outlook| outlook.first_excess(Window { start: cx.now, end }, more, true));
    excess.map_or(0, |excess| excess.booked + excess.holds + more - excess.limit)
}

fn other_head<'a>(state: &'a State, demand: &Demand, waiter: Option<&Waiter>) -> Option<&'a Waiter> {
    state
        .pool
        .head(state.root_of(demand.first()?.0.0))
        .filter(|head| waiter.is_none_or(|waiter| waiter.id != head.id))
}

/// The scope within which a waiter, as the head, holds others back.
pub(crate) fn bottleneck(cx: Context<'_>, waiter: &Waiter) -> Option<ScopeId> {
    deepest_excess(cx, &cx.state.demand(&waiter.lines), View::Claimed)
}

/// The head keeps only the room that it lacks first, so a team at its own limit leaves no pool idle.
fn behind_head(cx: Context<'_>, demand: &Demand, waiter: Option<&Waiter>, is_firm: bool) -> Option<Overrun> {
    let state = cx.state;
    let head = other_head(state, demand, waiter).filter(|_| anchors(state, demand, waiter).is_none())?;
    let wanted = state.demand(&head.lines);
    let (places, asked) = (state.spread(&wanted), state.spread(demand));
    let common = || {
        asked.iter().map(|(place, units)| (*place, *units)).filter(|(place, _)| places.contains_key(place))
    };
    let claimed = state.loads(View::Claimed).with(&wanted, 1);
    if bottleneck(cx, head).is_some_and(|scope| common().all(|(place, _)| place.0 != scope)) {
        return None;
    }
    if !head.terms.scheduling.preemptible {
        let loads = state.loads(View::Firm).with(&wanted, 1);
        let found = common().filter(|_| is_firm).find_map(|line| {
            earmark(state, &loads, demand, line, firm::ceiling(state, line.0, LogTime::MAX)?, 0)
        });
        let is_short = |place: &Place| {
            loads.change(*place) > 0
                && firm::ceiling(state, *place, LogTime::MAX)
                    .is_some_and(|ceiling| loads.at(*place) > ceiling)
        };
        if found.is_some() || places.keys().any(is_short) {
            return found;
        }
    }
    let end = head.terms.ttl_ms.map_or(LogTime::MAX, |ttl| cx.now.saturating_add(ttl));
    common().find_map(|(place, units)| {
        let ceiling = state
            .enforced_ceiling(place, cx.now)
            .filter(|ceiling| state.taken_at(place) + units <= *ceiling)?;
        let booked = booked_shortfall(cx, place, units + places[&place], end);
        earmark(state, &claimed, demand, (place, units), ceiling, booked)
    })
}

/// Each shared line with the deepest scope that stays within its guarantees; `None` if the demand borrows.
pub(crate) fn anchors(
    state: &State,
    demand: &Demand,
    waiter: Option<&Waiter>,
) -> Option<Vec<(Place, ScopeId)>> {
    let shared: Demand = demand.iter().copied().filter(|(place, _)| state.is_shared(*place)).collect();
    shared.first()?;
    let loads =
        state.loads(View::Projected).with(&shared, i128::from(!waiter.is_some_and(Waiter::is_claimant)));
    let of_head = other_head(state, demand, waiter)
        .map(|head| state.spread(&state.demand(&head.lines)))
        .unwrap_or_default();
    let is_within = |place: Place| {
        let guarantee = state.sharing_at(place).guaranteed();
        // Or the small requests of a team would keep its large one from the guarantee.
        let ahead = of_head.get(&place).copied().filter(|units| *units <= guarantee).unwrap_or(0);
        loads.at(place) + ahead <= guarantee && state.quota_at(place).is_some_and(Quota::is_enforced)
    };
    let covers = |scope: &ScopeId| {
        shared.iter().all(|(place, _)| !state.is_within(place.0, *scope) || is_within((*scope, place.1)))
    };
    shared
        .iter()
        .map(|(place, _)| {
            let below_root = state.path_up(place.0).filter(|above| above.parent.is_some());
            Some((*place, below_root.map(|above| above.id).find(covers)?))
        })
        .collect()
}

pub(crate) fn is_entitled(state: &State, waiter: &Waiter) -> bool {
    anchors(state, &state.demand(&waiter.lines), Some(waiter)).is_some()
}

pub(crate) fn why_no_reclaim(state: &State, waiter: &Waiter) -> String {
    let fact = if is_entitled(state, waiter) {
        "no victims would make it fit"
    } else {
        "it is not within a guarantee"
    };
    format!("{fact}, by the rules of cluster version 14")
}
