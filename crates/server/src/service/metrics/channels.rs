//! The backlog of each channel, and this node's deliveries.

use prometheus::Registry;

use super::{counters, gauges};
use crate::notify::Breaker;
use crate::service::Service;

pub(super) fn collect(registry: &Registry, service: &Service) {
    let gauge = |name, help| gauges(registry, name, help, &["channel"]);
    let counter = |name, help| counters(registry, name, help, &["channel"]);
    let backlog = gauge("quorate_channel_backlog_notifications", "Notifications that are undelivered.");
    let age = gauge("quorate_channel_backlog_age_seconds", "The age of the oldest undelivered notification.");
    let open = gauge("quorate_channel_breaker_open", "1 on the leader while the breaker is not closed.");
    let dropped = counter("quorate_channel_dropped_total", "Notifications dropped from a full backlog.");
    let delivered = counter("quorate_channel_delivered_total", "Notifications that this node delivered.");
    let discarded = counter("quorate_channel_discarded_total", "Notifications that this node gave up.");
    let failures = counter("quorate_channel_failures_total", "Failed attempts of this node.");

    for channel in service.channels.all() {
        let (label, health) = ([channel.name.as_str()], channel.health());
        open.with_label_values(&label).set(u8::from(health.breaker != Breaker::Closed).into());
        delivered.with_label_values(&label).inc_by(health.delivered);
        discarded.with_label_values(&label).inc_by(health.discarded);
        failures.with_label_values(&label).inc_by(health.failures);
    }
    let now_ms = service.now_ms();
    let state = service.node.state();
    for name in service.channels.names(&state) {
        let (label, status) = ([name.as_str()], service.channels.status(&state, &name, false));
        let age_ms = if status.undelivered == 0 { 0 } else { now_ms.saturating_sub(status.oldest_ms) };
        backlog.with_label_values(&label).set(status.undelivered as f64);
        age.with_label_values(&label).set(age_ms as f64 / 1_000.0);
        dropped.with_label_values(&label).inc_by(status.dropped);
    }
}
