//! The indexes and the order of a pool before `FAIR_SHARING`.

mod order;
mod pass;

use std::collections::{BTreeMap, BTreeSet};

use super::{Earmark, Pool, Waiter, toggle};
use crate::{HoldId, Revision, ScopeId, Tree};

pub(crate) use self::{order::*, pass::*};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Awaits {
    Nothing,
    EarlierVictims,
    OwnVictims,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Indexes {
    pub(super) queues: BTreeMap<ScopeId, QueueNode>,
    claims: BTreeSet<(ScopeId, Awaits, Revision, HoldId)>,
}

impl Pool {
    /// Those that are ready come first.
    pub(crate) fn old_claimants(&self, root: ScopeId) -> impl Iterator<Item = &Waiter> {
        let claims = self.legacy.claims.range((root, Awaits::Nothing, 0, 0)..);
        claims.take_while(move |claim| claim.0 == root).map(|claim| &*self.waiters[&claim.3])
    }

    fn awaits(&self, claimant: &Waiter) -> Awaits {
        match claimant.earmark {
            _ if self.victims_of(claimant.id).next().is_some() => Awaits::OwnVictims,
            Some(Earmark::DependentClaim) => Awaits::EarlierVictims,
            _ => Awaits::Nothing,
        }
    }

    /// Whether it is a claimant, and the victims that it relies on have ended.
    pub(crate) fn is_ready(&self, tree: &Tree, waiter: &Waiter) -> bool {
        waiter.is_claimant()
            && match self.awaits(waiter) {
                Awaits::Nothing => true,
                Awaits::OwnVictims => false,
                Awaits::EarlierVictims => {
                    let root = tree.root_of(waiter.home());
                    self.notices.range((root, 0, 0)..(root, waiter.revision, 0)).next().is_none()
                }
            }
    }

    /// Also after a change of its victims.
    pub(super) fn index_old_claim(&mut self, tree: &Tree, id: HoldId, is_in: bool) {
        let Some(waiter) = self.waiter(id).filter(|waiter| waiter.is_claimant()) else { return };
        let (root, now, revision) = (tree.root_of(waiter.home()), self.awaits(waiter), waiter.revision);
        for awaits in [Awaits::Nothing, Awaits::EarlierVictims, Awaits::OwnVictims] {
            toggle(&mut self.legacy.claims, (root, awaits, revision, id), is_in && awaits == now);
        }
    }
}
