//! The figures of `/metrics`.

use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, Opts, Registry, TextEncoder,
};
use quorate_client::v1;
use quorate_process::tls::Tls;

use super::error::Error;

const OUTCOMES: [&str; 8] = [
    "admitted",
    "uncounted",
    "denied",
    "rejected",
    "throttled",
    "overloaded",
    "failed_closed",
    "failed_open",
];

pub(crate) struct Metrics {
    pub registry: Registry,
    ready: IntGauge,
    certificate_expiry: IntGauge,
    pub admissions: IntCounterVec,
    pub admission_seconds: Histogram,
    pub changes: IntCounterVec,
    pub reconciles: IntCounter,
    errors: IntCounter,
    pub missing_permissions: IntGauge,
}

impl Metrics {
    pub(crate) fn new() -> prometheus::Result<Self> {
        let registry = Registry::new();
        let counters = |name: &str, help: &str, label: &str, values: &[&str]| {
            let counters = IntCounterVec::new(Opts::new(name, help), &[label])?;
            for value in values {
                counters.with_label_values(&[*value]).reset();
            }
            registry.register(Box::new(counters.clone())).map(|()| counters)
        };
        let counter = |name: &str, help: &str| {
            let counter = IntCounter::new(name, help)?;
            registry.register(Box::new(counter.clone())).map(|()| counter)
        };
        let gauge = |name: &str, help: &str| {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone())).map(|()| gauge)
        };
        let seconds = HistogramOpts::new("quorate_kube_admission_seconds", "Time to decide an admission.");
        let admission_seconds = Histogram::with_opts(
            seconds.buckets(vec![0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 1.0, 5.0]),
        )?;
        registry.register(Box::new(admission_seconds.clone()))?;
        let actions = ["commit", "shrink", "release", "force", "start_cost", "standby", "renew"];
        Ok(Self {
            admissions: counters(
                "quorate_kube_admissions_total",
                "Admission reviews.",
                "outcome",
                &OUTCOMES,
            )?,
            admission_seconds,
            changes: counters("quorate_kube_changes_total", "Changes to holds.", "action", &actions)?,
            reconciles: counter("quorate_kube_reconciles_total", "Completed full comparisons.")?,
            errors: counter("quorate_kube_errors_total", "Failures of watches and repairs.")?,
            missing_permissions: gauge(
                "quorate_kube_missing_permissions",
                "Kinds that the role may not read; the log names them.",
            )?,
            ready: gauge("quorate_kube_ready", "Whether this replica has counted what exists, and watches.")?,
            certificate_expiry: gauge(
                "quorate_certificate_expiry_timestamp_seconds",
                "When the first of the webhook's certificates expires.",
            )?,
            registry,
        })
    }

    pub(crate) fn report(&self, action: &str, error: &Error) {
        self.errors.inc();
        tracing::warn!("{action}: {error}");
    }

    pub(crate) fn count_change(&self, action: &str) {
        self.changes.with_label_values(&[action]).inc();
    }

    pub(crate) fn text(&self, is_ready: bool, tls: &Tls) -> String {
        let mut status = v1::NodeStatus::default();
        tls.report(&mut status);
        self.certificate_expiry.set((status.certificate_expires_at_ms / 1_000).cast_signed());
        self.ready.set(is_ready.into());
        TextEncoder::new().encode_to_string(&self.registry.gather()).expect("every family has a metric")
    }
}
