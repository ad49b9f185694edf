//! The figures of `/metrics`.

use prometheus::{Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Registry, TextEncoder};

const OUTCOMES: [&str; 7] =
    ["admitted", "uncounted", "denied", "rejected", "overloaded", "failed_closed", "failed_open"];

pub(super) struct Metrics {
    registry: Registry,
    pub admissions: IntCounterVec,
    pub admission_seconds: Histogram,
    pub changes: IntCounterVec,
    pub reconciles: IntCounter,
    pub errors: IntCounter,
}

impl Metrics {
    pub(super) fn new() -> prometheus::Result<Self> {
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
        let seconds = HistogramOpts::new("quorate_kube_admission_seconds", "Time to decide an admission.");
        let admission_seconds = Histogram::with_opts(
            seconds.buckets(vec![0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 1.0, 5.0]),
        )?;
        registry.register(Box::new(admission_seconds.clone()))?;
        let actions = ["commit", "shrink", "release", "force"];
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
            registry,
        })
    }

    pub(super) fn text(&self) -> String {
        TextEncoder::new().encode_to_string(&self.registry.gather()).expect("every family has a metric")
    }
}
