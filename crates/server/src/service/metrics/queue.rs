//! Waiters and preemptions. Grants and notices answer no call, so they are counted from the applied events.

use prometheus::{Histogram, HistogramOpts, IntCounter, Registry};
use quorate_ledger::event::{QueueChange, WaitEnd};
use quorate_ledger::{Body, Event, LogTime, State};

use super::{counters, gauge, register};

/// Upper bounds, in seconds.
const BUCKETS: [f64; 10] = [0.1, 1.0, 10.0, 60.0, 300.0, 900.0, 3_600.0, 14_400.0, 86_400.0, 604_800.0];

pub(super) struct QueueCounters {
    waits: Histogram,
    cancelled: IntCounter,
    timed_out: IntCounter,
    rejected: IntCounter,
    preemptions: IntCounter,
    withdrawals: IntCounter,
}

fn seconds_between(start: LogTime, end: LogTime) -> f64 {
    end.saturating_sub(start) as f64 / 1_000.0
}

impl QueueCounters {
    pub(super) fn new(registry: &Registry) -> Self {
        let waits =
            HistogramOpts::new("quorate_queue_wait_seconds", "Time from joining the queue to the grant.");
        let help = "Waiters that left the queue without a grant.";
        let ends = counters(registry, "quorate_queue_abandoned_total", help, &["cause"]);
        Self {
            waits: register(registry, Histogram::with_opts(waits.buckets(BUCKETS.to_vec()))),
            cancelled: ends.with_label_values(&["cancelled"]),
            timed_out: ends.with_label_values(&["timed_out"]),
            rejected: ends.with_label_values(&["rejected"]),
            withdrawals: register(
                registry,
                IntCounter::new("quorate_notices_withdrawn_total", "Preempted holds that ran on after all."),
            ),
            preemptions: register(
                registry,
                IntCounter::new("quorate_preemptions_total", "Holds that got a notice."),
            ),
        }
    }

    pub(super) fn note(&self, event: &Event) {
        if let Body::Queue(queue) = &event.body {
            match queue.change {
                QueueChange::Dequeued(WaitEnd::Cancelled) => self.cancelled.inc(),
                QueueChange::Dequeued(WaitEnd::TimedOut) => self.timed_out.inc(),
                QueueChange::Dequeued(WaitEnd::Rejected(_)) => self.rejected.inc(),
                QueueChange::Preempted { .. } => self.preemptions.inc_by(queue.change.is_preemption().into()),
                QueueChange::Withdrawn => self.withdrawals.inc(),
                QueueChange::Queued(_)
                | QueueChange::Earmarked(_)
                | QueueChange::Prioritized(_)
                | QueueChange::Acknowledged
                | QueueChange::Overdue => {}
            }
        } else if let Some((queued_at, _)) = event.details.queued {
            self.waits.observe(seconds_between(queued_at, event.time));
        }
    }
}

pub(super) fn collect(registry: &Registry, state: &State, now: LogTime) {
    let notices = || state.victims().filter_map(|victim| state.preemptible(victim)?.notice);
    let counts = [
        ("quorate_queue_depth", "Waiters in all queues.", state.waiters_from(0).count()),
        ("quorate_preempted_holds", "Live holds that have a notice.", notices().count()),
        (
            "quorate_overdue_holds",
            "Preempted holds that have not confirmed their release by the end of their notice.",
            notices().filter(|notice| notice.is_overdue).count(),
        ),
    ];
    for (name, help, count) in counts {
        gauge(registry, name, help, count as f64);
    }
    let longest = state.waiters_from(0).next().map_or(0.0, |oldest| seconds_between(oldest.queued_at, now));
    gauge(registry, "quorate_queue_longest_wait_seconds", "The age of the oldest waiter, or 0.", longest);
}
