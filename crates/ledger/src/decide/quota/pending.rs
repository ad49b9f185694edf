//! Scheduled changes that no longer fit. A cut takes effect anyway, and so does a change that a booking relies on.

use std::collections::BTreeSet;

use super::place::Limits;
use super::{automatic, check_combination, guarantee, policy};
use crate::decide::admission::overflow;
use crate::decide::pool::booked::Outlook;
use crate::outcome::{MAX_NOTES, Note};
use crate::tree::{ChildPolicy, Planned, PolicyField, Scheduled};
use crate::value::{Window, time_text};
use crate::{Amount, Limit, LogTime, Policy, Quota, Rejection, ResourceId, Scope, ScopeId, State, rules};

/// Most quotas with a deadline that are searched for conflicts, besides ancestors.
pub(crate) const MAX_SEARCHED: usize = 256;

/// The policy that a scheduled change to `new` leads to, or the reason to drop it.
pub(super) fn outcome(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    item: &Scheduled,
    new: Policy,
) -> Result<Policy, Rejection> {
    let is_binding = is_binding(state, scope, resource, item, &new);
    let new = match new.limit {
        Limit::Amount(limit) if is_binding && policy::check(&new).is_err() => {
            let present = scope.quota(resource).map_or(&new, |quota| &quota.policy);
            let limit_alone = present.changed(&new, Some(&[PolicyField::Limit, PolicyField::Overcommit]));
            Some(fitted(&new, limit))
                .filter(|new| policy::check(new).is_ok())
                .unwrap_or_else(|| fitted(&limit_alone, limit))
        }
        _ => new,
    };
    let new = match guarantee::check_raise(state, (scope.id, resource), &new, true) {
        Err(_) if is_binding => new.with_guarantee(state.sharing_at((scope.id, resource)).guarantee),
        checked => checked.map(|()| new)?,
    };
    check_combination(state, scope, resource, &new)?;
    if !is_binding {
        Limits { state, resource, replaced: &[(scope.id, Some(&new))] }.check(scope)?;
    }
    overflow::check_policy(state, scope, resource, &new)?;
    Ok(new)
}

fn fitted(policy: &Policy, limit: Amount) -> Policy {
    let fitted = automatic::fitted(policy, limit);
    let mut timing = fitted.timing().clone();
    timing.autoscale.take_if(|_| fitted.check_autoscale().is_err());
    Policy::with_pacing(fitted.limit, fitted.terms().clone(), timing, fitted.pacing().clone())
}

fn is_binding(state: &State, scope: &Scope, resource: ResourceId, item: &Scheduled, new: &Policy) -> bool {
    let Some(quota) = scope.quota(resource).filter(|_| state.has(rules::BINDING_SCHEDULES)) else {
        return false;
    };
    // A first limit is a cut too, but may add to the sum above.
    let fits_above =
        || Limits { state, resource, replaced: &[(scope.id, Some(new))] }.check_above(scope).is_ok();
    new.effective().is_some_and(|new| quota.policy.effective().map_or_else(fits_above, |old| new < old))
        || state.bookings.is_booked((scope.id, resource)) && is_booked(state, scope, resource, quota, item)
}

/// Whether a booking would lack room without a change.
fn is_booked(state: &State, scope: &Scope, resource: ResourceId, quota: &Quota, item: &Scheduled) -> bool {
    let mut without = quota.clone();
    without.live_mut().schedule.retain(|other| other.id != item.id);
    let window = Window { start: item.start, end: LogTime::MAX };
    Outlook::with(state, (scope.id, resource), item.start, &without).first_excess(window, 0, true).is_some()
}

/// Notes on the scheduled changes that the limit of a scope is in the way of.
pub(crate) fn conflicts(state: &State, changed: ScopeId, resource: ResourceId) -> Vec<Note> {
    let timed = state.deadlines.quotas().range((resource, ScopeId(0))..=(resource, ScopeId(u32::MAX)));
    if timed.clone().next().is_none() {
        return Vec::new();
    }
    let shares_sum = state.rules(changed).child_policy == ChildPolicy::SumWithinParent;
    let top =
        state.leeway_up(changed, resource).filter(|_| shares_sum).map_or(changed, |(above, _)| above.id);
    let near = timed.take(MAX_SEARCHED).map(|(_, id)| *id).filter(|id| state.is_within(*id, top));
    let near: BTreeSet<ScopeId> = state.path_up(changed).map(|above| above.id).chain(near).collect();
    let mut notes = Vec::new();
    for scope in near.into_iter().map(|id| state.scope(id)) {
        if notes.len() >= MAX_NOTES {
            break;
        }
        let Some(quota) = scope.quota(resource) else { continue };
        let lower = if state.is_within(changed, scope.id) { state.scope(changed) } else { scope };
        for item in quota.schedule() {
            let Planned::Change { policy, fields } = &item.plan else { continue };
            let new = quota.policy.changed(policy, fields.as_deref());
            let limits = Limits { state, resource, replaced: &[(scope.id, Some(&new))] };
            if limits.check_above(lower).is_ok() && (scope.id != changed || policy::check(&new).is_ok()) {
                continue;
            }
            let fate = match is_binding(state, scope, resource, item, &new) {
                true => "takes effect anyway",
                false => "will be dropped unless it fits by then",
            };
            let (name, time) = (&state.resource(resource).name, time_text(item.start));
            let text = format!(
                "this conflicts with change {} of {} {name}, scheduled for {time}, which {fate}",
                item.id, scope.path
            );
            notes.push(Note { scope: Some(scope.path.clone()), text });
        }
    }
    notes
}
