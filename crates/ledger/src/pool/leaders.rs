//! The waiters that can become heads. Those that ask for other contended resources do not compete, so each set of such
//! resources has its own top priority.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{Demand, Pool, Turn, Waiter};
use crate::{ResourceId, ScopeId, Tree, rules};

/// The combinations of resources that are told apart in a scope.
const MAX_KINDS: usize = 64;

/// The scopes of a team that are searched for a higher priority.
const MAX_RIVALS: usize = 64;

/// Sorted.
pub(crate) type Resources = SmallVec<ResourceId, 4>;

pub(super) fn resources_of(demand: &Demand) -> Resources {
    let mut resources: Resources = demand.iter().map(|(line, _)| line.1).collect();
    resources.sort_unstable();
    resources.dedup();
    resources
}

impl Pool {
    fn contended_among(&self, tree: &Tree, scope: ScopeId, resources: &Resources) -> Resources {
        let counted = resources.iter().filter(|_| self.has(rules::HEADS_BY_RESOURCE));
        counted.copied().filter(|resource| self.is_contended(tree, (scope, *resource))).collect()
    }

    /// The contended resources of a waiter's present lines.
    pub(crate) fn contest_of(&self, tree: &Tree, waiter: &Waiter) -> Resources {
        self.contended_among(tree, waiter.home(), &resources_of(&waiter.demand(tree)))
    }

    /// Whether a waiter of its scope, or of a team that shares priority, has a higher priority in the same contest.
    pub(crate) fn is_outranked(&self, tree: &Tree, waiter: &Waiter) -> bool {
        let Some(team) = tree.priority_team(waiter.home()) else {
            return self.is_outranked_at(tree, waiter, waiter.home());
        };
        let (mut scopes, mut next) = (vec![team], 0);
        while let Some(&scope) = scopes.get(next) {
            let ranks = self.order_at(scope).into_iter().flat_map(|node| &node.ranks);
            let higher = ranks.take_while(|rank| rank.priority.0 > waiter.priority()).map(|rank| rank.lane);
            scopes.extend(higher.filter(|lane| *lane != scope).take(MAX_RIVALS - scopes.len()));
            next += 1;
        }
        scopes.into_iter().any(|scope| self.is_outranked_at(tree, waiter, scope))
    }

    fn is_outranked_at(&self, tree: &Tree, waiter: &Waiter, scope: ScopeId) -> bool {
        let is_higher = |turn: Option<&Turn>| turn.is_some_and(|turn| turn.priority.0 > waiter.priority());
        let Some(node) = self.order_at(scope).filter(|node| is_higher(node.own.keys().next())) else {
            return false;
        };
        let contest = self.contest_of(tree, waiter);
        let mut higher = node.kinds.iter().take(MAX_KINDS).filter(|(_, turns)| is_higher(turns.first()));
        !self.has(rules::HEADS_BY_RESOURCE)
            || higher.any(|(resources, _)| self.contended_among(tree, scope, resources) == contest)
    }

    /// Adds the first of each top-priority class in a lane of a scope, in order, until there are `most`.
    pub(crate) fn leaders<'a>(
        &'a self,
        tree: &Tree,
        (scope, lane): (ScopeId, ScopeId),
        most: usize,
        found: &mut Vec<&'a Waiter>,
    ) {
        let Some(node) = self.order_at(lane) else { return };
        if lane == scope {
            let turns = self.own_leaders(tree, scope, most - found.len());
            return found.extend(turns.into_iter().map(|turn| &*self.waiters[&turn.id]));
        }
        for rank in &node.ranks {
            if found.len() == most {
                return;
            }
            self.leaders(tree, (lane, rank.lane), most, found);
        }
    }

    /// The contests take turns, so that the backlog of one hides no other.
    fn own_leaders(&self, tree: &Tree, scope: ScopeId, most: usize) -> Vec<Turn> {
        let node = &self.order[&scope];
        if !self.has(rules::HEADS_BY_RESOURCE) {
            let top = self.top_priority(scope);
            return node
                .own
                .keys()
                .take_while(|turn| Some(turn.priority.0) == top)
                .take(most)
                .copied()
                .collect();
        }
        let mut contests = BTreeMap::<Resources, Vec<Turn>>::new();
        for (resources, turns) in node.kinds.iter().take(MAX_KINDS) {
            contests
                .entry(self.contended_among(tree, scope, resources))
                .or_default()
                .extend(turns.iter().take(most));
        }
        let mut leaders = Vec::new();
        for turns in contests.values_mut() {
            turns.sort_unstable();
            turns.dedup();
            leaders.extend(
                turns.iter().copied().take_while(|turn| turn.priority == turns[0].priority).enumerate(),
            );
        }
        leaders.sort_unstable();
        leaders.into_iter().map(|(_, turn)| turn).take(most).collect()
    }
}
