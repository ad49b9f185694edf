//! Reported cost, and the markup that chooses it. A markup is kept as the unlabelled price entry of `cost_usd`, so it is
//! scheduled, inherited, planned and stored like a price.

use ethnum::I256;
use rust_decimal::Decimal;

use super::{Money, PriceKey, step_at};
use crate::{Labels, LogTime, Place, Tree};

/// The cost that a caller computed, which replaces the prices of its lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reported {
    pub base: Decimal,
    /// In percent.
    pub markup: Decimal,
}

impl Reported {
    /// With the markup, and rounded up once.
    pub(crate) fn units(self, decimals: u8) -> Option<i128> {
        let (factor, ten) = (self.markup.checked_add(Decimal::ONE_HUNDRED)?, I256::new(10));
        let exact =
            (I256::new(self.base.mantissa()) * factor.mantissa()).checked_mul(ten.pow(decimals.into()))?;
        let unit = ten.pow(self.base.scale() + factor.scale() + 2);
        ((exact + unit - 1i128) / unit).try_into().ok()
    }
}

impl PriceKey {
    pub fn is_markup(self) -> bool {
        self.resource == self.budget
    }
}

impl Money {
    /// The nearest markup on an account of `cost_usd`.
    pub(crate) fn markup_at(&self, tree: &Tree, (scope, cost): Place, time: LogTime) -> Option<Decimal> {
        tree.path_up(scope).map(|above| Some(above.id)).chain([None]).find_map(|scope| {
            let key = PriceKey { resource: cost, scope, budget: cost };
            step_at(self.price_steps(key, Some(&Labels::default())), time)?.amount
        })
    }
}
