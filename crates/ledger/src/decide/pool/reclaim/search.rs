//! The victims of one waiter: they are taken singly until it fits, and then spared in reverse while its rights hold.

use std::collections::{BTreeMap, BTreeSet};

use super::candidates::{Candidates, Eligible, Filter, Query};
use super::choice::priority_of;
use super::{NoReclaim, Situation, Victim, entitlement};
use crate::decide::pool::forecast::{self, Forecast};
use crate::pool::{Demand, NoticeCause, View, Waiter};
use crate::{HoldId, Place, ResourceId, ScopeId, State, rules};

pub(super) struct Search<'a> {
    state: &'a State,
    waiter: &'a Waiter,
    demand: Demand,
    /// The scope below which its priority counts, if that is shared.
    team: Option<ScopeId>,
    /// The places of its paths, from the root down.
    levels: Vec<Place>,
    ceilings: Vec<(Place, i128)>,
    /// The loads without it.
    before: Forecast<'a>,
    /// The resources that are short before any victim.
    short: BTreeSet<ResourceId>,
    /// With the contended ones during a backoff.
    tested: BTreeSet<ResourceId>,
    is_backing_off: bool,
    pub(super) candidates: Candidates<'a>,
    victims: Vec<Chosen>,
}

struct Chosen {
    id: HoldId,
    cause: NoticeCause,
    /// Its common ancestor with the waiter.
    level: ScopeId,
}

impl<'a> Search<'a> {
    pub(super) fn new(situation: &Situation<'a>, eligible: Eligible) -> Self {
        let &Situation { cx, waiter, openings, ref loads, time, gone } = situation;
        let (state, demand) = (cx.state, waiter.demand(&cx.state.tree));
        let mut candidates = Candidates::new(state, loads, openings, gone);
        candidates.eligible = eligible;
        let before = candidates.loads.clone().with(&demand, -i128::from(waiter.is_claimant()));
        candidates.loads = before.clone().with(&demand, 1);
        candidates.taken.insert(waiter.id);
        let mut levels: Vec<_> = state.spread(&demand).into_keys().collect();
        levels.sort_by_key(|place| state.path_up(place.0).count());
        let ceilings: Vec<_> = levels.iter().map(|place| (*place, forecast::ceiling(cx, *place))).collect();
        let over = ceilings.iter().filter(|(place, ceiling)| candidates.loads.exceeds(*place, *ceiling));
        let short: BTreeSet<_> = over.map(|(place, _)| place.1).collect();
        let released = state.pool.history(state.root_of(waiter.home())).map_or(0, |it| it.released);
        // An estimate looks at the times when jobs end, which also ends a backoff.
        let is_backing_off = time == cx.now
            && demand.iter().filter_map(|it| state.pool.history(it.0.0)).any(|it| it.preempted > released);
        let wanted =
            ceilings.iter().filter(|(it, most)| is_backing_off && state.load_at(*it, View::Wanted) > *most);
        let tested = wanted.map(|(place, _)| place.1).chain(short.iter().copied()).collect();
        let victims = Vec::new();
        Self {
            state,
            waiter,
            demand,
            team: state.tree.priority_team(waiter.home()),
            levels,
            ceilings,
            before,
            short,
            tested,
            is_backing_off,
            candidates,
            victims,
        }
    }

    /// The units that it lacks of each short resource, before any victim.
    pub(super) fn shortfalls(&self) -> Vec<(ResourceId, i128)> {
        let (loads, mut lacking) = (self.before.clone().with(&self.demand, 1), BTreeMap::new());
        for &(place, ceiling) in self.ceilings.iter().filter(|(place, _)| self.short.contains(&place.1)) {
            let most = lacking.entry(place.1).or_insert(0);
            *most = loads.room(place, ceiling).saturating_neg().max(*most);
        }
        lacking.into_iter().collect()
    }

    /// Empty if it fits once the present victims have left.
    pub(super) fn run(&mut self) -> Result<Vec<Victim>, NoReclaim> {
        while !self.is_done() {
            let Some(victim) = self.next() else {
                return if self.is_rest_borrowed() { Ok(self.chosen()) } else { Err(self.reason()) };
            };
            self.candidates.take(victim.id);
            self.victims.push(victim);
        }
        for position in (0..self.victims.len()).rev() {
            let spared = self.victims.remove(position);
            self.candidates.count(spared.id, 1);
            let reclaimed =
                self.victims.iter().filter(|it| it.cause == NoticeCause::Guarantee).map(|it| it.level);
            if !self.is_done()
                || !reclaimed.collect::<BTreeSet<_>>().into_iter().all(|it| self.may_reclaim(it))
            {
                self.candidates.count(spared.id, -1);
                self.victims.insert(position, spared);
            }
        }
        Ok(self.chosen())
    }

    fn chosen(&self) -> Vec<Victim> {
        self.victims.iter().map(|it| Victim { id: it.id, cause: it.cause }).collect()
    }

    fn full(&self) -> impl Iterator<Item = Place> {
        let full = self.ceilings.iter().filter(|(at, ceiling)| self.candidates.loads.exceeds(*at, *ceiling));
        full.map(|(place, _)| *place)
    }

    fn is_below_full(&self, place: Place) -> bool {
        self.full().any(|full| self.state.is_below(place, full))
    }

    pub(super) fn is_done(&self) -> bool {
        self.full().next().is_none() && !self.demand.iter().any(|(line, _)| self.gains_by_priority(*line))
    }

    /// The place whose holds the priority of a line is compared with.
    fn priority_place(&self, line: Place) -> Place {
        (self.team.filter(|team| self.state.is_within(line.0, *team)).unwrap_or(line.0), line.1)
    }

    /// A scope that borrowed more by priority would be reclaimed from, in a loop.
    fn gains_by_priority(&self, line: Place) -> bool {
        // Beside children with guarantees, a parent's own holds always borrow.
        let grows_beside_children = || {
            let asked: i128 = self.demand.iter().filter(|it| it.0 == line).map(|it| it.1).sum();
            self.state.load_at(line, View::Promised) > 0 && asked > self.candidates.freed(line)
        };
        let team = self.priority_place(line);
        self.tested.contains(&line.1)
            && (self.candidates.loads.at(team) > self.before.at(team).max(self.state.tree.guarantee_at(team))
                || self.is_backing_off && grows_beside_children())
            && self.tested.iter().any(|resource| self.state.is_shared((line.0, *resource)))
            && self.victims.iter().rev().any(|it| it.cause == NoticeCause::Priority)
    }

    /// Its lines below a scope in those of some resources that a child of the scope is guaranteed.
    fn contested(&self, level: ScopeId, among: &BTreeSet<ResourceId>) -> Vec<Place> {
        let lines = self.demand.iter().map(|(line, _)| *line).filter(|line| among.contains(&line.1));
        let is_guaranteed = |line: &Place| self.state.load_at((level, line.1), View::Promised) > 0;
        lines.filter(|line| self.state.is_within(line.0, level)).filter(is_guaranteed).collect()
    }

    fn is_within_guarantee(&self, place: Place) -> bool {
        self.candidates.loads.at(place) <= entitlement::guarantee(self.state, place)
    }

    /// The path of a line below a scope, from the line up.
    fn side(&self, line: Place, level: ScopeId) -> impl Iterator<Item = Place> {
        self.state.places_up(line).take_while(move |place| place.0 != level)
    }

    /// A contested line whose side would end beyond its guarantee.
    fn borrowing_line(&self, level: ScopeId) -> Option<Place> {
        let borrows =
            |line: &Place| !self.side(*line, level).last().is_some_and(|it| self.is_within_guarantee(it));
        self.contested(level, &self.short).into_iter().find(borrows)
    }

    /// Whether it may take the borrowers of other sides of a scope.
    fn may_reclaim(&self, level: ScopeId) -> bool {
        let tested = self.contested(level, &self.tested);
        let passes = |(scope, _): Place| {
            tested
                .iter()
                .all(|line| !self.state.is_within(line.0, scope) || self.is_within_guarantee((scope, line.1)))
        };
        // A line elsewhere must not borrow on the right of this one.
        let mut elsewhere = self.demand.iter().map(|it| it.0).filter(|line| {
            self.short.contains(&line.1)
                && self.state.is_shared(*line)
                && !self.state.is_within(line.0, level)
        });
        !self.contested(level, &self.short).is_empty()
            && self.borrowing_line(level).is_none()
            && tested.iter().all(|line| self.side(*line, level).any(passes))
            && elsewhere.all(|line| self.state.places_up(line).any(|place| self.is_within_guarantee(place)))
    }

    /// From the most distant to its own scope.
    fn next(&mut self) -> Option<Chosen> {
        let open: Vec<_> = self.levels.iter().copied().filter(|level| self.is_below_full(*level)).collect();
        let foreign = open.iter().find_map(|&level| {
            let chosen = |id, cause| Chosen { id, cause, level: level.0 };
            let borrower = self.borrower(level).map(|id| chosen(id, NoticeCause::Guarantee));
            borrower.or_else(|| Some(chosen(self.guest(level)?, NoticeCause::Guest)))
        });
        foreign.or_else(|| open.iter().find_map(|level| self.borrower_of_own_side(level.0))).or_else(|| {
            Some(Chosen { id: self.outranked()?, cause: NoticeCause::Priority, level: self.waiter.home() })
        })
    }

    fn beside(
        &mut self,
        level: Place,
        filter: Filter,
        accepts: &dyn Fn(&Candidates<'_>, HoldId) -> bool,
    ) -> Option<HoldId> {
        let skips = &|place: Place, lane: ScopeId| match lane == place.0 {
            true => self.demand.iter().any(|(line, _)| *line == place),
            false => self.levels.contains(&(lane, place.1)),
        };
        self.candidates.below(level, &Query { filter, skips, accepts })
    }

    /// It must borrow a resource that gives the right.
    fn borrower(&mut self, level: Place) -> Option<HoldId> {
        let (state, contested) =
            (self.state, self.may_reclaim(level.0).then(|| self.contested(level.0, &self.short))?);
        // A victim's line in another team may be guaranteed there, and would reclaim the room in turn.
        let is_confined = self.is_backing_off
            && state.has(rules::CONFINED_BACKOFF)
            && state.path_up(level.0).skip(1).any(|above| self.borrowing_line(above.id).is_some());
        self.beside(level, Filter::ANY, &|candidates, id| {
            let demand = state.demand_of(id);
            if is_confined && demand.iter().any(|(line, _)| !state.is_within(line.0, level.0)) {
                return false;
            }
            demand.into_iter().any(|(line, _)| {
                let mut side = state.places_up(line).take_while(|place| place.0 != level.0);
                contested.iter().any(|it| it.1 == line.1) && side.all(|place| candidates.borrowed(place) > 0)
            })
        })
    }

    /// A side that borrows one resource cannot reclaim another, so its borrowers go even when the first one fits.
    fn borrower_of_own_side(&mut self, level: ScopeId) -> Option<Chosen> {
        let side: Vec<_> = self.side(self.borrowing_line(level)?, level).collect();
        side.into_iter().rev().find_map(|inner| {
            Some(Chosen { id: self.borrower(inner)?, cause: NoticeCause::Guarantee, level: inner.0 })
        })
    }

    fn has_guests(&self) -> bool {
        self.state.waiter(self.waiter.id).is_some_and(|it| it.is_head() && it.lines == self.waiter.lines)
    }

    fn guest(&mut self, level: Place) -> Option<HoldId> {
        let filter = Some(Filter { after: Some(self.waiter.seniority), ..Filter::ANY });
        let filter = filter.filter(|_| self.has_guests() && !self.is_backing_off)?;
        let (state, team, priority) = (self.state, self.team, self.waiter.priority());
        let is_senior_teammate = |id| {
            let is_in_team = |team| state.demand_of(id).iter().any(|(line, _)| state.is_within(line.0, team));
            team.is_some_and(is_in_team) && priority_of(state, id) > priority
        };
        self.beside(level, filter, &|_, id| !is_senior_teammate(id)).or_else(|| {
            let is_own =
                self.demand.iter().any(|(line, _)| *line == level) && self.candidates.borrowed(level) > 0;
            let max_priority = self.waiter.priority().into();
            self.own(is_own.then_some(level)?, Filter { max_priority, ..filter })
        })
    }

    fn outranked(&mut self) -> Option<HoldId> {
        let lines = || self.demand.iter().map(|(line, _)| *line);
        let is_at_home = lines().all(|line| line.0 == self.waiter.home() || !self.short.contains(&line.1));
        let open: Vec<_> = lines()
            .filter(|it| is_at_home && (self.is_below_full(*it) || self.gains_by_priority(*it)))
            .collect();
        let filter = Filter { max_priority: i64::from(self.waiter.priority()) - 1, ..Filter::ANY };
        open.into_iter().find_map(|line| match self.team {
            Some(_) => self.teammate(line, filter),
            None => self.own(line, filter),
        })
    }

    /// Under a full limit within the team, such as the user's own, only the holds below that limit help.
    fn teammate(&mut self, line: Place, filter: Filter) -> Option<HoldId> {
        let (state, team) = (self.state, self.priority_place(line));
        let is_top = |place: &Place| *place == team || self.full().any(|full| full == *place);
        let top = state.places_up(line).find(is_top)?;
        let accepts = &|candidates: &Candidates<'_>, id| {
            state.demand_of(id).into_iter().filter(|(other, _)| state.is_below(*other, top)).any(
                |(other, _)| {
                    let mut side = state.places_up(other).take_while(|place| !state.is_below(line, *place));
                    side.all(|place| candidates.borrowed(place) > 0)
                },
            )
        };
        // The user's own holds count even within a guarantee, where no search for borrowers finds them.
        let query = Query { filter, skips: &|_, _| false, accepts };
        self.candidates.lowest_below(top, &query).or_else(|| self.own(line, filter))
    }

    fn own(&mut self, line: Place, filter: Filter) -> Option<HoldId> {
        self.candidates.at(line, &Query { filter, skips: &|_, _| false, accepts: &|_, _| true })
    }

    /// Whether further searches will make the room: firm holds leave the guarantees theirs, so borrowers have it.
    fn is_rest_borrowed(&self) -> bool {
        self.candidates.has_more() && !self.victims.is_empty() && {
            let is_counted = self.waiter.is_claimant() && self.waiter.is_firm();
            let firm = self.state.loads(View::Firm).with(&self.demand, i128::from(!is_counted));
            let mut lines = self.demand.iter().filter(|(line, _)| self.short.contains(&line.1));
            let is_guaranteed = |line: Place| {
                self.is_within_guarantee(line)
                    || self.full().all(|it| self.state.is_shared(it) && self.may_reclaim(it.0))
            };
            self.victims.iter().all(|it| it.cause == NoticeCause::Guarantee)
                && self.ceilings.iter().all(|(place, ceiling)| firm.at(*place) <= *ceiling)
                && lines.all(|(line, _)| is_guaranteed(*line))
        }
    }

    /// Whether a side would keep to its guarantee without the preemptible holds of its other scopes.
    fn is_held_by_siblings(&self, line: Place, level: ScopeId) -> bool {
        let preemptible = |place| self.state.load_at(place, View::Preemptible);
        self.side(line, level).last().is_some_and(|side| {
            let load = self.before.clone().with(&self.demand, 1).at(side);
            load - (preemptible(side) - preemptible(line)) <= entitlement::guarantee(self.state, side)
        })
    }

    fn reason(&self) -> NoReclaim {
        let Some(full @ (level, resource)) = self.full().min_by_key(|it| self.state.path_up(it.0).count())
        else {
            return NoReclaim::GainsByPriority;
        };
        match self.borrowing_line(level) {
            _ if self.is_backing_off && self.has_guests() => NoReclaim::Backoff,
            _ if self.demand.iter().any(|(line, _)| *line == full) => NoReclaim::OwnLimit(resource),
            Some(line) if self.team.is_none() && self.is_held_by_siblings(line, level) => {
                let mut lines = self.contested(level, &self.short).into_iter();
                NoReclaim::NoGuarantee(lines.find(|it| !self.is_within_guarantee(*it)).unwrap_or(line).1)
            }
            Some(line) => NoReclaim::OverGuarantee(line.1),
            None if self.state.load_at(full, View::Promised) == 0 => NoReclaim::NoGuarantee(resource),
            None if self.is_backing_off && !self.may_reclaim(level) => NoReclaim::Backoff,
            None => NoReclaim::TooFewBorrowers(resource),
        }
    }
}
