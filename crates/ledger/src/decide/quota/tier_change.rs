//! Which limits that were set by hand end when a scope changes tiers.
//!
//! Suppose that a tier allows 1,000 calls, and support has given a customer 2,000. An upgrade to 100,000 must not leave the
//! customer at 2,000, and neither must a downgrade to 0. An upgrade to 1,500 keeps the raise. A limit that was lowered by
//! hand is a restriction, and stays unless the new tier allows even less. A rate or a cap follows the same rule.

use super::exceptions::is_downgrade;
use crate::tree::{Planned, PolicyField, Rate};
use crate::{Amount, Policy, Quota, ResourceId, Revision, Scope, ScopeId, State};

/// The policies of the two tiers for one resource.
#[derive(Clone, Copy)]
pub(crate) struct TierChange<'a> {
    pub(crate) old: &'a Policy,
    pub(crate) new: &'a Policy,
}

impl TierChange<'_> {
    fn ends(self, by_hand: &Policy) -> bool {
        if is_above(by_hand, self.new) {
            is_downgrade(self.old, self.new)
        } else {
            is_above(by_hand, self.old)
        }
    }

    pub(crate) fn ends_manual_limit(self, state: &State, scope: ScopeId, resource: ResourceId) -> bool {
        state.declared_policy(state.scope(scope), resource).is_some_and(|manual| self.ends(&manual))
    }

    /// `values` has the value of the exception.
    pub(crate) fn ends_exception(self, field: &PolicyField, values: &Policy) -> bool {
        let by_hand = self.old.changed(values, Some(std::slice::from_ref(field)));
        let is_faster = |policy: &Policy, other: &Policy| match (pace(policy, field), pace(other, field)) {
            (Some(own), Some(other)) => {
                own.amount.times(other.per_ms.into()) > other.amount.times(own.per_ms.into())
            }
            (own, other) => own.is_none() && other.is_some(),
        };
        if is_faster(&by_hand, self.new) {
            is_faster(self.old, self.new)
        } else {
            is_faster(&by_hand, self.old)
        }
    }

    pub(crate) fn ended_overrides(self, scope: &Scope, resource: ResourceId) -> Vec<Revision> {
        let schedule = scope.quota(resource).into_iter().flat_map(Quota::schedule);
        let ended = schedule
            .filter(|item| matches!(item.plan, Planned::Override { limit, .. } if self.ends(&self.old.with_limit(limit))));
        ended.map(|item| item.id).collect()
    }
}

fn is_above(policy: &Policy, other: &Policy) -> bool {
    other.effective().is_some_and(|other| policy.effective().is_none_or(|limit| limit > other))
}

/// What a rate, its burst or a cap allows. `None` if that is unlimited, and for every other field.
fn pace(policy: &Policy, field: &PolicyField) -> Option<Rate<Amount>> {
    let timing = policy.timing();
    let amount = match field {
        PolicyField::Rate => return timing.rate,
        PolicyField::RateBurst => timing.rate_burst.unwrap_or(timing.rate?.amount),
        PolicyField::Cap(name) => policy.pacing().named_cap(name)?.amount,
        _ => return None,
    };
    Some(Rate { amount, per_ms: 1 })
}
