//! Before `LOTS`, a reversal knew only the totals of its scope.

use std::collections::BTreeMap;

use crate::money::{CostKey, Flow, Tariff};
use crate::{HoldLine, LogTime, Place, ResourceKind, Tree};

/// The cost of budget that is taken back, at the price of `time`.
pub(crate) fn refunded_costs(
    tariff: Tariff<'_>,
    used: impl Iterator<Item = (Place, i128)>,
    time: LogTime,
) -> Vec<(CostKey, i128)> {
    let is_budget = |resource| tariff.tree.resource(resource).kind == ResourceKind::Budget;
    let lines: Vec<_> = used.filter(|(place, units)| *units < 0 && is_budget(place.1)).collect();
    let (mut refundable, mut costs) = (BTreeMap::new(), Vec::new());
    for &((scope, resource), used) in &lines {
        let quantity = tariff.tree.zero(resource).clamped(-used);
        for Flow { priced, budget, units, .. } in tariff.flows(scope, resource, quantity, time) {
            let left = refundable.entry((scope, budget)).or_insert_with(|| {
                let direct = lines.iter().filter(|line| line.0 == (scope, budget));
                tariff.tree.own_spend(scope, budget) + direct.map(|line| line.1).sum::<i128>()
            });
            let units = units.min(*left).max(0);
            *left -= units;
            costs.push((CostKey { scope, priced, budget }, units));
        }
    }
    costs
}

/// The committed units that a resize takes back.
pub(crate) fn corrected(tree: &Tree, line: &HoldLine, units: i128) -> i128 {
    units.min(tree.own_spend(line.scope, line.resource))
}
