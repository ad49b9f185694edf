//! A prepaid customer's limit of 0 stands for its balance, so cost that the balance will never pay needs no room in it.

use super::Step;
use super::charge::Charge;
use crate::decide::Context;
use crate::money::{Costing, Credit, CreditKind, Phase};
use crate::{ResourceId, rules};

/// Whether the part of a charge that exceeds a prepaid balance is paid by packs, or is the past use of a moved scope.
pub(super) fn is_paid_elsewhere(
    cx: Context<'_>,
    step: &Step<'_>,
    costing: Option<&Costing>,
    charge: &Charge<'_>,
) -> bool {
    let (state, place @ (customer, cost)) = (cx.state, (charge.scope.id, charge.resource));
    if !(state.has(rules::PREPAID_ROOM)
        && state.is_cost(cost)
        && state.is_customer(customer)
        && state.has_zero_limit(place))
    {
        return false;
    }
    if step.moved.is_some() {
        let position = state.position(place, cx.now);
        return charge.change.held <= (position.meter.balance - position.held).max(0);
    }
    let Some(Costing { charges, billing, .. }) = costing else { return false };
    let held = billing.iter().flat_map(|it| &it.lines).map(|it| it.key);
    let mut keys = charges.iter().map(|it| it.key).chain(held);
    let is_in_packs = |units: ResourceId| {
        let own = step.charges.iter().find(|it| (it.scope.id, it.resource) == (customer, units));
        let is_pack = |it: &&Credit| it.terms.kind == CreditKind::Payment && it.phase == Phase::Active;
        let packs: i128 = state.open_credits((customer, units)).filter(is_pack).map(Credit::unspent).sum();
        let position = state.position((customer, units), cx.now);
        packs > 0
            && position.overage() >= 0
            && position.held + own.map_or(0, |it| it.change.growth()) <= packs
    };
    step.changes.iter().all(|line| line.1 != cost || line.2.growth() <= 0)
        && keys.all(|key| !state.is_below((key.scope, key.budget), place) || is_in_packs(key.priced))
}
