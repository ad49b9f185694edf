//! A firm job cannot be reclaimed, so with a declared run time it must fit each cut that is scheduled before its end.

use super::firm::{self, Cut, MAX_EXPIRIES};
use super::shared::{self, overrun};
use crate::decide::Context;
use crate::decide::admission::Step;
use crate::event::Overrun;
use crate::pool::View;
use crate::tree::Rule;
use crate::{LogTime, Place, State, rules};

/// The places at which a new, larger or longer job would exceed a cut.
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
        let cuts = firm::cuts(state, place, state.quota_at(place)?, None);
        let reached = cuts.iter().filter(|cut| (from.max(1)..end).contains(&cut.from));
        let excess = |cut: &Cut| firm_use(state, place, cut.from) + asked - cut.ceiling;
        let shortfall = reached.map(excess).max().filter(|it| *it > 0)?;
        Some(overrun(state, place, Rule::Guaranteed, asked, shortfall, true))
    });
    found.collect()
}

/// The firm use of a place at a later time. A hold without a run time may be renewed until then.
fn firm_use(state: &State, place: Place, time: LogTime) -> i128 {
    let root = state.root_of(place.0);
    let runs = state.pool.run_ends(root, 0).take_while(|(end, _)| *end <= time).take(MAX_EXPIRIES);
    let ended = runs.map(|(_, id)| id).filter(|id| state.preemptible(*id).is_none());
    // Victims have left the view of preemptible holds. Counted as firm, they would refuse their own claimant.
    let victims = state.pool.notices(root).take(MAX_EXPIRIES).map(|(id, _)| id);
    let lines = ended.chain(victims).flat_map(|id| state.demand_of(id));
    let gone: i128 = lines.filter(|(line, _)| state.is_below(*line, place)).map(|(_, units)| units).sum();
    state.taken_at(place) - state.load_at(place, View::Preemptible) - gone
}
