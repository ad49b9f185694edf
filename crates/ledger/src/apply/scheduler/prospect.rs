//! Tells by a few comparisons whether a waiter may fit or preempt. No test rules out one that a decision would help.

use std::cell::RefCell;
use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::decide::Context;
use crate::decide::pool::firm;
use crate::pool::{Demand, Loads, Need, View};
use crate::{Place, ResourceId, Revision, ScopeId, rules};

/// Beyond so many holds of a lower priority, they count as enough.
const MAX_OUTRANKED: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Those that may stay within a guarantee.
    Entitled,
    Any,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Prospect {
    /// The firm formula fails, which no victim changes.
    None,
    /// Only by priority, or by a guarantee further down.
    Preempting,
    Open,
}

/// The loads of a tree, with its open bookings.
pub(super) struct Prospects<'a> {
    pub(super) cx: Context<'a>,
    stage: Stage,
    claimed: Loads<'a>,
    firm: Loads<'a>,
    known: &'a RefCell<Known>,
}

/// The bounds that were computed at one revision.
#[derive(Default)]
pub(super) struct Known {
    revision: Revision,
    bounds: BTreeMap<Place, Bounds>,
}

/// The bounds on the requests of one scope, or of its subtree.
pub(super) struct Room<'a> {
    tree: &'a Prospects<'a>,
    scope: ScopeId,
    is_subtree: bool,
    bounds: SmallVec<Bounds, 6>,
    /// The priority for which `Bounds::outranked` is summed.
    priority: Option<i32>,
}

/// Each is the most units of one resource that pass a test.
#[derive(Clone)]
struct Bounds {
    resource: ResourceId,
    firm: i128,
    untaken: i128,
    unclaimed: i128,
    /// Once the present victims have left.
    projected: i128,
    /// Under the best guarantee of the path.
    covered: i128,
    /// Under the guarantee of each side, from the scope up; `None` where no side has one.
    sides: SmallVec<Option<i128>, 4>,
    is_contended: bool,
    is_booked: bool,
    /// Holds and claims exceed a limit above it, even if an unlent guarantee has room for the line.
    is_overclaimed: bool,
    /// At least the units of the holds that its priority can preempt.
    outranked: i128,
}

impl<'a> Prospects<'a> {
    pub(super) fn new(cx: Context<'a>, stage: Stage, booked: &Demand, known: &'a RefCell<Known>) -> Self {
        if known.borrow().revision != cx.state.revision() {
            known.replace(Known { revision: cx.state.revision(), bounds: BTreeMap::new() });
        }
        let [claimed, firm] = [View::Claimed, View::Firm].map(|it| cx.state.loads(it).with(booked, 1));
        Self { cx, stage, claimed, firm, known }
    }

    pub(super) fn room(&self, scope: ScopeId, is_subtree: bool) -> Room<'_> {
        Room { tree: self, scope, is_subtree, bounds: SmallVec::new(), priority: None }
    }

    fn bounds(&self, line: Place, is_subtree: bool) -> Bounds {
        let mut bounds =
            self.known.borrow_mut().bounds.entry(line).or_insert_with(|| self.own_bounds(line)).clone();
        if is_subtree {
            // The floors below a scope may absorb a need there.
            let [promised, kept] = [View::Promised, View::Kept].map(|view| self.cx.state.load_at(line, view));
            bounds.firm = bounds.firm.saturating_add(promised);
            bounds.unclaimed = bounds.unclaimed.saturating_add(kept);
            bounds.projected = bounds.projected.saturating_add(kept);
        }
        bounds
    }

    fn own_bounds(&self, line: Place) -> Bounds {
        let Context { state, now, .. } = self.cx;
        let ceiling = |place| state.enforced_ceiling(place, now);
        let left = state.places_up(line).filter_map(|it| Some(ceiling(it)? - state.taken_at(it)));
        let covers: SmallVec<_, 4> =
            state.places_up(line).map(|it| state.pool.cover(&state.tree, it)).collect();
        let sides = state.places_up(line).skip(1).zip(&covers);
        Bounds {
            resource: line.1,
            firm: self.firm.room(line, |at| firm::ceiling(state, at, now.saturating_add(1))),
            untaken: left.fold(i128::MAX, i128::min),
            unclaimed: self.claimed.room(line, ceiling),
            projected: state.loads(View::Projected).room(line, ceiling),
            covered: covers.iter().copied().fold(-1, i128::max),
            sides: sides
                .map(|(level, cover)| (state.load_at(level, View::Promised) > 0).then_some(*cover))
                .collect(),
            is_contended: state.pool.is_contended(&state.tree, line),
            is_booked: state.bookings.is_booked(state.top_of(line)),
            is_overclaimed: state
                .places_up(line)
                .any(|it| ceiling(it).is_some_and(|most| self.claimed.at(it) > most)),
            outranked: 0,
        }
    }
}

impl Bounds {
    fn is_free(&self, units: i128) -> bool {
        units <= self.untaken.min(self.unclaimed)
    }
}

type Lines<'a> = SmallVec<(&'a Bounds, i128), 4>;

impl Room<'_> {
    fn lines(&mut self, need: &Need) -> Lines<'_> {
        for &(resource, _) in &need.units {
            if self.bounds.iter().all(|it| it.resource != resource) {
                self.bounds.push(self.tree.bounds((self.scope, resource), self.is_subtree));
                self.priority = None;
            }
        }
        let bounds = |resource| self.bounds.iter().find(|it| it.resource == resource);
        need.units.iter().filter_map(|&(resource, units)| Some((bounds(resource)?, units))).collect()
    }

    /// The best among some lower bounds on needs.
    pub(super) fn prospect(&mut self, least: &[Need]) -> Prospect {
        least.iter().map(|need| self.prospect_of(need, false)).max().unwrap_or(Prospect::None)
    }

    fn prospect_of(&mut self, need: &Need, is_exact: bool) -> Prospect {
        let (stage, parks) = (self.tree.stage, self.tree.cx.state.has(rules::PARKED_WAITERS));
        let lines = self.lines(need);
        if need.is_firm && lines.iter().any(|(it, units)| *units > it.firm) {
            return Prospect::None;
        }
        let fits = lines.iter().all(|(it, units)| it.is_free(*units));
        let is_open = match stage {
            _ if lines.is_empty() => true,
            Stage::Any if fits => true,
            _ if !parks => has_covered(&lines),
            Stage::Any => may_reclaim(&lines, is_exact, |_| 0),
            Stage::Entitled => is_entitled(&lines) && (!is_exact || fits || may_reclaim(&lines, true, |_| 0)),
        };
        if is_open { Prospect::Open } else { Prospect::Preempting }
    }

    /// For one alternative of a waiter of the scope itself. `lowest` is the lowest priority of a possible victim there.
    pub(super) fn may_help(&mut self, need: &Need, priority: i32, lowest: i32) -> bool {
        let stage = self.tree.stage;
        match self.prospect_of(need, true) {
            Prospect::Preempting if priority <= lowest => false,
            Prospect::Preempting if !self.tree.cx.state.has(rules::PARKED_WAITERS) => stage == Stage::Any,
            Prospect::Preempting => {
                self.sum_outranked(priority);
                let lines = self.lines(need);
                (stage == Stage::Any || is_entitled(&lines))
                    && (lines.iter().all(|(it, units)| *units <= it.projected.saturating_add(it.outranked))
                        || may_reclaim(&lines, true, |it| it.outranked))
            }
            prospect => prospect == Prospect::Open,
        }
    }

    fn sum_outranked(&mut self, priority: i32) {
        if self.priority.replace(priority) == Some(priority) {
            return;
        }
        let state = self.tree.cx.state;
        if let Some(team) = state.tree.priority_team(self.scope) {
            // No index has the priorities of a whole team, so all that it has lent counts.
            self.bounds
                .iter_mut()
                .for_each(|it| it.outranked = state.load_at((team, it.resource), View::Lent));
            return;
        }
        let mut victims = Vec::new();
        for line in self.bounds.iter().map(|it| (self.scope, it.resource)) {
            let next = |after| state.pool.next_victim(line, after);
            let lower = std::iter::successors(next(None), |it| next(Some(*it)))
                .take_while(|it| it.priority < priority);
            victims.extend(lower.take(MAX_OUTRANKED).map(|it| it.id.0));
        }
        victims.sort_unstable();
        victims.dedup();
        let is_enough = victims.len() >= MAX_OUTRANKED;
        let freed: Demand = victims.into_iter().flat_map(|id| state.demand_of(id)).collect();
        for bounds in &mut self.bounds {
            let units = freed.iter().filter(|(line, _)| line.1 == bounds.resource).map(|(_, units)| units);
            bounds.outranked = if is_enough { i128::MAX } else { units.sum() };
        }
    }
}

fn has_covered(lines: &Lines<'_>) -> bool {
    lines.iter().any(|(it, units)| *units <= it.covered && (it.is_contended || it.is_booked))
}

/// Whether no contended line is beyond the guarantees of its resource.
fn is_entitled(lines: &Lines<'_>) -> bool {
    let is_shared = |it: &Bounds| it.sides.last().is_some_and(Option::is_some);
    has_covered(lines)
        && lines.iter().all(|(it, units)| !it.is_contended || !is_shared(it) || *units <= it.covered)
}

/// Whether, at some level, a guarantee covers one line that lacks room and all that the present victims leave short.
fn may_reclaim(lines: &Lines<'_>, is_exact: bool, freed: fn(&Bounds) -> i128) -> bool {
    let may_lack = |it: &Bounds, units| {
        it.is_booked || it.is_overclaimed || !it.is_free(units) || !is_exact && it.is_contended
    };
    (0..lines[0].0.sides.len()).any(|level| {
        let is_covered = |it: &Bounds, units| {
            // A side beyond its guarantee may return within it.
            it.sides[level].map(|cover| units <= cover.max(0).saturating_add(freed(it)))
        };
        lines.iter().any(|&(it, units)| may_lack(it, units) && is_covered(it, units) == Some(true))
            && lines.iter().all(|&(it, units)| units <= it.projected || is_covered(it, units) != Some(false))
    })
}
