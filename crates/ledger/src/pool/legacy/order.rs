//! The order of waiters at cluster version 14: each scope ranks its children and its own classes of waiters.
//!
//! As with loads, a node remembers its entry in its parent, so stale nodes can be refreshed in any order.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use smallvec::SmallVec;

use crate::pool::{Earmark, First, Pool, Turn, View, Waiter, capacities, shape, toggle};
use crate::{HoldId, ResourceId, ScopeId, Tree};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    /// The first waiter of a class.
    Waiter(HoldId),
    Child(ScopeId),
}

/// By share, then by turn.
pub(super) type Ranking = BTreeSet<(I256, Turn, Item)>;

type Units = SmallVec<(ResourceId, i128), 2>;

#[derive(Debug, Clone, Default)]
pub(crate) struct QueueNode {
    /// The number of waiters at and below the scope.
    pub(crate) depth: isize,
    pub(super) all: Ranking,
    /// The items that may have a waiter within a guarantee.
    pub(super) entitled: Ranking,
    /// The children with a waiter that outranks a hold of its own scope.
    pub(super) outranking: Ranking,
    own: BTreeSet<Turn>,
    needs: BTreeMap<ResourceId, BTreeSet<(i128, Item)>>,
    /// The shares below were computed with them.
    limits: Units,
    listing: Listing,
}

/// A node as its parent has it.
#[derive(Debug, Clone, Default, PartialEq)]
struct Listing {
    parent: Option<ScopeId>,
    depth: isize,
    entry: Option<Entry>,
}

#[derive(Debug, Clone, PartialEq)]
struct Entry {
    rank: (I256, Turn, Item),
    is_entitled: bool,
    is_outranking: bool,
    needs: Units,
}

impl QueueNode {
    /// For each capacity that a waiter asks for, the least that all of them need.
    pub(crate) fn needs(&self) -> impl Iterator<Item = (ResourceId, i128)> {
        self.needs.iter().map(|(resource, needs)| {
            (*resource, needs.first().filter(|_| needs.len() == self.all.len()).map_or(0, |least| least.0))
        })
    }

    pub(crate) fn share(&self) -> I256 {
        self.listing.entry.as_ref().map_or(I256::ZERO, |entry| entry.rank.0)
    }

    /// Most changes leave the needs of a child as they are.
    fn replace(&mut self, old: Option<&Entry>, new: Option<&Entry>) {
        let keeps_needs =
            old.zip(new).is_some_and(|(old, new)| old.rank.2 == new.rank.2 && old.needs == new.needs);
        for (entry, is_in) in [(old, false), (new, true)] {
            let Some(entry) = entry else { continue };
            toggle(&mut self.all, entry.rank, is_in);
            if entry.is_entitled {
                toggle(&mut self.entitled, entry.rank, is_in);
            }
            if entry.is_outranking {
                toggle(&mut self.outranking, entry.rank, is_in);
            }
            for &(resource, units) in entry.needs.iter().filter(|_| !keeps_needs) {
                toggle(self.needs.entry(resource).or_default(), (units, entry.rank.2), is_in);
            }
        }
        if !keeps_needs {
            self.needs.retain(|_, needs| !needs.is_empty());
        }
    }
}

impl Pool {
    pub(crate) fn index_old_waiter(&mut self, tree: &Tree, waiter: &Waiter, first: First, sign: isize) {
        self.index_old_claim(tree, waiter.id, sign > 0);
        let (home, First { old, new }) = (waiter.home(), first);
        let demand = tree.demand(&waiter.lines);
        let own = demand.iter().filter(|((scope, _), _)| *scope == home);
        let mut needs: Units = own.map(|&((_, resource), units)| (resource, units)).collect();
        // The guarantees of lines at other scopes are not indexed.
        let is_entitled = needs.len() < demand.len();
        // Their resources count for the share all the same, or a first line of something else would dodge it.
        for ((_, resource), _) in demand {
            needs.extend(needs.iter().all(|need| need.0 != resource).then_some((resource, 0)));
        }
        let turn = |id| Turn { priority: Reverse(waiter.priority()), id };
        let entry = |id| Entry {
            rank: (I256::ZERO, turn(id), Item::Waiter(id)),
            is_entitled,
            is_outranking: false,
            needs: needs.clone(),
        };
        let node = self.legacy.queues.entry(home).or_default();
        node.depth += sign;
        node.replace(old.map(entry).as_ref(), new.map(entry).as_ref());
        for (first, is_in) in [(old, false), (new, true)] {
            let Some(id) = first else { continue };
            toggle(&mut node.own, turn(id), is_in);
        }
    }

    pub(crate) fn has_idle_guarantee(&self, tree: &Tree, scope: ScopeId, node: &QueueNode) -> bool {
        node.needs
            .keys()
            .map(|resource| (scope, *resource))
            .any(|place| self.load_at(tree, place, View::Projected) < tree.sharing_at(place).guaranteed())
    }

    /// The classes of a scope that have a higher priority than one of its preemptible holds.
    pub(crate) fn outranking<'a>(
        &self,
        scope: ScopeId,
        node: &'a QueueNode,
    ) -> impl Iterator<Item = Item> + use<'a> {
        let victims = node.needs.keys().filter_map(|resource| self.next_victim((scope, *resource), None));
        let lowest = victims.map(|victim| victim.priority).min().unwrap_or(i32::MAX);
        node.own.iter().take_while(move |turn| turn.priority.0 > lowest).map(|turn| Item::Waiter(turn.id))
    }

    pub(crate) fn refresh_queue(&mut self, tree: &Tree, scope: ScopeId) {
        let Some(node) = self.legacy.queues.get(&scope) else { return };
        let parent = tree.find_scope(scope).and_then(|scope| scope.parent);
        let entry = parent.and(node.all.first()).map(|&(_, turn, _)| {
            let share = node.needs.keys().map(|resource| self.weighted_share(tree, (scope, *resource))).max();
            Entry {
                rank: (share.unwrap_or_default(), turn, Item::Child(scope)),
                is_entitled: !node.entitled.is_empty() || self.has_idle_guarantee(tree, scope, node),
                is_outranking: !node.outranking.is_empty() || self.outranking(scope, node).next().is_some(),
                needs: node.needs().collect(),
            }
        });
        let new = Listing { parent, depth: node.depth, entry };
        let limit = |it| Some((it, tree.quota_at((scope, it))?.policy.effective()?.units()));
        let limits: Units = capacities(tree, scope).filter_map(limit).collect();
        if limits != node.limits || parent != node.listing.parent {
            self.invalidate_shares_below(scope);
        }
        let node = self.legacy.queues.entry(scope).or_default();
        node.limits = limits;
        let old = std::mem::replace(&mut node.listing, new.clone());
        if node.depth == 0 && node.all.is_empty() {
            self.legacy.queues.remove(&scope);
        }
        if old == new {
            return;
        }
        let absent = Listing::default();
        for parent in [old.parent, parent.filter(|_| parent != old.parent)].into_iter().flatten() {
            let [old, new] =
                [&old, &new].map(|listing| if listing.parent == Some(parent) { listing } else { &absent });
            let above = self.legacy.queues.entry(parent).or_default();
            above.depth += new.depth - old.depth;
            above.replace(old.entry.as_ref(), new.entry.as_ref());
            self.stale_queues.insert(parent);
        }
    }

    fn invalidate_shares_below(&mut self, scope: ScopeId) {
        // Stale listings can form a cycle after moves were rolled back.
        let (mut pending, mut found) = (vec![scope], BTreeSet::new());
        while let Some(scope) = pending.pop() {
            for (.., item) in self.legacy.queues.get(&scope).into_iter().flat_map(|node| &node.all) {
                if let Item::Child(child) = *item
                    && found.insert(child)
                {
                    pending.push(child);
                }
            }
        }
        self.stale_queues.extend(found);
    }

    pub(crate) fn old_queue(
        &self,
        tree: &Tree,
        root: ScopeId,
        is_entitled: impl Fn(&Waiter) -> bool,
    ) -> Vec<HoldId> {
        let firsts = self.scanned.range((root, 0)..=(root, HoldId::MAX)).map(|(_, id)| &*self.waiters[id]);
        let ranked = firsts.filter(|first| !first.is_claimant()).map(|first| {
            let nodes = tree.path_up(first.home()).filter_map(|above| self.legacy.queues.get(&above.id));
            let mut shares: Vec<I256> = nodes.map(QueueNode::share).skip_while(|share| *share == 0).collect();
            shares.reverse();
            (first, !is_entitled(first), shares)
        });
        let classes: Vec<_> = ranked.collect();
        let mut order = Vec::new();
        for (first, is_borrowing, shares) in &classes {
            order.extend(self.classes[&shape(tree, first)].iter().map(|id| {
                let is_head = *id == first.id && first.earmark == Some(Earmark::Head);
                (is_borrowing, !is_head, shares, Reverse(first.terms.scheduling.priority), *id)
            }));
        }
        order.sort();
        self.claimants(root).map(|waiter| waiter.id).chain(order.into_iter().map(|rank| rank.4)).collect()
    }
}
