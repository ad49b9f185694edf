//! The list of prices.

use quorate_codec::view;
use quorate_ledger::price::{PriceKey, step_at};
use quorate_ledger::{LogTime, ResourceId, ScopeId};
use quorate_proto::v1;

use super::{Caller, Failure, Service, page, usage};

/// Where a page ended: "resource-scope-budget-time", without a scope for every tree.
fn token(key: PriceKey, from: LogTime) -> String {
    let scope = key.scope.map(|scope| scope.0.to_string()).unwrap_or_default();
    format!("{}-{scope}-{}-{from}", key.resource.0, key.budget.0)
}

fn parse_token(token: &str) -> Option<(PriceKey, LogTime)> {
    let [resource, scope, budget, from] = token.split('-').collect::<Vec<_>>()[..] else { return None };
    let scope = if scope.is_empty() { None } else { Some(ScopeId(scope.parse().ok()?)) };
    let (resource, budget) = (ResourceId(resource.parse().ok()?), ResourceId(budget.parse().ok()?));
    Some((PriceKey { resource, scope, budget }, from.parse().ok()?))
}

impl Service {
    pub(super) async fn list_prices(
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
                && set_at
                    .zip(within.as_ref())
                    .is_none_or(|(at, path)| at.is_within(path) || path.is_within(at))
        };
        let steps = state.prices_from(after.map(|(key, _)| key)).flat_map(|(key, steps)| {
            let current = step_at(steps, now);
            steps.iter().map(move |step| (key, step, current == Some(step)))
        });
        let (prices, next_page_token) = page::take(
            steps.filter(|(key, step, _)| Some((*key, step.from)) > after),
            size,
            |(key, step, is_current)| passes(key).then(|| view::price(&state, *key, step, *is_current)),
            |(key, step, _)| token(*key, step.from),
        );
        Ok(v1::ListPricesResponse { prices, next_page_token, revision: state.revision() })
    }
}
