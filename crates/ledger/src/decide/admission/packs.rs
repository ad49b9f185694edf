//! Packs of units are paid for, so their cost needs no prepaid balance of `cost_usd`.
//!
//! For example, a prepaid customer has no balance, and a pack of 100 calls that cost $2 each. A spend of 60 calls
//! asks its limit for nothing. A spend of 101 calls would ask for the $2 that the pack does not pay.

use std::collections::BTreeMap;

use super::Step;
use super::charge::Admission;
use crate::decide::Context;
use crate::money::{COST, Credit, CreditKind, Phase};
use crate::{Amount, Place, Quota, ResourceKind, ScopeId, rules};

/// Notes on each charge of `cost_usd` how much of it packs pay.
#[inline]
pub(super) fn deduct(cx: Context<'_>, step: &mut Step<'_>, admission: Admission) {
    let state = cx.state;
    if state.money.wallets().len() == 0 || !state.has(rules::USABLE_PACKS) || step.is_unpriced(state) {
        return;
    }
    let Some(cost) = state.tree.last_resource(COST) else { return };
    // Actual use has two changes for a line: the estimate that it returns, and its spend.
    let mut growths = BTreeMap::<Place, i128>::new();
    for &(scope, resource, change) in step.changes {
        if resource != cost && state.resource(resource).kind == ResourceKind::Budget {
            *growths.entry((scope, resource)).or_default() += change.growth();
        }
    }
    let (labels, priced_at) = (step.labels(), step.used_at.unwrap_or(cx.now));
    let tariff = state.tariff_for(&labels);
    let mut earlier_lines = BTreeMap::<Place, i128>::new();
    let mut paid = BTreeMap::<ScopeId, i128>::new();
    for ((scope, resource), growth) in growths.into_iter().filter(|(_, growth)| *growth > 0) {
        let Some((customer, _)) = state.money.customer_of(&state.tree, scope) else { continue };
        // Each unit draws one pack, so the packs of several levels do not add up.
        let mut units = 0;
        for above in state.path_up(scope).take_while(|above| state.is_within(above.id, customer)) {
            let earlier = earlier_lines.entry((above.id, resource)).or_default();
            units = units.max(units_from_packs(cx, (above.id, resource), *earlier, growth, admission));
            *earlier += growth;
            if units > 0
                && let Some(price) = tariff.price(scope, resource, cost, priced_at)
            {
                *paid.entry(above.id).or_default() += tariff.cost_of(resource, units, price, cost);
            }
        }
    }
    // A limit above 0 bounds all use, whoever pays. Carried overage would turn the cost of the pack into debt.
    let is_prepaid = |quota: &Quota| {
        quota.policy.effective().is_some_and(Amount::is_zero) && !quota.policy.timing().carry_overage
    };
    for charge in
        step.charges.iter_mut().filter(|it| it.resource == cost && it.quota().is_some_and(is_prepaid))
    {
        charge.paid_by_packs = paid.get(&charge.scope.id).copied().unwrap_or(0);
    }
}

/// How many of `growth` further units the packs of one quota pay. The allowance, live holds and `earlier` units of
/// the same request come first.
fn units_from_packs(
    cx: Context<'_>,
    place: Place,
    earlier: i128,
    growth: i128,
    admission: Admission,
) -> i128 {
    let credits = || cx.state.open_credits(place);
    // An allotment may be drawn first, and its use is billed.
    if credits().any(|credit| credit.terms.kind != CreditKind::Payment)
        || cx.state.quota_at(place).is_none_or(|quota| admission.metering.predates_period(quota))
    {
        return 0;
    }
    let balance: i128 = credits().filter(|credit| credit.phase == Phase::Active).map(Credit::unspent).sum();
    let position = cx.state.position(place, cx.now);
    let start = position.overage().min(0) + position.held + earlier;
    ((start + growth).min(balance) - start.max(0)).max(0)
}
