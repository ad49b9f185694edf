//! The parts of a queue that events, rows and reads have in common.

use quorate_ledger::hold::HoldFlags;
use quorate_ledger::pool::{Cursor, Earmark, Progress, Scheduling, WaitTerms};
use quorate_ledger::{HoldId, ScopeId};
use quorate_proto::v1;

use super::hold::{decode_tags, encode_tags};
use super::{Corrupt, required};

const WHAT: &str = "a waiter";

/// Without lines.
pub(super) fn encode_request(hold_id: HoldId, actor: &str, terms: &WaitTerms) -> v1::Queued {
    let Scheduling { priority, preemptible, confirm_release } = terms.scheduling;
    let (job, consumer, labels) = encode_tags(terms.tags.as_deref());
    v1::Queued {
        hold_id,
        lines: Vec::new(),
        origin: Some(v1::HoldOrigin { actor: actor.to_owned(), consumer, job }),
        deadline_ms: terms.deadline,
        priority,
        preemptible,
        confirm_release,
        lasting: terms.flags.lasting,
        defer_cost: terms.flags.defer_cost,
        commit: terms.commit,
        ttl_ms: terms.ttl_ms,
        labels,
    }
}

pub(super) fn decode_terms(message: &v1::Queued) -> Result<WaitTerms, Corrupt> {
    let &v1::Queued { deadline_ms, priority, preemptible, confirm_release, commit, ttl_ms, .. } = message;
    let origin = required(message.origin.as_ref(), WHAT, "origin")?;
    Ok(WaitTerms {
        deadline: deadline_ms,
        scheduling: Scheduling { priority, preemptible, confirm_release },
        flags: HoldFlags { lasting: message.lasting, defer_cost: message.defer_cost, lease: false },
        commit,
        ttl_ms,
        tags: decode_tags(WHAT, &origin.job, &origin.consumer, message.labels.clone())?,
    })
}

pub(super) fn encode_earmark(earmark: Option<Earmark>) -> i32 {
    match earmark {
        None => v1::Earmark::Unspecified,
        Some(Earmark::Claim) => v1::Earmark::Claim,
        Some(Earmark::DependentClaim) => v1::Earmark::DependentClaim,
        Some(Earmark::Head) => v1::Earmark::Head,
    }
    .into()
}

pub(super) fn decode_earmark(earmark: i32) -> Result<Option<Earmark>, Corrupt> {
    match v1::Earmark::try_from(earmark) {
        Ok(v1::Earmark::Unspecified) => Ok(None),
        Ok(v1::Earmark::Claim) => Ok(Some(Earmark::Claim)),
        Ok(v1::Earmark::DependentClaim) => Ok(Some(Earmark::DependentClaim)),
        Ok(v1::Earmark::Head) => Ok(Some(Earmark::Head)),
        Err(_) => Err(Corrupt::new(WHAT, format!("{earmark} is no earmark"))),
    }
}

/// Without the path.
pub(super) fn encode_progress(root: ScopeId, progress: Progress) -> v1::QueueScanned {
    let cursor = |Cursor { next, moved_at, repeats }| v1::QueueCursor {
        next_id: next,
        moved_at_ms: moved_at,
        repeats,
    };
    v1::QueueScanned {
        scope_id: root.0,
        scope: String::new(),
        retry_at_ms: progress.retry_at,
        cursor: progress.cursor.map(cursor),
    }
}

pub(super) fn decode_progress(message: &v1::QueueScanned) -> Progress {
    let cursor = |v1::QueueCursor { next_id, moved_at_ms, repeats }| Cursor {
        next: next_id,
        moved_at: moved_at_ms,
        repeats,
    };
    Progress { retry_at: message.retry_at_ms, cursor: message.cursor.map(cursor) }
}
