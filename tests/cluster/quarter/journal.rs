//! An independent journal of the quarter, in plain decimals.

use std::collections::BTreeMap;

use rust_decimal::{Decimal, RoundingStrategy};

/// A month's allowance or a credit.
pub struct Fund {
    pub customer: usize,
    /// The lowest pays first; 0 is the allowance.
    pub priority: u8,
    pub left: Decimal,
    pub last_month: u8,
}

pub struct Charge {
    pub id: u64,
    pub user: usize,
    pub customer: usize,
    pub month: u8,
    pub tokens: u32,
    pub price: Decimal,
    pub payments: Vec<(usize, Decimal)>,
}

#[derive(Default)]
pub struct Journal {
    pub month: u8,
    pub closed: u8,
    pub funds: Vec<Fund>,
    pub charges: Vec<Charge>,
    /// Cost and credits, by customer and month.
    sums: BTreeMap<(usize, u8), [Decimal; 2]>,
    carries: BTreeMap<usize, Decimal>,
}

impl Journal {
    fn funds_of(&self, customer: usize) -> Vec<usize> {
        let is_usable =
            |at: &usize| self.funds[*at].customer == customer && self.funds[*at].last_month >= self.month;
        let mut funds: Vec<_> = (0..self.funds.len()).filter(is_usable).collect();
        funds.sort_by_key(|at| (self.funds[*at].priority, self.funds[*at].last_month));
        funds
    }

    pub fn balance(&self, customer: usize, with_allowance: bool) -> Decimal {
        let funds = self.funds_of(customer).into_iter().map(|at| &self.funds[at]);
        funds.filter(|fund| with_allowance || fund.priority > 0).map(|fund| fund.left).sum()
    }

    fn post(&mut self, fund: usize, month: u8, amount: Decimal) {
        let (fund, month) = (&mut self.funds[fund], if month > self.closed { month } else { self.month });
        let [cost, credits] = self.sums.entry((fund.customer, month)).or_default();
        fund.left -= amount;
        *cost += amount;
        *credits += if fund.priority > 0 { amount } else { Decimal::ZERO };
    }

    pub fn spend(&mut self, mut charge: Charge) {
        let mut rest = charge.price * Decimal::from(charge.tokens);
        for fund in self.funds_of(charge.customer) {
            let paid = rest.min(self.funds[fund].left);
            rest -= paid;
            self.post(fund, charge.month, paid);
            charge.payments.push((fund, paid));
        }
        assert!(rest.is_zero(), "charge {} was granted without funds", charge.id);
        self.charges.push(charge);
    }

    pub fn refund(&mut self, charge: &Charge, tokens: u32) {
        let mut rest = charge.price * Decimal::from(tokens);
        for (fund, paid) in charge.payments.iter().rev() {
            let returned = rest.min(*paid);
            rest -= returned;
            self.post(*fund, charge.month, -returned);
        }
    }

    /// Cost, credits and the amount due of the month that was closed last.
    pub fn statement(&mut self, customer: usize) -> [Decimal; 3] {
        let [cost, credits] = self.sums.remove(&(customer, self.closed)).unwrap_or_default();
        let carry = self.carries.entry(customer).or_default();
        *carry += cost - credits;
        let due = carry.round_dp_with_strategy(2, RoundingStrategy::MidpointAwayFromZero).max(Decimal::ZERO);
        *carry -= due;
        [cost, credits, due]
    }

    pub fn is_billed(&self) -> bool {
        self.sums.keys().all(|(_, month)| *month > self.closed)
    }
}
