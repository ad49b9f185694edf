//! Commands on holds.

use std::sync::Arc;

use quorate_ledger::command::{
    Commit, CommitActual, Conditional, HoldAmount, HoldChange, JobRequest, Line, Mode, Reclaim, Release,
    Renew, ReportLease, Reserve, ReserveBooked, ReserveShared, Resize, UpdateHold,
};
use quorate_ledger::hold::{HoldFlags, Tags};
use quorate_ledger::pool::Scheduling;
use quorate_ledger::{Command, Malformed, Name, Path};
use quorate_proto::v1;

use super::{Message, encode_labels, labels};
use crate::{idempotency, number, sharing};

/// Most holders that a denial names per blocking quota.
const MAX_HOLDERS: u32 = 10;

pub(super) fn reserve(message: v1::ReserveRequest) -> Result<Command, Malformed> {
    if message.largest_holders > MAX_HOLDERS {
        let problem = format!("is {}; at most {MAX_HOLDERS} are named", message.largest_holders);
        return Err(Malformed::new("largest_holders", problem));
    }
    let (lines, job) = (asked_lines("", &message.lines)?, job(&message)?);
    let tags = Tags::new(&message.job, &message.consumer, labels("labels", message.labels)?)?;
    let tags = Some(Arc::new(tags));
    let reserve = Reserve::with(lines, mode(message.mode)?, message.commit, message.ttl_ms, tags)?
        .with_flags(HoldFlags { lasting: message.lasting, defer_cost: message.defer_cost, lease: false })
        .with_job(job)?;
    let scheduling = Scheduling {
        priority: message.priority,
        preemptible: message.preemptible,
        confirm_release: message.confirm_release,
    };
    let is_shared = message.wait_ms.is_some() || scheduling != Scheduling::default();
    let command = match (message.booking_id, is_shared) {
        (0, false) if message.lease => reserve.into_lease().map(Command::Reserve),
        _ if message.lease => {
            Err(Malformed::new("lease", "does not go with a booking, waiting, a priority or preemption"))
        }
        (0, false) => Ok(Command::Reserve(reserve)),
        (booking, false) => Ok(Command::ReserveBooked(Box::new(ReserveBooked { reserve, booking }))),
        (booking, true) => ReserveShared::new(reserve, scheduling, message.wait_ms)
            .and_then(|shared| if booking == 0 { Ok(shared) } else { shared.drawing_on(booking) })
            .map(|shared| Command::ReserveShared(Box::new(shared))),
    };
    with_cost(command?, &message.cost)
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
        return Err(Malformed::new("alternatives", "do not go with a booking or a lease"));
    }
    if run_ms.is_some() && lease {
        return Err(Malformed::new("run_ms", "does not go with a lease"));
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

pub(super) fn update(message: &v1::UpdateHoldRequest) -> Result<Command, Malformed> {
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
    UpdateHold::new(message.hold_id, change).map(Command::UpdateHold)
}

pub(super) fn encode_update(command: &UpdateHold) -> v1::UpdateHoldRequest {
    let mut message = v1::UpdateHoldRequest { hold_id: command.hold, ..Default::default() };
    match command.change {
        HoldChange::Priority(priority) => message.priority = Some(priority),
        HoldChange::RunTime(run_ms) => message.run_ms = Some(run_ms),
        HoldChange::Acknowledge => message.acknowledge = true,
    }
    message
}

pub(super) fn reclaim(message: &v1::ReclaimRequest) -> Result<Command, Malformed> {
    Ok(Command::Reclaim(Reclaim {
        scope: Path::parse(&message.scope).map_err(|error| Malformed::new("scope", error))?,
        resource: Name::parse(&message.resource).map_err(|error| Malformed::new("resource", error))?,
    }))
}

pub(super) fn with_cost(command: Command, cost: &str) -> Result<Command, Malformed> {
    if cost.is_empty() { Ok(command) } else { command.with_cost(number::parse("cost", cost)?) }
}

pub(super) fn encode_cost(cost: Option<&rust_decimal::Decimal>) -> String {
    cost.copied().map(number::write).unwrap_or_default()
}

pub(super) fn encode_shared(command: &ReserveShared) -> v1::ReserveRequest {
    let Scheduling { priority, preemptible, confirm_release } = command.scheduling;
    v1::ReserveRequest {
        wait_ms: command.wait_ms,
        booking_id: command.booking.unwrap_or(0),
        priority,
        preemptible,
        confirm_release,
        ..encode_reserve(&command.reserve)
    }
}

pub(super) fn encode_reserve(command: &Reserve) -> v1::ReserveRequest {
    let job = command.job.as_deref();
    let alternatives = job.into_iter().flat_map(|job| &job.alternatives);
    let tags = command.tags.as_deref();
    let text = |text: Option<&Arc<str>>| text.map(ToString::to_string).unwrap_or_default();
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
        lasting: command.flags.lasting,
        defer_cost: command.flags.defer_cost,
        lease: command.flags.lease,
        cost: encode_cost(command.cost.as_deref()),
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
    }
    .into()
}

pub(super) fn mode(message: i32) -> Result<Mode, Malformed> {
    match v1::Mode::try_from(message) {
        Ok(v1::Mode::Unspecified | v1::Mode::Strict) => Ok(Mode::Strict),
        Ok(v1::Mode::Partial) => Ok(Mode::Partial),
        Ok(v1::Mode::Force) => Ok(Mode::Force),
        Ok(v1::Mode::Check) => Err(Malformed::new(
            "mode",
            "is CHECK, which is for calls on their own, not for batches and streams",
        )),
        Err(_) => Err(Malformed::new("mode", "is not one of those that are known")),
    }
}

pub(super) fn commit(message: v1::CommitRequest) -> Result<Command, Malformed> {
    if message.actual {
        return actual(message);
    }
    if !message.labels.is_empty() {
        return Err(Malformed::new("labels", "are for a commit of actual use: set actual (--actual)"));
    }
    if message.estimated || !message.cost.is_empty() {
        let field = if message.estimated { "estimated" } else { "cost" };
        return Err(Malformed::new(field, "is for a commit of actual use: set actual (--actual)"));
    }
    let commit = Commit::new(message.hold_id, lines(&message.lines)?, message.r#final.unwrap_or(true))?;
    match message.close {
        true if !commit.is_final => {
            Err(Malformed::new("close", "ends the hold, so the rest cannot stay held"))
        }
        true => Ok(Command::CommitAndClose(commit)),
        false => Ok(Command::Commit(commit)),
    }
}

fn actual(message: v1::CommitRequest) -> Result<Command, Malformed> {
    if message.force {
        return Err(Malformed::new("force", "is not for actual use, which no limit refuses"));
    }
    if message.r#final == Some(false) {
        return Err(Malformed::new("actual", "ends the hold, so the rest cannot stay held"));
    }
    let mut command =
        CommitActual::new(message.hold_id, lines(&message.lines)?, labels("labels", message.labels)?)?;
    command.is_estimate = message.estimated;
    with_cost(Command::CommitActual(Box::new(command)), &message.cost)
}

pub(super) fn encode_actual(command: &CommitActual) -> v1::CommitRequest {
    v1::CommitRequest {
        hold_id: command.hold,
        lines: encode_lines(&command.lines),
        actual: true,
        estimated: command.is_estimate,
        cost: encode_cost(command.cost.as_deref()),
        labels: encode_labels(&command.labels),
        ..Default::default()
    }
}

pub(super) fn encode_commit(command: &Commit) -> v1::CommitRequest {
    v1::CommitRequest {
        hold_id: command.hold,
        lines: encode_lines(&command.lines),
        // What is said by default is not said.
        r#final: (!command.is_final).then_some(false),
        ..Default::default()
    }
}

pub(super) fn release(message: &v1::ReleaseRequest) -> Result<Command, Malformed> {
    Release::new(message.hold_id, lines(&message.lines)?).map(Command::Release)
}

pub(super) fn encode_release(command: &Release) -> v1::ReleaseRequest {
    v1::ReleaseRequest { hold_id: command.hold, lines: encode_lines(&command.lines), ..Default::default() }
}

pub(super) fn renew(message: &v1::RenewRequest) -> Result<Command, Malformed> {
    Renew::new(message.hold_id, message.ttl_ms).map(Command::Renew)
}

pub(super) fn encode_renew(command: &Renew) -> v1::RenewRequest {
    v1::RenewRequest { hold_id: command.hold, ttl_ms: command.ttl_ms, ..Default::default() }
}

pub(super) fn resize(message: &v1::ResizeRequest) -> Result<Command, Malformed> {
    Resize::new(message.hold_id, lines(&message.lines)?).map(Command::Resize)
}

pub(super) fn encode_resize(command: &Resize) -> v1::ResizeRequest {
    v1::ResizeRequest { hold_id: command.hold, lines: encode_lines(&command.lines), ..Default::default() }
}

pub(super) fn report_lease(message: &v1::ReportLeaseRequest) -> Result<Command, Malformed> {
    let amount = |field: &str, text: &str| match text {
        "" => Ok(Default::default()),
        text => number::parse_of(|| field.to_owned(), text),
    };
    let (used, top_up) = (amount("used", &message.used)?, amount("top_up", &message.top_up)?);
    let command = ReportLease::new(message.hold_id, used, top_up, message.ttl_ms, message.close)?;
    Ok(Command::ReportLease(Box::new(command)))
}

pub(super) fn encode_report_lease(command: &ReportLease) -> v1::ReportLeaseRequest {
    v1::ReportLeaseRequest {
        hold_id: command.hold,
        used: number::write(command.used),
        top_up: if command.top_up.is_zero() { String::new() } else { number::write(command.top_up) },
        ttl_ms: command.ttl_ms,
        close: command.close,
        ..Default::default()
    }
}

/// Of the commands that [`Conditional`] wraps.
pub fn condition_mut(message: &mut Message) -> Option<&mut Option<Box<v1::HoldCondition>>> {
    match message {
        Message::Reserve(message) => Some(&mut message.if_unchanged),
        Message::Release(message) => Some(&mut message.if_unchanged),
        Message::Resize(message) => Some(&mut message.if_unchanged),
        Message::StartCost(message) => Some(&mut message.if_unchanged),
        _ => None,
    }
}

pub(super) fn conditional(command: Command, condition: v1::HoldCondition) -> Result<Command, Malformed> {
    let v1::HoldCondition { revision, hold_ids, key, epoch_id } = condition;
    let key = (!key.is_empty()).then(|| idempotency::key("if_unchanged.key", &key)).transpose()?;
    Ok(Command::Conditional(Conditional::new(command, revision, hold_ids, key)?.in_epoch(epoch_id).into()))
}

pub(super) fn encode_conditional(conditional: &Conditional) -> Message {
    let mut message = super::encode(&conditional.command);
    *condition_mut(&mut message).expect("the command came with a condition") =
        Some(Box::new(v1::HoldCondition {
            revision: conditional.revision,
            epoch_id: conditional.epoch_id,
            hold_ids: conditional.holds.clone(),
            key: conditional.key.as_ref().map(|key| key.as_str().to_owned()).unwrap_or_default(),
        }));
    message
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
