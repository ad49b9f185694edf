//! Run times, and the updates of holds and waiters.

use std::num::NonZeroU64;

use quorate_base::reason;

use super::queue;
use crate::command::{HoldChange, Reserve};
use crate::decide::admission::Step;
use crate::decide::admission::charge::{Charge, check_locks};
use crate::decide::reserve::{expiry, quota_of};
use crate::decide::{Context, Decided, settle, unchanged};
use crate::event::QueueChange;
use crate::hold::{JobTerms, RunTime};
use crate::pool::Waiter;
use crate::{HoldId, HoldLine, Rejection, refusal};

/// The notice takes at most this part of a run time.
const NOTICE_FRACTION: u64 = 10;

/// Of a new hold; `None` for most.
#[inline]
pub(crate) fn terms(
    cx: Context<'_>,
    step: &Step<'_>,
    reserve: &Reserve,
    alternative: u8,
    waiter: Option<&Waiter>,
) -> Result<Option<JobTerms>, Rejection> {
    let asked = waiter.map_or_else(|| reserve.job.as_ref()?.run_ms, |waiter| waiter.terms.run_ms);
    let run_ms = checked_run(cx, &step.charges, asked)?;
    let terms = JobTerms {
        run: run_ms.map(|run_ms| run_time(cx, step.after, run_ms, asked.is_some())),
        alternative: waiter.map_or(alternative, Waiter::alternative),
        acknowledge_by: waiter
            .and_then(|waiter| Some(cx.now.saturating_add(waiter.terms.acknowledge_within_ms?))),
    };
    Ok(terms.any().then_some(terms))
}

/// The run time that was asked for, or the shortest that a quota allows.
#[inline]
pub(crate) fn checked_run(
    cx: Context<'_>,
    charges: &[Charge<'_>],
    asked: Option<u64>,
) -> Result<Option<u64>, Rejection> {
    let bounds = charges.iter().filter_map(|it| Some((it.quota()?.max_run_ms()?, it.resource)));
    match (asked, bounds.min()) {
        (Some(asked), Some((most, resource))) if asked > most => {
            let [asked, most] = [asked, most].map(|ms| jiff::SignedDuration::from_millis(ms.cast_signed()));
            let name = &cx.state.resource(resource).name;
            Err(refusal(
                reason::RUN_TOO_LONG,
                format!(
                    "a hold of {name} may run for {most:#} here (max-run), and this one would run for {asked:#}"
                ),
            ))
        }
        (_, bound) => Ok(asked.or(bound.map(|(most, _)| most))),
    }
}

pub(crate) fn run_time(cx: Context<'_>, lines: &[HoldLine], run_ms: u64, is_declared: bool) -> RunTime {
    let ends_at = cx.now.saturating_add(run_ms);
    let notice = cx.state.tree.notice_of(lines).min(run_ms / NOTICE_FRACTION);
    RunTime { ends_at, notice_at: Some(ends_at - notice), is_declared }
}

pub(crate) fn update(cx: Context<'_>, id: HoldId, change: HoldChange) -> Decided {
    let state = cx.state;
    let (change, is_new) = match (change, state.waiter(id)) {
        (HoldChange::RunTime(run_ms), _) => return extend(cx, id, run_ms),
        (HoldChange::Priority(it), Some(waiter)) => (QueueChange::Prioritized(it), it != waiter.priority()),
        (HoldChange::Acknowledge, Some(it)) => {
            (QueueChange::Acknowledged, it.terms.acknowledge_within_ms.is_some())
        }
        (HoldChange::Priority(_), None) => {
            settle::alive(cx, id)?;
            return Err(refusal(
                reason::HOLD_NOT_WAITING,
                format!("hold {id} is not waiting: it is granted"),
            ));
        }
        (HoldChange::Acknowledge, None) => {
            settle::alive(cx, id)?;
            (QueueChange::Acknowledged, state.job_terms(id).acknowledge_by.is_some())
        }
    };
    Ok(if is_new { queue::event(state, id, change) } else { unchanged("UpdateHold", 0) })
}

/// `max_run_ms` counts from the grant, or a hold could be extended for ever.
fn extend(cx: Context<'_>, id: HoldId, run_ms: u64) -> Decided {
    let (state, (hold, charges)) = (cx.state, settle::renewable(cx, id)?);
    let old = state.job_terms(id);
    if state.notice_end(id).is_some() {
        return Err(refusal(
            reason::HOLD_PREEMPTED,
            format!("hold {id} has its notice, so its run time cannot change"),
        ));
    }
    let (run, old_end) = (run_time(cx, &hold.lines, run_ms, true), old.run.map(|run| run.ends_at));
    if old_end.is_some_and(|end| run.ends_at > end) {
        checked_run(cx, &charges, Some(run.ends_at - hold.created_at))?;
        check_locks(state, &charges)?;
    }
    let heartbeat = match hold.expires_at.filter(|end| Some(end.get()) != old_end) {
        None => expiry(cx, charges.iter().filter_map(quota_of), None)?,
        kept => kept,
    };
    let end = NonZeroU64::new(run.ends_at).unwrap_or(NonZeroU64::MIN);
    let renewed = settle::renew_until(cx, hold, heartbeat.map_or(end, |it| it.min(end)), Some(run))?;
    Ok(renewed.edited(|details| details.job = Some(JobTerms { run: Some(run), acknowledge_by: None, ..old })))
}
