//! Events of waiters and victims.

use quorate_ledger::event::{QueueChange, QueueEvent, QueueScanned, WaitEnd};
use quorate_ledger::{Body, ScopeId};
use quorate_proto::v1;

use super::hold::{decode_line, decode_origin, encode_line, encode_origin};
use super::{Decimals, Message, WHAT};
use crate::{Corrupt, rejection, sharing};

pub(super) fn encode(event: &QueueEvent) -> Message {
    let (hold_id, origin) = (event.hold, Some(encode_origin(&event.origin)));
    let lines = event.lines.iter().map(encode_line).collect();
    match &event.change {
        QueueChange::Queued(terms) => Message::Queued(v1::Queued {
            lines,
            alternatives: event
                .alternatives
                .iter()
                .map(|lines| v1::EventAlternative { lines: lines.iter().map(encode_line).collect() })
                .collect(),
            ..sharing::encode_request(hold_id, &event.origin.actor, terms)
        }),
        QueueChange::Earmarked(earmark) => Message::Earmarked(v1::Earmarked {
            hold_id,
            lines,
            origin,
            earmark: sharing::encode_earmark(*earmark),
        }),
        QueueChange::Dequeued(end) => {
            let (cause, rejection) = match end {
                WaitEnd::Cancelled => (v1::WaitEnd::Cancelled, None),
                WaitEnd::TimedOut => (v1::WaitEnd::TimedOut, None),
                WaitEnd::Rejected(reason) => (v1::WaitEnd::Rejected, Some(rejection::encode(reason))),
            };
            Message::Dequeued(v1::Dequeued { hold_id, lines, origin, cause: cause.into(), rejection })
        }
        &QueueChange::Preempted { claimant, until, cause } => Message::Preempted(v1::Preempted {
            hold_id,
            lines,
            origin,
            claimant_id: claimant,
            notice_ends_at_ms: until,
            cause: sharing::encode_cause(cause),
        }),
        QueueChange::Withdrawn => Message::NoticeWithdrawn(v1::NoticeWithdrawn { hold_id, lines, origin }),
        &QueueChange::Prioritized(priority) => {
            Message::HoldUpdated(v1::HoldUpdated { hold_id, lines, origin, priority: Some(priority) })
        }
        QueueChange::Acknowledged => {
            Message::HoldUpdated(v1::HoldUpdated { hold_id, lines, origin, priority: None })
        }
        QueueChange::Overdue => Message::PreemptionOverdue(v1::PreemptionOverdue { hold_id, lines, origin }),
    }
}

pub(super) fn decode(message: Message, decimals: Decimals<'_>) -> Result<Body, Corrupt> {
    let decode_lines = |lines: &[v1::EventLine]| match lines {
        [] => Err(Corrupt::new(WHAT, "a waiter or a victim has no lines")),
        lines => lines.iter().map(|line| decode_line(line, decimals)).collect(),
    };
    let mut alternatives = Vec::new();
    let (change, hold, lines, origin) = match message {
        Message::Queued(body) => {
            alternatives =
                body.alternatives.iter().map(|it| decode_lines(&it.lines)).collect::<Result<_, _>>()?;
            (QueueChange::Queued(sharing::decode_terms(&body)?), body.hold_id, body.lines, body.origin)
        }
        Message::Earmarked(v1::Earmarked { hold_id, lines, origin, earmark }) => {
            (QueueChange::Earmarked(sharing::decode_earmark(earmark)?), hold_id, lines, origin)
        }
        Message::Dequeued(v1::Dequeued { hold_id, lines, origin, cause, rejection }) => {
            (QueueChange::Dequeued(decode_end(cause, rejection)?), hold_id, lines, origin)
        }
        Message::Preempted(v1::Preempted {
            hold_id,
            lines,
            origin,
            claimant_id,
            notice_ends_at_ms,
            cause,
        }) => (
            QueueChange::Preempted {
                claimant: claimant_id,
                until: notice_ends_at_ms,
                cause: sharing::decode_cause(cause)?,
            },
            hold_id,
            lines,
            origin,
        ),
        Message::PreemptionOverdue(body) => (QueueChange::Overdue, body.hold_id, body.lines, body.origin),
        Message::NoticeWithdrawn(body) => (QueueChange::Withdrawn, body.hold_id, body.lines, body.origin),
        Message::HoldUpdated(body) => (
            body.priority.map_or(QueueChange::Acknowledged, QueueChange::Prioritized),
            body.hold_id,
            body.lines,
            body.origin,
        ),
        _ => unreachable!("the body is of another family"),
    };
    Ok(Body::Queue(Box::new(QueueEvent {
        hold,
        origin: decode_origin(origin)?,
        lines: decode_lines(&lines)?,
        alternatives,
        change,
    })))
}

fn decode_end(cause: i32, reason: Option<v1::Rejection>) -> Result<WaitEnd, Corrupt> {
    match (v1::WaitEnd::try_from(cause), reason) {
        (Ok(v1::WaitEnd::Cancelled), None) => Ok(WaitEnd::Cancelled),
        (Ok(v1::WaitEnd::TimedOut), None) => Ok(WaitEnd::TimedOut),
        (Ok(v1::WaitEnd::Rejected), Some(reason)) => {
            Ok(WaitEnd::Rejected(Box::new(rejection::decode(reason)?)))
        }
        _ => Err(Corrupt::new(WHAT, "a wait ends without a valid cause")),
    }
}

pub(super) fn encode_scanned(QueueScanned { root, path, progress }: &QueueScanned) -> Message {
    Message::QueueScanned(v1::QueueScanned {
        scope: path.to_string(),
        ..sharing::encode_progress(*root, *progress)
    })
}

pub(super) fn decode_scanned(body: &v1::QueueScanned) -> Result<Body, Corrupt> {
    Ok(Body::QueueScanned(Box::new(QueueScanned {
        root: ScopeId(body.scope_id),
        path: rejection::decode_path(&body.scope)?,
        progress: sharing::decode_progress(body),
    })))
}
