//! Asking for more quota, and deciding such a request.

use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::place::Limits;
use super::{conflict, drained, guarantee, reduced, version_of};
use crate::access::{ANONYMOUS, Identity};
use crate::command::{
    Action, ApproveIncrease, AskIncrease, DenyIncrease, LASTING_GUARANTEE, NewPolicy, RaiseEnd, SetQuota,
};
use crate::decide::admission::charge::touched_by_policy;
use crate::decide::{self, Context, Decided, find};
use crate::event::IncreaseEvent;
use crate::state::{PlacedIncrease, unknown_increase};
use crate::tree::{Increase, IncreaseId, IncreaseState, IncreaseTarget, PolicyField, Raise, Terms};
use crate::value::time_text;
use crate::{
    Amount, Body, Decision, Limit, LogTime, Place, Policy, Quota, Rejection, ResourceId, ResourceKind, Scope,
    malformed, refusal, rules,
};

/// Per quota, since each request may notify people.
const MAX_ASKS_PER_DAY: u32 = 10;

/// No rejection depends on an ancestor, whose limit may be hidden.
pub(crate) fn ask(cx: Context<'_>, command: &AskIncrease) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    let amount = at_scale(cx, resource, command.amount)?;
    let name = format!("{} {}", command.scope, command.resource);
    let (quota, target) = targeted(cx, scope, resource, &command.target)
        .map_err(|problem| refusal(reason::NOT_AN_INCREASE, format!("{name} {problem}")))?;
    if target == IncreaseTarget::Limit {
        decide::prepaid::check_raise(cx.state, scope, resource)?;
    }
    let increase = &Increase {
        id: cx.state.next_hold(),
        state: IncreaseState::Open,
        asked: Raise { amount, until: end_of(cx, quota, &target, command.until)? },
        // Only `SOFT_RAISES` lets such a request pass `check_raises`.
        is_soft: target == IncreaseTarget::Limit && quota.policy.effective() >= Some(amount),
        target,
        reason: command.reason.clone(),
        asked_by: author(cx),
        asked_at: cx.now,
        approved: None,
        decided_by: Arc::default(),
        changed_at: cx.now,
        outcome: Arc::default(),
    };
    if let Some(open) = quota.open_increase() {
        let problem = format!(
            "{name} has the open increase {}; wait for its decision, or have its asker withdraw it",
            open.id
        );
        return Err(refusal(reason::INCREASE_OPEN, problem));
    }
    check_raises(cx, quota, &increase.target, increase.asked)?;
    if quota.increases().is_some_and(|all| all.asks_today(cx.now) >= MAX_ASKS_PER_DAY) {
        let problem = format!("{name} has had {MAX_ASKS_PER_DAY} requests today (UTC), which is the most");
        return Err(refusal(reason::TOO_MANY_INCREASES, problem));
    }
    let placed = PlacedIncrease { scope, resource, quota, increase };
    Ok(auto_approval(cx, placed, command.until.is_some())
        .unwrap_or_else(|| changed(cx, placed, increase.clone())))
}

/// The quota with the target as its policy spells it, or else the problem.
fn targeted<'a>(
    cx: Context<'_>,
    scope: &'a Scope,
    resource: ResourceId,
    target: &IncreaseTarget,
) -> Result<(&'a Quota, IncreaseTarget), &'static str> {
    let quota = scope.quota(resource);
    match target {
        IncreaseTarget::Limit => {
            let problem = match cx.state.has(rules::INCREASE_TARGETS) {
                true => "has no limit of its own to raise; `quorate usage view` names the request that helps",
                false => "has no limit of its own to raise; `quorate usage view` names the limit that binds",
            };
            Ok((quota.filter(|it| it.policy.effective().is_some()).ok_or(problem)?, target.clone()))
        }
        IncreaseTarget::Cap(_, selector) => quota
            .zip(target.cap_id())
            .and_then(|(quota, id)| {
                Some((quota, IncreaseTarget::Cap(quota.policy.pacing().cap(id)?.every, selector.clone())))
            })
            .ok_or("has no such cap; `quorate usage view` lists its caps"),
        IncreaseTarget::Guarantee if cx.state.resource(resource).kind == ResourceKind::Budget => {
            Err("is a budget, and only a capacity has a guarantee")
        }
        // An asker must not make a quota, which rules would then leave alone.
        IncreaseTarget::Guarantee => Ok((
            quota.ok_or(
                "has no quota to hold a guarantee; an administrator can set one with the limit inherit",
            )?,
            target.clone(),
        )),
    }
}

fn end_of(
    cx: Context<'_>,
    quota: &Quota,
    target: &IncreaseTarget,
    until: Option<RaiseEnd>,
) -> Result<Option<LogTime>, Rejection> {
    let turn = quota.period_at(cx.now).map(|period| period.end).filter(|end| *end < LogTime::MAX);
    match until {
        Some(RaiseEnd::At(time)) => Ok(Some(time)),
        Some(RaiseEnd::Never) => Ok(None),
        Some(RaiseEnd::Period) if turn.is_some() => Ok(turn),
        Some(RaiseEnd::Period) => {
            Err(malformed("until_period_end", "is for a quota with a period; give a time"))
        }
        None if let Some(id) = target.cap_id() => {
            let mut caps = quota.policy.pacing().cap_ids().zip(quota.all_caps_at(cx.now));
            Ok(caps.find(|(own, _)| *own == id).map(|(_, (_, current))| current.window.end))
        }
        None if cx.state.has(rules::INCREASE_TARGETS) => Ok(turn),
        None => Ok(turn.filter(|_| quota.raise().is_none_or(|raise| raise.until.is_some()))),
    }
}

/// `None` leaves the request to a person. The policy shortens only a request that names no end.
fn auto_approval(cx: Context<'_>, placed: PlacedIncrease<'_>, names_end: bool) -> Option<Decision> {
    let Increase { asked, ref target, .. } = *placed.increase;
    let policy = placed.quota.policy.pacing().auto_approve;
    let policy = policy.filter(|it| *target == IncreaseTarget::Limit && asked.amount <= it.up_to)?;
    let raise = match policy.for_ms.map(|ms| cx.now.saturating_add(ms)).filter(|last| *last < asked.end()) {
        Some(_) if names_end => return None,
        last => Raise { until: last.or(asked.until), ..asked },
    };
    // Otherwise any asker could cut a longer raise short.
    let keeps_end =
        placed.quota.raises_of(target).all(|old| !raise.replaces(old) || old.end() <= raise.end());
    approval(cx, placed, raise, placed.increase.clone()).ok().filter(|_| keeps_end)
}

pub(crate) fn approve(cx: Context<'_>, command: &ApproveIncrease) -> Decided {
    let placed = open(cx, command.id)?;
    let (asked, name) = (placed.increase.asked, &cx.state.resource(placed.resource).name);
    if command.resource.as_ref().is_some_and(|named| named != name) {
        return Err(malformed("resource", format!("is not {name}, which was asked for")));
    }
    let amount = command.amount.map_or(Ok(asked.amount), |it| at_scale(cx, placed.resource, it))?;
    let (raise, target) = (Raise { amount, until: command.until.or(asked.until) }, &placed.increase.target);
    if *target == IncreaseTarget::Guarantee && raise.until.is_some() {
        return Err(malformed("until_ms", LASTING_GUARANTEE));
    }
    for (field, exceeds) in [("amount", amount > asked.amount), ("until_ms", raise.end() > asked.end())] {
        if exceeds {
            return Err(malformed(
                field,
                format!("goes beyond the request, which is for {}", target.text(asked)),
            ));
        }
    }
    approval(cx, placed, raise, decided(cx, placed, &command.reason))
}

fn approval(cx: Context<'_>, placed: PlacedIncrease<'_>, raise: Raise, increase: Increase) -> Decided {
    check_raises(cx, placed.quota, &increase.target, raise)?;
    match increase.target {
        IncreaseTarget::Limit => check_nests(cx, placed, raise)?,
        IncreaseTarget::Cap(..) => {}
        IncreaseTarget::Guarantee => {
            drop(guarantee_patch(cx, (placed.scope.id, placed.resource), raise.amount)?);
        }
    }
    Ok(changed(cx, placed, Increase { state: IncreaseState::Approved, approved: Some(raise), ..increase }))
}

/// The change of the policy that follows an approved guarantee.
pub(crate) fn guarantee_patch(cx: Context<'_>, (scope, resource): Place, amount: Amount) -> Decided {
    let pacing = Policy::inheriting().with_guarantee(Some(amount)).pacing().map(Amount::number);
    let command = SetQuota {
        scope: cx.state.scope(scope).path.clone(),
        resource: cx.state.resource(resource).name.clone(),
        policy: NewPolicy { pacing, ..NewPolicy::default() },
        fields: Some(vec![PolicyField::Guarantee]),
        effective_at: None,
        if_version: None,
    };
    decide::command(cx, &Action::SetQuota(Box::new(command)).into())
}

fn check_nests(cx: Context<'_>, placed: PlacedIncrease<'_>, raise: Raise) -> Result<(), Rejection> {
    let PlacedIncrease { scope, resource, quota, .. } = placed;
    // A loan's return would raise the lender without lowering the borrower.
    if let Some(loan) = cx.state.loans(scope.id, resource).find(|loan| loan.to == scope.id) {
        let problem =
            format!("includes loan {}, which must return first; see: quorate quota cancel", loan.id);
        return Err(conflict(cx.state, scope, resource, problem));
    }
    let raised =
        Policy::with_timing(Limit::Amount(raise.amount), Terms::default(), quota.policy.timing().clone());
    Limits { state: cx.state, resource, replaced: &[(scope.id, Some(&raised))] }.check_above(scope)
}

/// A new raise must be higher than a present one, or as high and longer. A lasting one may lie below a temporary one.
fn check_raises(
    cx: Context<'_>,
    quota: &Quota,
    target: &IncreaseTarget,
    new: Raise,
) -> Result<(), Rejection> {
    let (now, noun, has_two) = (cx.now, target.noun(), cx.state.has(rules::INCREASE_TARGETS));
    if new.until.is_some_and(|until| until <= now) {
        let (until, now) = (time_text(new.end()), time_text(now));
        return Err(malformed("until_ms", format!("is {until}, and it is {now} already")));
    }
    let period =
        quota.period_at(now).filter(|period| *target == IncreaseTarget::Limit && new.end() <= period.end);
    let lifts_soft_limit = *target == IncreaseTarget::Limit && cx.state.has(rules::SOFT_RAISES);
    let soft = if lifts_soft_limit { quota.policy.enforced_soft_limit() } else { None };
    let present = soft.or_else(|| target.amount_in(&quota.policy, new.amount.clamped(0)));
    let present = present.map(|amount| period.map_or(amount, |it| amount.plus(it.rolled_over)));
    let covers = |old: &Raise| {
        (new.amount, new.end()) <= (old.amount, old.end())
            && !(has_two && new.until.is_none() && old.until.is_some())
    };
    let problem = if let Some(present) = present.filter(|it| new.amount <= *it) {
        let kind = if soft.is_some() { "soft " } else { "" };
        format!(
            "{} is not above the {kind}{noun} of {present}; give the new {noun}, not the difference",
            new.amount
        )
    } else if let Some(old) = quota.raises_of(target).find(covers) {
        format!("the {noun} is raised to {} already", target.text(old))
    } else if let Some(old) =
        quota.raise().filter(|old| !has_two && old.until.is_none() && new.until.is_some())
    {
        format!("the limit is raised to {}, which a temporary raise cannot replace", target.text(old))
    } else {
        return Ok(());
    };
    Err(refusal(reason::NOT_AN_INCREASE, problem))
}

pub(crate) fn deny(cx: Context<'_>, command: &DenyIncrease) -> Decided {
    let placed = open(cx, command.id)?;
    Ok(changed(cx, placed, Increase { state: IncreaseState::Denied, ..decided(cx, placed, &command.reason) }))
}

pub(crate) fn withdraw(cx: Context<'_>, id: IncreaseId) -> Decided {
    let placed = open(cx, id)?;
    Ok(changed(cx, placed, Increase { state: IncreaseState::Withdrawn, ..placed.increase.ended(cx.now, "") }))
}

/// Ends a raise by command, which `on_reduce` can refuse.
pub(super) fn cancel(cx: Context<'_>, placed: PlacedIncrease<'_>) -> Decided {
    let PlacedIncrease { scope, resource, quota, increase } = placed;
    let ended = increase.ended(cx.now, "it was cancelled");
    reduced(cx, scope, resource, &after(cx, quota, &ended), quota.policy.terms().on_reduce)?;
    Ok(changed(cx, placed, ended))
}

/// Ends a raise or an open request as a scheduled cut would: nothing refuses it.
pub(crate) fn end(cx: Context<'_>, placed: PlacedIncrease<'_>, cause: &str) -> Decision {
    changed(cx, placed, placed.increase.ended(cx.now, cause))
}

/// A move ends the raises of its scope, on which guarantees may rely.
pub(crate) fn check_move(cx: Context<'_>, scope: &Scope, is_forced: bool) -> Result<(), Rejection> {
    let raises = scope.accounts().iter().flat_map(|it| &it.quota).flat_map(Quota::approved_increases);
    raises
        .filter_map(|it| cx.state.increase(it.id))
        .try_for_each(|placed| guarantee::guard(cx, &end(cx, placed, "").body, is_forced))
}

fn open(cx: Context<'_>, id: IncreaseId) -> Result<PlacedIncrease<'_>, Rejection> {
    let placed = cx.state.increase(id).ok_or_else(|| unknown_increase(id))?;
    match placed.increase.state {
        IncreaseState::Open => Ok(placed),
        _ => Err(refusal(reason::INCREASE_CLOSED, placed.increase.text())),
    }
}

fn decided(cx: Context<'_>, placed: PlacedIncrease<'_>, reason: &Arc<str>) -> Increase {
    Increase {
        decided_by: author(cx),
        changed_at: cx.now,
        outcome: reason.clone(),
        ..placed.increase.clone()
    }
}

/// A caller can name any actor, so that counts only on an open cluster.
fn author(cx: Context<'_>) -> Arc<str> {
    match Identity::of(cx.signed).1.principal {
        "" if cx.state.has_auth() || cx.actor.is_empty() => ANONYMOUS.into(),
        "" => cx.actor.clone(),
        principal => principal.into(),
    }
}

fn at_scale(cx: Context<'_>, resource: ResourceId, number: Decimal) -> Result<Amount, Rejection> {
    Amount::new(number, cx.state.resource(resource).decimals).map_err(|error| malformed("amount", error))
}

fn after(cx: Context<'_>, quota: &Quota, increase: &Increase) -> Quota {
    let mut after = quota.clone();
    after.turn(cx.now);
    after.record_increase(increase.clone());
    after
}

fn changed(cx: Context<'_>, placed: PlacedIncrease<'_>, increase: Increase) -> Decision {
    let PlacedIncrease { scope, resource, quota, .. } = placed;
    let after = after(cx, quota, &increase);
    let drain = drained(cx, scope, resource, &after, quota.policy.terms().on_reduce);
    let event =
        IncreaseEvent { scope: scope.id, resource, increase, version: version_of(scope, resource), drain };
    Decision::new(Body::Increase(Box::new(event)), vec![touched_by_policy(cx, scope, resource, Some(&after))])
}
