//! The parts of a queue that events, rows and reads have in common.

use std::sync::Arc;

use quorate_ledger::hold::{HoldFlags, JobTerms, RunTime};
use quorate_ledger::pool::{Cursor, Draw, Earmark, NoticeCause, Progress, Scheduling, WaitTerms};
use quorate_ledger::{HoldId, ScopeId};
use quorate_proto::v1;

use super::hold::{decode_tags, encode_tags};
use super::{Corrupt, overdraft, required};

const WHAT: &str = "a waiter";

/// Without lines or alternatives.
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
        name: terms.name.as_deref().unwrap_or_default().to_owned(),
        run_ms: terms.run_ms,
        acknowledge_within_ms: terms.acknowledge_within_ms,
        alternatives: Vec::new(),
        labels,
        booking_id: terms.draw.map_or(0, |draw| draw.booking),
        drawn_lines: terms.draw.map_or(0, |draw| draw.lines),
        overdraft: terms.overdraft.as_deref().map(|terms| overdraft::encode_queued(terms).into()),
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
        name: decode_name(&message.name),
        run_ms: message.run_ms,
        acknowledge_within_ms: message.acknowledge_within_ms,
        draw: (message.booking_id > 0)
            .then_some(Draw { booking: message.booking_id, lines: message.drawn_lines }),
        overdraft: message.overdraft.as_deref().map(overdraft::decode_queued).transpose()?,
        tags: decode_tags(WHAT, &origin.job, &origin.consumer, message.labels.clone())?,
    })
}

pub(super) fn decode_name(name: &str) -> Option<Arc<str>> {
    (!name.is_empty()).then(|| name.into())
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
        Err(_) => Err(Corrupt::new(WHAT, format!("{earmark} is not an earmark"))),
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

const CAUSES: [(Option<NoticeCause>, v1::NoticeCause); 7] = [
    (None, v1::NoticeCause::Unspecified),
    (Some(NoticeCause::Guarantee), v1::NoticeCause::Guarantee),
    (Some(NoticeCause::Guest), v1::NoticeCause::Guest),
    (Some(NoticeCause::Priority), v1::NoticeCause::Priority),
    (Some(NoticeCause::Booking), v1::NoticeCause::Booking),
    (Some(NoticeCause::Cut), v1::NoticeCause::Cut),
    (Some(NoticeCause::RunTime), v1::NoticeCause::RunTime),
];

pub(super) fn encode_cause(cause: Option<NoticeCause>) -> i32 {
    CAUSES.iter().find(|pair| pair.0 == cause).expect("all causes are listed").1.into()
}

pub(super) fn decode_cause(cause: i32) -> Result<Option<NoticeCause>, Corrupt> {
    let found = CAUSES.iter().find(|pair| i32::from(pair.1) == cause);
    found.map(|pair| pair.0).ok_or_else(|| Corrupt::new("a notice", format!("{cause} is not a cause")))
}

pub(super) fn decode_alternative(position: u32) -> Result<u8, Corrupt> {
    position.try_into().map_err(|_| Corrupt::new("a hold", format!("{position} is not an alternative")))
}

pub(super) fn encode_job(terms @ JobTerms { run, .. }: &JobTerms) -> Option<v1::JobTerms> {
    terms.any().then(|| v1::JobTerms {
        ends_at_ms: run.map_or(0, |run| run.ends_at),
        notice_at_ms: run.and_then(|run| run.notice_at).unwrap_or(0),
        declared: run.is_some_and(|run| run.is_declared),
        alternative: terms.alternative.into(),
        acknowledge_by_ms: terms.acknowledge_by.unwrap_or(0),
    })
}

pub(super) fn decode_job(message: Option<v1::JobTerms>) -> Result<JobTerms, Corrupt> {
    let (message, time) = (message.unwrap_or_default(), |ms| Some(ms).filter(|ms| *ms > 0));
    let run =
        |ends_at| RunTime { ends_at, notice_at: time(message.notice_at_ms), is_declared: message.declared };
    Ok(JobTerms {
        run: time(message.ends_at_ms).map(run),
        alternative: decode_alternative(message.alternative)?,
        acknowledge_by: time(message.acknowledge_by_ms),
    })
}
