//! Spends without holds, refunds, resets and counted denials.

use std::sync::Arc;

use super::charge::{Admission, Change, Charge, admit, charges, check_locks, touched_by_policy};
use super::joint::Step;
use super::quota::{check_version, existing, next_version};
use super::reserve::check_governed;
use super::settle::{Named, find_lines};
use super::{Context, Decided, Decision, Rejection, State, find, joint, precondition_failed, unchanged};
use crate::billing::Costing;
use crate::command::{Consume, CountDenials, HoldAmount, Refund, ResetQuota};
use crate::event::{Body, EventLine, Overrun, Spend};
use crate::hold::{Origin, Tags};
use crate::lots::Selection;
use crate::meter::Metering;
use crate::quota::Quota;
use crate::rejection::Malformed;
use crate::resource::{ResourceId, ResourceKind};
use crate::scope::ScopeId;

pub(crate) fn consume(cx: Context<'_>, command: &Consume) -> Decided {
    let lines = find_lines_of_kind(cx.state, &command.lines, ResourceKind::Budget)?;
    let charged = charges(cx.state, changes(&lines, 1));
    // Of a single line the charges are its path.
    if lines.len() > 1 || !charged.iter().filter_map(Charge::quota).any(Quota::governs) {
        check_governed(cx.state, lines.iter().map(|line| (line.scope, line.resource)))?;
    }
    check_locks(cx.state, &charged)?;
    let admission = Admission::new(cx.now, command.force);
    let (admitted, cost) = match cx.state.has_prices_or_bookings() {
        true => joint::admit(cx, step(&lines, 1, command.tags.as_ref()), admission)?,
        false => (admit(cx, &charged, admission)?, None),
    };
    let body = Body::Consumed(spend(cx, &lines, command.tags.as_ref(), admitted.overruns));
    Ok(Decision { body: body.with_cost(cost), touched: admitted.touched })
}

pub(crate) fn refund(cx: Context<'_>, command: &Refund) -> Decided {
    let lines = find_lines_of_kind(cx.state, &command.lines, ResourceKind::Budget)?;
    let too_large = |line: &Named<'_>| {
        let spent = line.amount.clamped(own_spend(cx.state, line.scope.id, line.resource));
        let (scope, name, amount) = (&line.scope.path, &cx.state.resource(line.resource).name, line.amount);
        (amount > spent)
            .then(|| format!("{scope} has itself spent {spent} {name}, so {amount} cannot be refunded"))
    };
    let violations: Vec<String> = lines.iter().filter_map(too_large).collect();
    if !violations.is_empty() {
        return Err(precondition_failed("REFUND_TOO_LARGE", violations));
    }
    let spent_at = command.spent_at.map_or(cx.now, |time| time.min(cx.now));
    let admission = Admission::unchecked(Metering::refund(cx.state, cx.now, spent_at));
    let asked = lines.iter().map(|line| ((line.scope.id, line.resource), line.amount.units()));
    let labels = Costing::labels_of(command.tags.as_ref());
    let reversal =
        cx.state.is_exact().then(|| cx.state.reversal(asked, Selection::At(spent_at, &labels), cx.now));
    let step = Step { reversal: reversal.as_ref(), ..step(&lines, -1, command.tags.as_ref()) };
    let (admitted, cost) = joint::admit(cx, step, admission)?;
    let body = Body::Refunded { spend: spend(cx, &lines, command.tags.as_ref(), Vec::new()), spent_at };
    Ok(Decision { body: body.with_cost(cost), touched: admitted.touched })
}

/// The units of a budget that a scope has spent without its children.
pub(crate) fn own_spend(state: &State, scope: ScopeId, budget: ResourceId) -> i128 {
    let used = |scope| state.account(scope, budget).map_or(0, |account| account.used.units());
    used(scope) - state.scope(scope).children.values().map(|child| used(*child)).sum::<i128>()
}

pub(super) fn find_lines_of_kind<'a>(
    state: &'a State,
    lines: &[HoldAmount],
    kind: ResourceKind,
) -> Result<Vec<Named<'a>>, Rejection> {
    let found = find_lines(state, lines)?;
    let Some(position) = found.iter().position(|line| state.resource(line.resource).kind != kind) else {
        return Ok(found);
    };
    let problem = match kind {
        ResourceKind::Budget => "a capacity: only budgets are spent; reserve it instead",
        ResourceKind::Capacity => "a budget: only capacities are booked",
    };
    let problem = format!("is {}, {problem}", lines[position].resource);
    Err(Rejection::Malformed(Malformed::new(format!("lines[{position}].resource"), problem)))
}

fn step<'a>(lines: &[Named<'_>], sign: i128, tags: Option<&'a Arc<Tags>>) -> Step<'a> {
    Step { tags, ..Step::new(changes(lines, sign).collect()) }
}

pub(super) fn changes(lines: &[Named<'_>], sign: i128) -> impl ExactSizeIterator<Item = joint::LineChange> {
    lines.iter().map(move |line| (line.scope.id, line.resource, Change::of(sign * line.amount.units(), 0)))
}

pub(super) fn spend(
    cx: Context<'_>,
    lines: &[Named<'_>],
    tags: Option<&Arc<Tags>>,
    overruns: Vec<Overrun>,
) -> Box<Spend> {
    let line = |line: &Named<'_>| EventLine {
        scope: line.scope.id,
        path: line.scope.path.clone(),
        resource: line.resource,
        name: cx.state.resource(line.resource).name.clone(),
        held: line.amount.clamped(0),
        used: line.amount,
    };
    let origin = Origin {
        actor: Arc::clone(cx.actor),
        consumer: tags.and_then(|tags| tags.consumer.clone()),
        job: tags.and_then(|tags| tags.job.clone()),
    };
    Box::new(Spend {
        hold: None,
        origin,
        lines: lines.iter().map(line).collect(),
        labels: Costing::labels_of(tags),
        overruns,
    })
}

pub(crate) fn reset(cx: Context<'_>, command: &ResetQuota) -> Decided {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    if cx.state.resource(resource).kind == ResourceKind::Capacity {
        let problem = format!("is {}, a capacity: only budgets are reset", command.resource);
        return Err(Rejection::Malformed(Malformed::new("resource", problem)));
    }
    let mut quota = existing(cx.state, scope, resource)?.clone();
    check_version(cx.state, scope, resource, command.if_version)?;
    let used =
        cx.state.standing(scope.id, scope.account(resource).expect("a quota has an account"), cx.now).used;
    quota.reset(cx.now, used.clamped(0));
    let body = Body::QuotaReset {
        scope: scope.id,
        resource,
        used,
        version: next_version(cx.state, scope, resource),
    };
    Ok(Decision { body, touched: vec![touched_by_policy(cx, scope, resource, Some(&quota))] })
}

/// Leaves out the quotas that are gone since the leader looked.
pub(crate) fn count_denials(cx: Context<'_>, command: &CountDenials) -> Decided {
    let found = command.counts().iter().filter_map(|(name, count)| {
        let (scope, resource) = find(cx.state, &name.scope, &name.resource).ok()?;
        Some(((name.clone(), *count), touched_by_policy(cx, scope, resource, Some(scope.quota(resource)?))))
    });
    let (counts, touched): (Vec<_>, _) = found.unzip();
    Ok(if counts.is_empty() {
        unchanged("CountDenials", 0)
    } else {
        Decision { body: Body::DenialsCounted { counts }, touched }
    })
}
