//! Admission to a shared pool: lending limits, earmarks and entitlement.

use std::num::NonZeroU64;

use super::booked::Outlook;
use super::charge::Change;
use super::{Step, firm};
use crate::decide::quota::transfer::most;
use crate::decide::{Context, quota_name};
use crate::event::{Overrun, OverrunReason};
use crate::outcome::Blocking;
use crate::pool::{Demand, Earmark, Loads, View, Waiter};
use crate::tree::Rule;
use crate::value::Window;
use crate::{Amount, HoldLine, LogTime, Place, Quota, Rejection, ResourceKind, ScopeId, State, refusal};

/// Most claims that are searched for those behind a claimant.
const MAX_CLAIMANTS: usize = 256;

/// The places at which a step would take room that is kept for others.
pub(super) fn intrusions(cx: Context<'_>, step: &Step<'_>) -> Vec<Overrun> {
    let state = cx.state;
    let is_drawn = |(scope, resource): Place| {
        step.booking.is_some_and(|booking| {
            booking.lines.iter().any(|line| line.resource == resource && state.is_within(scope, line.scope))
        })
    };
    let changes = step.changes.iter().map(|(scope, resource, change)| ((*scope, *resource), change.growth()));
    let demand: Demand = changes
        .filter(|(place, units)| {
            *units != 0 && state.resource(place.1).kind == ResourceKind::Capacity && !is_drawn(*place)
        })
        .collect();
    let is_firm = !step.preemptible && step.before.is_none_or(|hold| state.preemptible(hold.id).is_none());
    let mut found = if is_firm { firm::of_step(cx, step, &demand) } else { Vec::new() };
    if demand.iter().all(|(_, units)| *units < 0) {
        return found;
    }
    let claimant = step.waiter.filter(|waiter| waiter.is_claimant());
    let ignored = claimant.map(|claimant| yielding(state, claimant)).unwrap_or_default();
    let current = state.loads(View::Current).with(&demand, 1);
    for (place, asked) in state.spread(&demand).into_iter().filter(|(_, asked)| *asked > 0) {
        let Some(ceiling) = state.enforced_ceiling(place, cx.now) else { continue };
        if current.at(place) > ceiling {
            let can_fit = asked > ceiling || state.loads(View::Kept).with(&demand, 1).at(place) <= ceiling;
            // Otherwise the limit itself says it all.
            if state.taken_at(place) + asked <= ceiling || !can_fit {
                found.push(overrun(
                    state,
                    place,
                    Rule::LendingLimit,
                    asked,
                    current.at(place) - ceiling,
                    can_fit,
                ));
            }
            continue;
        }
        let earmarked = state.loads(View::Earmarked).with(&ignored, -1).at(place);
        if earmarked > 0 && !claimant.is_some_and(|waiter| state.is_ready(waiter)) {
            let others = state.loads(View::Claimed).with(&ignored, -1);
            let booked = booked_shortfall(cx, place, asked + earmarked, LogTime::MAX);
            found.extend(earmark(state, &others, &demand, (place, asked), ceiling, booked));
        }
    }
    if claimant.is_none() {
        let by_head = behind_head(cx, &demand, step.waiter, is_firm);
        found.extend(
            by_head.filter(|_| found.iter().all(|overrun| overrun.blocking.rule == Rule::Guaranteed)),
        );
    }
    found
}

/// The earmarks that do not bind a claimant: its own, and those that wait for its victims anyway.
fn yielding(state: &State, claimant: &Waiter) -> Demand {
    let others = state.pool.claimants(state.root_of(claimant.home())).take(if state.is_ready(claimant) {
        0
    } else {
        MAX_CLAIMANTS
    });
    let behind = others
        .filter(|other| other.earmark == Some(Earmark::DependentClaim) && other.revision > claimant.revision);
    behind.chain([claimant]).flat_map(|waiter| state.demand(&waiter.lines)).collect()
}

/// A booking is a request that does not wait, so it leaves earmarked room alone.
pub(crate) fn check_earmarks(cx: Context<'_>, demand: &Demand, windows: &[Window]) -> Result<(), Rejection> {
    let state = cx.state;
    let head = other_head(state, demand, None).filter(|_| anchors(state, demand, None).is_none());
    let waiters: Vec<_> = state.pool.claimants(state.root_of(demand[0].0.0)).chain(head).collect();
    let Some(deadline) = waiters.iter().map(|waiter| waiter.terms.deadline).max() else { return Ok(()) };
    let earmarked = state.spread(&waiters.iter().flat_map(|waiter| state.demand(&waiter.lines)).collect());
    let short = state.spread(demand).into_iter().find_map(|(place, asked)| {
        let (more, outlook) = (asked + earmarked.get(&place)?, Outlook::of(state, place, cx.now)?);
        windows
            .iter()
            .take_while(|window| window.start < deadline)
            .find_map(|window| outlook.first_excess(*window, more, false))
            .map(|_| &state.resource(place.1).name)
    });
    short.map_or(Ok(()), |name| {
        Err(refusal(
            "ROOM_EARMARKED",
            format!("the {name} are earmarked for a waiter; book a later time, or try again after its grant"),
        ))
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

/// The deepest scope whose ceiling a demand would pass.
fn deepest_excess(cx: Context<'_>, demand: &Demand, view: View) -> Option<ScopeId> {
    let (state, loads) = (cx.state, cx.state.loads(view).with(demand, 1));
    let short = state.spread(demand).into_keys().filter(|place| {
        state.enforced_ceiling(*place, cx.now).is_some_and(|ceiling| loads.at(*place) > ceiling)
    });
    short.map(|place| place.0).max_by_key(|scope| state.path_up(*scope).count())
}

/// The scope within which a waiter, as the head, holds others back.
pub(crate) fn bottleneck(cx: Context<'_>, waiter: &Waiter) -> Option<ScopeId> {
    deepest_excess(cx, &cx.state.demand(&waiter.lines), View::Claimed)
}

pub(crate) fn fits_empty_pool(cx: Context<'_>, demand: &Demand) -> bool {
    deepest_excess(cx, demand, View::Kept).is_none()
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
        let found = common()
            .filter(|_| is_firm)
            .find_map(|line| earmark(state, &loads, demand, line, firm::ceiling(state, line.0)?, 0));
        let is_short = |place: &Place| {
            loads.change(*place) > 0
                && firm::ceiling(state, *place).is_some_and(|ceiling| loads.at(*place) > ceiling)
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
        earmark(
            state,
            &claimed,
            demand,
            (place, units),
            ceiling,
            booked_shortfall(cx, place, units + places[&place], end),
        )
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

/// Its limit is the use that the rule would admit.
pub(super) fn overrun(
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
    let places = state.path_up(scope).filter(|above| is_visible(above.id)).map(|above| (above.id, resource));
    let free = places
        .filter_map(|place| Some(state.enforced_ceiling(place, cx.now)? - state.taken_at(place)))
        .min()?;
    let fits = |units| {
        let after = &[HoldLine { scope, resource, held: zero.clamped(units), used: zero }];
        let expires_at = NonZeroU64::new(cx.now.saturating_add(1));
        intrusions(
            cx,
            &Step {
                after,
                expires_at,
                preemptible,
                changes: &[(scope, resource, Change::of(0, units))],
                ..Step::default()
            },
        )
        .iter()
        .all(|overrun| !is_visible(overrun.scope))
    };
    (state.resource(resource).kind == ResourceKind::Capacity)
        .then(|| zero.clamped(most(free.max(0), 1, fits)))
}
