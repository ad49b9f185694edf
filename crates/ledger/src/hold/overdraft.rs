//! The terms of holds and waiters in the overdraft mode.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use crate::Name;

/// Amounts by resource. They are plain numbers, so a change of a resource's decimals leaves them as they are.
pub type ByResource = BTreeMap<Name, Decimal>;

/// Kept beside a live hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overdraft {
    /// The minimums that are less than the held amounts, priced cost included. Rates have given up only these.
    pub minimums: ByResource,
    /// For each line that its quotas could not cover even with no other call running: the amount that they cover.
    pub covered: ByResource,
    pub pricing: Pricing,
}

/// What a call is charged for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pricing {
    Unpriced,
    ListPrices,
    ReportedCost,
}

/// The part of a waiter's request that its lines do not hold.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuedOverdraft {
    pub minimums: ByResource,
    pub cost: Option<Decimal>,
    pub minimum_cost: Option<Decimal>,
    pub optional: Vec<Name>,
}
