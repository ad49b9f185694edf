//! What happened to holds.

use std::num::NonZeroU64;

use quorate_ledger::event::{EventDetails, EventLine, HoldAfter, Overrun, OverrunReason, Reserved};
use quorate_ledger::hold::{HoldFlags, JobTerms, Origin};
use quorate_ledger::pool::Scheduling;
use quorate_ledger::{Body, ResourceId, Revision, ScopeId};
use quorate_proto::v1;

use super::{Decimals, Message, WHAT, decode_amount};
use crate::command::{name, path};
use crate::hold::{decode_tags, encode_tags};
use crate::{Corrupt, number, overdraft, rejection, required, sharing};

pub(super) fn encode(body: &Body, details: &EventDetails) -> Message {
    match body {
        Body::Reserved(reserved) => Message::Reserved(encode_reserved(reserved, details)),
        Body::Committed { hold, origin, after, overruns } => Message::Committed(v1::Committed {
            hold_id: *hold,
            after: after.as_ref().map(encode_after),
            overruns: encode_overruns(overruns),
            origin: Some(encode_origin(origin)),
        }),
        Body::Released { hold, origin, after } => Message::Released(v1::Released {
            hold_id: *hold,
            after: after.as_ref().map(encode_after),
            origin: Some(encode_origin(origin)),
        }),
        Body::Expired { hold, origin, after } => Message::Expired(v1::Expired {
            hold_id: *hold,
            after: after.as_ref().map(encode_after),
            origin: Some(encode_origin(origin)),
        }),
        Body::Renewed { hold, origin, expires_at } => Message::Renewed(v1::Renewed {
            hold_id: *hold,
            expires_at_ms: expires_at.get(),
            terms: details.job.as_ref().and_then(sharing::encode_job),
            origin: Some(encode_origin(origin)),
        }),
        Body::CostStarted { hold, origin } => {
            Message::CostStarted(v1::CostStarted { hold_id: *hold, origin: Some(encode_origin(origin)) })
        }
        Body::Resized { hold, origin, after, overruns } => Message::Resized(v1::Resized {
            hold_id: *hold,
            after: Some(encode_after(after)),
            overruns: encode_overruns(overruns),
            origin: Some(encode_origin(origin)),
        }),
        Body::LeaseReported { hold, origin, after, overruns } => Message::LeaseReported(v1::LeaseReported {
            hold_id: *hold,
            after: Some(encode_after(after)),
            overruns: encode_overruns(overruns),
            origin: Some(encode_origin(origin)),
        }),
        _ => unreachable!("the body is of another family"),
    }
}

pub(super) fn decode(message: Message, revision: Revision, decimals: Decimals<'_>) -> Result<Body, Corrupt> {
    let after = |after: Option<v1::HoldAfter>| after.map(|after| decode_after(after, decimals)).transpose();
    Ok(match message {
        Message::Reserved(body) => Body::Reserved(decode_reserved(body, revision, decimals)?),
        Message::Committed(body) => Body::Committed {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            after: after(body.after)?,
            overruns: decode_overruns(body.overruns)?,
        },
        Message::Released(body) => Body::Released {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            after: after(body.after)?,
        },
        Message::Expired(body) => Body::Expired {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            after: after(body.after)?,
        },
        Message::Renewed(body) => Body::Renewed {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            expires_at: required(NonZeroU64::new(body.expires_at_ms), WHAT, "expires_at_ms")?,
        },
        Message::CostStarted(body) => {
            Body::CostStarted { hold: body.hold_id, origin: decode_origin(body.origin)? }
        }
        Message::Resized(body) => Body::Resized {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            after: decode_after(required(body.after, WHAT, "after")?, decimals)?,
            overruns: decode_overruns(body.overruns)?,
        },
        Message::LeaseReported(body) => Body::LeaseReported {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            after: decode_after(required(body.after, WHAT, "after")?, decimals)?,
            overruns: decode_overruns(body.overruns)?,
        },
        _ => unreachable!("the body is of another family"),
    })
}

fn encode_reserved(reserved: &Reserved, details: &EventDetails) -> v1::Reserved {
    let Scheduling { priority, preemptible, confirm_release } = details.scheduling;
    let HoldFlags { lasting, defer_cost, lease } = details.flags;
    let queued = details.queued.as_ref();
    let (job, consumer, labels) = encode_tags(reserved.tags.as_deref());
    let granted = reserved.granted.iter().flatten().map(|amount| number::write(*amount));
    v1::Reserved {
        hold_id: reserved.hold,
        lines: reserved.lines.iter().map(encode_line).collect(),
        committed: reserved.committed,
        forced: reserved.forced,
        expires_at_ms: reserved.expires_at.map_or(0, NonZeroU64::get),
        job,
        consumer,
        labels,
        granted: granted.collect(),
        overruns: encode_overruns(&reserved.overruns),
        priority,
        preemptible,
        confirm_release,
        lasting,
        defer_cost,
        lease,
        terms: details.job.as_ref().and_then(sharing::encode_job),
        name: details.name.as_deref().unwrap_or_default().to_owned(),
        overdraft: details.overdraft.as_deref().map(|terms| overdraft::encode(terms).into()),
        queued_at_ms: queued.map(|(time, _)| *time),
        actor: queued.map(|(_, actor)| actor.to_string()).unwrap_or_default(),
    }
}

/// Adds the details that are encoded within a `Reserved` or a `Renewed`.
pub(super) fn decode_terms(message: &Message, details: &mut EventDetails) -> Result<(), Corrupt> {
    let job = match message {
        Message::Reserved(reserved) => {
            let &v1::Reserved { priority, preemptible, confirm_release, lasting, defer_cost, lease, .. } =
                reserved;
            details.flags = HoldFlags { lasting, defer_cost, lease };
            details.scheduling = Scheduling { priority, preemptible, confirm_release };
            details.name = sharing::decode_name(&reserved.name);
            details.overdraft = reserved.overdraft.as_deref().map(overdraft::decode).transpose()?;
            details.queued = reserved.queued_at_ms.map(|time| (time, reserved.actor.as_str().into()));
            reserved.terms
        }
        Message::Renewed(renewed) => renewed.terms,
        _ => return Ok(()),
    };
    details.job = Some(sharing::decode_job(job)?).filter(JobTerms::any);
    Ok(())
}

fn decode_reserved(
    message: v1::Reserved,
    revision: Revision,
    decimals: Decimals<'_>,
) -> Result<Reserved, Corrupt> {
    if message.hold_id < revision && message.queued_at_ms.is_none() {
        return Err(Corrupt::new(WHAT, "the id of a hold is below its revision"));
    }
    let lines = message.lines.iter().map(|line| decode_line(line, decimals));
    Ok(Reserved {
        hold: message.hold_id,
        lines: lines.collect::<Result<_, _>>()?,
        committed: message.committed,
        forced: message.forced,
        expires_at: NonZeroU64::new(message.expires_at_ms),
        tags: decode_tags(WHAT, &message.job, &message.consumer, message.labels)?,
        granted: rejection::decode_granted(&message.granted)?,
        overruns: decode_overruns(message.overruns)?,
    })
}

pub(super) fn encode_origin(Origin { actor, consumer, job }: &Origin) -> v1::HoldOrigin {
    v1::HoldOrigin {
        actor: actor.to_string(),
        consumer: consumer.as_deref().unwrap_or_default().to_owned(),
        job: job.as_deref().unwrap_or_default().to_owned(),
    }
}

pub(super) fn decode_origin(message: Option<v1::HoldOrigin>) -> Result<Origin, Corrupt> {
    let v1::HoldOrigin { actor, consumer, job } = required(message, WHAT, "origin")?;
    let text = |text: String| Some(text).filter(|text| !text.is_empty()).map(Into::into);
    Ok(Origin { actor: actor.into(), consumer: text(consumer), job: text(job) })
}

pub(super) fn encode_line(line: &EventLine) -> v1::EventLine {
    v1::EventLine {
        scope_id: line.scope.0,
        scope: line.path.as_str().to_owned(),
        resource_id: line.resource.0,
        resource: line.name.as_str().to_owned(),
        held: line.held.to_string(),
        used: line.used.to_string(),
    }
}

pub(super) fn decode_line(message: &v1::EventLine, decimals: Decimals<'_>) -> Result<EventLine, Corrupt> {
    let malformed = Corrupt::from_malformed(WHAT);
    let resource = ResourceId(message.resource_id);
    Ok(EventLine {
        scope: ScopeId(message.scope_id),
        path: path("scope", &message.scope).map_err(&malformed)?,
        resource,
        name: name("resource", &message.resource).map_err(&malformed)?,
        held: decode_amount(WHAT, &message.held, resource, decimals)?,
        used: decode_amount(WHAT, &message.used, resource, decimals)?,
    })
}

fn encode_after(after: &HoldAfter) -> v1::HoldAfter {
    v1::HoldAfter {
        lines: after.lines.iter().map(encode_line).collect(),
        expires_at_ms: after.expires_at.map_or(0, NonZeroU64::get),
    }
}

fn decode_after(message: v1::HoldAfter, decimals: Decimals<'_>) -> Result<HoldAfter, Corrupt> {
    let lines = message.lines.iter().map(|line| decode_line(line, decimals));
    Ok(HoldAfter {
        lines: lines.collect::<Result<_, _>>()?,
        expires_at: NonZeroU64::new(message.expires_at_ms),
    })
}

pub(super) fn encode_overruns(overruns: &[Overrun]) -> Vec<v1::Overrun> {
    let overrun = |overrun: &Overrun| v1::Overrun {
        scope_id: overrun.scope.0,
        resource_id: overrun.resource.0,
        blocking: Some(rejection::encode_blocking(&overrun.blocking)),
        reason: encode_reason(overrun.reason).into(),
    };
    overruns.iter().map(overrun).collect()
}

pub(super) fn decode_overruns(messages: Vec<v1::Overrun>) -> Result<Vec<Overrun>, Corrupt> {
    let overrun = |message: v1::Overrun| {
        Ok(Overrun {
            scope: ScopeId(message.scope_id),
            resource: ResourceId(message.resource_id),
            blocking: rejection::decode_blocking(&required(message.blocking, WHAT, "blocking")?)?,
            reason: decode_reason(message.reason)?,
        })
    };
    messages.into_iter().map(overrun).collect()
}

fn encode_reason(reason: OverrunReason) -> v1::OverrunReason {
    match reason {
        OverrunReason::Warn => v1::OverrunReason::Warn,
        OverrunReason::Shadow => v1::OverrunReason::Shadow,
        OverrunReason::Forced => v1::OverrunReason::Forced,
        OverrunReason::Soft => v1::OverrunReason::Soft,
    }
}

fn decode_reason(reason: i32) -> Result<OverrunReason, Corrupt> {
    match v1::OverrunReason::try_from(reason) {
        Ok(v1::OverrunReason::Warn) => Ok(OverrunReason::Warn),
        Ok(v1::OverrunReason::Shadow) => Ok(OverrunReason::Shadow),
        Ok(v1::OverrunReason::Forced) => Ok(OverrunReason::Forced),
        Ok(v1::OverrunReason::Soft) => Ok(OverrunReason::Soft),
        Ok(v1::OverrunReason::Unspecified) | Err(_) => {
            Err(Corrupt::new(WHAT, format!("{reason} is not a reason of an overrun")))
        }
    }
}
