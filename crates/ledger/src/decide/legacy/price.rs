//! Reported cost and required prices before cluster version 17.

use quorate_base::reason;
use rust_decimal::Decimal;

use crate::decide::Context;
use crate::decide::lines::Found;
use crate::decide::reported::{Call, draws_pack};
use crate::outcome::precondition_failed;
use crate::{Labels, Place, Rejection, rules};

/// Before `REPORTED_COST_BY_DEFAULT`, a reported cost was ignored without a markup.
pub(in crate::decide) fn markup_of_call(
    Context { state, now, .. }: Context<'_>,
    call: Call<'_>,
) -> Option<Decimal> {
    let Call { lines, labels, place, hold, time, .. } = call;
    let held = hold.and_then(|id| state.money.markups().get(&id)).copied();
    let markup = state.money.markup_at(&state.tree, place, time).or(held)?;
    let has_list_price = |line: &Found<'_>| {
        state.tariff_for(labels).price(line.scope.id, line.resource, place.1, time).is_some()
    };
    let pays_list_prices = state.has(rules::PACKS_BEFORE_MARKUPS)
        && lines.iter().any(|line| draws_pack(state, line, now))
        && lines.iter().all(has_list_price)
        && held.is_none();
    (!pays_list_prices).then_some(markup)
}

/// Before `UNLISTED_LABELS_REFUSED`, the rejection did not say how to set the price.
pub(crate) fn price_required(cx: Context<'_>, unpriced: &[Place], labels: &Labels) -> Rejection {
    let violation = |&(scope, resource): &Place| {
        let (name, path) = (&cx.state.resource(resource).name, &cx.state.scope(scope).path);
        let request = if labels.is_empty() { "a request without labels".to_owned() } else { labels.text() };
        let or_cost = if cx.state.has_markup(scope, cx.now) { "give --cost, or " } else { "" };
        format!(
            "{name} requires a price, and has none at {path} for {request}; {or_cost}see: quorate price list {name}"
        )
    };
    precondition_failed(reason::PRICE_REQUIRED, unpriced.iter().map(violation).collect())
}
