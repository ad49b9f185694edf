//! The lasting limit: what a quota has once its loans have returned.
//!
//! The state keeps the limit that holds now. Plans and templates declare the lasting one, and loans lie on top of it.

use std::borrow::Cow;

use super::transfer::{Side, most};
use crate::tree::Transfer;
use crate::{Limit, Path, Policy, ResourceId, Scope, State, rules};

impl State {
    /// What a policy of a quota becomes when its loans return, as far as its other settings allow; `None` when it stays.
    pub fn lasting_policy(&self, scope: &Scope, resource: ResourceId, policy: &Policy) -> Option<Policy> {
        let lent = self.net_lent(scope, resource);
        let Limit::Amount(limit) = policy.limit else { return None };
        if lent == 0 {
            return None;
        }
        let side = Side { scope, policy, limit };
        let wanted = if lent > 0 { lent } else { limit.units().min(-lent) };
        let units = most(wanted, side.step(), |units| side.moved(lent.signum() * units).is_some());
        side.moved(lent.signum() * units).filter(|_| units != 0)
    }

    /// The policy of a quota as plans and templates see it.
    pub(crate) fn declared_policy<'a>(
        &self,
        scope: &'a Scope,
        resource: ResourceId,
    ) -> Option<Cow<'a, Policy>> {
        let policy = &scope.quota(resource)?.policy;
        let lasting =
            self.lasting_policy(scope, resource, policy).filter(|_| self.has(rules::LASTING_LIMITS));
        Some(lasting.map_or(Cow::Borrowed(policy), Cow::Owned))
    }

    /// The policy that holds now for a quota whose declared policy is this one.
    ///
    /// # Errors
    ///
    /// The loan to end first, when the policy cannot carry them all: the newest that adds to the balance.
    pub(crate) fn with_loans(
        &self,
        scope: &Scope,
        resource: ResourceId,
        declared: &Policy,
    ) -> Result<Policy, Transfer> {
        let lent = self.net_lent(scope, resource);
        let limit = match declared.limit {
            Limit::Amount(limit) if self.has(rules::LASTING_LIMITS) => limit,
            _ => return Ok(declared.clone()),
        };
        Side { scope, policy: declared, limit }.moved(-lent).ok_or_else(|| {
            let loans = self.loans(scope.id, resource).filter(|loan| (loan.from == scope.id) == (lent > 0));
            *loans.last().expect("a balance comes from a loan")
        })
    }

    /// Whether a scope has lent something that a plan may have to call back.
    pub(crate) fn lends_under_plans(&self, path: &Path) -> bool {
        let lends = |scope: &Scope| self.tree.loans_at(scope.id).any(|loan| loan.from == scope.id);
        self.has(rules::LASTING_LIMITS) && self.scope_at(path).is_some_and(lends)
    }

    /// What a quota has lent less what it has borrowed, in units.
    fn net_lent(&self, scope: &Scope, resource: ResourceId) -> i128 {
        let signed =
            |loan: &Transfer| if loan.from == scope.id { loan.amount.units() } else { -loan.amount.units() };
        self.loans(scope.id, resource).map(signed).sum()
    }

    /// In a plan or a template, the limit of an autoscaled quota is where it starts: applying it again undoes nothing.
    pub(crate) fn keeping_scaled_limit<'a>(
        &self,
        scope: &Scope,
        resource: ResourceId,
        declared: &'a Policy,
    ) -> Cow<'a, Policy> {
        let kept = declared.autoscale().filter(|autoscale| !autoscale.shadow).and_then(|autoscale| {
            let present = self.declared_policy(scope, resource)?;
            present.autoscale().filter(|present| !present.shadow)?;
            let Limit::Amount(limit) = present.limit else { return None };
            Some(declared.with_limit(Limit::Amount(limit.max(autoscale.min).min(autoscale.max))))
        });
        kept.map_or(Cow::Borrowed(declared), Cow::Owned)
    }
}
