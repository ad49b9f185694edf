//! Spends without holds, refunds, resets and counted denials.

use std::sync::Arc;

use smallvec::SmallVec;

use super::admission::charge::{Admission, Change, touched_by_policy};
use super::admission::{self, Step};
use super::lines::{Found, event_line, find_lines_of_kind};
use super::quota::{check_version, existing, next_version};
use super::reserve::check_open;
use super::{Context, Decided, find, unchanged};
use crate::command::{Consume, CountDenials, Refund, ResetQuota};
use crate::event::{Overrun, Spend};
use crate::hold::{Origin, Tags};
use crate::money::Costing;
use crate::outcome::precondition_failed;
use crate::state::Selection;
use crate::tree::Metering;
use crate::{Body, Decision, HoldLine, ResourceKind, malformed, rules};

pub(crate) fn consume(cx: Context<'_>, command: &Consume) -> Decided {
    let lines = find_lines_of_kind(cx.state, &command.lines, ResourceKind::Budget)?;
    let changes: SmallVec<[_; 2]> = changes(&lines, 1).collect();
    let step = &mut Step { tags: command.tags.as_ref(), ..Step::new(cx.state, &changes) };
    check_open(cx.state, step)?;
    let admitted = admission::admit(cx, step, Admission::new(cx.now, command.force))?;
    let body = Body::Consumed(spend(cx, &lines, command.tags.as_ref(), admitted.overruns));
    Ok(Decision { cost: admitted.cost, ..Decision::new(body, admitted.touched) })
}

pub(crate) fn refund(cx: Context<'_>, command: &Refund) -> Decided {
    let lines = find_lines_of_kind(cx.state, &command.lines, ResourceKind::Budget)?;
    let too_large = |line: &Found<'_>| {
        let spent = line.amount.clamped(cx.state.tree.own_spend(line.scope.id, line.resource));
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
        cx.state.has(rules::LOTS).then(|| cx.state.reversal(asked, Selection::At(spent_at, &labels), cx.now));
    let changes: Vec<_> = changes(&lines, -1).collect();
    let step = &mut Step {
        reversal: reversal.as_ref(),
        tags: command.tags.as_ref(),
        ..Step::new(cx.state, &changes)
    };
    let admitted = admission::admit(cx, step, admission)?;
    let body = Body::Refunded { spend: spend(cx, &lines, command.tags.as_ref(), Vec::new()), spent_at };
    Ok(Decision { cost: admitted.cost, ..Decision::new(body, admitted.touched) })
}

pub(super) fn changes(
    lines: &[Found<'_>],
    sign: i128,
) -> impl ExactSizeIterator<Item = admission::LineChange> {
    lines.iter().map(move |line| (line.scope.id, line.resource, Change::of(sign * line.amount.units(), 0)))
}

pub(super) fn spend(
    cx: Context<'_>,
    lines: &[Found<'_>],
    tags: Option<&Arc<Tags>>,
    overruns: Vec<Overrun>,
) -> Box<Spend> {
    let line = |&Found { scope, resource, amount, .. }| {
        event_line(cx.state, &HoldLine { scope: scope.id, resource, held: amount.clamped(0), used: amount })
    };
    let origin = Origin::of(Arc::clone(cx.actor), tags.map(Arc::as_ref));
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
        return Err(malformed("resource", problem));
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
    Ok(Decision::new(body, vec![touched_by_policy(cx, scope, resource, Some(&quota))]))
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
        Decision::new(Body::DenialsCounted { counts }, touched)
    })
}
