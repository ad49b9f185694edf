//! Limits and locks.

pub(crate) mod automatic;
pub(crate) mod exceptions;
pub(crate) mod guarantee;
pub(crate) mod increase;
mod lasting;
mod leeway;
pub(crate) mod pending;
pub(crate) mod place;
pub(crate) mod policy;
pub(super) mod schedule;
pub(crate) mod tier_change;
pub(super) mod transfer;

use std::sync::Arc;

use self::place::Limits;
use super::admission::charge::touched_by_policy;
use super::admission::overflow;
use super::pool::booked;
use super::{Context, Decided, find, quota_name, unchanged};
use crate::command::{AdjustQuota, DeleteQuota, LockQuota, SetQuota, UnlockQuota};
use crate::outcome::{BelowUse, Mismatch, Taken};
use crate::tree::{Account, OnReduce, PeriodUse, Planned, PolicyField};
use crate::value::MAX_AMOUNT;
use crate::{
    Amount, Body, Decision, Limit, Lock, Policy, Quota, Rejection, ResourceId, Revision, Scope, State,
    malformed, rules,
};

pub(crate) fn set(cx: Context<'_>, command: &SetQuota) -> Decided {
    let SetQuota { policy: new, fields, .. } = command;
    // Label caps outlast a whole policy too, which is then checked together with them.
    let is_partial = fields.is_some()
        || find(cx.state, &command.scope, &command.resource)
            .is_ok_and(|(scope, resource)| !cx.state.label_caps_at((scope.id, resource)).is_empty());
    let new = match cx.state.resource_id(&command.resource) {
        Some(resource) if is_partial => Some(policy::at_scale(cx.state, resource, new)),
        Some(resource) => Some(policy::resolve(cx.state, resource, new)),
        None => None,
    };
    let new = new.transpose().map_err(Rejection::Malformed)?;
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let new = new.expect("the resource was found just now");
    let present = scope.quota(resource);
    if let Some(fields) = fields
        && present.is_none()
        && !fields.contains(&PolicyField::Limit)
    {
        return Err(Rejection::UnknownQuotas(vec![quota_name(cx.state, scope, resource)]));
    }
    check_version(cx.state, scope, resource, command.if_version)?;
    let inherit = Policy::inheriting();
    let before = present.map_or(&inherit, |quota| &quota.policy);
    let after = before.changed(&new, fields.as_deref());
    if is_partial {
        policy::check(&after).map_err(Rejection::Malformed)?;
    }
    match command.effective_at.filter(|start| *start > cx.now) {
        Some(start) => {
            // Of a part of a policy nothing is kept but that part: the rest is as it is then.
            let policy = inherit.changed(&new, fields.as_deref());
            let plan = Planned::Change { policy, fields: fields.as_deref().map(Into::into) };
            schedule::change(cx, scope, resource, plan, &after, start)
        }
        None => {
            let exceptions = exceptions::after_patch(cx.state, scope, resource, &after, fields.as_deref());
            change_policy(cx, scope, resource, after)
                .map(|decision| decision.edited(|details| details.exceptions = exceptions))
        }
    }
}

pub(crate) fn adjust(cx: Context<'_>, command: &AdjustQuota) -> Decided {
    if let Some(resource) = cx.state.resource_id(&command.resource) {
        let decimals = cx.state.resource(resource).decimals;
        Amount::new(command.delta.abs(), decimals).map_err(|error| malformed("delta", error))?;
    }
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let quota = existing(cx.state, scope, resource)?;
    check_version(cx.state, scope, resource, command.if_version)?;
    let conflict = |problem: String| conflict(cx.state, scope, resource, problem);
    let Limit::Amount(limit) = quota.policy.limit else {
        return Err(conflict("is not an amount that could be added to or taken from; set it instead".into()));
    };
    let Some(number) = limit.number().checked_add(command.delta).filter(|sum| *sum <= MAX_AMOUNT) else {
        return Err(conflict(format!("is {limit}; adding {} goes beyond 10^18", command.delta)));
    };
    if number.is_sign_negative() && !number.is_zero() {
        return Err(conflict(format!("is {limit}; taking {} would make it negative", command.delta.abs())));
    }
    let limit = Amount::new(number, cx.state.resource(resource).decimals)
        .map_err(|error| conflict(format!("would be {number}, which {error}")))?;
    let new = quota.policy.with_limit(Limit::Amount(limit));
    check_combination(cx.state, scope, resource, &new)?;
    change_policy(cx, scope, resource, new)
}

pub(crate) fn delete(cx: Context<'_>, command: &DeleteQuota) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let quota = existing(cx.state, scope, resource)?;
    let loans: Vec<Revision> = cx.state.loans(scope.id, resource).map(|transfer| transfer.id).collect();
    if !loans.is_empty() {
        return Err(Rejection::OnLoan(loans));
    }
    check_version(cx.state, scope, resource, command.if_version)?;
    if !cx.places_later {
        Limits { state: cx.state, resource, replaced: &[(scope.id, None)] }.check(scope)?;
    }
    booked::check_stays_governed(cx.state, scope, resource)?;
    let body = Body::QuotaDeleted {
        scope: scope.id,
        resource,
        version: next_version(cx.state, scope, resource),
        previous: quota.policy.clone(),
    };
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, None)]))
}

pub(crate) fn lock(cx: Context<'_>, command: &LockQuota) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let quota = existing(cx.state, scope, resource)?;
    check_version(cx.state, scope, resource, command.if_version)?;
    if quota.lock.is_some() {
        return Ok(unchanged("LockQuota", version_of(scope, resource)));
    }
    let lock = Lock { reason: command.reason.clone(), actor: Arc::clone(cx.actor) };
    let version = next_version(cx.state, scope, resource);
    let body = Body::QuotaLocked { scope: scope.id, resource, lock, version };
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(quota))]))
}

pub(crate) fn unlock(cx: Context<'_>, command: &UnlockQuota) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let quota = existing(cx.state, scope, resource)?;
    check_version(cx.state, scope, resource, command.if_version)?;
    if quota.lock.is_none() {
        return Ok(unchanged("UnlockQuota", version_of(scope, resource)));
    }
    let version = next_version(cx.state, scope, resource);
    let body = Body::QuotaUnlocked { scope: scope.id, resource, version };
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(quota))]))
}

/// Makes a policy that of a quota, if it fits its place and what is taken.
pub(super) fn change_policy(cx: Context<'_>, scope: &Scope, resource: ResourceId, new: Policy) -> Decided {
    if !cx.places_later {
        Limits { state: cx.state, resource, replaced: &[(scope.id, Some(&new))] }.check_change(cx, scope)?;
    }
    policy::check_min_run(cx.state, (scope.id, resource), &new).map_err(Rejection::Malformed)?;
    let drain = reduce(cx, scope, resource, &new)?;
    overflow::check_policy(cx.state, scope, resource, &new)?;
    Ok(policy_set(cx, scope, resource, new, drain, None))
}

/// A quota gets a policy, of its own accord or by its schedule.
pub(crate) fn policy_set(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    new: Policy,
    drain: Option<Amount>,
    scheduled: Option<Revision>,
) -> Decision {
    let quota = under(cx, scope, resource, &new);
    let previous = scope.quota(resource).map(|quota| quota.policy.clone());

    let touched = touched_by_policy(cx, scope, resource, Some(&quota));
    let body = Body::QuotaSet {
        scope: scope.id,
        resource,
        policy: new,
        version: next_version(cx.state, scope, resource),
        previous,
        drain,
        scheduled,
    };
    Decision::new(body, vec![touched])
}

/// What happens to what is over when somebody replaces a policy: refused, or how much is to be given
/// back if that is to be said.
fn reduce(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    new: &Policy,
) -> Result<Option<Amount>, Rejection> {
    // The first period begins with nothing used.
    let is_first_period = new.timing().period.is_some()
        && scope.quota(resource).is_none_or(|quota| {
            quota.policy.timing().period.is_none() && quota.suspended_at(cx.now).is_none()
        });
    if is_first_period
        && scope.account(resource).zip(new.effective()).is_none_or(|(account, limit)| account.held <= limit)
    {
        return Ok(None);
    }
    check_keeps(cx, scope, resource, new)?;
    reduced(cx, scope, resource, &under(cx, scope, resource, new), new.terms().on_reduce)
}

/// Under REFUSE nobody lowers the limit of a policy below what is taken, whatever an override says meanwhile.
pub(super) fn check_keeps(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    new: &Policy,
) -> Result<(), Rejection> {
    if new.terms().on_reduce != OnReduce::Refuse {
        return Ok(());
    }
    let account = account_under(cx, scope, resource, &under(cx, scope, resource, new));
    let Some((after, account)) = new.effective().zip(account.as_ref()) else {
        return Ok(());
    };
    let before = scope.quota(resource).and_then(|quota| quota.policy.effective());
    let is_lowered = before.is_none_or(|before| after < before);
    if is_lowered && cx.state.standing(scope.id, account, cx.now).load() > after {
        return Err(below_use(cx, scope, account, after));
    }
    Ok(())
}

/// The quota with another policy: an override that is active stays.
pub(super) fn under(cx: Context<'_>, scope: &Scope, resource: ResourceId, new: &Policy) -> Quota {
    let mut quota = scope.quota(resource).cloned().unwrap_or_else(Quota::inheriting);
    quota.set_policy(new.clone(), cx.now, cx.state.zero(resource), cx.state.version());
    quota
}

/// The account whose load a new limit must cover: with the new quota's period, and no rollover under an override.
fn account_under(cx: Context<'_>, scope: &Scope, resource: ResourceId, quota: &Quota) -> Option<Account> {
    let mut account = scope.account(resource)?.clone();
    if cx.state.has(rules::OVERRIDE_ROLLOVER) {
        let quota = account.quota.insert(quota.clone());
        if let Some(period) = quota.period_at(cx.now).filter(|_| quota.active_override().is_some()) {
            quota.meter_mut().period = Some(PeriodUse { rolled_over: period.used.clamped(0), ..period });
        }
    }
    Some(account)
}

/// What happens to what is over when the limit that holds now changes in any way: refused, or how much is to be
/// given back.
pub(super) fn reduced(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    after: &Quota,
    on_reduce: OnReduce,
) -> Result<Option<Amount>, Rejection> {
    let account = account_under(cx, scope, resource, after);
    let Some((after, account)) = after.effective().zip(account.as_ref()) else {
        return Ok(None);
    };
    let lowered = scope.account(resource).and_then(Account::limit).is_none_or(|before| after < before);
    let load = cx.state.standing(scope.id, account, cx.now).load();
    if !lowered || load <= after {
        return Ok(None);
    }
    match on_reduce {
        OnReduce::Refuse => Err(below_use(cx, scope, account, after)),
        OnReduce::Freeze => Ok(None),
        OnReduce::Drain => Ok(Some(load.saturating_sub(after))),
    }
}

/// How much is to be given back when time changes a limit: time is not refused.
pub(super) fn drained(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    after: &Quota,
    on_reduce: OnReduce,
) -> Option<Amount> {
    let on_reduce = if on_reduce == OnReduce::Refuse { OnReduce::Freeze } else { on_reduce };
    reduced(cx, scope, resource, after, on_reduce).expect("only REFUSE refuses")
}

pub(super) fn below_use(cx: Context<'_>, scope: &Scope, account: &Account, limit: Amount) -> Rejection {
    let standing = cx.state.standing(scope.id, account, cx.now);
    Rejection::BelowUse(BelowUse {
        taken: Taken {
            quota: quota_name(cx.state, scope, account.resource),
            used: standing.used.number(),
            held: account.held.number(),
        },
        limit: limit.number(),
        over_by: standing.load().saturating_sub(limit).number(),
    })
}

/// A policy that follows from a present one must make sense as well.
pub(super) fn check_combination(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    new: &Policy,
) -> Result<(), Rejection> {
    policy::check(new).map_err(|error| {
        let problem = format!("would be {}, but {error}", limit_text(new.limit));
        conflict(state, scope, resource, problem)
    })
}

pub(crate) fn limit_text(limit: Limit) -> String {
    match limit {
        Limit::Amount(amount) => amount.to_string(),
        Limit::Unlimited => "UNLIMITED".into(),
        Limit::Inherit => "INHERIT".into(),
    }
}

pub(super) fn existing<'a>(
    state: &State,
    scope: &'a Scope,
    resource: ResourceId,
) -> Result<&'a Quota, Rejection> {
    scope.quota(resource).ok_or_else(|| Rejection::UnknownQuotas(vec![quota_name(state, scope, resource)]))
}

/// The version of a policy, whether a quota is there or was.
fn version_of(scope: &Scope, resource: ResourceId) -> u64 {
    scope.account(resource).map_or(0, |account| account.version)
}

/// The version that the next change of a policy gives it.
pub(super) fn next_version(state: &State, scope: &Scope, resource: ResourceId) -> u64 {
    state.floors_at(scope.id).next_version(version_of(scope, resource))
}

pub(super) fn check_version(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    expected: Option<u64>,
) -> Result<(), Rejection> {
    // Without a quota the version is 0 for whoever asks, whatever was there before.
    let actual = scope.quota(resource).map_or(0, |_| version_of(scope, resource));
    match expected {
        Some(expected) if expected != actual => Err(Rejection::VersionMismatch(Mismatch {
            quota: quota_name(state, scope, resource),
            expected,
            actual,
        })),
        _ => Ok(()),
    }
}

/// A limit that is at fault alone.
pub(super) fn conflict(state: &State, scope: &Scope, resource: ResourceId, problem: String) -> Rejection {
    let quota = quota_name(state, scope, resource);
    Rejection::LimitConflict { other: quota.clone(), quota, problem }
}
