//! The additive part of a sum, and its stored forms.

use std::ops::{AddAssign, Neg};

use quorate_codec::Corrupt;
use quorate_codec::fields::Writer;
use quorate_ledger::value::Sum;
use quorate_proto::storage::v1::CostSum;

use super::WHAT;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Figures {
    pub cost: Sum,
    pub quantity: Sum,
    pub credits_paid: Sum,
}

impl Figures {
    pub fn is_zero(&self) -> bool {
        *self == Self::default()
    }

    fn parse(cost: &str, quantity: &str, credits_paid: &str) -> Result<Self, Corrupt> {
        let number = |text: &str| Sum::parse(text).ok_or_else(|| Corrupt::new(WHAT, "a sum is no number"));
        let or_zero = |text: &str| if text.is_empty() { Ok(Sum::default()) } else { number(text) };
        Ok(Self { cost: number(cost)?, quantity: or_zero(quantity)?, credits_paid: or_zero(credits_paid)? })
    }

    /// As the fields of a `CostSum`.
    pub(super) fn write(&self, sum: &mut Writer<'_>) {
        sum.sum(5, self.cost);
        sum.nonzero_sum(7, self.quantity);
        sum.nonzero_sum(8, self.credits_paid);
    }

    /// Leaves the scope and the tags of the sum.
    pub(super) fn take(sum: &mut CostSum) -> Result<Self, Corrupt> {
        let [cost, quantity, paid] =
            [&mut sum.cost, &mut sum.quantity, &mut sum.credits_paid].map(std::mem::take);
        Self::parse(&cost, &quantity, &paid)
    }

    /// As a value of the index.
    pub(super) fn encode(&self) -> String {
        let mut text = String::with_capacity(32);
        self.cost.with_text(|cost| text.push_str(cost));
        for sum in [self.quantity, self.credits_paid] {
            text.push(' ');
            if !sum.is_zero() {
                sum.with_text(|sum| text.push_str(sum));
            }
        }
        text.truncate(text.trim_end().len());
        text
    }

    pub(super) fn decode(value: &[u8]) -> Result<Self, Corrupt> {
        let mut texts = str::from_utf8(value).map_err(|error| Corrupt::new(WHAT, error))?.splitn(3, ' ');
        let mut next = || texts.next().unwrap_or_default();
        Self::parse(next(), next(), next())
    }
}

impl AddAssign for Figures {
    fn add_assign(&mut self, other: Self) {
        self.cost += other.cost;
        self.quantity += other.quantity;
        self.credits_paid += other.credits_paid;
    }
}

impl Neg for Figures {
    type Output = Self;

    fn neg(self) -> Self {
        Self { cost: -self.cost, quantity: -self.quantity, credits_paid: -self.credits_paid }
    }
}
