//! Whether a waiter stays within a guarantee.

use crate::pool::{Demand, Loads, View, Waiter};
use crate::{Place, Quota, State};

/// Only an enforced quota entitles.
pub(super) fn guarantee(state: &State, place: Place) -> i128 {
    if state.quota_at(place).is_some_and(Quota::is_enforced) {
        state.sharing_at(place).guaranteed()
    } else {
        0
    }
}

fn projected<'a>(state: &'a State, waiter: &Waiter, demand: &Demand) -> Loads<'a> {
    state.loads(View::Projected).with(demand, i128::from(!waiter.is_claimant()))
}

/// Whether some lines matter, and each of those has a scope above it that stays within its guarantee.
pub(crate) fn is_covered(state: &State, waiter: &Waiter, matters: impl Fn(Place) -> bool) -> bool {
    let demand = waiter.demand(&state.tree);
    let loads = projected(state, waiter, &demand);
    let mut lines =
        demand.iter().map(|it| it.0).filter(|line| state.is_shared(*line) && matters(*line)).peekable();
    let is_within = |it: Place| state.scope(it.0).parent.is_some() && loads.at(it) <= guarantee(state, it);
    lines.peek().is_some() && lines.all(|line| state.places_up(line).any(is_within))
}

/// Whether its team, with its earlier heads, stays within its guarantee in the contended resources of an alternative.
/// Those without guarantees are left out, or a borrower would start only to be preempted by it.
pub(crate) fn goes_first(state: &State, waiter: &Waiter) -> bool {
    let (pool, tree) = (&state.pool, &state.tree);
    waiter.demands(tree).any(|demand| {
        let contended =
            demand.iter().filter(|(line, _)| state.is_shared(*line) && pool.is_contended(tree, *line));
        let teams: Vec<_> = contended.map(|(line, _)| (pool.team_of(tree, line.0), line.1)).collect();
        let mut loads = projected(state, waiter, &demand);
        let earlier = pool.heads(state.root_of(waiter.home())).take_while(|head| head.id != waiter.id);
        for head in earlier.filter(|head| teams.iter().any(|team| state.is_within(head.home(), team.0))) {
            loads.add_all(&head.demand(&state.tree), 1);
        }
        !teams.is_empty() && teams.iter().all(|team| loads.at(*team) <= guarantee(state, *team))
    })
}
