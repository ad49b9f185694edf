//! Cluster settings in words.

use quorate_client::v1;
use quorate_describe::span_text;

/// The settings that a message has, by the names of their flags.
pub(crate) fn rows(settings: Option<&v1::ClusterSettings>) -> Vec<(&'static str, String)> {
    let v1::ClusterSettings {
        request_capacity,
        key_window_ms,
        key_capacity,
        scope_limit,
        hold_limit,
        accrual_batch,
        booking_horizon_ms,
        waiter_limit,
        backfill_window_ms,
        cap_values,
    } = settings.copied().unwrap_or_default();
    let all = [
        ("request-capacity", request_capacity.map(|count| count.to_string())),
        ("key-window", key_window_ms.map(span_text)),
        ("key-capacity", key_capacity.map(|count| count.to_string())),
        ("scope-limit", scope_limit.map(|count| count.to_string())),
        ("hold-limit", hold_limit.map(|count| count.to_string())),
        ("accrual-batch", accrual_batch.map(|count| count.to_string())),
        ("booking-horizon", booking_horizon_ms.map(span_text)),
        ("waiter-limit", waiter_limit.map(|count| count.to_string())),
        ("backfill-window", backfill_window_ms.map(span_text)),
        ("cap-values", cap_values.map(|count| count.to_string())),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// The same in one line.
pub(crate) fn text(settings: Option<&v1::ClusterSettings>) -> String {
    rows(settings).iter().map(|(name, value)| format!("{name} {value}")).collect::<Vec<_>>().join(", ")
}
