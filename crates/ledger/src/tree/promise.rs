//! The sums of the limits below each scope, by period, so that a limit is compared with any number of siblings at once.
//!
//! On every way down from a scope only the first limit counts that is an amount. Limits are those of policies and
//! raises, never of overrides.

use smallvec::SmallVec;

use super::{Account, Policy, ResourceId, ScopeId, Tree};
use crate::value::{Amount, Every};

/// The mean length of a period in milliseconds; 0 for none.
pub(crate) type PeriodLength = u64;

/// Units by period.
pub(crate) type Promise = SmallVec<(PeriodLength, i128), 1>;

impl Policy {
    pub(crate) fn period_length(&self) -> PeriodLength {
        self.timing().period.map_or(0, Every::mean_ms)
    }

    pub(crate) fn promise(&self, limit: Amount) -> Promise {
        SmallVec::from([(self.period_length(), limit.units())])
    }
}

pub(crate) fn limit_of(account: Option<&Account>) -> Option<Promise> {
    let quota = account?.quota.as_ref()?;
    Some(quota.policy.promise(quota.nested_limit(&quota.policy)?))
}

impl Tree {
    /// The period of a stored quota.
    pub(crate) fn period_length(&self, scope: ScopeId, resource: ResourceId) -> PeriodLength {
        self.scope(scope).quota(resource).map_or(0, |quota| quota.policy.period_length())
    }

    /// The limits directly below a scope.
    pub(crate) fn promised_below(&self, scope: ScopeId, resource: ResourceId) -> Promise {
        let sums = self.promised.range((scope, resource, 0)..=(scope, resource, PeriodLength::MAX));
        sums.map(|(&(.., period), &units)| (period, units)).collect()
    }

    /// The limit of a scope, or else the limits below it.
    pub(crate) fn promise(&self, scope: ScopeId, resource: ResourceId) -> Promise {
        limit_of(self.scope(scope).account(resource)).unwrap_or_else(|| self.promised_below(scope, resource))
    }

    /// Adds a promise to the sums from a scope up to the first limit, or subtracts it.
    pub(crate) fn promise_more(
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

    /// As [`Self::promise_more`], with all promises of a scope.
    pub(crate) fn promise_all(&mut self, scope: ScopeId, above: Option<ScopeId>, sign: i128) {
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
