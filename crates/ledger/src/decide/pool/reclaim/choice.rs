//! Chooses among the sets of victims that would make room for a waiter, by repeating the search with fewer candidates.
//!
//! Holds that have had their minimum run time go first, since the waiter would have to wait for the others. If the
//! victims then free far more than the waiter lacks, smaller ones take their place.

use std::collections::BTreeSet;

use super::candidates::{Eligible, Smaller};
use super::search::Search;
use super::{NoReclaim, Victim, notice};
use crate::decide::Context;
use crate::decide::pool::forecast::Opening;
use crate::pool::{Loads, Waiter};
use crate::{HoldId, LogTime, ResourceId, State, rules};

/// Victims that free this many times the shortfall are too large.
const OVERSIZE: i128 = 4;

/// Each round at least halves the amount that is freed.
const MAX_ROUNDS: usize = 6;

/// A waiter in the pool as it is now, or as an estimate expects it to be later.
pub(crate) struct Situation<'a> {
    pub(crate) cx: Context<'a>,
    pub(crate) waiter: &'a Waiter,
    pub(crate) openings: &'a [Opening],
    /// With the claimants, and without the holds that have a notice.
    pub(crate) loads: Loads<'a>,
    pub(crate) time: LogTime,
    /// The holds and claimants of the state that can no longer be victims by that time.
    pub(crate) gone: &'a BTreeSet<HoldId>,
}

impl Situation<'_> {
    /// With `least_end`, only the runs that last until then qualify.
    pub(crate) fn victims(
        &self,
        least_end: Option<LogTime>,
        work: &mut usize,
    ) -> Result<Vec<Victim>, NoReclaim> {
        let state = self.cx.state;
        let mut eligible = Eligible { least_end, ..Eligible::default() };
        let mut search = Search::new(self, eligible.clone());
        let found = search.run();
        *work += search.candidates.work;
        let (mut victims, shortfalls) = (found?, search.shortfalls());
        if victims.iter().any(|victim| notice::is_protected(state, victim.id, self.time)) {
            let unprotected = Eligible { unprotected_at: Some(self.time), ..eligible.clone() };
            if let Some(older) = self.replace(&victims, &unprotected, work) {
                (victims, eligible) = (older, unprotected);
            }
        } else {
            eligible.unprotected_at = Some(self.time);
        }
        for _ in 0..if state.has(rules::SMALL_VICTIMS) { MAX_ROUNDS } else { 0 } {
            let freed = |victims: &[Victim], resource| {
                victims.iter().map(|victim| units_of(state, victim.id, resource)).sum::<i128>()
            };
            let is_oversized =
                |&(resource, lacking): &(_, i128)| freed(&victims, resource) / OVERSIZE >= lacking;
            if shortfalls.is_empty() || !shortfalls.iter().all(is_oversized) {
                break;
            }
            let halves: Vec<_> =
                shortfalls.iter().map(|&(resource, _)| (resource, freed(&victims, resource) / 2)).collect();
            let max_priority = victims.iter().map(|victim| priority_of(state, victim.id)).max().unwrap_or(0);
            eligible.smaller = Some(Smaller { max_priority, max_units: halves.clone() });
            match self.replace(&victims, &eligible, work) {
                Some(smaller) if halves.iter().all(|&(resource, half)| freed(&smaller, resource) <= half) => {
                    victims = smaller;
                }
                _ => break,
            }
        }
        Ok(victims)
    }

    /// Other victims that make all the room by the same rights. A team's own job thus never goes in place of a borrower.
    fn replace(&self, victims: &[Victim], eligible: &Eligible, work: &mut usize) -> Option<Vec<Victim>> {
        let mut search = Search::new(self, eligible.clone());
        let found = search.run();
        *work += search.candidates.work;
        let has_same_cause = |new: &Victim| victims.iter().any(|old| old.cause == new.cause);
        found.ok().filter(|found| search.is_done() && found.iter().all(has_same_cause))
    }
}

/// The units of a resource that a hold or a claimant has.
pub(super) fn units_of(state: &State, id: HoldId, resource: ResourceId) -> i128 {
    state.demand_of(id).iter().filter(|(line, _)| line.1 == resource).map(|(_, units)| units).sum()
}

pub(super) fn priority_of(state: &State, id: HoldId) -> i32 {
    let of_hold = state.preemptible(id).map(|terms| terms.priority);
    of_hold.or_else(|| state.waiter(id).map(Waiter::priority)).unwrap_or(0)
}
