//! Prices: what a unit of a resource adds to a budget, by scope and by time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use ethnum::I256;
use rust_decimal::Decimal;
use smallvec::SmallVec;

use super::{ChargeLine, CostKey, Money};
use crate::value::{MAX_UNITS, Sum, Width, set_entry};
use crate::{Amount, Labels, LogTime, ResourceId, ResourceKind, ScopeId, Tree};

/// The budget that prices charge unless they name another.
pub const COST: &str = "cost_usd";

/// How many prices of one key are kept, scheduled ones included.
pub const MAX_STEPS: usize = 256;

/// A product is cut to this many units, which no event can charge.
const UNCOUNTABLE: i128 = MAX_UNITS + 1;

/// What is priced, where, and in which budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PriceKey {
    /// Per unit of a budget, or per unit and hour of a capacity.
    pub resource: ResourceId,
    /// At and below this scope; in every tree when absent.
    pub scope: Option<ScopeId>,
    /// What is charged.
    pub budget: ResourceId,
}

/// A price from a time on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PriceStep {
    /// From when.
    pub from: LogTime,
    /// Per unit; `None` inherits.
    pub amount: Option<Decimal>,
}

/// What an amount of a priced resource adds to a budget: once, or per hour.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flow {
    pub(crate) priced: ResourceId,
    pub(crate) budget: ResourceId,
    pub(crate) units: i128,
    pub(crate) price: Decimal,
}

/// The step that holds at a time.
pub fn step_at(steps: &[PriceStep], time: LogTime) -> Option<&PriceStep> {
    steps[..steps.partition_point(|step| step.from <= time)].last()
}

/// Whether no price holds or is scheduled.
pub(crate) fn have_ended(steps: &[PriceStep], now: LogTime) -> bool {
    let current = steps.partition_point(|step| step.from <= now).saturating_sub(1);
    steps[current..].iter().all(|step| step.amount.is_none())
}

/// The steps with one more, which replaces one of the same time.
pub(crate) fn with_step(steps: &[PriceStep], new: PriceStep) -> Vec<PriceStep> {
    let mut steps: Vec<PriceStep> = steps.iter().copied().filter(|step| step.from != new.from).collect();
    steps.insert(steps.partition_point(|step| step.from < new.from), new);
    steps.split_off(steps.len().saturating_sub(MAX_STEPS))
}

/// amount × price in units of the budget, rounded up.
fn product(units: i128, scale: u8, price: Decimal, decimals: u8, width: Width) -> i128 {
    // A price per million can have more decimals than its budget.
    let finer = price.scale().saturating_sub(decimals.into());
    let price =
        price.mantissa().saturating_mul(10i128.pow(u32::from(decimals).saturating_sub(price.scale())));
    let one = 10i128.saturating_pow(u32::from(scale) + finer);
    if width == Width::Narrow && (units % one).checked_mul(price).is_none() {
        return UNCOUNTABLE;
    }
    // Two factors of 128 bits cannot wrap, and a checked product is far slower.
    ((I256::new(units).wrapping_mul(price.into()) + one - 1) / one).min(UNCOUNTABLE.into()).as_i128()
}

/// The prices of a state, as they are or as a command would make them.
#[derive(Clone, Copy)]
pub(crate) struct Tariff<'a> {
    pub(crate) tree: &'a Tree,
    pub(crate) money: &'a Money,
    pub(crate) width: Width,
    /// A price with other steps.
    pub(crate) set: Option<(PriceKey, &'a [PriceStep])>,
    /// A scope with another parent.
    pub(crate) moved: Option<(ScopeId, ScopeId)>,
    pub(crate) labels: Option<&'a Labels>,
}

impl Tariff<'_> {
    /// A scope and its ancestors.
    pub(crate) fn path_up(&self, scope: ScopeId) -> impl Iterator<Item = ScopeId> {
        std::iter::successors(Some(scope), |scope| match self.moved {
            Some((moved, parent)) if moved == *scope => Some(parent),
            _ => self.tree.find_scope(*scope)?.parent,
        })
    }

    /// The prices of a resource that bear on a scope: the nearest first, then those with the most labels.
    fn prices_on(&self, scope: ScopeId, resource: ResourceId) -> SmallVec<(ResourceId, &[PriceStep]), 4> {
        let mut found = SmallVec::new();
        for scope in self.path_up(scope).map(Some).chain([None]) {
            let is_here = |key: &PriceKey| (key.resource, key.scope) == (resource, scope);
            let set = self.set.filter(|(key, _)| is_here(key));
            let stored = self.money.prices.range(PriceKey { resource, scope, budget: ResourceId(0) }..);
            let mut add = |key: PriceKey, steps| {
                if let Some(labels) = self.labels
                    && let Some(list) = self.money.price_lists.get(&key)
                {
                    list.matching(labels).for_each(|steps| found.push((key.budget, steps)));
                }
                found.push((key.budget, steps));
            };
            for (key, steps) in stored.take_while(|(key, _)| is_here(key)) {
                if set.is_none_or(|(set, _)| set != *key) {
                    add(*key, &steps[..]);
                }
            }
            set.into_iter().for_each(|(key, steps)| add(key, steps));
        }
        found
    }

    /// The nearest price at a time.
    pub(crate) fn price(
        &self,
        scope: ScopeId,
        priced: ResourceId,
        budget: ResourceId,
        time: LogTime,
    ) -> Option<Decimal> {
        self.prices_on(scope, priced)
            .into_iter()
            .filter(|(into, _)| *into == budget)
            .find_map(|(_, steps)| step_at(steps, time)?.amount)
    }

    /// What an amount costs at a scope: directly, and through the budgets that it accrues.
    pub(crate) fn flows(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        amount: Amount,
        time: LogTime,
    ) -> Vec<Flow> {
        let mut flows = self.direct_flows(scope, resource, amount.units(), time);
        if self.tree.resource(resource).kind == ResourceKind::Capacity {
            let onward =
                flows.iter().flat_map(|flow| self.direct_flows(scope, flow.budget, flow.units, time));
            flows.extend(onward.collect::<Vec<_>>());
        }
        flows
    }

    fn direct_flows(&self, scope: ScopeId, priced: ResourceId, units: i128, time: LogTime) -> Vec<Flow> {
        let mut flows: Vec<Flow> = Vec::new();
        for (budget, steps) in self.prices_on(scope, priced) {
            if let Some(price) = step_at(steps, time).and_then(|step| step.amount)
                && flows.iter().all(|nearer| nearer.budget != budget)
            {
                let units = self.cost_of(priced, units, price, budget);
                flows.push(Flow { priced, budget, units, price });
            }
        }
        flows.retain(|flow| flow.units > 0);
        flows
    }

    /// The first time from one on at which [`Tariff::flows`] may change.
    pub(crate) fn next_change(&self, scope: ScopeId, resource: ResourceId, from: LogTime) -> Option<LogTime> {
        let mut prices = self.prices_on(scope, resource);
        let mut budgets: SmallVec<_, 4> = prices.iter().map(|(budget, _)| *budget).collect();
        budgets.dedup();
        budgets.into_iter().for_each(|budget| prices.extend(self.prices_on(scope, budget)));
        let next = |(_, steps): &(_, &[PriceStep])| {
            steps.get(steps.partition_point(|step| step.from < from)).map(|step| step.from)
        };
        prices.iter().filter_map(next).min()
    }

    /// Whether a past time lies within the history of a resource's prices, if it has any.
    pub(crate) fn knows(&self, scope: ScopeId, resource: ResourceId, time: LogTime) -> bool {
        let prices = self.prices_on(scope, resource);
        let starts = || prices.iter().filter_map(|(_, steps)| Some((steps.first()?.from, steps.len())));
        starts().min().is_none_or(|(from, _)| from <= time)
            && starts().all(|(from, steps)| from <= time || steps < MAX_STEPS)
    }

    /// The last price that ended within a span of time.
    pub(crate) fn ended_price(&self, key: CostKey, span: RangeInclusive<LogTime>) -> Option<Decimal> {
        let ends = self.prices_on(key.scope, key.priced).into_iter().flat_map(|(_, steps)| steps.windows(2));
        let ends = ends.filter(|pair| pair[0].amount.is_some() && span.contains(&pair[1].from));
        ends.min_by_key(|pair| std::cmp::Reverse(pair[1].from))?[0].amount
    }

    /// The cost of a quantity at the price of a line, rounded up.
    pub(crate) fn cost_at(&self, line: &ChargeLine, quantity: Sum) -> Sum {
        let Some((price, cost)) = line.unit_price.zip(self.tree.last_resource(COST)) else {
            return Sum::ZERO;
        };
        let decimals = |id| self.tree.resource(id).decimals;
        Sum::of(
            self.cost_of(line.resource, quantity.units(decimals(line.resource)), price, cost),
            decimals(cost).into(),
        )
    }

    /// The cost of so many units in units of the budget, rounded up.
    pub(crate) fn cost_of(
        &self,
        priced: ResourceId,
        units: i128,
        price: Decimal,
        budget: ResourceId,
    ) -> i128 {
        let decimals = |id| self.tree.resource(id).decimals;
        product(units, decimals(priced), price, decimals(budget), self.width)
    }
}

impl Money {
    pub(crate) fn prices_from(
        &self,
        key: Option<PriceKey>,
    ) -> impl Iterator<Item = (PriceKey, &[PriceStep])> {
        let first = PriceKey { resource: ResourceId(0), scope: None, budget: ResourceId(0) };
        self.prices.range(key.unwrap_or(first)..).map(|(key, steps)| (*key, &steps[..]))
    }

    /// The resources whose cost depends on the price of one: itself, and the capacities that accrue it.
    pub(crate) fn priced_through(&self, tree: &Tree, resource: ResourceId) -> BTreeSet<ResourceId> {
        let is_budget = tree.resource(resource).kind == ResourceKind::Budget;
        let accruing = self.prices.keys().take_while(|_| is_budget).filter(|key| key.budget == resource);
        accruing.map(|key| key.resource).chain([resource]).collect()
    }

    #[inline(always)]
    pub(crate) fn is_priced(&self, resource: ResourceId) -> bool {
        let first = PriceKey { resource, scope: None, budget: ResourceId(0) };
        !self.prices.is_empty()
            && self.prices.range(first..).next().is_some_and(|(key, _)| key.resource == resource)
    }

    /// The keys of a scope's own prices.
    pub(crate) fn prices_at(&self, scope: ScopeId) -> impl Iterator<Item = PriceKey> {
        let key = |resource, scope, budget| PriceKey {
            resource: ResourceId(resource),
            scope,
            budget: ResourceId(budget),
        };
        let first_from = move |id| Some(self.prices.range(key(id, None, 0)..).next()?.0.resource.0);
        let priced = std::iter::successors(first_from(0), move |last| first_from(last.checked_add(1)?));
        priced
            .flat_map(move |id| self.prices.range(key(id, Some(scope), 0)..=key(id, Some(scope), u32::MAX)))
            .map(|(key, _)| *key)
    }

    /// Whether a price neither holds nor is scheduled.
    pub(crate) fn has_ended(&self, key: PriceKey, now: LogTime) -> bool {
        have_ended(&self.prices[&key], now)
            && self.price_entries(key).iter().all(|entry| have_ended(&entry.steps, now))
    }

    pub(crate) fn prices(&self) -> &BTreeMap<PriceKey, Vec<PriceStep>> {
        &self.prices
    }

    /// A price that is removed takes its list along.
    pub(crate) fn set_price(&mut self, key: PriceKey, steps: Option<Vec<PriceStep>>) {
        if steps.is_none() {
            self.price_lists.remove(&key);
        }
        set_entry(&mut self.prices, key, steps);
    }

    /// Whether a price that has not ended, or a billing, names a resource.
    pub(crate) fn is_in_use(&self, id: ResourceId, now: LogTime) -> bool {
        let mut billed = self.billings.values().flat_map(|billing| &billing.lines);
        self.prices.keys().any(|key| (key.resource == id || key.budget == id) && !self.has_ended(*key, now))
            || billed.any(|line| line.key.priced == id || line.key.budget == id)
    }
}
