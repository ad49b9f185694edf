//! The earmarks of heads. They bind only firm requests: a preemptible one passes as a guest.

use smallvec::SmallVec;

use super::firm;
use super::shared::overrun;
use crate::decide::Context;
use crate::decide::admission::Step;
use crate::event::Overrun;
use crate::pool::{Demand, Loads, View, Waiter};
use crate::tree::Rule;
use crate::{LogTime, Place, ScopeId, State, rules};

/// The run times that are read to tell whether a request backfills.
const MAX_RUN_ENDS: usize = 256;

pub(super) fn of_step(cx: Context<'_>, step: &Step<'_>, mut demand: Demand) -> Option<Overrun> {
    let (state, end) = (cx.state, step.run(cx.state).map(|run| run.ends_at));
    if step.waiter.is_some_and(Waiter::is_claimant) {
        return None;
    }
    let extended = step.extended(state);
    let held = extended.map(|hold| state.demand(&hold.lines)).unwrap_or_default();
    demand.extend(&held);
    let home = step.after.first()?.scope;
    let heads = state
        .pool
        .heads(state.root_of(home))
        .take_while(|head| step.waiter.is_none_or(|it| it.id != head.id));
    let heads = heads.filter(|head| {
        head.priority() >= step.priority
            || step.before.is_some()
            || !state.tree.compares_priorities(head.home(), home)
    });
    let (place, shortfall) = in_the_way(cx, heads, &state.loads(View::Firm).with(&held, -1), &demand, end)?;
    let asked = state.spread(&demand)[&place];
    // Otherwise the limit itself says it all.
    let is_free = state.enforced_ceiling(place, cx.now).is_none_or(|it| state.taken_at(place) + asked <= it);
    (is_free || step.starts_in.is_some() || extended.is_some())
        .then(|| overrun(state, place, Rule::Earmarked, asked, shortfall, true))
}

/// A place at which a firm demand fails the firm formula beside one of some heads, and its shortfall.
pub(crate) fn in_the_way<'a>(
    cx: Context<'_>,
    mut heads: impl Iterator<Item = &'a Waiter>,
    firm: &Loads<'_>,
    demand: &Demand,
    end: Option<LogTime>,
) -> Option<(Place, i128)> {
    let state = cx.state;
    demand.iter().find(|(_, units)| *units > 0)?;
    heads.find_map(|head| {
        let (wanted, own) = (head.demand(&state.tree), state.spread(demand));
        let (common, apart): (Vec<_>, Vec<_>) =
            wanted.iter().flat_map(|(line, _)| state.places_up(*line)).partition(|it| own.contains_key(it));
        common.first()?;
        let (mut loads, [_, run_end]) = (firm.clone().with(&wanted, 1), head.ends(&state.tree, cx.now));
        // The head starts only once its team is within its own limits, so it needs no more than those from above.
        for place in apart {
            let excess = firm::bound(state, place, run_end).map_or(0, |bound| loads.at(place) - bound);
            loads.add(place, -excess.clamp(0, loads.change(place).max(0)));
        }
        let found = firm::excess(cx, loads, demand, &common, head)?;
        (is_safe(cx, head) && !end.is_some_and(|end| is_blocked_until(state, head, end))).then_some(found)
    })
}

/// Whether a waiter passes the firm formula and the scheduled cuts beside lasting holds and bookings alone.
pub(crate) fn is_safe(cx: Context<'_>, waiter: &Waiter) -> bool {
    let demand = waiter.demand(&cx.state.tree);
    let places: SmallVec<_, 8> = demand.iter().flat_map(|(line, _)| cx.state.places_up(*line)).collect();
    firm::excess(cx, cx.state.loads(View::Lasting), &demand, &places, waiter).is_none()
        && !super::cuts::excludes(cx, waiter)
}

/// When a booking next comes within the reach of a head, which may end its safety without an event.
pub(crate) fn next_review(cx: Context<'_>, root: ScopeId) -> Option<LogTime> {
    let state = Some(cx.state).filter(|state| state.has(rules::HEADS_BY_RESOURCE))?;
    let times = state.pool.heads(root).flat_map(|head| {
        let reach = if head.is_firm() { head.ends(&state.tree, cx.now)[0] } else { cx.now.saturating_add(1) };
        head.lines.iter().filter_map(move |line| {
            let windows = state.bookings.binding_windows(state.top_of(line.place()));
            let start = windows.get(windows.partition_point(|it| it.start < reach))?.start;
            cx.now.checked_add(start - reach)?.checked_add(1)
        })
    });
    times.min()
}

/// Whether firm holds that are lasting, or have later run ends, keep a head from starting before a time.
fn is_blocked_until(state: &State, head: &Waiter, time: LogTime) -> bool {
    let wanted = head.demand(&state.tree);
    let mut loads = state.loads(if head.is_firm() { View::FirmLasting } else { View::Kept });
    let later = state.pool.run_ends(state.root_of(head.home()), time).take(MAX_RUN_ENDS);
    later
        .filter(|(_, id)| state.preemptible(*id).is_none())
        .for_each(|(_, id)| loads.add_all(&state.demand_of(id), 1));
    let with = loads.clone().with(&wanted, 1);
    let [_, run_end] = head.ends(&state.tree, time);
    let is_over = |place| {
        firm::bound(state, place, run_end).is_some_and(|bound| with.at(place) > bound.max(loads.at(place)))
    };
    state.spread(&wanted).into_keys().any(is_over)
}
