//! Spends without holds, resets and counted denials.

use std::sync::Arc;

use quorate_base::reason;
use smallvec::SmallVec;

use super::admission::charge::{Admission, Change, touched_by_policy};
use super::admission::{self, Step};
use super::lines::{Found, counted, event_line, find_lines_of_kind, is_counted};
use super::quota::{check_version, existing, next_version};
use super::reserve::check_open;
use super::{Context, Decided, find, reported, unchanged};
use crate::command::{Consume, CountDenials, ResetQuota};
use crate::event::EventDetails;
use crate::event::{Overrun, Spend};
use crate::hold::{Origin, Tags};
use crate::money::{Basis, Costing};
use crate::outcome::{Rejection, refusal};
use crate::tree::Metering;
use crate::value::time_text;
use crate::{Body, Decision, HoldLine, LogTime, ResourceKind, malformed};

pub(crate) fn consume(cx: Context<'_>, command: &Consume) -> Decided {
    let optional = &command.optional;
    let asked =
        counted(&command.lines, optional, |line| is_counted(cx.state, optional, &line.scope, &line.resource));
    let mut lines = find_lines_of_kind(cx.state, &asked, ResourceKind::Budget)?;
    let priced_at = command.used_at.unwrap_or(cx.now);
    let reported = reported::add_line(
        cx,
        &mut lines,
        command.cost.as_deref(),
        command.tags.as_ref(),
        optional,
        None,
        priced_at,
    )?;
    let reports_cost = reported.is_some();
    let priced = if reports_cost { &[] } else { &lines[..] };
    let changes: SmallVec<_, 2> = changes(&lines).collect();
    let used_at = command.used_at.map(|time| check_late(cx, command, priced, time)).transpose()?;
    let step = &mut Step {
        tags: command.tags.as_ref(),
        used_at,
        reports_cost,
        optional,
        ..Step::new(cx.state, &changes)
    };
    check_open(cx.state, step)?;
    let metering = Metering::spending(cx.state, cx.now, used_at);
    let admitted =
        admission::admit(cx, step, Admission { metering, ..Admission::new(cx.now, command.force) })?;
    let body = Body::Consumed(spend(cx, &lines, command.tags.as_ref(), admitted.overruns));
    Ok(Decision::new(body, admitted.touched).with(EventDetails {
        spent_at: used_at,
        reported,
        basis: basis(command.is_estimate),
        ..EventDetails::of_cost(admitted.cost)
    }))
}

pub(super) fn basis(is_estimate: bool) -> Basis {
    if is_estimate { Basis::Estimated } else { Basis::Measured }
}

/// Late use needs a past time whose prices are still known.
fn check_late(
    cx: Context<'_>,
    command: &Consume,
    lines: &[Found<'_>],
    time: LogTime,
) -> Result<LogTime, Rejection> {
    if time > cx.now {
        return Err(malformed("used_at_ms", format!("is in the future: {}", time_text(time))));
    }
    let labels = Costing::labels_of(command.tags.as_ref());
    match lines.iter().find(|line| !cx.state.tariff_for(&labels).knows(line.scope.id, line.resource, time)) {
        Some(line) => {
            let problem = format!(
                "no price of {} at {} is on record",
                cx.state.resource(line.resource).name,
                time_text(time)
            );
            Err(refusal(reason::PRICE_UNKNOWN, problem))
        }
        None => Ok(time),
    }
}

pub(super) fn changes(lines: &[Found<'_>]) -> impl ExactSizeIterator<Item = admission::LineChange> {
    lines.iter().map(|line| (line.scope.id, line.resource, Change::of(line.amount.units(), 0)))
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
