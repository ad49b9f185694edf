//! Commands on holds.

use std::sync::Arc;

use quorate_ledger::command::{
    Action, Commit, CommitActual, HoldAmount, HoldChange, HoldRef, JobRequest, Line, Mode, Precondition,
    Reclaim, ReportLease, Reserve, Settlement, check_optional,
};
use quorate_ledger::hold::{HoldFlags, Tags};
use quorate_ledger::pool::Scheduling;
use quorate_ledger::{HoldId, Malformed, Name, Path};
use quorate_proto::v1;

use super::{Message, encode_labels, labels};
use crate::overdraft::{decode_optional, encode_optional};
use crate::{idempotency, number, sharing};

/// Most holders that a denial names per blocking quota.
const MAX_HOLDERS: u32 = 10;

pub(super) fn reserve(message: v1::ReserveRequest) -> Result<Action, Malformed> {
    if message.largest_holders > MAX_HOLDERS {
        let problem = format!("is {}; at most {MAX_HOLDERS} are named", message.largest_holders);
        return Err(Malformed::new("largest_holders", problem));
    }
    let (lines, job) = (asked_lines("", &message.lines)?, job(&message)?);
    let tags = Tags::new(&message.job, &message.consumer, labels("labels", message.labels)?)?;
    let tags = Some(Arc::new(tags));
    let mut reserve = Reserve::with(lines, mode(message.mode)?, message.commit, message.ttl_ms, tags)?
        .with_flags(HoldFlags { lasting: message.lasting, defer_cost: message.defer_cost, lease: false })
        .with_job(job)?;
    let scheduling = Scheduling {
        priority: message.priority,
        preemptible: message.preemptible,
        confirm_release: message.confirm_release,
    };
    if message.lease {
        if message.booking_id != 0 || message.wait_ms.is_some() || scheduling != Scheduling::default() {
            return Err(Malformed::new(
                "lease",
                "cannot be combined with a booking, waiting, a priority or preemption",
            ));
        }
        reserve = reserve.into_lease()?;
    }
    reserve = reserve.with_scheduling(scheduling, message.wait_ms)?;
    if message.booking_id != 0 {
        reserve = reserve.drawing_on(message.booking_id)?;
    }
    let Action::Reserve(reserve) = with_cost(Action::Reserve(reserve), &message.cost)? else {
        unreachable!("a cost keeps the kind of its action")
    };
    let minimum = Some(&message.minimum_cost).filter(|text| !text.is_empty());
    let minimum = minimum.map(|text| number::parse("minimum_cost", text)).transpose()?;
    reserve.with_overdraft_terms(minimum, decode_optional(&message.optional_resources)?).map(Action::Reserve)
}

fn asked_lines(prefix: &str, lines: &[v1::Line]) -> Result<Vec<Line>, Malformed> {
    let lines = lines.iter().enumerate().map(|(position, line)| {
        let field = |name: &str| format!("{prefix}lines[{position}].{name}");
        let minimum = match line.minimum.as_str() {
            "" => None,
            text => Some(number::parse_of(|| field("minimum"), text)?),
        };
        Ok(Line {
            scope: Path::parse(&line.scope).map_err(|error| Malformed::new(field("scope"), error))?,
            resource: Name::parse(&line.resource)
                .map_err(|error| Malformed::new(field("resource"), error))?,
            amount: number::parse_of(|| field("amount"), &line.amount)?,
            minimum,
            if_sequence: line.if_sequence,
        })
    });
    lines.collect()
}

fn encode_asked_lines(lines: &[Line]) -> Vec<v1::Line> {
    let lines = lines.iter().map(|line| v1::Line {
        scope: line.scope.as_str().to_owned(),
        resource: line.resource.as_str().to_owned(),
        amount: number::write(line.amount),
        if_sequence: line.if_sequence,
        minimum: line.minimum.map(number::write).unwrap_or_default(),
    });
    lines.collect()
}

fn job(message: &v1::ReserveRequest) -> Result<JobRequest, Malformed> {
    let v1::ReserveRequest { run_ms, acknowledge_within_ms, lease, .. } = *message;
    if !message.alternatives.is_empty() && (lease || message.booking_id > 0) {
        return Err(Malformed::new("alternatives", "cannot be combined with a booking or a lease"));
    }
    if run_ms.is_some() && lease {
        return Err(Malformed::new("run_ms", "cannot be combined with a lease"));
    }
    if acknowledge_within_ms.is_some() && message.wait_ms.is_none() {
        return Err(Malformed::new("acknowledge_within_ms", "is for a reservation that waits"));
    }
    let alternatives = message.alternatives.iter().enumerate();
    let alternatives =
        alternatives.map(|(n, it)| asked_lines(&format!("alternatives[{n}]."), &it.lines).map(Arc::from));
    Ok(JobRequest {
        alternatives: alternatives.collect::<Result<_, _>>()?,
        run_ms,
        acknowledge_within_ms,
        name: sharing::decode_name(&message.name),
    })
}

pub(super) fn update(message: &v1::UpdateHoldRequest) -> Result<Action, Malformed> {
    let change = match (message.priority, message.run_ms, message.acknowledge) {
        (Some(priority), None, false) => HoldChange::Priority(priority),
        (None, Some(run_ms), false) => HoldChange::RunTime(run_ms),
        (None, None, true) => HoldChange::Acknowledge,
        _ => {
            return Err(Malformed::new(
                "priority",
                "or run_ms or acknowledge must be given, and only one of them",
            ));
        }
    };
    Ok(settle(message.hold_id, Settlement::update(change)?))
}

pub(super) fn reclaim(message: &v1::ReclaimRequest) -> Result<Action, Malformed> {
    Ok(Action::Reclaim(Reclaim {
        scope: Path::parse(&message.scope).map_err(|error| Malformed::new("scope", error))?,
        resource: Name::parse(&message.resource).map_err(|error| Malformed::new("resource", error))?,
    }))
}

pub(super) fn with_cost(action: Action, cost: &str) -> Result<Action, Malformed> {
    if cost.is_empty() { Ok(action) } else { action.with_cost(number::parse("cost", cost)?) }
}

pub(super) fn encode_cost(cost: Option<&rust_decimal::Decimal>) -> String {
    cost.copied().map(number::write).unwrap_or_default()
}

pub(super) fn encode_reserve(command: &Reserve) -> v1::ReserveRequest {
    let job = command.job.as_deref();
    let alternatives = job.into_iter().flat_map(|job| &job.alternatives);
    let tags = command.tags.as_deref();
    let text = |text: Option<&Arc<str>>| text.map(ToString::to_string).unwrap_or_default();
    let Scheduling { priority, preemptible, confirm_release } = command.scheduling;
    v1::ReserveRequest {
        lines: encode_asked_lines(command.lines()),
        alternatives: alternatives
            .map(|lines| v1::Alternative { lines: encode_asked_lines(lines) })
            .collect(),
        run_ms: job.and_then(|job| job.run_ms),
        acknowledge_within_ms: job.and_then(|job| job.acknowledge_within_ms),
        name: text(job.and_then(|job| job.name.as_ref())),
        mode: encode_mode(command.mode),
        commit: command.commit,
        ttl_ms: command.ttl_ms,
        wait_ms: command.wait_ms,
        booking_id: command.booking.unwrap_or(0),
        priority,
        preemptible,
        confirm_release,
        lasting: command.flags.lasting,
        defer_cost: command.flags.defer_cost,
        lease: command.flags.lease,
        cost: encode_cost(command.cost.as_deref()),
        minimum_cost: encode_cost(command.minimum_cost.as_deref()),
        optional_resources: encode_optional(&command.optional),
        job: text(tags.and_then(|tags| tags.job.as_ref())),
        consumer: text(tags.and_then(|tags| tags.consumer.as_ref())),
        labels: tags.map(|tags| encode_labels(&tags.labels)).unwrap_or_default(),
        ..Default::default()
    }
}

pub(super) fn encode_mode(mode: Mode) -> i32 {
    match mode {
        Mode::Strict => v1::Mode::Unspecified,
        Mode::Partial => v1::Mode::Partial,
        Mode::Force => v1::Mode::Force,
        Mode::Overdraft => v1::Mode::Overdraft,
    }
    .into()
}

pub(super) fn mode(message: i32) -> Result<Mode, Malformed> {
    match v1::Mode::try_from(message) {
        Ok(v1::Mode::Unspecified | v1::Mode::Strict) => Ok(Mode::Strict),
        Ok(v1::Mode::Partial) => Ok(Mode::Partial),
        Ok(v1::Mode::Force) => Ok(Mode::Force),
        Ok(v1::Mode::Overdraft) => Ok(Mode::Overdraft),
        Ok(v1::Mode::Check) => Err(Malformed::new(
            "mode",
            "is CHECK, which is for calls on their own, not for batches and streams",
        )),
        Err(_) => Err(Malformed::new("mode", "has an unknown value")),
    }
}

pub(super) fn commit(message: v1::CommitRequest) -> Result<Action, Malformed> {
    if message.actual {
        return actual(message);
    }
    if !message.labels.is_empty() {
        return Err(Malformed::new("labels", "are for a commit of actual use: set actual (--actual)"));
    }
    if !message.optional_resources.is_empty() {
        return Err(Malformed::new(
            "optional_resources",
            "are for a commit of actual use: set actual (--actual)",
        ));
    }
    if message.estimated || !message.cost.is_empty() {
        let field = if message.estimated { "estimated" } else { "cost" };
        return Err(Malformed::new(field, "is for a commit of actual use: set actual (--actual)"));
    }
    let commit = Commit::new(lines(&message.lines)?, message.r#final.unwrap_or(true), message.close)?;
    Ok(settle(message.hold_id, Settlement::Commit(commit)))
}

fn actual(message: v1::CommitRequest) -> Result<Action, Malformed> {
    if message.force {
        return Err(Malformed::new("force", "is not for actual use, which no limit refuses"));
    }
    if message.r#final == Some(false) {
        return Err(Malformed::new("actual", "ends the hold, so the rest cannot stay held"));
    }
    let mut command = CommitActual::new(lines(&message.lines)?, labels("labels", message.labels)?)?;
    command.is_estimate = message.estimated;
    command.optional = optional_of(&message.optional_resources, &command.lines)?;
    with_cost(settle(message.hold_id, Settlement::Actual(Box::new(command))), &message.cost)
}

pub(super) fn optional_of(resources: &[String], lines: &[HoldAmount]) -> Result<Vec<Name>, Malformed> {
    check_optional(decode_optional(resources)?, lines.iter().map(|line| &line.resource))
}

pub(super) fn release(message: &v1::ReleaseRequest) -> Result<Action, Malformed> {
    Ok(settle(message.hold_id, Settlement::release(lines(&message.lines)?)?))
}

pub(super) fn renew(message: &v1::RenewRequest) -> Result<Action, Malformed> {
    Ok(settle(message.hold_id, Settlement::renew(message.ttl_ms)?))
}

pub(super) fn resize(message: &v1::ResizeRequest) -> Result<Action, Malformed> {
    Ok(settle(message.hold_id, Settlement::resize(lines(&message.lines)?)?))
}

pub(super) fn report_lease(message: &v1::ReportLeaseRequest) -> Result<Action, Malformed> {
    let amount = |field: &str, text: &str| match text {
        "" => Ok(Default::default()),
        text => number::parse_of(|| field.to_owned(), text),
    };
    let (used, top_up) = (amount("used", &message.used)?, amount("top_up", &message.top_up)?);
    let command = ReportLease::new(used, top_up, message.ttl_ms, message.close)?;
    Ok(settle(message.hold_id, Settlement::Report(Box::new(command))))
}

/// A key or a name replaces the id afterwards.
pub(super) fn settle(hold: HoldId, settlement: Settlement) -> Action {
    Action::Settle(HoldRef::Id(hold), settlement)
}

pub(super) fn encode_settlement(hold: &HoldRef, settlement: &Settlement) -> Message {
    let hold_id = if let HoldRef::Id(id) = hold { *id } else { 0 };
    let lines = encode_lines(settlement.lines());
    let mut message = match settlement {
        Settlement::Commit(commit) => Message::Commit(v1::CommitRequest {
            hold_id,
            lines,
            // The canonical form leaves out the default.
            r#final: (!commit.is_final).then_some(false),
            close: commit.close,
            ..Default::default()
        }),
        Settlement::Actual(actual) => Message::Commit(v1::CommitRequest {
            hold_id,
            lines,
            actual: true,
            estimated: actual.is_estimate,
            cost: encode_cost(actual.cost.as_deref()),
            labels: encode_labels(&actual.labels),
            optional_resources: encode_optional(&actual.optional),
            ..Default::default()
        }),
        Settlement::Release(_) => {
            Message::Release(v1::ReleaseRequest { hold_id, lines, ..Default::default() })
        }
        &Settlement::Renew { ttl_ms } => {
            Message::Renew(v1::RenewRequest { hold_id, ttl_ms, ..Default::default() })
        }
        Settlement::Resize(_) => Message::Resize(v1::ResizeRequest { hold_id, lines, ..Default::default() }),
        Settlement::StartCost => Message::StartCost(v1::StartCostRequest { hold_id, ..Default::default() }),
        Settlement::Update(change) => {
            let mut message = v1::UpdateHoldRequest { hold_id, ..Default::default() };
            match *change {
                HoldChange::Priority(priority) => message.priority = Some(priority),
                HoldChange::RunTime(run_ms) => message.run_ms = Some(run_ms),
                HoldChange::Acknowledge => message.acknowledge = true,
            }
            Message::UpdateHold(message)
        }
        Settlement::Report(report) => Message::ReportLease(v1::ReportLeaseRequest {
            hold_id,
            used: number::write(report.used),
            top_up: if report.top_up.is_zero() { String::new() } else { number::write(report.top_up) },
            ttl_ms: report.ttl_ms,
            close: report.close,
            ..Default::default()
        }),
    };
    idempotency::encode_hold_ref(&mut message, hold);
    message
}

/// Of the commands that can have a [`Precondition`].
pub fn condition_mut(message: &mut Message) -> Option<&mut Option<Box<v1::HoldCondition>>> {
    match message {
        Message::Reserve(message) => Some(&mut message.if_unchanged),
        Message::Release(message) => Some(&mut message.if_unchanged),
        Message::Resize(message) => Some(&mut message.if_unchanged),
        Message::StartCost(message) => Some(&mut message.if_unchanged),
        _ => None,
    }
}

pub(super) fn precondition(condition: v1::HoldCondition) -> Result<Precondition, Malformed> {
    let v1::HoldCondition { revision, hold_ids, key, epoch_id } = condition;
    let key = (!key.is_empty()).then(|| idempotency::key("if_unchanged.key", &key)).transpose()?;
    Ok(Precondition { revision, holds: hold_ids, key, epoch_id })
}

pub(super) fn encode_precondition(condition: &Precondition) -> v1::HoldCondition {
    v1::HoldCondition {
        revision: condition.revision,
        epoch_id: condition.epoch_id,
        hold_ids: condition.holds.clone(),
        key: condition.key.as_ref().map(|key| key.as_str().to_owned()).unwrap_or_default(),
    }
}

pub(super) fn lines(messages: &[v1::HoldAmount]) -> Result<Vec<HoldAmount>, Malformed> {
    let line = |(position, line): (usize, &v1::HoldAmount)| {
        let field = |name: &str| format!("lines[{position}].{name}");
        Ok(HoldAmount {
            scope: Path::parse(&line.scope).map_err(|error| Malformed::new(field("scope"), error))?,
            resource: Name::parse(&line.resource)
                .map_err(|error| Malformed::new(field("resource"), error))?,
            amount: number::parse_of(|| field("amount"), &line.amount)?,
        })
    };
    messages.iter().enumerate().map(line).collect()
}

pub(super) fn encode_lines(lines: &[HoldAmount]) -> Vec<v1::HoldAmount> {
    let line = |line: &HoldAmount| v1::HoldAmount {
        scope: line.scope.as_str().to_owned(),
        resource: line.resource.as_str().to_owned(),
        amount: number::write(line.amount),
    };
    lines.iter().map(line).collect()
}
