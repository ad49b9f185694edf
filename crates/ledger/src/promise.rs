//! The sums of the limits below each scope, by period, so that a limit is compared with any number of siblings at once.
//!
//! On every way down from a scope only the first limit counts that is an amount. Limits are those of policies, never
//! of overrides.

use smallvec::{SmallVec, smallvec};

use crate::calendar::Every;
use crate::quota::Policy;
use crate::resource::ResourceId;
use crate::rules;
use crate::scope::{Account, ScopeId};
use crate::state::State;

/// The mean length of a period in milliseconds; 0 for none.
pub(super) type PeriodLength = u64;

/// Units by period.
pub(super) type Promise = SmallVec<[(PeriodLength, i128); 1]>;

impl Policy {
    pub(super) fn period_length(&self) -> PeriodLength {
        self.timing().period.map_or(0, Every::mean_ms)
    }

    /// Its effective limit, if that is an amount.
    pub(super) fn promise(&self) -> Option<Promise> {
        Some(smallvec![(self.period_length(), self.effective()?.units())])
    }
}

pub(super) fn limit_of(account: Option<&Account>) -> Option<Promise> {
    account?.quota.as_ref()?.policy.promise()
}

impl State {
    /// Whether nesting compares the limits of two periods.
    pub(super) fn compares(&self, one: PeriodLength, other: PeriodLength) -> bool {
        one == other || !self.has(rules::NESTING_BY_PERIOD)
    }

    /// The period of a stored quota.
    pub(super) fn period_length(&self, scope: ScopeId, resource: ResourceId) -> PeriodLength {
        self.scope(scope).quota(resource).map_or(0, |quota| quota.policy.period_length())
    }

    /// The units of a promise that count against a limit with this period.
    pub(super) fn share(&self, promise: &Promise, period: PeriodLength) -> i128 {
        promise.iter().filter(|(length, _)| self.compares(*length, period)).map(|(_, units)| units).sum()
    }

    /// The limits directly below a scope.
    pub(super) fn promised_below(&self, scope: ScopeId, resource: ResourceId) -> Promise {
        let sums = self.promised.range((scope, resource, 0)..=(scope, resource, PeriodLength::MAX));
        sums.map(|(&(.., period), &units)| (period, units)).collect()
    }

    /// The limit of a scope, or else the limits below it.
    pub(super) fn promise(&self, scope: ScopeId, resource: ResourceId) -> Promise {
        limit_of(self.scope(scope).account(resource)).unwrap_or_else(|| self.promised_below(scope, resource))
    }

    /// Adds a promise to the sums from a scope up to the first limit, or subtracts it.
    pub(super) fn promise_more(
        &mut self,
        scope: Option<ScopeId>,
        resource: ResourceId,
        promise: &Promise,
        sign: i128,
    ) {
        for &(period, units) in promise {
            let mut next = scope;
            while let Some(id) = next {
                let promised = self.promised.entry((id, resource, period)).or_default();
                *promised += sign * units;
                if *promised == 0 {
                    self.promised.remove(&(id, resource, period));
                }
                let scope = self.scope(id);
                next = scope.parent.filter(|_| limit_of(scope.account(resource)).is_none());
            }
        }
    }

    /// Updates the sums above a scope whose promise was `before`.
    pub(super) fn replace_promise(&mut self, scope: ScopeId, resource: ResourceId, before: &Promise) {
        self.invalidate_account((scope, resource));
        let (parent, after) = (self.scope(scope).parent, self.promise(scope, resource));
        if after != *before {
            self.promise_more(parent, resource, &after, 1);
            self.promise_more(parent, resource, before, -1);
        }
    }

    /// As [`Self::promise_more`], with all promises of a scope.
    pub(super) fn promise_all(&mut self, scope: ScopeId, above: Option<ScopeId>, sign: i128) {
        let mut resources: Vec<ResourceId> =
            self.scope(scope).accounts.iter().map(|account| account.resource).collect();
        let of_scope = (scope, ResourceId(0), 0)..=(scope, ResourceId(u32::MAX), PeriodLength::MAX);
        resources.extend(self.promised.range(of_scope).map(|((_, resource, _), _)| *resource));
        resources.sort_unstable();
        resources.dedup();
        for resource in resources {
            self.promise_more(above, resource, &self.promise(scope, resource), sign);
        }
    }
}
