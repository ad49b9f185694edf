//! Reads of pools and queues.

use std::cmp::Reverse;
use std::sync::Arc;

use ethnum::I256;

use crate::LogTime;
use crate::decide::admission::shared;
use crate::decide::{Context, queue};
use crate::hold::HoldId;
use crate::outcome::Rejection;
use crate::pool::{Earmark, Preemptible, QueueNode, SHARE_BITS, View, Waiter};
use crate::state::State;
use crate::tree::{ResourceId, ScopeId};
use crate::value::Amount;

/// The part of a scope in a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share {
    pub guaranteed: Amount,
    /// Use above the guarantee.
    pub borrowed: Amount,
    /// The unused guarantee.
    pub idle: Amount,
    /// In preemptible holds without a notice.
    pub preemptible: Amount,
    /// For claimants.
    pub earmarked: Amount,
    pub share_per_mille: u64,
    pub notice_ms: u64,
}

#[doc(hidden)]
impl State {
    pub fn waiter(&self, id: HoldId) -> Option<&Waiter> {
        self.pool.waiters.get(&id).map(Arc::as_ref)
    }

    /// By arrival.
    pub fn waiters_from(&self, id: HoldId) -> impl Iterator<Item = &Waiter> {
        self.pool.waiters.range(id..).map(|(_, waiter)| &**waiter)
    }

    /// The number of waiters whose first line is at or below a scope.
    pub fn queue_depth(&self, scope: ScopeId) -> usize {
        self.pool.queues.get(&scope).map_or(0, |node| node.depth.unsigned_abs())
    }

    /// `None` for a firm hold.
    #[inline]
    pub fn preemptible(&self, id: HoldId) -> Option<&Preemptible> {
        self.pool.preemptible.get(&id)
    }

    /// All live holds with a notice.
    pub fn victims(&self) -> impl Iterator<Item = HoldId> {
        self.pool.victims.iter().map(|(_, victim)| *victim)
    }

    pub fn victims_of(&self, claimant: HoldId) -> impl Iterator<Item = HoldId> {
        self.pool.victims.range((claimant, 0)..=(claimant, HoldId::MAX)).map(|(_, victim)| *victim)
    }

    pub fn is_entitled(&self, waiter: &Waiter) -> bool {
        shared::is_entitled(self, waiter)
    }

    /// The answer that a waiter would get now; `None` if it fits.
    pub fn obstacle(&self, waiter: &Waiter, now: LogTime) -> Option<Rejection> {
        queue::grant(Context::new(self, now), waiter, true).err()
    }

    /// The waiters in the tree of a scope, ordered by the present shares.
    pub fn queue(&self, scope: ScopeId) -> Vec<HoldId> {
        let root = self.root_of(scope);
        let firsts =
            self.pool.scanned.range((root, 0)..=(root, HoldId::MAX)).map(|(_, id)| &*self.pool.waiters[id]);
        let ranked = firsts.filter(|first| !first.is_claimant()).map(|first| {
            let shares = self
                .path_up(first.home())
                .filter_map(|above| self.pool.queues.get(&above.id))
                .map(QueueNode::share);
            let mut shares: Vec<I256> = shares.skip_while(|share| *share == 0).collect();
            shares.reverse();
            (first, !self.is_entitled(first), shares)
        });
        let classes: Vec<_> = ranked.collect();
        let mut order = Vec::new();
        for (first, is_borrowing, shares) in &classes {
            order.extend(self.pool.classes[&self.shape(first)].iter().map(|id| {
                let is_head = *id == first.id && first.earmark == Some(Earmark::Head);
                (is_borrowing, !is_head, shares, Reverse(first.terms.scheduling.priority), *id)
            }));
        }
        order.sort();
        let mut claimants: Vec<_> = self.pool.claimants(root).collect();
        claimants.sort_by_key(|waiter| waiter.revision);
        claimants.into_iter().map(|waiter| waiter.id).chain(order.into_iter().map(|rank| rank.4)).collect()
    }

    /// `None` in a tree without guarantees of the resource.
    pub fn pool_share(&self, scope: ScopeId, resource: ResourceId) -> Option<Share> {
        let place =
            Some((scope, resource)).filter(|place| self.pool.is_active() && self.is_shared(*place))?;
        let amount = |units: i128| Amount::zero(self.resource(resource).decimals).total(units.max(0));
        let (guaranteed, taken) = (self.guarantee_at(place), self.taken_at(place));
        // The share is rounded down, which must not turn a fifth into 199.
        let per_mille = (self.weighted_share(place) + 1i128).saturating_mul(I256::new(1000)) >> SHARE_BITS;
        Some(Share {
            guaranteed: amount(guaranteed),
            borrowed: amount(taken - guaranteed),
            idle: amount(guaranteed - taken),
            preemptible: amount(self.load_at(place, View::Preemptible)),
            earmarked: amount(self.load_at(place, View::Earmarked)),
            share_per_mille: per_mille.try_into().unwrap_or(u64::MAX),
            notice_ms: self.notice_at(place, &[resource]),
        })
    }

    /// The most that ceilings, guarantees and earmarks leave to a new hold now; `None` outside a pool.
    pub fn pool_room(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        preemptible: bool,
        now: LogTime,
    ) -> Option<Amount> {
        self.visible_pool_room(scope, resource, preemptible, now, &|_| true)
    }

    /// As [`Self::pool_room`], by the ceilings of the visible scopes alone.
    pub fn visible_pool_room(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        preemptible: bool,
        now: LogTime,
        is_visible: &dyn Fn(ScopeId) -> bool,
    ) -> Option<Amount> {
        let place = Some((scope, resource)).filter(|place| self.is_pooled(*place))?;
        shared::room(Context::new(self, now), place, preemptible, is_visible)
    }
}
