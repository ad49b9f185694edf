//! Advice on quotas, from the projections. The state is locked only to copy figures out of it.
//!
//! | file | subject |
//! |---|---|
//! | `survey`, `history`, `denials` | the quotas of a call; their hourly values; what they denied |
//! | `forecast`, `patterns` | forecasts and exhaustion; anomalies and trends |
//! | `recommend` | recommendations, and what their kinds share |
//! | `limits`, `tiers`, `holds` | each kind |
//! | `trial` | their plans against the recorded requests |
//! | `analytics` | all but forecasts, in one pass |
//!
//! Usage is kept by the number of a scope, so a reused path has none of its predecessor's.

mod analytics;
mod denials;
mod forecast;
mod history;
mod holds;
mod limits;
mod patterns;
mod recommend;
mod survey;
mod tiers;
mod trial;

use prost::Message;
use quorate_insight::series::DAY_MS;
use rust_decimal::Decimal;
use rust_decimal::prelude::ToPrimitive as _;

use crate::service::call::size;

const MONTH_MS: u64 = 30 * DAY_MS;

/// Most anomalies, and most recommendations, of one answer.
const MOST_FINDINGS: usize = 1_000;

/// An answer has up to five lists.
const LIST_BYTES: usize = size::MAX_LIST_BYTES / 6;

fn float(number: Decimal) -> f64 {
    number.to_f64().expect("every decimal is within the range of floats")
}

/// Cuts a list to what an answer holds, and says so.
fn bounded<T: Message>(mut items: Vec<T>, most: usize, what: &str, warnings: &mut Vec<String>) -> Vec<T> {
    let shown = size::fitting(&items, LIST_BYTES).min(most);
    if shown < items.len() {
        warnings.push(format!("only the first {shown} {what} are shown; ask for a smaller subtree"));
        items.truncate(shown);
    }
    items
}
