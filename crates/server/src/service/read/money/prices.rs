//! The list of prices.

use quorate_codec::view;
use quorate_ledger::money::{PriceKey, PriceStep, step_at};
use quorate_ledger::{LogTime, ResourceId, ScopeId, State};
use quorate_proto::v1;

use crate::service::call::page;
use crate::service::read::quota::usage;
use crate::service::{Caller, Failure, Service};

/// A step of the plain price of a key (0), or of one of its entries (from 1).
type Position = (PriceKey, usize, LogTime);

/// Where a page ended: "resource-scope-budget-time", without a scope for every tree, and with ".entry" after an entry.
fn token((key, entry, from): Position) -> String {
    let scope = key.scope.map(|scope| scope.0.to_string()).unwrap_or_default();
    let entry = if entry == 0 { String::new() } else { format!(".{entry}") };
    format!("{}-{scope}-{}-{from}{entry}", key.resource.0, key.budget.0)
}

fn parse_token(token: &str) -> Option<Position> {
    let (token, entry) = token.split_once('.').unwrap_or((token, "0"));
    let [resource, scope, budget, from] = token.split('-').collect::<Vec<_>>()[..] else { return None };
    let scope = if scope.is_empty() { None } else { Some(ScopeId(scope.parse().ok()?)) };
    let (resource, budget) = (ResourceId(resource.parse().ok()?), ResourceId(budget.parse().ok()?));
    Some((PriceKey { resource, scope, budget }, entry.parse().ok()?, from.parse().ok()?))
}

/// The steps after a position, each with whether it is current.
fn steps(
    state: &State,
    after: Option<Position>,
    now: LogTime,
) -> impl Iterator<Item = (Position, &PriceStep, bool)> {
    let all = state.prices_from(after.map(|(key, ..)| key)).flat_map(move |(key, plain)| {
        let entries = state.price_entries(key).iter().map(|entry| &entry.steps[..]);
        let listed = after.filter(|after| after.0 == key).map_or(0, |after| after.1);
        [plain].into_iter().chain(entries).enumerate().skip(listed).flat_map(move |(entry, steps)| {
            let current = step_at(steps, now);
            steps.iter().map(move |step| ((key, entry, step.from), step, current == Some(step)))
        })
    });
    all.filter(move |(position, ..)| Some(*position) > after)
}

fn encode(state: &State, (key, entry, _): Position, step: &PriceStep, is_current: bool) -> v1::Price {
    let mut price = view::price(state, key, step, is_current);
    if key.is_markup() {
        price.markup = price.amount.take().map_or("inherit".into(), |percent| percent + "%");
    } else if let Some(index) = entry.checked_sub(1) {
        let labels = &state.price_entries(key)[index].labels;
        price.labels = labels.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        price.required = labels.is_empty().then(|| price.amount.take().is_some());
    }
    price
}

impl Service {
    pub(in crate::service) async fn list_prices(
        &self,
        caller: &Caller,
        request: v1::ListPricesRequest,
    ) -> Result<v1::ListPricesResponse, Failure> {
        let size = page::size(request.page_size)?;
        let within = page::within(&request.scope)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(parse_token(token).ok_or_else(page::strange_token)?),
        };
        let (state, now) = self.view_and_time(caller, request.read).await?;
        if let Some(path) = &within {
            page::scope(&state, path)?;
        }
        let resource = usage::wanted(&state, &request.resource)?;
        let passes = |key: &PriceKey| {
            let set_at = key.scope.map(|scope| &state.scope(scope).path);
            resource.is_none_or(|id| id == key.resource)
                && !(key.is_markup() && caller.sight.confined().is_some())
                && set_at
                    .zip(within.as_ref())
                    .is_none_or(|(at, path)| at.is_within(path) || path.is_within(at))
        };
        let (prices, next_page_token) = page::take(
            steps(&state, after, now),
            size,
            |&(position, step, is_current)| {
                passes(&position.0).then(|| encode(&state, position, step, is_current))
            },
            |(position, ..)| token(*position),
        );
        Ok(v1::ListPricesResponse { prices, next_page_token, revision: state.revision() })
    }
}
