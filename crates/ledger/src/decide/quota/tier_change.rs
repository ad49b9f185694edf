//! Which raises by hand end when a scope changes tiers.
//!
//! Suppose that a trial allows 1,000 calls, and support has raised a customer's limit to 2,000. An upgrade to 100,000
//! must not leave the customer at 2,000, and neither must a downgrade to 0. An upgrade to 1,500 keeps the raise. A limit
//! that was lowered by hand is a restriction, and always stays.

use super::exceptions::is_downgrade;
use crate::tree::Planned;
use crate::{Policy, Quota, ResourceId, Revision, Scope, ScopeId, State};

/// The policies of the two tiers for one resource.
#[derive(Clone, Copy)]
pub(crate) struct TierChange<'a> {
    pub(crate) old: &'a Policy,
    pub(crate) new: &'a Policy,
}

impl TierChange<'_> {
    pub(crate) fn ends_manual_limit(self, state: &State, scope: ScopeId, resource: ResourceId) -> bool {
        state.declared_policy(state.scope(scope), resource).is_some_and(|manual| {
            is_above(&manual, self.old) && (is_downgrade(self.old, self.new) || !is_above(&manual, self.new))
        })
    }

    /// The overrides that raised the old tier's limit, and would lower the new tier's.
    pub(crate) fn outgrown_overrides(self, scope: &Scope, resource: ResourceId) -> Vec<Revision> {
        let schedule = scope.quota(resource).into_iter().flat_map(Quota::schedule);
        let outgrown = schedule.filter(|item| {
            let Planned::Override { limit, .. } = item.plan else { return false };
            is_above(&self.old.with_limit(limit), self.old) && is_above(self.new, &self.new.with_limit(limit))
        });
        outgrown.map(|item| item.id).collect()
    }
}

fn is_above(policy: &Policy, other: &Policy) -> bool {
    other.effective().is_some_and(|other| policy.effective().is_none_or(|limit| limit > other))
}
