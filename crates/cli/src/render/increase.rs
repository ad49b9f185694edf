//! Requests for more quota in words.

use quorate_client::v1;
use quorate_describe::utc;
use rust_decimal::Decimal;

use super::output::one_line;

pub(crate) fn state_text(state: v1::IncreaseState) -> String {
    state.as_str_name().trim_start_matches("INCREASE_STATE_").to_ascii_lowercase()
}

fn limit_text(amount: &str, until_ms: Option<u64>) -> String {
    until_ms.map_or_else(|| format!("{amount} with no end"), |ms| format!("{amount} until {}", utc(ms)))
}

pub(crate) fn raise_text(raise: &v1::Raise) -> String {
    limit_text(&raise.amount, raise.until_ms)
}

/// A raise below the hard limit lifts only the soft limit.
pub(crate) fn raise_label(raise: &v1::Raise, limit: Option<&str>) -> &'static str {
    let number = |text: &str| text.parse::<Decimal>().ok();
    if number(&raise.amount) < limit.and_then(number) { "soft limit raised to" } else { "raised to" }
}

/// As approved, or else as asked for.
pub(crate) fn terms_text(increase: &v1::Increase) -> String {
    match &increase.approved {
        Some(raise) => target_text(increase, &raise.amount, raise.until_ms),
        None => target_text(increase, &increase.amount, increase.until_ms),
    }
}

/// An amount of the limit, cap or guarantee that a request is about.
pub(crate) fn target_text(increase: &v1::Increase, amount: &str, until_ms: Option<u64>) -> String {
    match increase.guarantee {
        true => format!("a guarantee of {amount}"),
        false if increase.soft => format!("a soft limit of {}", limit_text(amount, until_ms)),
        false => limit_text(&amount_text(amount, &increase.window, &increase.selector), until_ms),
    }
}

/// As `increase ask` takes it.
pub(crate) fn amount_text(amount: &str, window: &str, selector: &str) -> String {
    match (window, selector) {
        ("", _) => amount.to_owned(),
        (_, "") => format!("{amount}/{window}"),
        _ => format!("{amount}/{window},{selector}"),
    }
}

pub(crate) fn event_text(increase: &v1::Increase) -> String {
    let (id, state) = (increase.increase_id, state_text(increase.state()));
    format!("increase {id} to {}, {state}: {}", terms_text(increase), last_reason(increase))
}

pub(crate) fn last_reason(it: &v1::Increase) -> String {
    one_line(if it.outcome.is_empty() { &it.reason } else { &it.outcome })
}
