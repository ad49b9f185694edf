//! What the status of a node says about request ids and idempotency keys.

use quorate_describe::span_text;
use quorate_ledger::State;
use quorate_ledger::retry::WINDOW_MS;
use quorate_ledger::value::{Fill, Setting};
use quorate_proto::v1;

/// The name of the bound on keys.
pub(super) const KEYS: &str = "keys";

/// The first cluster version with settings and keys.
const SETTINGS_SINCE: u32 = 13;

pub(super) fn status(state: &State, clock_ms: u64, bounds: &[v1::BoundStatus]) -> v1::IdempotencyStatus {
    let (settings, usage) = (state.settings(), state.key_usage(clock_ms.max(state.time())));
    let has_settings = state.version() >= SETTINGS_SINCE;
    let of_keys = |setting| if has_settings { settings.get(setting) } else { 0 };
    let mut status = v1::IdempotencyStatus {
        request_window_ms: clock_ms.saturating_sub(state.highest_request_floor_ms()).min(WINDOW_MS),
        request_table_used: state.request_table_used(),
        request_capacity: settings.get(Setting::RequestCapacity),
        key_window_ms: of_keys(Setting::KeyWindow),
        keys: usage.keys,
        key_table_used: usage.weight,
        key_capacity: of_keys(Setting::KeyCapacity),
        warnings: Vec::new(),
        key_table_full_in_ms: state.key_table_full_in(clock_ms.max(state.time())),
    };
    status.warnings.extend(short_window(&status));
    let of_keys = bounds.iter().filter(|bound| bound.name == KEYS && !bound.warning.is_empty());
    status.warnings.extend(of_keys.map(|bound| bound.warning.clone()));
    status
}

/// Only of a full table: a wrong clock shortens the window too, and has a warning of its own.
fn short_window(status: &v1::IdempotencyStatus) -> Option<String> {
    let is_short = status.request_window_ms < WINDOW_MS;
    (is_short && Fill { used: status.request_table_used, limit: status.request_capacity }.is_nearly_full()).then(|| {
        format!(
            "request ids are remembered for only {}, not an hour, because their table is full (capacity {}); a later \
             retry is refused as expired. Use --key, or raise the capacity: quorate cluster settings \
             --request-capacity N",
            span_text(status.request_window_ms),
            status.request_capacity
        )
    })
}
