//! The names and counters of quotas in words.

use quorate_client::v1;
use quorate_describe::over_text;

use super::output::or_dash;

/// A hold, and whose it is unless whoever asked reserved it for himself.
pub(crate) fn changed(event: &v1::Event, hold: u64, origin: &Option<v1::HoldOrigin>) -> String {
    let whose = origin.as_ref().map_or("", |origin| match origin.consumer.as_str() {
        "" if origin.actor != event.actor => &origin.actor,
        consumer => consumer,
    });
    if whose.is_empty() { format!("hold {hold}") } else { format!("hold {hold} of {whose}") }
}

/// Limits that were gone over, and why that was no denial.
pub(crate) fn overruns(overruns: &[v1::Overrun]) -> String {
    let reason = |reason| match reason {
        v1::OverrunReason::Warn => "only warns",
        v1::OverrunReason::Shadow => "only counts",
        v1::OverrunReason::Forced => "forced",
        v1::OverrunReason::Soft => "a warning",
        v1::OverrunReason::Unspecified => "allowed",
    };
    let words = |overrun: &v1::Overrun| {
        let over = overrun.blocking.as_ref().map(over_text).unwrap_or_default();
        format!("; {}: {over}", reason(overrun.reason()))
    };
    overruns.iter().map(words).collect()
}

/// A quota of which the event tells the numbers only.
pub(crate) fn quota(event: &v1::Event, scope_id: u32, resource_id: u32) -> String {
    let is_it = |touched: &&v1::Touched| touched.scope_id == scope_id && touched.resource_id == resource_id;
    match event.touched.iter().find(is_it) {
        Some(touched) => format!("{}:{}", touched.scope, touched.resource),
        None => format!("scope number {scope_id}, resource number {resource_id}"),
    }
}

/// Under a hidden limit the amount is an upper bound.
pub(crate) fn obtainable_text(amount: Option<&str>, hidden_limit: bool) -> String {
    match (amount, hidden_limit) {
        (Some(amount), true) if amount != "0" => format!("≤{amount}"),
        (None, true) => "unknown".to_owned(),
        _ => or_dash(amount),
    }
}
