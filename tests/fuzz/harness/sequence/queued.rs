//! The invariants of waiters and victims.

use quorate_ledger::event::{QueueChange, WaitEnd};
use quorate_ledger::{Body, Event, LogTime, State};

/// Whether an event is the grant of a waiter.
pub fn is_grant(event: &Event) -> bool {
    event.details.queued.is_some()
}

/// Whether the scheduler may have made an event. Its effects on alerts and budgets are left to the next entry.
pub fn is_scheduled(event: &Event) -> bool {
    is_grant(event) || matches!(event.body, Body::Queue(_) | Body::Expired { .. })
}

/// A grant is whole and in time, no wait or notice ends early, and a victim is preemptible and has one claimant.
pub fn check_event(before: &State, event: &Event) {
    let notice = |hold| before.preemptible(hold).and_then(|terms| terms.notice);
    let is_notice_over = |hold| notice(hold).is_some_and(|notice| notice.until <= event.time);
    let is_right = match &event.body {
        Body::Reserved(hold) if is_grant(event) => before.waiter(hold.hold).is_some_and(|waiter| {
            let granted = hold.lines.iter().map(|line| (line.scope, line.resource, line.held.max(line.used)));
            event.time < waiter.terms.deadline
                && granted.eq(waiter.lines.iter().map(|line| (line.scope, line.resource, line.held)))
        }),
        Body::Expired { hold, .. } => {
            before.live_hold(*hold).is_some_and(|hold| hold.is_expired(event.time)) || is_notice_over(*hold)
        }
        Body::Queue(queue) => {
            event.touched.is_empty()
                && match queue.change {
                    QueueChange::Dequeued(WaitEnd::TimedOut) => {
                        before.waiter(queue.hold).is_some_and(|waiter| waiter.terms.deadline <= event.time)
                    }
                    QueueChange::Preempted { claimant, .. } => {
                        (before.waiter(claimant).is_some()
                            || claimant == 0 && before.bookings_from(0).next().is_some())
                            && before.preemptible(queue.hold).is_some_and(|terms| terms.notice.is_none())
                    }
                    QueueChange::Overdue => is_notice_over(queue.hold),
                    _ => true,
                }
        }
        _ => true,
    };
    assert!(is_right, "against the rules of the queue: {event:?}");
}

/// After an entry each waiter has one position, and is blocked unless more work is due.
pub fn check_waiters(state: &State, now: LogTime) {
    let mut queued: Vec<_> = state.trees().flat_map(|root| state.queue(root.id)).collect();
    queued.sort_unstable();
    assert_eq!(queued, Vec::from_iter(state.waiters_from(0).map(|waiter| waiter.id)), "the queues");
    let is_due = state.next_deadline().is_some_and(|deadline| deadline <= now);
    for waiter in state.waiters_from(0) {
        assert!(now < waiter.terms.deadline, "a waiter outlasts its deadline: {waiter:?}");
        assert!(
            is_due || state.obstacle(waiter, now).is_some(),
            "a waiter fits, and is not granted: {waiter:?}"
        );
    }
}
