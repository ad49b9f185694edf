//! Guarantees, waiters and victims, for people.

use quorate_ledger::event::{EventDetails, QueueChange, QueueEvent, QueueScanned, WaitEnd};
use quorate_ledger::pool::{Earmark, Scheduling, Waiter};
use quorate_ledger::tree::Sharing;
use quorate_ledger::*;

use super::super::arguments::duration_text;
use super::outcome::explain;
use super::{joined, place, time};

pub fn terms(sharing: &Sharing<Amount>) -> impl Iterator<Item = String> {
    let terms = [
        sharing.guarantee.map(|amount| format!("guarantee {amount}")),
        sharing.lend.map(|amount| format!("lend {amount}")),
        sharing.weight.map(|weight| format!("weight {weight}")),
        sharing.notice_ms.map(|ms| format!("notice {}", duration_text(ms))),
        sharing.max_run_ms.map(|ms| format!("max run {}", duration_text(ms))),
        sharing.half_life_ms.map(|ms| format!("half-life {}", duration_text(ms))),
        sharing.min_run_ms.map(|ms| format!("min run {}", duration_text(ms))),
        sharing.shared_priority.then(|| "shared priority".to_owned()),
    ];
    terms.into_iter().flatten()
}

fn scheduling(
    Scheduling { priority, preemptible, confirm_release }: Scheduling,
    flags: hold::HoldFlags,
) -> String {
    let terms = [
        (preemptible, ", preemptible"),
        (priority != 0, &format!(", priority {priority}")),
        (confirm_release, ", confirms its release"),
        (flags.lasting, ", lasting"),
        (flags.lease, ", a lease"),
        (flags.defer_cost, ", cost deferred"),
    ];
    terms.into_iter().filter(|(is_set, _)| *is_set).map(|(_, text)| text).collect()
}

/// The terms of a new or renewed hold.
pub fn scheduled(details: &EventDetails, hold: HoldId) -> String {
    let job = details.job.unwrap_or_default();
    let terms = [
        job.run.map(|run| format!(", ends at {}", time(run.ends_at))),
        (job.alternative > 0).then(|| format!(", alternative {}", job.alternative)),
        job.acknowledge_by.map(|by| format!(", to be acknowledged by {}", time(by))),
        details.name.as_ref().map(|name| format!(", named {name}")),
        details.overdraft.as_deref().map(overdraft),
        details.queued.as_ref().map(|_| format!(", for waiter {hold}")),
    ];
    scheduling(details.scheduling, details.flags) + &terms.into_iter().flatten().collect::<String>()
}

fn overdraft(terms: &hold::Overdraft) -> String {
    let list = |what: &str, amounts: &hold::ByResource| {
        amounts.iter().fold(String::new(), |text, (name, amount)| format!("{text}, {what} {amount} {name}"))
    };
    format!(
        ", overdraft at {:?}{}{}",
        terms.pricing,
        list("at least", &terms.minimums),
        list("covered", &terms.covered)
    )
}

fn earmarked(earmark: Earmark) -> &'static str {
    match earmark {
        Earmark::Claim => "a claimant",
        Earmark::DependentClaim => "a claimant behind earlier victims",
        Earmark::Head => "the head",
    }
}

fn rejected(rejection: &Rejection) -> String {
    let (head, lines) = explain(rejection);
    lines.iter().fold(head, |text, line| format!("{text}\n    {line}"))
}

pub fn event(QueueEvent { hold, lines, change, .. }: &QueueEvent) -> String {
    let lines = joined(lines, |line| {
        format!("{} {} {}", line.path, line.name, line.held.number() + line.used.number())
    });
    match change {
        QueueChange::Queued(terms) => format!("queued: {lines}{}", scheduling(terms.scheduling, terms.flags)),
        QueueChange::Earmarked(Some(earmark)) => format!("waiter {hold} is {}", earmarked(*earmark)),
        QueueChange::Earmarked(None) => format!("waiter {hold} loses its earmark"),
        QueueChange::Dequeued(WaitEnd::Cancelled) => format!("waiter {hold} cancelled"),
        QueueChange::Dequeued(WaitEnd::TimedOut) => format!("waiter {hold} timed out"),
        QueueChange::Dequeued(WaitEnd::Rejected(rejection)) => {
            format!("waiter {hold} rejected: {}", rejected(rejection))
        }
        QueueChange::Withdrawn => format!("hold {hold} runs on"),
        QueueChange::Prioritized(priority) => format!("waiter {hold} has priority {priority}"),
        QueueChange::Acknowledged => format!("hold {hold} acknowledged"),
        QueueChange::Preempted { until, cause: Some(cause), .. } => {
            format!("hold {hold} has notice ({cause:?}) until {}: {lines}", time(*until))
        }
        QueueChange::Preempted { claimant, until, .. } => {
            format!("hold {hold} preempted for {claimant}, with notice until {}: {lines}", time(*until))
        }
        QueueChange::Overdue => format!("hold {hold} is overdue"),
    }
}

pub fn scanned(QueueScanned { path, progress, .. }: &QueueScanned) -> String {
    let retry = progress.retry_at.map_or("no retry".into(), |at| format!("retry at {}", time(at)));
    let cursor = progress.cursor.map(|cursor| format!(", scan from {}", cursor.next));
    format!("queue of {path}: {retry}{}", cursor.unwrap_or_default())
}

pub fn waiter(state: &State, waiter: &Waiter) -> String {
    format!(
        "waiter {}: {}{}{}{}",
        waiter.id,
        joined(&waiter.lines, |line| format!("{} {}", place(state, line.scope, line.resource), line.held)),
        scheduling(waiter.terms.scheduling, waiter.terms.flags),
        if state.is_entitled(waiter) { ", entitled" } else { "" },
        waiter.earmark.map_or(String::new(), |earmark| format!(", {}", earmarked(earmark))),
    )
}

pub fn obstacle(state: &State, waiter: &Waiter, now: LogTime) -> String {
    let reason = state.why_no_reclaim(waiter, now).filter(|_| state.version() > 14);
    let more = [
        reason.map(|it| format!("\n  no reclaim: {it}")),
        state.estimated_start(waiter, now).map(|it| format!("\n  should start at {}", time(it))),
    ];
    state.obstacle(waiter, now).as_ref().map_or("it fits".into(), rejected)
        + &more.into_iter().flatten().collect::<String>()
}

pub fn queue(state: &State, scope: &Scope) -> String {
    let waiters = state.queue(scope.id).into_iter().map(|id| state.waiter(id).expect("it is queued"));
    let text: String = waiters.map(|one| waiter(state, one) + "\n").collect();
    if text.is_empty() { "no waiters\n".into() } else { text }
}

pub fn pool(state: &State, top: &Scope, resource: ResourceId, now: LogTime) -> String {
    let line = |scope: &Scope| {
        let share = state.pool_share(scope.id, resource)?;
        let figures = [("borrowed", share.borrowed), ("idle", share.idle), ("earmarked", share.earmarked)];
        let figures = figures.iter().filter(|(_, amount)| !amount.is_zero());
        let [firm, preemptible] = [false, true].map(|preemptible| {
            state
                .pool_room(scope.id, resource, preemptible, now)
                .map_or("any".into(), |room| room.to_string())
        });
        Some(format!(
            "{}: guaranteed {}{}, share {}‰; room for {firm} firm, {preemptible} preemptible\n",
            scope.path,
            share.guaranteed,
            figures.map(|(name, amount)| format!(", {name} {amount}")).collect::<String>(),
            share.share_per_mille,
        ))
    };
    state.subtree(top.id).map(line).collect::<Option<_>>().unwrap_or("no guarantees\n".into())
}
