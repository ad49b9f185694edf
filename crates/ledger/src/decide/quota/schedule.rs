//! Overrides, changes to come, and clocks: what happens to a quota by itself.

use std::sync::Arc;

use super::place::Limits;
use super::policy::limit_at_scale;
use super::{
    check_version, drained, exceptions, existing, increase, next_version, pending, policy_set, reduced,
    transfer, under,
};
use crate::command::{CancelSchedule, OverrideQuota};
use crate::decide::admission::charge::touched_by_policy;
use crate::decide::admission::overflow;
use crate::decide::{Context, Decided, find, quota_name};
use crate::state::PlacedIncrease;
use crate::tree::{ClockKind, Clocks, MAX_SCHEDULED, Planned, Scheduled};
use crate::{
    Body, Decision, Limit, LogTime, Policy, Quota, Rejection, ResourceId, Scope, ScopeId, State, malformed,
    rules,
};

/// Schedules a change of the policy, which would make it `after` if it came now: what would not fit
/// now is refused now.
pub(super) fn change(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    plan: Planned,
    after: &Policy,
    start: LogTime,
) -> Decided {
    let present = scope.quota(resource);
    check_count(cx.state, scope, resource)?;
    if !cx.places_later {
        Limits { state: cx.state, resource, replaced: &[(scope.id, Some(after))] }.check_change(cx, scope)?;
    }
    overflow::check_policy(cx.state, scope, resource, after)?;
    let inherit = Quota::inheriting();
    let item = Scheduled {
        id: cx.state.schedule_id(cx.state.revision() + 1),
        start,
        plan,
        reason: Arc::from(""),
        actor: Arc::clone(cx.actor),
    };
    let body = Body::QuotaScheduled {
        scope: scope.id,
        resource,
        item,
        version: next_version(cx.state, scope, resource),
        drain: None,
    };
    let touched = touched_by_policy(cx, scope, resource, Some(present.unwrap_or(&inherit)));
    Ok(Decision::new(body, vec![touched]))
}

/// Replaces a limit for a while.
pub(crate) fn replace(cx: Context<'_>, command: &OverrideQuota) -> Decided {
    let limit = match cx.state.resource_id(&command.resource) {
        Some(resource) => limit_at_scale(cx.state, resource, "limit.amount", command.limit)
            .map(Some)
            .map_err(Rejection::Malformed)?,
        None => None,
    };
    if command.end <= cx.now {
        return Err(malformed("end_ms", format!("is {}, and it is {} already", command.end, cx.now)));
    }
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let limit = limit.expect("the resource was found just now");
    let quota = existing(cx.state, scope, resource)?;
    check_version(cx.state, scope, resource, command.if_version)?;
    let start = command.start.unwrap_or(cx.now).max(cx.now);
    check_count(cx.state, scope, resource)?;
    check_overlap(cx.state, scope, resource, start, command.end)?;
    let replaced = quota.policy.with_limit(limit);
    if !cx.state.has(rules::UNNESTED_OVERRIDES) {
        Limits { state: cx.state, resource, replaced: &[(scope.id, Some(&replaced))] }.check_above(scope)?;
    }
    overflow::check_policy(cx.state, scope, resource, &replaced)?;
    let active = start <= cx.now;
    let item = Scheduled {
        id: cx.state.schedule_id(cx.state.revision() + 1),
        start,
        plan: Planned::Override { limit, end: command.end, active },
        reason: command.reason.clone(),
        actor: Arc::clone(cx.actor),
    };
    let mut after = quota.clone();
    after.live_mut().schedule.push(item.clone());
    let drain = match active {
        true => reduced(cx, scope, resource, &after, quota.policy.terms().on_reduce)?,
        false => None,
    };
    let version = next_version(cx.state, scope, resource);
    let body = Body::QuotaScheduled { scope: scope.id, resource, item, version, drain };
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(&after))]))
}

/// Takes back what was scheduled; what is active ends, and what is lent goes back.
pub(crate) fn cancel(cx: Context<'_>, command: &CancelSchedule) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let quota = existing(cx.state, scope, resource)?;
    if let Some(increase) = quota.approved_increases().find(|it| it.id == command.id) {
        check_version(cx.state, scope, resource, command.if_version)?;
        return increase::cancel(cx, PlacedIncrease { scope, resource, quota, increase });
    }
    let is_named = |id: &u64| cx.state.names_schedule(command.id, *id, cx.now);
    if let Some(id) = cx.state.loans(scope.id, resource).map(|transfer| transfer.id).find(is_named) {
        check_version(cx.state, scope, resource, command.if_version)?;
        return transfer::back(cx, id, Some(scope.id));
    }
    let Some(id) = quota.schedule().iter().map(|item| item.id).find(is_named) else {
        let quota = quota_name(cx.state, scope, resource);
        return Err(Rejection::UnknownSchedule { quota, id: command.id });
    };
    check_version(cx.state, scope, resource, command.if_version)?;
    let mut after = quota.clone();
    after.live_mut().schedule.retain(|item| item.id != id);
    let drain = reduced(cx, scope, resource, &after, quota.policy.terms().on_reduce)?;
    let body = Body::ScheduleCancelled {
        scope: scope.id,
        resource,
        id,
        version: next_version(cx.state, scope, resource),
        drain,
    };
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(&after))]))
}

/// What happens to a quota whose deadline has come: the first thing that is due.
pub(crate) fn due(cx: Context<'_>, scope: ScopeId, resource: ResourceId) -> Decision {
    let scope = cx.state.scope(scope);
    let quota = scope.quota(resource).expect("a deadline is that of a quota");
    let deadline = quota.next_deadline().expect("a deadline is that of a quota on which something runs");
    if let Some(increase) = quota.live_increases().find(|it| it.deadline() == Some(deadline)) {
        return increase::end(cx, PlacedIncrease { scope, resource, quota, increase }, "its time was up");
    }
    for kind in [ClockKind::Grace, ClockKind::Burst] {
        if runs_out(quota, kind, deadline) {
            return clock_ended(cx, scope, resource, quota, kind);
        }
    }
    let item = quota
        .schedule()
        .iter()
        .find(|item| match item.plan {
            Planned::Override { end, active: true, .. } => end == deadline,
            Planned::Override { .. } | Planned::Change { .. } => item.start == deadline,
        })
        .expect("what is not a clock is scheduled");
    match &item.plan {
        Planned::Change { policy, fields } => {
            let policy = quota.policy.changed(policy, fields.as_deref());
            change_due(cx, scope, resource, quota, item, policy)
        }
        Planned::Override { limit, active, .. } => {
            let switched = if *active { None } else { Some(*limit) };
            switch(cx, scope, resource, quota, item, switched)
        }
    }
}

fn runs_out(quota: &Quota, kind: ClockKind, deadline: LogTime) -> bool {
    let Clocks { grace, burst } = quota.clocks();
    let clock = match kind {
        ClockKind::Grace => grace,
        ClockKind::Burst => burst,
    };
    clock.is_some_and(|clock| !clock.ended) && quota.ends(kind) == Some(deadline)
}

fn clock_ended(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    quota: &Quota,
    clock: ClockKind,
) -> Decision {
    let mut ended = quota.clone();
    ended.end(clock);
    let touched = touched_by_policy(cx, scope, resource, Some(&ended));
    Decision::new(Body::ClockEnded { scope: scope.id, resource, clock }, vec![touched])
}

fn change_due(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    quota: &Quota,
    item: &Scheduled,
    policy: Policy,
) -> Decision {
    let policy = match pending::outcome(cx.state, scope, resource, item, policy) {
        Ok(policy) => policy,
        Err(rejection) => {
            let body = Body::ScheduleFailed {
                scope: scope.id,
                resource,
                id: item.id,
                rejection: Box::new(rejection),
                version: next_version(cx.state, scope, resource),
            };
            return Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(quota))]);
        }
    };
    let after = under(cx, scope, resource, &policy);
    let drain = drained(cx, scope, resource, &after, policy.terms().on_reduce);
    let fields = if let Planned::Change { fields, .. } = &item.plan { fields.as_deref() } else { None };
    let exceptions = exceptions::after_patch(cx.state, scope, resource, &policy, fields);
    policy_set(cx, scope, resource, policy, drain, Some(item.id))
        .edited(|details| details.exceptions = exceptions)
}

/// An override begins (with its limit) or ends.
fn switch(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    quota: &Quota,
    item: &Scheduled,
    begins: Option<Limit>,
) -> Decision {
    let mut after = quota.clone();
    let schedule = &mut after.live_mut().schedule;
    match begins {
        Some(_) => {
            for other in schedule.iter_mut().filter(|other| other.id == item.id) {
                if let Planned::Override { active, .. } = &mut other.plan {
                    *active = true;
                }
            }
        }
        None => schedule.retain(|other| other.id != item.id),
    }
    let on_reduce = quota.policy.terms().on_reduce;
    let body = Body::OverrideSwitched {
        scope: scope.id,
        resource,
        id: item.id,
        active: begins.is_some(),
        limit: after.hard(),
        version: next_version(cx.state, scope, resource),
        drain: drained(cx, scope, resource, &after, on_reduce),
    };
    Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(&after))])
}

fn check_count(state: &State, scope: &Scope, resource: ResourceId) -> Result<(), Rejection> {
    let waiting = scope.quota(resource).map_or(0, |quota| quota.schedule().len());
    if waiting < MAX_SCHEDULED {
        return Ok(());
    }
    Err(Rejection::ScheduleConflict {
        quota: quota_name(state, scope, resource),
        problem: format!("has {waiting} changes and overrides waiting, which is the most; cancel one"),
    })
}

/// No two overrides of a quota at the same time.
fn check_overlap(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    start: LogTime,
    end: LogTime,
) -> Result<(), Rejection> {
    let schedule = scope.quota(resource).map_or(&[][..], Quota::schedule);
    let other = schedule.iter().find(|item| match item.plan {
        Planned::Override { end: others, .. } => item.start < end && start < others,
        Planned::Change { .. } => false,
    });
    match other {
        Some(other) => Err(Rejection::ScheduleConflict {
            quota: quota_name(state, scope, resource),
            problem: format!("has override {} at the same time; cancel it or choose another time", other.id),
        }),
        None => Ok(()),
    }
}
