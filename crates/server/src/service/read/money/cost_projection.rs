//! The cost of the current period, so far and by its end.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use quorate_codec::number;
use quorate_engine::projection::ProjectionError;
use quorate_engine::projection::costs::Report;
use quorate_ledger::money::{COST, HOUR};
use quorate_ledger::value::Sum;
use quorate_ledger::value::{Calendar, Every, Window};
use quorate_ledger::{Amount, LogTime, Path, ResourceId, Scope, ScopeId, State};
use quorate_proto::v1;
use quorate_store::Read;
use rust_decimal::Decimal;

use crate::service::Failure;
use crate::service::call::page;

/// The cost of the live holds of one priced resource.
#[derive(Default)]
struct RunRate {
    /// In units.
    hourly: i128,
    /// In units × milliseconds: since their last charge, and from now until they or the period end.
    uncharged: i128,
    ahead: i128,
}

fn run_rates(state: &State, scope: &Scope, cost: ResourceId, rest: Window) -> BTreeMap<ResourceId, RunRate> {
    let mut rates: BTreeMap<ResourceId, RunRate> = BTreeMap::new();
    for (hold, billing) in state.billed_holds(scope.id) {
        let end = hold.expires_at.map_or(LogTime::MAX, NonZeroU64::get);
        let lines = billing.lines.iter().filter(|line| line.key.budget == cost && !line.hourly.is_zero());
        for line in lines.filter(|line| state.scope(line.key.scope).path.is_within(&scope.path)) {
            let hourly = line.hourly.units();
            let accrual = |from, to: LogTime| hourly.saturating_mul(to.min(end).saturating_sub(from).into());
            let uncharged = accrual(billing.since, rest.start).saturating_add(line.remainder.into());
            let rate = rates.entry(line.key.priced).or_default();
            rate.hourly += if rest.start < end { hourly } else { 0 };
            rate.uncharged = rate.uncharged.saturating_add(uncharged);
            rate.ahead = rate.ahead.saturating_add(accrual(rest.start, rest.end));
        }
    }
    rates
}

/// The period that a scope's cost is projected over, copied out of the state.
pub(in crate::service) struct CostPeriod {
    pub(super) scope: ScopeId,
    window: Window,
    now: LogTime,
    /// Of the scope's own quota.
    limit: Option<Amount>,
    /// The use of that quota, if the period is its own: a reset or a move changes it without a charge.
    used: Option<Amount>,
    rates: BTreeMap<ResourceId, RunRate>,
    decimals: u32,
    /// The credit balance and the debt of that quota.
    credits: Option<[Amount; 2]>,
}

impl CostPeriod {
    /// The period of the nearest quota with a wanted one, or else the month in UTC.
    pub(in crate::service) fn of(
        state: &State,
        path: &Path,
        now: LogTime,
        is_wanted: fn(Every) -> bool,
    ) -> Result<Self, Failure> {
        let (scope, cost) = (page::scope(state, path)?, page::resource(state, COST)?);
        let now = now.max(state.time());
        let period = |level: &Scope| {
            level
                .quota(cost)
                .filter(|quota| quota.policy.timing().period.is_some_and(is_wanted))?
                .period_at(now)
        };
        let window = match state.path_up(scope.id).find_map(period) {
            Some(period) => Window { start: period.start, end: period.end },
            None => Calendar::new(Every::Month, None, None).period_at(now),
        };
        let credits =
            scope.quota(cost).and_then(|quota| quota.credits_at(now)).filter(|meter| meter.is_funded);
        let amount = |units| Amount::zero(state.resource(cost).decimals).total(units);
        // The limit of a prepaid account sums all its top-ups, and says nothing of one period.
        let limited = scope.account(cost).filter(|_| credits.is_none() || period(scope).is_some());
        Ok(Self {
            scope: scope.id,
            credits: credits.map(|meter| [meter.balance, meter.debt + meter.arrears].map(amount)),
            window,
            now,
            limit: limited.and_then(|account| state.standing(scope.id, account, now).limit),
            used: period(scope).map(|period| period.used),
            rates: run_rates(state, scope, cost, Window { start: now, ..window }),
            decimals: state.resource(cost).decimals.into(),
        })
    }

    pub(in crate::service) fn project(
        &self,
        store: &dyn Read,
    ) -> Result<v1::CostProjection, ProjectionError> {
        let charges = match self.used {
            Some(_) if self.rates.is_empty() => BTreeMap::new(),
            _ => Report::new(store, self.scope).cost_by_resource(self.window.start..LogTime::MAX)?,
        };
        Ok(self.projection(&charges))
    }

    fn projection(&self, charges: &BTreeMap<Option<ResourceId>, Sum>) -> v1::CostProjection {
        let Window { start, end } = self.window;
        let money = |units| Decimal::try_from_i128_with_scale(units, self.decimals).unwrap_or(Decimal::MAX);
        let total = |part: fn(&RunRate) -> i128| self.rates.values().map(part).fold(0, i128::saturating_add);
        let uncharged = money(total(|rate| rate.uncharged) / HOUR);
        let mut spent = self.used.map_or_else(|| charges.values().copied().sum(), Sum::from);
        spent += uncharged;

        let elapsed = self.now.saturating_sub(start).max(1);
        let rest = Decimal::from((end - start).saturating_sub(elapsed)) / Decimal::from(elapsed);
        let at_pace = |spent: Sum| spent.approximate().saturating_mul(rest);
        // Live holds are part of the pace of their resource, so only their excess over it is added.
        let excess = self.rates.iter().map(|(priced, rate)| {
            let mut spent = charges.get(&Some(*priced)).copied().unwrap_or_default();
            spent += money(rate.uncharged / HOUR);
            money(rate.ahead / HOUR).saturating_sub(at_pace(spent)).max(Decimal::ZERO)
        });
        // After a reset, `spent` has less than the charges.
        let ahead =
            excess.fold(at_pace(spent), Decimal::saturating_add).max(money(total(|rate| rate.ahead) / HOUR));
        v1::CostProjection {
            start_ms: start,
            end_ms: end,
            spent: spent.to_string(),
            projected: number::write(spent.approximate().saturating_add(ahead).round_dp(self.decimals)),
            limit: self.limit.map(|limit| limit.to_string()),
            credit_balance: self.credits.map(|[balance, _]| balance.to_string()),
            debt: self.credits.map(|[_, debt]| debt.to_string()),
            uncharged: number::write(uncharged),
            hourly_cost: number::write(money(total(|rate| rate.hourly))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After a spend of 10 on resource 0, with holds that will cost so many cents of one resource.
    fn projected(now: LogTime, priced: u32, cents: i128) -> String {
        let rates = [(ResourceId(priced), RunRate { ahead: cents * HOUR, ..RunRate::default() })].into();
        let window = Window { start: 1_000, end: 4_000 };
        let period = CostPeriod {
            scope: ScopeId(0),
            window,
            now,
            limit: None,
            used: None,
            credits: None,
            rates,
            decimals: 2,
        };
        period.projection(&[(Some(ResourceId(0)), Decimal::TEN.into())].into()).projected
    }

    #[test]
    fn a_projection_keeps_the_pace_to_the_end_of_the_period() {
        assert_eq!([1_000, 1_900, 2_000].map(|now| projected(now, 0, 0)), ["30000", "33.33", "30"]);
    }

    #[test]
    fn live_holds_are_not_counted_on_top_of_their_own_pace() {
        assert_eq!(
            [projected(2_000, 0, 500), projected(2_000, 0, 2_700), projected(2_000, 1, 500)],
            ["30", "37", "35"]
        );
    }
}
