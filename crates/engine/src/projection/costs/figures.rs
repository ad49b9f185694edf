//! The value of a stored sum: a row of counters for each article.

use std::ops::{AddAssign, Neg};

use quorate_codec::Corrupt;
use quorate_codec::fields::{Fields, Writer};
use quorate_ledger::ResourceId;
use quorate_ledger::value::Sum;
use quorate_store::counters::{self, Number};
use rust_decimal::Decimal;

use super::WHAT;

/// What a line of a sum is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Article {
    /// `cost_usd` that was spent directly, or as a reported cost.
    Direct,
    /// Another budget or a priced capacity, with its unit price in `cost_usd` if it had one.
    Resource(ResourceId, Option<Decimal>),
    /// Debt that a credit paid.
    Debt,
    /// Has only `calls`, and counts a call once however many resources it spent.
    AllCalls,
}

impl Article {
    fn write(self, name: &mut Writer<'_>) {
        match self {
            Self::Direct => name.varint(0),
            Self::Debt => name.varint(1),
            Self::AllCalls => name.varint(2),
            Self::Resource(resource, price) => {
                name.varint(3 + u64::from(resource.0));
                if let Some(price) = price {
                    name.compact(price);
                }
            }
        }
    }

    fn read(name: &[u8]) -> Result<Self, Corrupt> {
        let mut fields = Fields::new(WHAT, name);
        Ok(match fields.varint()? {
            0 => Self::Direct,
            1 => Self::Debt,
            2 => Self::AllCalls,
            number => {
                let resource = u32::try_from(number - 3).map_err(|error| Corrupt::new(WHAT, error))?;
                let price = if fields.rest().is_empty() { None } else { Some(fields.compact()?) };
                Self::Resource(ResourceId(resource), price)
            }
        })
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Figures {
    pub cost: Sum,
    /// Units of a budget, or unit-hours of a capacity.
    pub quantity: Sum,
    pub calls: Sum,
    pub credits_paid: Sum,
    /// The cost that callers reported, before the markup.
    pub reported_cost: Sum,
}

impl Figures {
    pub fn is_zero(&self) -> bool {
        *self == Self::default()
    }

    /// In the order in which they are stored.
    fn columns(self) -> [Sum; counters::COLUMNS] {
        [self.cost, self.quantity, self.calls, self.credits_paid, self.reported_cost]
    }

    fn of_columns([cost, quantity, calls, credits_paid, reported_cost]: [Sum; counters::COLUMNS]) -> Self {
        Self { cost, quantity, calls, credits_paid, reported_cost }
    }
}

impl AddAssign for Figures {
    fn add_assign(&mut self, other: Self) {
        self.cost += other.cost;
        self.quantity += other.quantity;
        self.calls += other.calls;
        self.credits_paid += other.credits_paid;
        self.reported_cost += other.reported_cost;
    }
}

impl Neg for Figures {
    type Output = Self;

    fn neg(self) -> Self {
        Self::of_columns(self.columns().map(Neg::neg))
    }
}

pub(super) fn encode(lines: impl Iterator<Item = (Article, Figures)>) -> Vec<u8> {
    let (mut value, mut name) = (Vec::with_capacity(96), Vec::with_capacity(24));
    for (article, figures) in lines {
        name.clear();
        article.write(&mut Writer(&mut name));
        let numbers = figures.columns().map(Sum::to_scaled).map(|(digits, scale)| Number { digits, scale });
        counters::write_row(&mut value, &name, &numbers);
    }
    value
}

pub(super) fn decode(mut value: &[u8]) -> Result<Vec<(Article, Figures)>, Corrupt> {
    let mut lines = Vec::new();
    while !value.is_empty() {
        let (name, numbers) =
            counters::read_row(&mut value).ok_or_else(|| Corrupt::new(WHAT, "a sum is malformed"))?;
        let sums = numbers.map(|number| Sum::from_scaled(number.digits, number.scale));
        lines.push((Article::read(name)?, Figures::of_columns(sums)));
    }
    Ok(lines)
}
