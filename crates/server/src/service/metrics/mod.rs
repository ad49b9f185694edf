//! Prometheus metrics. Counters and histograms are kept here; gauges are read at each scrape.
//!
//! | file | subject |
//! |---|---|
//! | `quotas` | the bounded series per quota |
//! | `queue` | waiters and preemptions |
//! | `node` | Raft, queues, disk, projections, backups |
//! | `fsync` | times the synced writes of the log |

mod automation;
mod channels;
mod fsync;
mod node;
mod queue;
pub(super) mod quotas;

use std::sync::OnceLock;
use std::time::Duration;

use prometheus::core::Collector;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry,
    TextEncoder,
};
use quorate_base::long_work::aside;
use quorate_base::panics::isolated_count;
use quorate_config::MetricsSettings;
use quorate_ledger::{Event, Outcome, Rejection};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;

use self::queue::QueueCounters;
use self::quotas::Violations;
use crate::service::{Operation, Service};

/// Upper bounds, in seconds.
const BUCKETS: [f64; 15] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

const VALID: &str = "the names of metrics are constants, and each is registered once";

/// What became of a command.
#[derive(Clone, Copy)]
enum Verdict {
    Applied,
    Denied,
    Rejected,
    Replayed,
    Overloaded,
    NotTried,
    Unknown,
}

/// In the order of [`Verdict`].
const VERDICTS: [&str; 7] =
    ["applied", "denied", "rejected", "replayed", "overloaded", "not_tried", "unknown"];

/// The answer to a call of Envoy.
#[derive(Clone, Copy)]
pub(super) enum EnvoyAnswer {
    Admitted,
    ShadowDenied,
    Denied,
    Rejected,
    Undecided,
}

const ENVOY_ANSWERS: [&str; 5] = ["admitted", "shadow_denied", "denied", "rejected", "undecided"];

/// What one node counts, from its start on.
pub(crate) struct Metrics {
    settings: MetricsSettings,
    backup_interval_ms: Option<u64>,
    registry: Registry,
    commands: [IntCounter; VERDICTS.len()],
    durations: HistogramVec,
    /// Spares each call the lookup by label.
    duration_of: [OnceLock<Histogram>; Operation::COUNT],
    check_duration: Histogram,
    fsync_duration: Histogram,
    local_reads: IntCounter,
    leader_reads: IntCounter,
    http_responses: IntCounterVec,
    envoy_answers: [IntCounter; ENVOY_ANSWERS.len()],
    failed_sign_ins: [IntCounter; 2],
    drift: [IntCounter; 3],
    violations: Violations,
    queue: QueueCounters,
}

fn register<C: Collector + Clone + 'static>(registry: &Registry, collector: prometheus::Result<C>) -> C {
    let collector = collector.expect(VALID);
    registry.register(Box::new(collector.clone())).expect(VALID);
    collector
}

fn gauge(registry: &Registry, name: &str, help: &str, value: f64) {
    register(registry, Gauge::new(name, help)).set(value);
}

fn gauges(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> GaugeVec {
    register(registry, GaugeVec::new(Opts::new(name, help), labels))
}

fn counters(registry: &Registry, name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    register(registry, IntCounterVec::new(Opts::new(name, help), labels))
}

impl Metrics {
    pub(crate) fn new(settings: MetricsSettings, backup_interval_ms: Option<u64>) -> Self {
        let registry = Registry::new();
        let timed = |name, help| HistogramOpts::new(name, help).buckets(BUCKETS.to_vec());
        let histogram = |name, help| register(&registry, Histogram::with_opts(timed(name, help)));
        let commands = counters(
            &registry,
            "quorate_commands_total",
            "Commands sent to this node, by outcome.",
            &["outcome"],
        );
        let reads = counters(
            &registry,
            "quorate_reads_total",
            "Checks and reads, by whether the replica alone answered or the leader was asked.",
            &["source"],
        );
        let failed = counters(
            &registry,
            "quorate_auth_failures_total",
            "Calls without a valid identity, by whether they had a token.",
            &["token"],
        );
        let answers = counters(
            &registry,
            "quorate_envoy_requests_total",
            "Calls of Envoy's rate limit service, by outcome.",
            &["outcome"],
        );
        let drift = counters(
            &registry,
            "quorate_reconcile_drift_total",
            "Keys that reconciles found adrift.",
            &["kind"],
        );
        let durations = timed("quorate_request_duration_seconds", "Time to answer a call, on any transport.");
        Self {
            settings,
            backup_interval_ms,
            commands: VERDICTS.map(|verdict| commands.with_label_values(&[verdict])),
            durations: register(&registry, HistogramVec::new(durations, &["operation"])),
            duration_of: std::array::from_fn(|_| OnceLock::new()),
            check_duration: histogram("quota_check_duration_seconds", "Time to answer a check."),
            fsync_duration: histogram(
                "quorate_log_fsync_duration_seconds",
                "Time from submitting a write to the Raft log until it is synced.",
            ),
            local_reads: reads.with_label_values(&["replica"]),
            leader_reads: reads.with_label_values(&["leader"]),
            http_responses: counters(
                &registry,
                "quorate_http_responses_total",
                "HTTP responses, by status.",
                &["code"],
            ),
            failed_sign_ins: ["missing", "invalid"].map(|token| failed.with_label_values(&[token])),
            envoy_answers: ENVOY_ANSWERS.map(|answer| answers.with_label_values(&[answer])),
            drift: ["leaked", "missing", "differing"].map(|kind| drift.with_label_values(&[kind])),
            violations: Violations::default(),
            queue: QueueCounters::new(&registry),
            registry,
        }
    }

    pub(super) fn note_call(&self, operation: Operation, elapsed: Duration) {
        let make = || self.durations.with_label_values(&[operation.name()]);
        self.duration_of[operation as usize].get_or_init(make).observe(elapsed.as_secs_f64());
        if matches!(operation, Operation::Check | Operation::CheckAllocation) {
            self.check_duration.observe(elapsed.as_secs_f64());
        }
    }

    pub(super) fn note_read(&self, is_local: bool) {
        if is_local { &self.local_reads } else { &self.leader_reads }.inc();
    }

    pub(crate) fn note_http_response(&self, code: &str) {
        self.http_responses.with_label_values(&[code]).inc();
    }

    pub(super) fn note_envoy(&self, answer: EnvoyAnswer) {
        self.envoy_answers[answer as usize].inc();
    }

    pub(crate) fn note_failed_sign_in(&self, has_token: bool) {
        self.failed_sign_ins[usize::from(has_token)].inc();
    }

    pub(super) fn note_drift(&self, found: &v1::ReconcileResponse) {
        for (counter, count) in self.drift.iter().zip([found.leaked, found.missing, found.differing]) {
            counter.inc_by(count.into());
        }
    }

    pub(crate) fn note_events(&self, applied: &[Event]) {
        applied.iter().for_each(|event| self.queue.note(event));
    }

    /// Commands that were shed before they were decoded.
    pub(super) fn note_shed(&self, commands: usize) {
        self.commands[Verdict::Overloaded as usize].inc_by(commands as u64);
    }

    pub(super) fn note_commands(&self, results: &[Result<Outcome, Error>]) {
        let mut counts = [0; VERDICTS.len()];
        for result in results {
            let verdict = match result {
                Ok(Outcome { replayed: true, .. }) => Verdict::Replayed,
                Ok(Outcome { verdict: Ok(_), .. }) => Verdict::Applied,
                Ok(Outcome { verdict: Err(rejection), .. }) => self.note_rejection(rejection),
                Err(error) => match error.kind {
                    ErrorKind::Overloaded => Verdict::Overloaded,
                    ErrorKind::Unavailable | ErrorKind::Fault => Verdict::Unknown,
                    _ => Verdict::NotTried,
                },
            };
            counts[verdict as usize] += 1;
        }
        for (counter, count) in self.commands.iter().zip(counts).filter(|(_, count)| *count > 0) {
            counter.inc_by(count);
        }
    }

    fn note_rejection(&self, rejection: &Rejection) -> Verdict {
        match rejection {
            Rejection::Denied(blocking) => {
                self.violations.note(blocking, self.settings);
                Verdict::Denied
            }
            Rejection::Locked(_) => Verdict::Denied,
            Rejection::PartFailed { rejection, .. } => self.note_rejection(rejection),
            _ => Verdict::Rejected,
        }
    }

    fn hit_ratio(&self) -> f64 {
        let local = self.local_reads.get();
        local as f64 / (local + self.leader_reads.get()).max(1) as f64
    }
}

impl Service {
    pub(crate) fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// All metrics, in the text format. Needs no quorum.
    pub(crate) async fn scrape(&self, is_ready: bool) -> String {
        let (metrics, now) = (&self.metrics, Registry::new());
        let status = self.node.own_status(false).await;
        node::collect(&now, &self.node, &status, metrics.backup_interval_ms);
        gauge(
            &now,
            "quorate_ready",
            "1 while this node reaches a quorum, as /ready says.",
            u8::from(is_ready).into(),
        );
        let help = "Share of checks and reads since the start that the replica answered without the leader.";
        gauge(&now, "quota_cache_hit_ratio", help, metrics.hit_ratio());
        let help = "Panics that failed a read or a projection, and not the node.";
        register(&now, IntCounter::new("quorate_panics_total", help)).inc_by(isolated_count());
        aside(|| {
            // A stalled `apply` holds the lock of the state.
            if !status.stalled {
                automation::collect(&now, &self.node.state());
                channels::collect(&now, self);
                let time = self.now_ms();
                queue::collect(&now, &self.node.state(), time);
                let selection = quotas::select(&self.node.state(), metrics.settings, time);
                selection.collect(&now, &metrics.violations);
            }
            let families = [now.gather(), metrics.registry.gather()].concat();
            TextEncoder::new().encode_to_string(&families).expect("gathered families are not empty")
        })
    }
}
