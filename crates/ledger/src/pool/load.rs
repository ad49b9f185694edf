//! Loads: `own use + Σ children max(floor, load)`, where the floor is the part of a guarantee that counts while idle.
//!
//! Each node remembers its contribution to its parent, so stale nodes can be refreshed in any order.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{Draw, Pool, count, toggle};
use crate::tree::{DEFAULT_NOTICE_MS, Sharing};
use crate::{Amount, HoldLine, Place, ResourceKind, ScopeId, Tree, rules};
use View::{
    Claimed, Current, Earmarked, Firm, FirmLasting, FirmWanted, Kept, Lasting, Lent, Overdue, Preemptible,
    Projected, Promised, Wanted,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum View {
    /// Guarantees alone.
    Promised,
    /// The unlent parts of guarantees alone.
    Kept,
    /// Firm holds and claims, over guarantees.
    Firm,
    /// All holds, over the unlent parts.
    Current,
    /// `Current` with the earmarks of claimants.
    Claimed,
    /// `Claimed` without victims.
    Projected,
    /// The sum of preemptible holds without a notice.
    Preemptible,
    /// The sum of the earmarks of claimants.
    Earmarked,
    /// The sum of overdue victims.
    Overdue,
    /// The sum of all preemptible holds and claims.
    Lent,
    /// `Current` with all waiters. This and the following views need cluster version 15.
    Wanted,
    /// `Firm` with all firm waiters.
    FirmWanted,
    /// Lasting holds alone, over guarantees.
    Lasting,
    /// `Lasting` without preemptible holds.
    FirmLasting,
}

const VIEWS: [View; 14] = [
    Promised,
    Kept,
    Firm,
    Current,
    Claimed,
    Projected,
    Preemptible,
    Earmarked,
    Overdue,
    Lent,
    Wanted,
    FirmWanted,
    Lasting,
    FirmLasting,
];

type Sums = [i128; VIEWS.len()];

impl View {
    fn floor(self, sharing: &Sharing<Amount>) -> i128 {
        match self {
            Promised | Firm | FirmWanted | Lasting | FirmLasting => sharing.guaranteed(),
            Kept | Current | Claimed | Projected | Wanted => sharing.kept(),
            Preemptible | Earmarked | Overdue | Lent => 0,
        }
    }

    fn counted(self, taken: i128) -> i128 {
        if matches!(self, Firm | Current | Claimed | Projected | Wanted | FirmWanted) { taken } else { 0 }
    }
}

/// Loads less the account's counters, so that most accounts need no node.
#[derive(Debug, Clone, Default)]
pub(crate) struct LoadNode {
    extra: Sums,
    contribution: Sums,
    parent: Option<ScopeId>,
    borrows: bool,
    /// Its own, while it has preemptible holds.
    notice: Option<u64>,
}

impl LoadNode {
    /// Lasting holds alone make no pool.
    fn is_pooled(&self) -> bool {
        [&self.extra, &self.contribution]
            .iter()
            .any(|sums| sums[..Lasting as usize].iter().any(|sum| *sum != 0))
    }
}

/// Units of capacities, by the place of their line.
pub(crate) type Demand = Vec<(Place, i128)>;

/// The loads of one view after hypothetical changes.
#[derive(Clone)]
pub(crate) struct Loads<'a> {
    pool: &'a Pool,
    tree: &'a Tree,
    pub(crate) view: View,
    /// Sorted by place.
    changes: SmallVec<(Place, i128), 8>,
    /// The last of a place counts.
    new_floors: Vec<(Place, i128)>,
}

impl<'a> Loads<'a> {
    pub(crate) fn new(pool: &'a Pool, tree: &'a Tree, view: View) -> Self {
        Self { pool, tree, view, changes: SmallVec::new(), new_floors: Vec::new() }
    }

    pub(crate) fn with(mut self, demand: &Demand, sign: i128) -> Self {
        self.add_all(demand, sign);
        self
    }

    pub(crate) fn add_all(&mut self, demand: &Demand, sign: i128) {
        demand.iter().for_each(|(place, units)| self.add(*place, sign * units));
    }

    pub(crate) fn at(&self, place: Place) -> i128 {
        self.pool.load_at(self.tree, place, self.view) + self.change(place)
    }

    pub(crate) fn change(&self, place: Place) -> i128 {
        self.changes.binary_search_by_key(&place, |change| change.0).map_or(0, |found| self.changes[found].1)
    }

    fn floor(&self, place: Place) -> i128 {
        self.new_floors
            .iter()
            .rfind(|(at, _)| *at == place)
            .map_or_else(|| self.view.floor(self.tree.sharing_at(place)), |(_, floor)| *floor)
    }

    pub(crate) fn add(&mut self, line: Place, mut units: i128) {
        for place in self.tree.places_up(line) {
            let (before, floor) = (self.at(place), self.floor(place));
            match self.changes.binary_search_by_key(&place, |change| change.0) {
                Ok(found) => self.changes[found].1 += units,
                Err(gap) => self.changes.insert(gap, (place, units)),
            }
            units = floor.max(before + units) - floor.max(before);
        }
    }

    /// The most units that a line can add without raising a load beyond its bound.
    pub(crate) fn room(&self, line: Place, bound: impl Fn(Place) -> Option<i128>) -> i128 {
        let (mut room, mut absorbed) = (i128::MAX, 0);
        for place in self.tree.places_up(line) {
            let load = self.at(place);
            room = bound(place).map_or(room, |bound| room.min(absorbed + (bound - load).max(0)));
            absorbed += (self.floor(place) - load).max(0);
        }
        room
    }

    /// Adds the load of a place to a parent, or subtracts it.
    fn attach(&mut self, place: Place, parent: Option<ScopeId>, sign: i128) {
        if let Some(parent) = parent {
            self.add((parent, place.1), sign * self.at(place).max(self.floor(place)));
        }
    }

    pub(crate) fn set_parent(&mut self, place: Place, parent: ScopeId) {
        self.attach(place, self.tree.scope(place.0).parent, -1);
        self.attach(place, Some(parent), 1);
    }

    pub(crate) fn set_sharing(&mut self, place: Place, sharing: &Sharing<Amount>) {
        let parent = self.tree.scope(place.0).parent;
        self.attach(place, parent, -1);
        self.new_floors.push((place, self.view.floor(sharing)));
        self.attach(place, parent, 1);
    }
}

impl Tree {
    pub(crate) fn demand(&self, lines: &[HoldLine]) -> Demand {
        self.capacities(lines.iter())
    }

    /// The demand of the lines that a draw does not cover.
    pub(crate) fn undrawn(&self, lines: &[HoldLine], draw: Option<Draw>) -> Demand {
        let is_drawn = |position| draw.is_some_and(|draw| draw.lines.unbounded_shr(position) & 1 == 1);
        self.capacities((0..).zip(lines).filter(|(position, _)| !is_drawn(*position)).map(|(_, line)| line))
    }

    fn capacities<'a>(&self, lines: impl Iterator<Item = &'a HoldLine>) -> Demand {
        let capacities = lines.filter(|line| self.resource(line.resource).kind == ResourceKind::Capacity);
        capacities.map(|line| (line.place(), line.live().units())).collect()
    }

    /// The notice of a hold: at several scopes, the shortest.
    pub(crate) fn notice_of(&self, lines: &[HoldLine]) -> u64 {
        let demand = self.demand(lines);
        let held: Vec<_> = demand.iter().map(|(place, _)| place.1).collect();
        demand
            .iter()
            .map(|(place, _)| self.notice_at(place.0, &held, &held))
            .min()
            .unwrap_or(DEFAULT_NOTICE_MS)
    }

    /// The sums of a demand at all places of its paths.
    pub(crate) fn spread(&self, demand: &Demand) -> BTreeMap<Place, i128> {
        let mut sums = BTreeMap::new();
        for &((scope, resource), units) in demand {
            self.path_up(scope).for_each(|above| *sums.entry((above.id, resource)).or_default() += units);
        }
        sums
    }
}

impl Pool {
    pub(crate) fn load_at(&self, tree: &Tree, place: Place, view: View) -> i128 {
        view.counted(tree.taken_at(place))
            + self.loads.get(&place).map_or(0, |node| node.extra[view as usize])
    }

    /// Whether the tree of a place has guarantees of its resource.
    pub(crate) fn is_shared(&self, tree: &Tree, (scope, resource): Place) -> bool {
        self.load_at(tree, (tree.root_of(scope), resource), Promised) > 0
    }

    /// Whether guarantees or earmarks may bear on a line.
    #[inline]
    pub(crate) fn is_pooled(&self, tree: &Tree, (scope, resource): Place) -> bool {
        self.is_active() && {
            let top = (tree.root_of(scope), resource);
            self.loads.get(&top).is_some_and(|node| !self.has(rules::FAIR_SHARING) || node.is_pooled())
                || self.head(top.0).is_some() && self.awaited.contains_key(&top)
        }
    }

    pub(super) fn adjust_load(&mut self, place: Place, view: View, units: i128) {
        self.loads.entry(place).or_default().extra[view as usize] += units;
        self.stale_loads.insert(place);
    }

    pub(super) fn refresh_load(&mut self, tree: &Tree, place @ (scope, resource): Place) {
        let (sharing, taken) = (*tree.sharing_at(place), tree.taken_at(place));
        let parent = tree.find_scope(scope).and_then(|scope| scope.parent);
        let are_claims_victims = self.has(rules::FAIR_SHARING);
        let node = self.loads.entry(place).or_default();
        let extra = node.extra;
        let contribution =
            VIEWS.map(|view| extra[view as usize].max(view.floor(&sharing) - view.counted(taken)));
        let has_candidates =
            extra[Preemptible as usize] > 0 || are_claims_victims && extra[Earmarked as usize] > 0;
        let borrows = has_candidates && taken + extra[Projected as usize] > sharing.guaranteed();
        let notice = sharing.notice_ms.filter(|_| extra[Lent as usize] > 0);
        let new = LoadNode { extra, contribution, parent, borrows, notice };
        let old = std::mem::replace(node, new.clone());
        if [extra, contribution] == [Sums::default(); 2] {
            self.loads.remove(&place);
        }
        if (old.contribution, old.parent, old.borrows, old.notice) == (contribution, parent, borrows, notice)
        {
            return;
        }
        let is_relisted = (old.parent, old.borrows) != (parent, borrows);
        for (node, sign) in [(old, -1), (new, 1)] {
            let Some(above) = node.parent.map(|parent| (parent, resource)) else { continue };
            let sums = &mut self.loads.entry(above).or_default().extra;
            sums.iter_mut().zip(node.contribution).for_each(|(sum, units)| *sum += sign * units);
            if let Some(notice) = node.notice {
                count(&mut self.child_notices, (above.0, notice), if sign > 0 { 1 } else { -1 });
            }
            if is_relisted && node.borrows {
                toggle(&mut self.borrowers, (above, scope), sign > 0);
            }
            self.stale_loads.insert(above);
        }
    }
}
