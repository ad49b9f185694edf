//! Reads of pools and queues.

use ethnum::I256;
use rust_decimal::Decimal;

use crate::decide::pool::reclaim::{self, NoReclaim, entitlement};
use crate::decide::pool::{cuts, queue, shared};
use crate::decide::{Context, legacy};
use crate::pool::{HISTORY_DECIMALS, SHARE_BITS, View, Waiter, rescaled};
use crate::{Amount, HoldId, LogTime, Rejection, ResourceId, ScopeId, State, rules};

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

impl State {
    pub fn is_entitled(&self, waiter: &Waiter) -> bool {
        if !self.has(rules::FAIR_SHARING) {
            return legacy::earmarks::is_entitled(self, waiter);
        }
        let is_contended = |line| self.pool.is_contended(&self.tree, line);
        waiter.variants().any(|variant| {
            let has_contended = variant.demand(&self.tree).iter().any(|(line, _)| is_contended(*line));
            entitlement::is_covered(self, &variant, |line| !has_contended || is_contended(line))
        })
    }

    /// Why a blocked waiter has no victims. The text names no scope or amount, since a tenant may read it.
    pub fn why_no_reclaim(&self, waiter: &Waiter, now: LogTime) -> Option<String> {
        self.obstacle(waiter, now)?;
        if waiter.is_claimant() {
            let has_victims = self.victims_of(waiter.id).next().is_some();
            return (!has_victims).then(|| self.reason_text(NoReclaim::OtherVictims));
        }
        if !self.has(rules::FAIR_SHARING) {
            return Some(legacy::earmarks::why_no_reclaim(self, waiter));
        }
        let reasons = waiter.variants().map(|it| {
            let reason = self.reason_of(Context::new(self, now), &it);
            if it.alternatives.is_empty() {
                reason
            } else {
                format!("alternative {}: {reason}", it.alternative())
            }
        });
        Some(reasons.collect::<Vec<_>>().join("; "))
    }

    fn reason_of(&self, cx: Context<'_>, waiter: &Waiter) -> String {
        let demand = waiter.demand(&self.tree);
        let Err(reason) = reclaim::claim(cx, waiter, &mut 0) else {
            return "the queue has not reached it yet".into();
        };
        if !shared::fits_empty_pool(cx, &demand) {
            return "it can never fit under the present limits".into();
        }
        if cuts::blocks(cx, waiter) {
            return "it is non-preemptible, and would still run when a limit is cut or a guarantee is raised; a shorter --for avoids that".into();
        }
        let mut brief = waiter.clone();
        brief.terms.run_ms = Some(1);
        if reason == NoReclaim::FirmRoom && reclaim::claim(cx, &brief, &mut 0).err() != Some(reason) {
            return "it is non-preemptible, and would still run when a booking starts or a limit is cut; a shorter --for avoids that".into();
        }
        let mut own = demand.iter().flat_map(|(line, _)| self.bookings.bookings_at(line.0, line.1));
        let open = own
            .find(|it| it.windows[0].start <= cx.now && waiter.booking().is_none())
            .map(|it| format!(" (its scope has the open booking {}, on which only --booking draws)", it.id));
        self.reason_text(reason) + &open.unwrap_or_default()
    }

    fn reason_text(&self, reason: NoReclaim) -> String {
        let name = |resource| &self.resource(resource).name;
        match reason {
            NoReclaim::NotRoom => {
                "a lock, a budget, a rate or a policy blocks it, and preempting other jobs would not help".into()
            }
            NoReclaim::Unpaid => {
                "a budget blocks it, and the jobs that it could preempt hold too little of that budget".into()
            }
            NoReclaim::FirmRoom => {
                "it is non-preemptible, and other non-preemptible holds, bookings and guarantees leave too little capacity".into()
            }
            NoReclaim::BehindHead => {
                "it is non-preemptible, and the free capacity is kept for an earlier request; a preemptible request could backfill"
                    .into()
            }
            NoReclaim::OtherVictims => "holds that are already being preempted will free enough capacity".into(),
            NoReclaim::Drawn => {
                "its booking is not open, ends within a notice, or is used by other holds and queued requests".into()
            }
            NoReclaim::Budgets(_) => {
                "a budget or a rate would not cover both it and the earlier requests that are preempting jobs".into()
            }
            NoReclaim::Backoff => {
                "its scope was just preempted, and backs off until a job of the pool ends".into()
            }
            NoReclaim::GainsByPriority => {
                "its priority can replace holds of its scope, but not make the scope borrow more".into()
            }
            NoReclaim::OwnLimit(it) => format!(
                "its scope is at its own limit of {}, with too little in preemptible holds of a lower priority",
                name(it)
            ),
            NoReclaim::NoGuarantee(it) => format!(
                "no guarantee of its own scope covers the {} that it lacks, and priority counts only within one scope unless its team has --shared-priority",
                name(it)
            ),
            NoReclaim::OverGuarantee(it) => {
                format!("it would take its team beyond its guarantee of {}", name(it))
            }
            NoReclaim::TooFewBorrowers(it) => {
                format!("too little {} is borrowed: the rest is non-preemptible, booked or guaranteed", name(it))
            }
        }
    }

    /// The decayed average of a scope's borrowing.
    pub fn average_borrowed(&self, scope: ScopeId, resource: ResourceId, now: LogTime) -> Option<Decimal> {
        let parent = self.scope(scope).parent.filter(|_| self.has(rules::FAIR_SHARING));
        let parent = parent.filter(|_| self.tree.limit_above((scope, resource)).is_some())?;
        let half_life_ms = self.tree.half_life_below((parent, resource));
        let average =
            self.pool.history(scope).map_or(0, |it| it.subtree.of(resource).average_at(now, half_life_ms));
        Some(Decimal::try_from_i128_with_scale(rescaled(average, HISTORY_DECIMALS, 2), 2).ok()?.normalize())
    }

    /// The answer that a waiter would get now; `None` if it fits.
    pub fn obstacle(&self, waiter: &Waiter, now: LogTime) -> Option<Rejection> {
        queue::grant(Context::new(self, now), waiter, true).err()
    }

    /// The waiters in the tree of a scope, ordered by the present shares.
    pub fn queue(&self, scope: ScopeId) -> Vec<HoldId> {
        if !self.has(rules::FAIR_SHARING) {
            return self.pool.old_queue(&self.tree, self.root_of(scope), |waiter| self.is_entitled(waiter));
        }
        self.pool.queue(&self.tree, self.root_of(scope), |waiter| entitlement::goes_first(self, waiter))
    }

    /// `None` in a tree without guarantees of the resource.
    pub fn pool_share(&self, scope: ScopeId, resource: ResourceId) -> Option<Share> {
        let place =
            Some((scope, resource)).filter(|place| self.pool.is_active() && self.is_shared(*place))?;
        let amount = |units: i128| self.zero(resource).total(units.max(0));
        let (guaranteed, taken) = (self.tree.guarantee_at(place), self.taken_at(place));
        // The share is rounded down, which must not turn a fifth into 199.
        let share = self.pool.weighted_share(&self.tree, place);
        let per_mille = (share + 1i128).saturating_mul(I256::new(1000)) >> SHARE_BITS;
        Some(Share {
            guaranteed: amount(guaranteed),
            borrowed: amount(taken - guaranteed),
            idle: amount(guaranteed - taken),
            preemptible: amount(self.load_at(place, View::Preemptible)),
            earmarked: amount(self.load_at(place, View::Earmarked)),
            share_per_mille: per_mille.try_into().unwrap_or(u64::MAX),
            notice_ms: self.tree.notice_at(scope, &[resource], &[resource]),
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
