//! Finds the next victim below a place: by the highest share at each level, then the lowest priority, then the newest.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use ethnum::I256;

use super::choice::{priority_of, units_of};
use super::notice;
use crate::decide::pool::forecast::{self, Forecast, Opening};
use crate::pool::{Loads, VictimOrder};
use crate::{HoldId, LogTime, Place, ResourceId, Revision, ScopeId, State};

/// Most victims of one search.
pub(crate) const MAX_VICTIMS: usize = 4096;

/// Most borrowing children of a scope that one search compares.
const MAX_BORROWERS: usize = 4096;

/// Most holds and scopes that one search visits.
const MAX_WORK: usize = 32_768;

/// The holds that qualify, apart from their place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Filter {
    /// Only those admitted after this revision.
    pub(super) after: Option<Revision>,
    pub(super) max_priority: i64,
}

impl Filter {
    pub(super) const ANY: Self = Self { after: None, max_priority: i64::MAX };
}

/// The holds that a whole search may take.
#[derive(Clone, Default)]
pub(super) struct Eligible {
    /// If set, only the runs that last until then.
    pub(super) least_end: Option<LogTime>,
    /// If set, only those that no minimum run time protects then.
    pub(super) unprotected_at: Option<LogTime>,
    pub(super) smaller: Option<Smaller>,
}

#[derive(Clone)]
pub(super) struct Smaller {
    pub(super) max_priority: i32,
    pub(super) max_units: Vec<(ResourceId, i128)>,
}

impl Eligible {
    fn allows(&self, state: &State, id: HoldId) -> bool {
        let lasts = |time| state.job_terms(id).run.is_some_and(|run| run.ends_at >= time);
        let is_small = |Smaller { max_priority, max_units }: &Smaller| {
            priority_of(state, id) <= *max_priority
                && max_units.iter().all(|&(resource, most)| units_of(state, id, resource) <= most)
        };
        self.least_end.is_none_or(lasts)
            && self.unprotected_at.is_none_or(|time| !notice::is_protected(state, id, time))
            && self.smaller.as_ref().is_none_or(is_small)
    }
}

pub(super) struct Query<'q> {
    pub(super) filter: Filter,
    /// Whether a child, or a scope's own holds, are left out.
    pub(super) skips: &'q dyn Fn(Place, ScopeId) -> bool,
    pub(super) accepts: &'q dyn Fn(&Candidates<'_>, HoldId) -> bool,
}

type Borrower = (I256, Reverse<Option<VictimOrder>>, ScopeId);

/// Shares only fall during a search, so a lane or a hold that was passed over is not visited again.
pub(super) struct Candidates<'a> {
    state: &'a State,
    openings: &'a [Opening],
    /// Projected, without the victims so far.
    pub(super) loads: Forecast<'a>,
    /// These may borrow by their bookings alone.
    booked: BTreeSet<Place>,
    pub(super) taken: BTreeSet<HoldId>,
    /// Those that the loads no longer include.
    gone: &'a BTreeSet<HoldId>,
    pub(super) eligible: Eligible,
    freed: BTreeMap<Place, i128>,
    heaps: BTreeMap<(Place, Filter), BinaryHeap<Borrower>>,
    cursors: BTreeMap<(Place, Filter), VictimOrder>,
    /// For `lowest_below`: the next hold of each scope below a place.
    lowest: BTreeMap<Place, BinaryHeap<Reverse<(VictimOrder, Place)>>>,
    pub(super) work: usize,
    is_cut_off: bool,
}

impl<'a> Candidates<'a> {
    pub(super) fn new(
        state: &'a State,
        loads: &Loads<'a>,
        openings: &'a [Opening],
        gone: &'a BTreeSet<HoldId>,
    ) -> Self {
        Self {
            state,
            openings,
            loads: Forecast::new(loads, openings),
            booked: forecast::booked_places(state, openings),
            taken: BTreeSet::new(),
            gone,
            eligible: Eligible::default(),
            freed: BTreeMap::new(),
            heaps: BTreeMap::new(),
            cursors: BTreeMap::new(),
            lowest: BTreeMap::new(),
            work: 0,
            is_cut_off: false,
        }
    }

    fn is_exhausted(&self) -> bool {
        self.taken.len() >= MAX_VICTIMS || self.work >= MAX_WORK
    }

    /// Whether the search met a bound, so that another may find more.
    pub(super) fn has_more(&self) -> bool {
        self.is_cut_off || self.is_exhausted()
    }

    pub(super) fn count(&mut self, id: HoldId, sign: i128) {
        self.loads.add_hold(self.state, self.openings, id, sign);
        for (line, units) in self.state.demand_of(id) {
            *self.freed.entry(line).or_default() -= sign * units;
        }
    }

    pub(super) fn take(&mut self, id: HoldId) {
        self.count(id, -1);
        self.taken.insert(id);
    }

    /// The units of the victims at a place itself, without its subtree.
    pub(super) fn freed(&self, line: Place) -> i128 {
        self.freed.get(&line).copied().unwrap_or(0)
    }

    pub(super) fn borrowed(&self, place: Place) -> i128 {
        self.loads.at(place) - self.state.sharing_at(place).guaranteed()
    }

    /// `None` for a child within its guarantee.
    fn borrower(&self, (scope, resource): Place, lane: ScopeId, filter: Filter) -> Option<Borrower> {
        let (state, place) = (self.state, (lane, resource));
        let (borrowed, weight) = match lane == scope {
            true => (state.pool.own_use(&state.tree, place) - self.freed(place), 1000),
            false => {
                (Some(self.borrowed(place)).filter(|it| *it > 0)?, state.sharing_at(place).weight_per_mille())
            }
        };
        let next = state.pool.next_victim(place, self.cursors.get(&(place, filter)).copied());
        Some(((I256::new(borrowed) << 64u32) / weight, Reverse(next), lane))
    }

    fn borrowers(&mut self, place: Place, query: &Query<'_>) -> BinaryHeap<Borrower> {
        let state = self.state;
        let children = state.pool.borrowing_children(place).take(MAX_BORROWERS);
        let booked =
            self.booked.iter().filter(|it| it.1 == place.1 && state.scope(it.0).parent == Some(place.0));
        let lanes: BTreeSet<_> = children.chain(booked.copied()).chain([place]).map(|lane| lane.0).collect();
        self.work += lanes.len();
        self.is_cut_off |= lanes.len() > MAX_BORROWERS;
        let open = lanes.into_iter().filter(|lane| !(query.skips)(place, *lane));
        open.filter_map(|lane| self.borrower(place, lane, query.filter)).collect()
    }

    /// A hold on whose path below a place every scope borrows.
    pub(super) fn below(&mut self, place: Place, query: &Query<'_>) -> Option<HoldId> {
        let key = (place, query.filter);
        let (mut heap, mut found) =
            (self.heaps.remove(&key).unwrap_or_else(|| self.borrowers(place, query)), None);
        while found.is_none()
            && !self.is_exhausted()
            && let Some(listed @ (.., lane)) = heap.pop()
        {
            let Some(current) = self.borrower(place, lane, query.filter) else { continue };
            if current >= listed {
                found =
                    if lane == place.0 { self.at(place, query) } else { self.below((lane, place.1), query) };
            }
            heap.extend((found.is_some() || current < listed).then_some(current));
        }
        self.heaps.insert(key, heap);
        found
    }

    /// The hold of the lowest priority, and then the newest, at a place or in the scopes that borrow below it.
    pub(super) fn lowest_below(&mut self, place: Place, query: &Query<'_>) -> Option<HoldId> {
        let mut heap = self.lowest.remove(&place).unwrap_or_else(|| {
            let (mut lines, mut next) = (vec![place], 0);
            while let Some(&line) = lines.get(next) {
                lines.extend(self.state.pool.borrowing_children(line).take(MAX_BORROWERS - lines.len()));
                next += 1;
            }
            self.work += lines.len();
            lines.into_iter().filter_map(|line| self.next_of(line, query.filter)).collect()
        });
        let mut found = None;
        while found.is_none()
            && let Some(Reverse((_, line))) = heap.pop()
        {
            found = self.at(line, query);
            heap.extend(found.and_then(|_| self.next_of(line, query.filter)));
        }
        self.lowest.insert(place, heap);
        found
    }

    fn next_of(&self, line: Place, filter: Filter) -> Option<Reverse<(VictimOrder, Place)>> {
        let next = self.state.pool.next_victim(line, self.cursors.get(&(line, filter)).copied())?;
        Some(Reverse((next, line)))
    }

    /// Takes the holds that are left once no scope borrows, the lowest priority and the newest first, until a place is
    /// within a ceiling. Only a forced hold or cut leaves it over then. A booking takes none if all would not suffice.
    pub(super) fn take_guaranteed(
        &mut self,
        place: Place,
        ceiling: i128,
        query: &Query<'_>,
        is_booking: bool,
    ) -> Vec<HoldId> {
        let (state, mut taken) = (self.state, Vec::new());
        let lines: Vec<_> = state.pool.victim_lines().take(MAX_WORK.saturating_sub(self.work) / 2).collect();
        self.work += lines.len();
        let is_below = |line: &Place| line.1 == place.1 && state.path_up(line.0).any(|it| it.id == place.0);
        let mut heap: BinaryHeap<_> =
            lines.into_iter().filter(is_below).filter_map(|line| self.next_of(line, query.filter)).collect();
        while self.loads.at(place) > ceiling
            && let Some(Reverse((_, line))) = heap.pop()
        {
            let Some(id) = self.at(line, query) else { continue };
            self.take(id);
            taken.push(id);
            heap.extend(self.next_of(line, query.filter));
        }
        if is_booking && self.loads.at(place) > ceiling && !self.is_exhausted() {
            for id in taken.drain(..) {
                self.count(id, 1);
                self.taken.remove(&id);
            }
        }
        taken
    }

    /// One of a scope's own holds.
    pub(super) fn at(&mut self, place: Place, &Query { filter, accepts, .. }: &Query<'_>) -> Option<HoldId> {
        while !self.is_exhausted() {
            let next = self.state.pool.next_victim(place, self.cursors.get(&(place, filter)).copied());
            let order @ VictimOrder { priority, seniority: Reverse(seniority), id: Reverse(id) } =
                next.filter(|order| i64::from(order.priority) <= filter.max_priority)?;
            let is_senior = Some(seniority) <= filter.after;
            // The rest of this priority is older still.
            self.cursors
                .insert((place, filter), if is_senior { VictimOrder::new(priority, 0, 0) } else { order });
            self.work += 1;
            if !is_senior
                && !self.taken.contains(&id)
                && !self.gone.contains(&id)
                && self.eligible.allows(self.state, id)
                && accepts(self, id)
            {
                return Some(id);
            }
        }
        None
    }
}
