//! What cluster version 17 changes about the prices of one ledger.

use std::collections::BTreeSet;

use super::upgrade::{UpgradeChange, listed};
use crate::money::{COST, CreditKind, PriceKey, step_at};
use crate::{ResourceKind, State};

pub(super) fn changes(state: &State) -> impl Iterator<Item = UpgradeChange> {
    [unlisted_labels(state), ignored_costs(state), unpriced_packs(state)].into_iter().flatten()
}

fn unlisted_labels(state: &State) -> Option<UpgradeChange> {
    let now = state.time();
    let is_free = |&key: &PriceKey| {
        let above = key.scope.into_iter().flat_map(|scope| state.path_up(scope)).map(|above| Some(above.id));
        let mut keys = above.chain([None]).map(|scope| PriceKey { scope, ..key });
        let has_fallback =
            |key| step_at(state.price_steps(key, None), now).is_some_and(|it| it.amount.is_some());
        state.money.price_list(key).is_some_and(|list| list.prices_by_label(now))
            && !keys.any(|key| has_fallback(key) || state.declares_required(key, now).is_some())
    };
    let names = state.money.prices().keys().copied().filter(is_free).map(|key| {
        let place = key.scope.map_or("every tree", |scope| state.scope(scope).path.as_str());
        format!("{} in {place}", state.resource(key.resource).name)
    });
    let text = format!(
        "{}. A request that matches no price by label, as for an unlisted model, will pay its reported cost or be \
         refused. To keep such requests free, set a price of 0 without labels.",
        listed(names)?
    );
    Some(UpgradeChange { subject: "prices", text })
}

/// The ledger does not record a cost that it ignored, so this names each tree in which one may have been sent.
fn ignored_costs(state: &State) -> Option<UpgradeChange> {
    let now = state.time();
    let trees = state.trees().filter(|root| {
        let mut spent = root.accounts().iter().filter(|it| !it.used.is_zero()).map(|it| it.resource);
        !state.has_markup(root.id, now)
            && spent.any(|resource| {
                state.resource(resource).kind == ResourceKind::Budget
                    && !state.is_cost(resource)
                    && !state.is_ever_priced((root.id, resource), now)
            })
    });
    let text = format!(
        "unpriced budgets in {}. A request that reports its cost will pay that cost if one of its lines has no price. \
         To keep a resource free, set its price to 0.",
        listed(trees.map(|root| root.path.to_string()))?
    );
    Some(UpgradeChange { subject: "prices", text })
}

fn unpriced_packs(state: &State) -> Option<UpgradeChange> {
    let now = state.time();
    let places = state.money.wallets().filter(|&place @ (scope, resource)| {
        state.resource(resource).name.as_str() != COST
            && state.open_credits(place).any(|credit| credit.terms.kind == CreditKind::Payment)
            && state.has_markup(scope, now)
    });
    let customers: BTreeSet<_> = places.map(|(scope, _)| state.scope(scope).path.to_string()).collect();
    let text = format!(
        "{}. Under a markup, a call that draws a pack will be refused unless each of its lines has a price. Check \
         the prices of these scopes.",
        listed(customers.into_iter())?
    );
    Some(UpgradeChange { subject: "packs", text })
}
