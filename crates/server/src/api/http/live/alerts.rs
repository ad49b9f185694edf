//! Cost alerts.

use quorate_ledger::money::COST;
use quorate_proto::rest::v1::LiveData;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use rust_decimal::Decimal;

use super::messages::about;
use crate::service::{Service, percent};

/// In percent of the limit, ascending.
const THRESHOLDS: [u32; 2] = [80, 100];

/// The alert that an event raises for one of its counters.
pub(super) fn of(service: &Service, event: &v1::Event, touched: &v1::Touched) -> Option<LiveData> {
    let threshold = match &event.body {
        Some(Body::BudgetExhausted(dry))
            if (dry.scope_id, dry.resource_id) == (touched.scope_id, touched.resource_id) =>
        {
            100
        }
        _ if touched.resource == COST => crossed(service, touched)?,
        _ => return None,
    };
    let data = about(event, [&touched.scope, &touched.resource], [&touched.used, &touched.held]);
    Some(LiveData { threshold: Some(threshold), ..data })
}

/// The highest threshold that what is used and held has reached by this change.
fn crossed(service: &Service, touched: &v1::Touched) -> Option<u32> {
    let number = |text: &str| text.parse::<Decimal>().unwrap_or_default();
    let change = number(&touched.used_change).saturating_add(number(&touched.held_change));
    if change <= Decimal::ZERO {
        return None;
    }
    let context = service.quota_context(&touched.scope, &touched.resource);
    let limit = context.limit? - context.paid_before;
    let after = number(&touched.used)
        .saturating_sub(context.spent_before + context.paid_before)
        .saturating_add(number(&touched.held));
    let has_reached =
        |taken, threshold: u32| percent(taken, limit).is_some_and(|share| share >= f64::from(threshold));
    let before = after.saturating_sub(change);
    THRESHOLDS
        .into_iter()
        .rfind(|threshold| has_reached(after, *threshold) && !has_reached(before, *threshold))
}
