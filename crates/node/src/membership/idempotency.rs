//! What the status of a node says about request ids and idempotency keys.

use quorate_describe::span_text;
use quorate_ledger::State;
use quorate_ledger::retry::WINDOW_MS;
use quorate_ledger::value::Setting;
use quorate_proto::v1;

/// A table counts as nearly full from so many percent on.
const NEARLY_FULL: u64 = 90;

/// The first cluster version with settings and keys.
const SETTINGS_SINCE: u32 = 13;

pub(super) fn status(state: &State, clock_ms: u64) -> v1::IdempotencyStatus {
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
    status.warnings.extend(short_window(&status, has_settings));
    status.warnings.extend(few_keys_left(&status));
    status
}

fn is_nearly_full(used: u64, capacity: u64) -> bool {
    capacity > 0 && used * 100 >= capacity * NEARLY_FULL
}

/// Only of a full table: a wrong clock shortens the window too, and has a warning of its own.
fn short_window(status: &v1::IdempotencyStatus, has_settings: bool) -> Option<String> {
    let is_short = status.request_window_ms < WINDOW_MS;
    (is_short && is_nearly_full(status.request_table_used, status.request_capacity)).then(|| {
        let upgrade = if has_settings { "" } else { "quorate cluster upgrade, then " };
        format!(
            "request ids are remembered for only {}, not an hour, because their table is full (capacity {}); a later \
             retry is refused as expired. Use --key, or raise the capacity: {upgrade}quorate cluster settings \
             --request-capacity N",
            span_text(status.request_window_ms),
            status.request_capacity
        )
    })
}

fn few_keys_left(status: &v1::IdempotencyStatus) -> Option<String> {
    is_nearly_full(status.key_table_used, status.key_capacity).then(|| {
        format!(
            "the table of idempotency keys is {}% full; when it is full, commands that take under a new key are \
             refused. Raise the capacity: quorate cluster settings --key-capacity N, or shorten --key-window",
            status.key_table_used * 100 / status.key_capacity
        )
    })
}
