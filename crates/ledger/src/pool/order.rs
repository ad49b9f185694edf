//! The fair order of waiters. Each scope ranks its *lanes*: one for each child, and one for its own waiters.
//!
//! As with loads, a node remembers its entry in its parent, so stale nodes can be refreshed in any order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ethnum::I256;
use rust_decimal::Decimal;
use smallvec::SmallVec;

use super::{
    Draw, HISTORY_DECIMALS, Need, Needs, Pool, Resources, View, Waiter, rescaled, resources_of, toggle,
};
use crate::hold::{HoldFlags, QueuedOverdraft};
use crate::tree::Sharing;
use crate::{HoldId, LogTime, Place, Quota, ResourceId, ResourceKind, Revision, ScopeId, Tree};

/// Shares decay between events, so all lanes are ranked anew this often.
const RANKING_MS: u64 = 60_000;

/// The fractional bits of a share.
pub(crate) const SHARE_BITS: u32 = 120;

/// The weight of average borrowing against present borrowing.
const HISTORY_WEIGHT: i128 = 10;

/// All that a decision reads of a waiter.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Shape {
    /// With the number of their alternative.
    lines: SmallVec<(usize, Place, i128), 3>,
    priority: i32,
    preemptible: bool,
    flags: HoldFlags,
    commit: bool,
    ttl_ms: Option<u64>,
    run_ms: Option<u64>,
    draw: Option<Draw>,
    /// Labels select the prices of budgets.
    labels: Option<String>,
    overdraft: Option<Arc<QueuedOverdraft>>,
}

pub(crate) fn shape(tree: &Tree, waiter @ Waiter { terms, .. }: &Waiter) -> Shape {
    let lines =
        || waiter.choices().iter().enumerate().flat_map(|(n, lines)| lines.iter().map(move |it| (n, it)));
    let has_budget = lines().any(|(_, line)| tree.resource(line.resource).kind == ResourceKind::Budget);
    Shape {
        lines: lines().map(|(n, line)| (n, (line.scope, line.resource), line.held.units())).collect(),
        priority: terms.scheduling.priority,
        preemptible: terms.scheduling.preemptible,
        flags: terms.flags,
        commit: terms.commit,
        ttl_ms: terms.ttl_ms,
        run_ms: terms.run_ms,
        draw: terms.draw,
        labels: terms.tags.as_ref().filter(|_| has_budget).map(|tags| tags.labels.text()),
        overdraft: terms.overdraft.clone(),
    }
}

impl Shape {
    /// Whether it differs from another only by larger amounts, longer times or a lower priority.
    pub(crate) fn is_at_least(&self, other: &Self) -> bool {
        let lasts = |own: Option<u64>, other: Option<u64>| own.is_some() == other.is_some() && own >= other;
        self.lines.len() == other.lines.len()
            && self
                .lines
                .iter()
                .zip(&other.lines)
                .all(|(own, it)| (own.0, own.1) == (it.0, it.1) && own.2 >= it.2)
            && lasts(self.ttl_ms, other.ttl_ms)
            && lasts(self.run_ms, other.run_ms)
            && self.priority <= other.priority
            && (self.preemptible, self.flags, self.commit) == (other.preemptible, other.flags, other.commit)
            && (self.draw, &self.labels, &self.overdraft) == (other.draw, &other.labels, &other.overdraft)
    }
}

/// A change of the first waiter of a class; empty if that stays.
#[derive(Clone, Copy, Default)]
pub(crate) struct First {
    pub(super) old: Option<HoldId>,
    pub(super) new: Option<HoldId>,
}

/// The order within a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Turn {
    pub(crate) priority: Reverse<i32>,
    pub(crate) id: HoldId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The top priority of its waiters where priority is shared, and otherwise 0.
    pub(crate) priority: Reverse<i32>,
    pub(crate) share: I256,
    admitted: Revision,
    arrival: HoldId,
    /// A child, or the scope itself.
    pub(crate) lane: ScopeId,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Lane {
    rank: Rank,
    pub(crate) needs: Vec<Need>,
    /// It has an idle guarantee, or a waiter that outranks a hold of its own scope.
    pub(crate) may_preempt: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct OrderNode {
    /// The number of waiters at and below the scope.
    pub(super) depth: isize,
    pub(crate) ranks: BTreeSet<Rank>,
    /// Those of the lanes that may preempt.
    pub(crate) preempting: BTreeSet<Rank>,
    needs: Needs,
    /// The first of each of its own classes.
    pub(crate) own: BTreeMap<Turn, Vec<Need>>,
    own_needs: Needs,
    /// The same, by the capacities of each alternative.
    pub(super) kinds: BTreeMap<Resources, BTreeSet<Turn>>,
    pub(crate) own_lane: Option<Lane>,
    /// As its parent has it.
    pub(crate) lane: Option<Lane>,
    listed: Option<(ScopeId, isize)>,
    basis: Vec<Basis>,
    shares_priority: bool,
}

/// The facts of a quota that the shares below it depend on.
#[derive(Debug, Clone, PartialEq)]
struct Basis {
    resource: ResourceId,
    contended_limit: Option<i128>,
    half_life_ms: Option<u64>,
}

impl OrderNode {
    fn list(&mut self, lane: Option<&Lane>, sign: isize) {
        let Some(lane) = lane else { return };
        toggle(&mut self.ranks, lane.rank, sign > 0);
        if lane.may_preempt {
            toggle(&mut self.preempting, lane.rank, sign > 0);
        }
        self.needs.add(&lane.needs, sign);
    }
}

impl Pool {
    pub(crate) fn order_at(&self, scope: ScopeId) -> Option<&OrderNode> {
        self.order.get(&scope)
    }

    /// A claimant is in no class.
    pub(super) fn index_class(&mut self, tree: &Tree, waiter: &Waiter, root: ScopeId, is_in: bool) -> First {
        if waiter.is_claimant() {
            return First::default();
        }
        let shape = shape(tree, waiter);
        let class = self.classes.entry(shape.clone()).or_default();
        let old = class.first().copied();
        toggle(class, waiter.id, is_in);
        let new = class.first().copied();
        if new.is_none() {
            self.classes.remove(&shape);
        }
        if old == new {
            return First::default();
        }
        old.into_iter().for_each(|id| toggle(&mut self.scanned, (root, id), false));
        self.scanned.extend(new.map(|id| (root, id)));
        First { old, new }
    }

    /// The first waiter of each class in a tree, by arrival.
    pub(crate) fn firsts(&self, root: ScopeId) -> impl Iterator<Item = &Waiter> {
        self.scanned.range((root, 0)..=(root, HoldId::MAX)).map(|(_, id)| &*self.waiters[id])
    }

    /// The later waiters of a waiter's class.
    pub(crate) fn behind(&self, tree: &Tree, waiter: &Waiter) -> impl Iterator<Item = &Waiter> {
        let (class, from) = (self.classes.get(&shape(tree, waiter)), waiter.id.saturating_add(1));
        class.into_iter().flat_map(move |class| class.range(from..)).map(|id| &*self.waiters[id])
    }

    pub(super) fn index_turn(&mut self, tree: &Tree, waiter: &Waiter, first: First, sign: isize) {
        let (node, priority) = (self.order.entry(waiter.home()).or_default(), Reverse(waiter.priority()));
        node.depth += sign;
        if let Some(needs) = first.old.and_then(|id| node.own.remove(&Turn { priority, id })) {
            node.own_needs.add(&needs, -1);
        }
        for resources in waiter.demands(tree).map(|demand| resources_of(&demand)) {
            let turns = node.kinds.entry(resources.clone()).or_default();
            first.old.into_iter().for_each(|id| toggle(turns, Turn { priority, id }, false));
            turns.extend(first.new.map(|id| Turn { priority, id }));
            if turns.is_empty() {
                node.kinds.remove(&resources);
            }
        }
        if let Some(id) = first.new {
            let needs = Need::of(tree, waiter);
            node.own_needs.add(&needs, 1);
            node.own.insert(Turn { priority, id }, needs);
        }
    }

    /// The limit of a place, if its holds and waiters together would exceed it.
    fn contended_limit(&self, tree: &Tree, place: Place) -> Option<i128> {
        let limit = tree.quota_at(place).and_then(Quota::assured);
        limit.filter(|limit| {
            [View::Wanted, View::FirmWanted].iter().any(|view| self.load_at(tree, place, *view) > *limit)
        })
    }

    pub(crate) fn is_contended(&self, tree: &Tree, place: Place) -> bool {
        tree.places_up(place).any(|above| self.contended_limit(tree, above).is_some())
    }

    /// The branch of a scope under the topmost contended limit, or else under the root.
    pub(crate) fn team_of(&self, tree: &Tree, scope: ScopeId) -> ScopeId {
        let path: SmallVec<ScopeId, 8> = tree.path_up(scope).map(|above| above.id).collect();
        let is_contended = |above: &ScopeId| {
            self.order_at(*above).is_some_and(|node| node.basis.iter().any(|it| it.contended_limit.is_some()))
        };
        let pool = path.iter().rposition(is_contended).unwrap_or(path.len() - 1);
        path[pool.saturating_sub(1)]
    }

    /// The borrowed fraction of the limit above, divided by the weight.
    pub(crate) fn weighted_share(&self, tree: &Tree, place: Place) -> I256 {
        let sharing = tree.sharing_at(place);
        let borrowed = self.load_at(tree, place, View::Projected) - sharing.guaranteed();
        let Some(limit) = tree.limit_above(place).filter(|_| borrowed > 0) else { return I256::ZERO };
        let weight = sharing.weight.unwrap_or(Decimal::ONE);
        (I256::new(borrowed) << SHARE_BITS) * 10i128.pow(weight.scale())
            / (I256::new(limit.units().max(1)) * weight.mantissa())
    }

    /// The use of a parent's own holds.
    pub(crate) fn own_use(&self, tree: &Tree, (scope, resource): Place) -> i128 {
        let level = self.history(scope).map_or(0, |history| history.own.of(resource).level);
        rescaled(level, HISTORY_DECIMALS, tree.resource(resource).decimals.into())
    }

    /// The rank of a lane of a scope. One without waiters arrives last.
    pub(crate) fn rank(&self, tree: &Tree, scope: ScopeId, lane: ScopeId) -> Rank {
        self.rank_in(tree, scope, lane, |_| true)
    }

    /// Whether one scope has a lower share of some resources than another, among the lanes of their common ancestor.
    pub(crate) fn has_less(&self, tree: &Tree, [one, other]: [ScopeId; 2], resources: &Resources) -> bool {
        let Some(common) = tree.path_up(one).find(|above| tree.is_within(other, above.id)) else {
            return false;
        };
        let share = |home| {
            let lane =
                tree.path_up(home).find(|it| it.parent == Some(common.id)).map_or(common.id, |it| it.id);
            self.rank_in(tree, common.id, lane, |resource| resources.contains(resource)).share
        };
        share(one) < share(other)
    }

    fn rank_in(
        &self,
        tree: &Tree,
        scope: ScopeId,
        lane: ScopeId,
        counts: impl Fn(&ResourceId) -> bool,
    ) -> Rank {
        let is_own = lane == scope;
        let past = self.history(lane).map(|history| if is_own { &history.own } else { &history.subtree });
        let share = |resource: ResourceId| {
            let limit =
                tree.places_up((scope, resource)).find_map(|above| self.contended_limit(tree, above))?;
            let place = (lane, resource);
            let (sharing, load) = match is_own {
                true => (&Sharing::NONE, self.own_use(tree, place)),
                false => (tree.sharing_at(place), self.load_at(tree, place, View::Projected)),
            };
            let half_life_ms = tree.half_life_below((scope, resource));
            let average = past.map_or(0, |past| past.of(resource).average_at(self.ranked_at, half_life_ms));
            let borrowing = I256::new((load - sharing.guaranteed()).max(0)) * 10i128.pow(HISTORY_DECIMALS)
                + I256::new(average) * (HISTORY_WEIGHT * 10i128.pow(tree.resource(resource).decimals.into()));
            Some((borrowing << 40u32) / (I256::new(limit.max(1)) * sharing.weight_per_mille()))
        };
        let first = self.order_at(lane).and_then(|node| match is_own {
            true => node.own.keys().next().copied(),
            false => node.ranks.first().map(|rank| Turn { priority: rank.priority, id: rank.arrival }),
        });
        let is_alone = is_own && past.is_none_or(|past| past.borrowing.is_empty());
        let mut resources: SmallVec<ResourceId, 8> = capacities(tree, lane).filter(|_| !is_alone).collect();
        // A re-created scope has a past, and no account yet.
        resources.extend(past.iter().flat_map(|past| past.borrowing.keys().copied()));
        resources.sort_unstable();
        resources.dedup();
        Rank {
            priority: first.map_or(Reverse(0), |turn| shared_priority(tree, scope, turn.priority)),
            share: resources.into_iter().filter(counts).filter_map(share).max().unwrap_or_default(),
            admitted: past.map_or(0, |past| past.admitted),
            arrival: first.map_or(HoldId::MAX, |turn| turn.id),
            lane,
        }
    }

    /// Each scope above a request with the rank that the request has in it, from the root down.
    pub(crate) fn ranks_of(
        &self,
        tree: &Tree,
        home: ScopeId,
        priority: Reverse<i32>,
    ) -> Vec<(ScopeId, Rank)> {
        let lanes = tree.path_up(home).filter_map(|lane| Some((lane.parent?, lane.id)));
        let mut ranks: Vec<_> = std::iter::once((home, home))
            .chain(lanes)
            .map(|(scope, lane)| {
                (
                    scope,
                    Rank { priority: shared_priority(tree, scope, priority), ..self.rank(tree, scope, lane) },
                )
            })
            .collect();
        ranks.reverse();
        ranks
    }

    /// The most units below a place for which its guarantee may have room; negative if it borrows.
    pub(crate) fn cover(&self, tree: &Tree, place: Place) -> i128 {
        let guarantee = tree.sharing_at(place).guaranteed();
        let idle = guarantee - self.load_at(tree, place, View::Projected);
        if idle < 0 { -1 } else { guarantee.min(idle + self.load_at(tree, place, View::Kept)) }
    }

    /// The lowest priority among a scope's own preemptible holds of the needed resources. Where priority is shared, a
    /// teammate may have any.
    pub(crate) fn lowest_priority(&self, tree: &Tree, scope: ScopeId, needs: &[Need]) -> i32 {
        if tree.priority_team(scope).is_some() {
            return i32::MIN;
        }
        let units = needs.iter().flat_map(|need| &need.units);
        let victims = units.filter_map(|&(resource, _)| self.next_victim((scope, resource), None));
        victims.map(|victim| victim.priority).min().unwrap_or(i32::MAX)
    }

    #[inline]
    pub(super) fn advance_ranking(&mut self, now: LogTime) {
        if now.wrapping_sub(self.ranked_at) >= RANKING_MS {
            self.ranked_at = now - now % RANKING_MS;
            self.stale_queues.extend(self.order.keys());
        }
    }

    pub(super) fn refresh_order(&mut self, tree: &Tree, scope: ScopeId) {
        let Some(node) = self.order.get(&scope) else { return };
        let own_lane = node.own.keys().next().map(|Turn { priority, .. }| {
            let needs = node.own_needs.least();
            let may_preempt = priority.0 > self.lowest_priority(tree, scope, &needs);
            Lane { rank: self.rank(tree, scope, scope), needs, may_preempt }
        });
        let parent = tree.find_scope(scope).and_then(|scope| scope.parent);
        let (basis, shares_priority) = (self.basis(tree, scope), tree.shares_priority(scope));
        if basis != node.basis
            || shares_priority != node.shares_priority
            || parent != node.listed.map(|listed| listed.0)
        {
            self.invalidate_ranks_below(scope);
        }
        let node = self.order.entry(scope).or_default();
        (node.basis, node.shares_priority) = (basis, shares_priority);
        if node.own_lane != own_lane {
            let old = node.own_lane.take();
            node.list(old.as_ref(), -1);
            node.list(own_lane.as_ref(), 1);
            node.own_lane = own_lane;
        }
        self.relist(tree, scope, parent);
    }

    fn basis(&self, tree: &Tree, scope: ScopeId) -> Vec<Basis> {
        let all = capacities(tree, scope).map(|resource| Basis {
            resource,
            contended_limit: self.contended_limit(tree, (scope, resource)),
            half_life_ms: tree.sharing_at((scope, resource)).half_life_ms,
        });
        all.filter(|it| it.contended_limit.is_some() || it.half_life_ms.is_some()).collect()
    }

    fn relist(&mut self, tree: &Tree, scope: ScopeId, parent: Option<ScopeId>) {
        let node = &self.order[&scope];
        let lane = node.ranks.first().map(|first| {
            let needs = node.needs.least();
            let mut units = needs.iter().flat_map(|need| &need.units);
            let may_preempt = !node.preempting.is_empty()
                || units.any(|&(resource, units)| units <= self.cover(tree, (scope, resource)));
            Lane { rank: parent.map_or(*first, |parent| self.rank(tree, parent, scope)), needs, may_preempt }
        });
        let node = self.order.entry(scope).or_default();
        let new = (parent.map(|parent| (parent, node.depth)), lane);
        let old = (node.listed, node.lane.take());
        (node.listed, node.lane) = new.clone();
        if node.depth == 0 && node.ranks.is_empty() {
            self.order.remove(&scope);
        }
        if old == new {
            return;
        }
        for ((listed, lane), sign) in [(old, -1), (new, 1)] {
            let Some((parent, depth)) = listed else { continue };
            let above = self.order.entry(parent).or_default();
            above.depth += sign * depth;
            above.list(lane.as_ref(), sign);
            self.stale_queues.insert(parent);
        }
    }

    fn invalidate_ranks_below(&mut self, scope: ScopeId) {
        // Stale lanes can form a cycle after moves were rolled back.
        let (mut pending, mut found) = (vec![scope], BTreeSet::from([scope]));
        while let Some(scope) = pending.pop() {
            let lanes = self.order_at(scope).into_iter().flat_map(|node| &node.ranks);
            pending.extend(lanes.map(|rank| rank.lane).filter(|lane| found.insert(*lane)));
        }
        found.remove(&scope);
        self.stale_queues.extend(found);
    }

    /// Among a scope's own waiters, without claimants.
    pub(crate) fn top_priority(&self, scope: ScopeId) -> Option<i32> {
        Some(self.order_at(scope)?.own.keys().next()?.priority.0)
    }

    pub(crate) fn queue(
        &self,
        tree: &Tree,
        root: ScopeId,
        goes_first: impl Fn(&Waiter) -> bool,
    ) -> Vec<HoldId> {
        let classes: Vec<_> = self
            .firsts(root)
            .filter(|first| !first.is_claimant())
            .map(|first| (first, self.ranks_of(tree, first.home(), first.turn().priority)))
            .collect();
        let mut order = Vec::new();
        for (first, ranks) in &classes {
            let mut of_class = None;
            order.extend(self.classes[&shape(tree, first)].iter().map(|id| {
                let waiter = &self.waiters[id];
                let (is_first, seniority) = match waiter.is_head() {
                    true => (goes_first(waiter), waiter.seniority),
                    false => (*of_class.get_or_insert_with(|| goes_first(waiter)), Revision::MAX),
                };
                (!is_first, seniority, ranks, Reverse(waiter.priority()), *id)
            }));
        }
        order.sort();
        self.claimants(root).map(|waiter| waiter.id).chain(order.into_iter().map(|(.., id)| id)).collect()
    }
}

/// A priority as it counts among the lanes of a scope.
fn shared_priority(tree: &Tree, scope: ScopeId, priority: Reverse<i32>) -> Reverse<i32> {
    if priority.0 != 0 && tree.priority_team(scope).is_some() { priority } else { Reverse(0) }
}

pub(crate) fn capacities(tree: &Tree, scope: ScopeId) -> impl Iterator<Item = ResourceId> {
    let resources = tree.accounts(scope).iter().map(|account| account.resource);
    resources.filter(|resource| tree.resource(*resource).kind == ResourceKind::Capacity)
}
