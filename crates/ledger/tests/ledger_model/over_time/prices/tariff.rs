//! Every price that was ever set, and what an amount costs by them. Amounts count the last decimal of their resource.

use crate::over_time::run::{GPUS, is_within};

pub const CPUS: &str = "vcpus";
pub const GPU_HOURS: &str = "gpu_hours";
pub const COST: &str = "cost_usd";

pub fn decimals(resource: &str) -> u32 {
    match resource {
        GPUS => 0,
        CPUS => 3,
        GPU_HOURS => 6,
        _ => 9,
    }
}

pub fn is_budget(resource: &str) -> bool {
    [GPU_HOURS, COST].contains(&resource)
}

/// What is priced, and the budget that it charges.
pub type Charge = (&'static str, &'static str);

#[derive(Debug, Clone, Copy)]
pub struct Price {
    pub charge: Charge,
    /// Empty: in every tree.
    pub scope: &'static str,
    pub from: u64,
    /// `None`: inherit.
    pub amount: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Tariff(pub Vec<Price>);

impl Tariff {
    /// The nearest price that has taken effect.
    pub fn find(&self, charge: Charge, scope: &str, at: u64) -> Option<&Price> {
        let own = |top: &str| {
            let prices = self.0.iter().filter(|it| it.from <= at && it.charge == charge && it.scope == top);
            prices.max_by_key(|price| price.from).filter(|price| price.amount.is_some())
        };
        let nearest_first = ["a/b/c", "a/b", "a/d", "a"].into_iter().filter(|top| is_within(scope, top));
        nearest_first.chain([""]).find_map(own)
    }

    /// Amount × price, rounded up.
    pub fn cost(&self, charge: Charge, scope: &str, amount: u64, at: u64) -> u64 {
        let price = self.find(charge, scope, at).and_then(|price| price.amount).unwrap_or(0);
        (u128::from(amount) * u128::from(price)).div_ceil(10u128.pow(decimals(charge.0))) as u64
    }

    /// What a capacity accrues in an hour.
    pub fn hourly(&self, resource: &'static str, scope: &str, amount: u64, at: u64) -> Vec<(Charge, u64)> {
        let direct = ((resource, COST), self.cost((resource, COST), scope, amount, at));
        if resource != GPUS {
            return vec![direct];
        }
        let hours = self.cost((GPUS, GPU_HOURS), scope, amount, at);
        let in_turn = self.cost((GPU_HOURS, COST), scope, hours, at);
        vec![direct, ((GPUS, GPU_HOURS), hours), ((GPU_HOURS, COST), in_turn)]
    }
}
