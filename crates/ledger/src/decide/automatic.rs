//! Changes of limits that nobody asked for. They pass the same checks as those of a command.

use super::place::Limits;
use super::quota::change_policy;
use super::transfer::most;
use super::{Context, Decided, booked, policy};
use crate::quota::Terms;
use crate::{Amount, Limit, Policy, Rejection, ResourceId, Scope, State};

pub(crate) fn set(cx: Context<'_>, scope: &Scope, resource: ResourceId, new: Policy) -> Decided {
    policy::check(&new).map_err(Rejection::Malformed)?;
    booked::guard(cx, change_policy(cx, scope, resource, new)?)
}

/// The policy with the highest limit that fits below the limits above, if its own does not.
pub(crate) fn clamped(state: &State, scope: &Scope, resource: ResourceId, wanted: &Policy) -> Option<Policy> {
    let limits = Limits { state, resource, replaced: &[] };
    if limits.fits_above(scope, wanted) {
        return None;
    }
    let limit = match wanted.limit {
        Limit::Amount(limit) => limit,
        Limit::Unlimited => {
            state.path_up(scope.id).skip(1).find_map(|above| above.quota(resource)?.policy.effective())?
        }
        Limit::Inherit => return None,
    };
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
    Policy::with_timing(Limit::Amount(limit), terms, timing)
}
