//! How far a limit could move, and what an amount is worth: for advice, which changes nothing.

use rust_decimal::Decimal;

use super::place::Limits;
use crate::money::COST;
use crate::pool::View;
use crate::tree::ChildPolicy;
use crate::value::number_of;
use crate::{Amount, LogTime, ResourceId, Scope, ScopeId, State};

impl State {
    /// The least effective limit that the limits below allow. With bookings it is the present one.
    pub fn leeway_down(&self, scope: &Scope, resource: ResourceId) -> Decimal {
        let mut units = Limits { state: self, resource, replaced: &[] }.least_for_below(scope);
        if self.is_shared((scope.id, resource)) {
            units = units
                .max(self.sharing_at((scope.id, resource)).guaranteed())
                .max(self.load_at((scope.id, resource), View::Firm));
        }
        if self.bookings.is_booked((scope.id, resource)) {
            let limit = scope.quota(resource).and_then(|quota| quota.policy.effective());
            units = units.max(limit.map_or(i128::MAX, Amount::units));
        }
        number_of(units, self.resource(resource).decimals).unwrap_or(Decimal::MAX)
    }

    /// The greatest effective limit that the nesting rule allows, with the scope that bounds it.
    pub fn leeway_up(&self, scope: ScopeId, resource: ResourceId) -> Option<(&Scope, Decimal)> {
        let (above, limit) = self.path_up(scope).skip(1).find_map(|above| {
            Some((above, above.quota(resource).and_then(|it| it.nested_limit(&it.policy))?))
        })?;
        let period = self.period_length(above.id, resource);
        if !self.compares(period, self.period_length(scope, resource)) {
            return None;
        }
        let others = match self.rules(scope).child_policy {
            ChildPolicy::Unchecked => return None,
            ChildPolicy::EachWithinParent => 0,
            ChildPolicy::SumWithinParent => {
                self.share(&self.tree.promised_below(above.id, resource), period)
                    - self.share(&self.promise(scope, resource), period)
            }
        };
        Some((above, limit.clamped(limit.units() - others).number()))
    }

    /// In `cost_usd`; of capacity, for an hour. `None` without a price.
    pub fn worth(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        amount: Amount,
        now: LogTime,
    ) -> Option<Decimal> {
        let is_cost = |id: ResourceId| self.resource(id).name.as_str() == COST;
        if is_cost(resource) {
            return Some(amount.number());
        }
        let costs =
            self.tariff().flows(scope, resource, amount, now).into_iter().filter(|flow| is_cost(flow.budget));
        costs
            .filter_map(|flow| number_of(flow.units, self.resource(flow.budget).decimals))
            .reduce(Decimal::saturating_add)
    }
}
