//! Reads of pools and queues.

use ethnum::I256;

use crate::decide::admission::shared;
use crate::decide::{Context, queue};
use crate::pool::{SHARE_BITS, View, Waiter};
use crate::{Amount, HoldId, LogTime, Rejection, ResourceId, ScopeId, State};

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
    pub fn is_entitled(&self, waiter: &Waiter) -> bool {
        shared::is_entitled(self, waiter)
    }

    /// The answer that a waiter would get now; `None` if it fits.
    pub fn obstacle(&self, waiter: &Waiter, now: LogTime) -> Option<Rejection> {
        queue::grant(Context::new(self, now), waiter, true).err()
    }

    /// The waiters in the tree of a scope, ordered by the present shares.
    pub fn queue(&self, scope: ScopeId) -> Vec<HoldId> {
        self.pool.queue(&self.tree, self.root_of(scope), |waiter| self.is_entitled(waiter))
    }

    /// `None` in a tree without guarantees of the resource.
    pub fn pool_share(&self, scope: ScopeId, resource: ResourceId) -> Option<Share> {
        let place =
            Some((scope, resource)).filter(|place| self.pool.is_active() && self.is_shared(*place))?;
        let amount = |units: i128| self.zero(resource).total(units.max(0));
        let (guaranteed, taken) = (self.tree.guarantee_at(place), self.taken_at(place));
        // The share is rounded down, which must not turn a fifth into 199.
        let per_mille = (self.weighted_share(place) + 1i128).saturating_mul(I256::new(1000)) >> SHARE_BITS;
        Some(Share {
            guaranteed: amount(guaranteed),
            borrowed: amount(taken - guaranteed),
            idle: amount(guaranteed - taken),
            preemptible: amount(self.load_at(place, View::Preemptible)),
            earmarked: amount(self.load_at(place, View::Earmarked)),
            share_per_mille: per_mille.try_into().unwrap_or(u64::MAX),
            notice_ms: self.tree.notice_at(place, &[resource]),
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
