//! Changes of limits that nobody asked for. They pass the same checks as those of a command.

use super::place::{Limits, tiers_may_exceed};
use super::transfer::most;
use super::{change_policy, guarantee, policy};
use crate::access::Permission;
use crate::decide::pool::booked;
use crate::decide::{Context, Decided};
use crate::tree::{ChildPolicy, Terms};
use crate::{Amount, Limit, Policy, Rejection, ResourceId, Scope, State, rules};

pub(crate) fn set(cx: Context<'_>, scope: &Scope, resource: ResourceId, new: Policy) -> Decided {
    policy::check(&new).map_err(Rejection::Malformed)?;
    let decision = change_policy(cx, scope, resource, new)?;
    guarantee::guard(cx, &decision.body, cx.places_later)?;
    booked::guard(cx, decision)
}

/// As [`set`], but the limits and guarantees below give way: a tenant must not hold up its own downgrade.
pub(crate) fn assign(cx: Context<'_>, scope: &Scope, resource: ResourceId, new: Policy) -> Decided {
    if !cx.state.has(rules::CHILD_LIMITS_YIELD) {
        return set(cx, scope, resource, new);
    }
    if !may_exceed(cx.state, scope, resource) {
        Limits { state: cx.state, resource, replaced: &[(scope.id, Some(&new))] }.check_above(scope)?;
    }
    set(Context { places_later: true, ..cx }, scope, resource, new)
}

/// The limit above caps the scope anyway. Only a share of a sum would be taken from others.
fn may_exceed(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let child_policy = state.rules(scope.id).child_policy;
    tiers_may_exceed(state, child_policy)
        || child_policy != ChildPolicy::SumWithinParent && is_limit_hidden(state, scope, resource)
}

/// Whether a principal that may put the rule of a scope may not read the limit above that scope.
fn is_limit_hidden(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let Some(rule) = state.winning_rule(scope).filter(|_| state.has(rules::HIDDEN_LIMITS)) else {
        return false;
    };
    let has_none = |above: &&Scope| {
        above.id == scope.id || above.quota(resource).and_then(|quota| quota.policy.effective()).is_none()
    };
    state
        .path_up(scope.id)
        .take_while(has_none)
        .skip_while(|above| above.id != rule.scope)
        .any(|above| state.is_granted_at(above.id, Permission::Quotas))
}

/// The policy with the highest limit that fits below the limits above, if its own does not.
pub(crate) fn clamped(state: &State, scope: &Scope, resource: ResourceId, wanted: &Policy) -> Option<Policy> {
    let limits = Limits { state, resource, replaced: &[] };
    if limits.fits_above(scope, wanted) || may_exceed(state, scope, resource) {
        return None;
    }
    let limit = match wanted.limit {
        Limit::Amount(limit) => limit,
        Limit::Unlimited => {
            state.path_up(scope.id).skip(1).find_map(|above| above.quota(resource)?.policy.effective())?
        }
        Limit::Inherit => return None,
    };
    if is_limit_hidden(state, scope, resource) {
        // The most that fits would be that limit.
        let present = scope.quota(resource).map(|quota| quota.policy.limit);
        return Some(fitted(
            wanted,
            if let Some(Limit::Amount(present)) = present { present } else { limit.clamped(0) },
        ));
    }
    let fits = |units| limits.fits_above(scope, &wanted.with_limit(Limit::Amount(limit.clamped(units))));
    Some(fitted(wanted, limit.clamped(most(limit.units(), 1, fits))))
}

/// The policy with a limit, without the terms that contradict it.
pub(super) fn fitted(policy: &Policy, limit: Amount) -> Policy {
    let effective = policy.effective_of(Limit::Amount(limit));
    // A burst would lead past what there is room for.
    let terms = Terms {
        soft: policy.terms().soft.min(effective),
        burst: None,
        max_burst_ms: None,
        ..policy.terms().clone()
    };
    let mut timing = policy.timing().clone();
    timing.autoscale.take_if(|autoscale| limit < autoscale.min);
    Policy::with_pacing(Limit::Amount(limit), terms, timing, policy.pacing().clone())
        .with_guarantee(policy.sharing().guarantee.min(effective))
}
