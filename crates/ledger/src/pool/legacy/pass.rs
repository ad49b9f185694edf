//! One pass over a queue at cluster version 14. Shares change with each grant, so each step starts at the root.

use std::collections::BTreeSet;

use super::{Item, QueueNode};
use crate::pool::{Pool, Waiter};
use crate::{HoldId, Place, ScopeId, Tree};
use Stage::{Ageing, Backfill, Claimants, Entitled, Head, Outranking};

/// The blocked waiters and subtrees that one stage examines.
pub(crate) const LOOKAHEAD: usize = 256;

/// The claimants that are tried before their victims have ended.
const EARLY_CLAIMANTS: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Claimants,
    Entitled,
    /// The waiter with the earmark of the head.
    Head,
    /// Preempts by priority, and grants nothing.
    Outranking,
    /// Grants in order, up to the first waiter that may become the head.
    Ageing,
    Backfill,
}

const STAGES: [Stage; 6] = [Claimants, Entitled, Head, Outranking, Ageing, Backfill];

#[derive(Default)]
struct Visits {
    /// A grant makes no room, so these stay blocked.
    blocked: BTreeSet<Item>,
    cost: usize,
}

#[derive(Default)]
pub(crate) struct Pass([Visits; STAGES.len()]);

impl Pass {
    pub(crate) fn next(
        &mut self,
        (pool, tree): (&Pool, &Tree),
        root: ScopeId,
        ceiling: &dyn Fn(Place) -> Option<i128>,
        bottleneck: impl Fn(&Waiter) -> Option<ScopeId>,
    ) -> Option<(Stage, HoldId)> {
        let head = pool.head(root);
        STAGES.into_iter().zip(&mut self.0).filter(|(_, visits)| visits.cost < LOOKAHEAD).find_map(
            |(stage, visits)| {
                let is_new = |id: &HoldId| !visits.blocked.contains(&Item::Waiter(*id));
                let id = match stage {
                    Claimants => {
                        let mut early = 0..EARLY_CLAIMANTS;
                        let tried = pool
                            .old_claimants(root)
                            .take_while(|waiter| pool.is_ready(tree, waiter) || early.next().is_some());
                        tried.map(|waiter| waiter.id).find(is_new)
                    }
                    Head => head.map(|head| head.id).filter(is_new),
                    Ageing if head.is_some_and(|head| bottleneck(head).is_none_or(|scope| scope == root)) => {
                        None
                    }
                    _ => Walk { pool, tree, ceiling, stage, visits }.first(Item::Child(root), false),
                };
                Some((stage, id?))
            },
        )
    }

    pub(crate) fn block(&mut self, stage: Stage, id: HoldId, cost: usize) {
        let visits = &mut self.0[stage as usize];
        visits.blocked.insert(Item::Waiter(id));
        visits.cost += cost;
    }

    pub(crate) fn is_complete(&self) -> bool {
        STAGES
            .into_iter()
            .zip(&self.0)
            .all(|(stage, visits)| matches!(stage, Head | Ageing) || visits.cost < LOOKAHEAD)
    }
}

struct Walk<'a> {
    pool: &'a Pool,
    tree: &'a Tree,
    ceiling: &'a dyn Fn(Place) -> Option<i128>,
    stage: Stage,
    visits: &'a mut Visits,
}

impl Walk<'_> {
    /// `is_covered`: a scope above has an idle guarantee.
    fn first(&mut self, item: Item, is_covered: bool) -> Option<HoldId> {
        let scope = match item {
            _ if self.visits.blocked.contains(&item) => return None,
            Item::Waiter(id) => return Some(id),
            Item::Child(scope) => scope,
        };
        let Self { pool, tree, stage, .. } = *self;
        let node = pool.legacy.queues.get(&scope)?;
        if self.is_full(scope, node) {
            self.visits.cost += 1;
        } else {
            let is_covered = is_covered
                || stage == Entitled
                    && tree.scope(scope).parent.is_some()
                    && pool.has_idle_guarantee(tree, scope, node);
            let ranking = match stage {
                Entitled if !is_covered => &node.entitled,
                Outranking => &node.outranking,
                _ => &node.all,
            };
            let own = (stage == Outranking).then(|| pool.outranking(scope, node));
            for item in own.into_iter().flatten().chain(ranking.iter().map(|rank| rank.2)) {
                let found = self.first(item, is_covered);
                if found.is_some() || self.visits.cost >= LOOKAHEAD {
                    return found;
                }
            }
        }
        self.visits.blocked.insert(item);
        None
    }

    /// Whether a ceiling leaves no waiter of a subtree room to take, or to earmark.
    fn is_full(&self, scope: ScopeId, node: &QueueNode) -> bool {
        let Self { tree, ceiling, stage, .. } = *self;
        matches!(stage, Ageing | Backfill)
            && node.needs().filter(|(_, least)| *least > 0).any(|(resource, least)| {
                let least = if stage == Ageing { 1 } else { least };
                tree.places_up((scope, resource))
                    .any(|place| ceiling(place).is_some_and(|ceiling| tree.taken_at(place) + least > ceiling))
            })
    }
}
