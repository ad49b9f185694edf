//! Requests for more quota in words.

use quorate_client::v1;
use quorate_describe::utc;

use super::output::one_line;

pub(crate) fn state_text(state: v1::IncreaseState) -> String {
    state.as_str_name().trim_start_matches("INCREASE_STATE_").to_ascii_lowercase()
}

pub(crate) fn limit_text(amount: &str, until_ms: Option<u64>) -> String {
    until_ms.map_or_else(|| format!("{amount} with no end"), |ms| format!("{amount} until {}", utc(ms)))
}

pub(crate) fn raise_text(raise: &v1::Raise) -> String {
    limit_text(&raise.amount, raise.until_ms)
}

/// As approved, or else as asked for.
pub(crate) fn terms_text(increase: &v1::Increase) -> String {
    increase.approved.as_ref().map_or_else(|| limit_text(&increase.amount, increase.until_ms), raise_text)
}

pub(crate) fn event_text(increase: &v1::Increase) -> String {
    let (id, state) = (increase.increase_id, state_text(increase.state()));
    format!("increase {id} to {}, {state}: {}", terms_text(increase), last_reason(increase))
}

pub(crate) fn last_reason(it: &v1::Increase) -> String {
    one_line(if it.outcome.is_empty() { &it.reason } else { &it.outcome })
}
