//! The money in an answer. It is not remembered: a repeat finds it in the event.

use std::sync::Arc;

use rust_decimal::Decimal;

use super::QuotaName;
use crate::Revision;
use crate::hold::Overdraft;
use crate::tree::Place;
use crate::value::Sum;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Charging {
    /// The `cost_usd` of a spend or a commit, or the reported cost that a reservation holds.
    pub cost: Option<Decimal>,
    pub charge_id: Option<u64>,
    pub returned: Option<Box<Returned>>,
    /// Of a reservation in the overdraft mode.
    pub overdraft: Option<Arc<Overdraft>>,
}

/// The effect of a refund or a correction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Returned {
    /// The amounts that came off each scope's own use.
    pub lines: Vec<(QuotaName, Sum)>,
    pub repayments: Vec<Repayment<QuotaName>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payer {
    /// The limit with its rollover, or nothing if the limit was not enforced.
    Allowance,
    Credit(Arc<str>),
    /// The id of a debt.
    Debt(Revision),
    /// A credit that gives room, and that no statement applies.
    Allotment(Arc<str>),
    /// A payment at another quota, or the statement.
    Elsewhere,
}

/// The part of a refund that one payer got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repayment<P = Place> {
    pub place: P,
    pub payer: Payer,
    pub amount: Sum,
    /// Whether its credit or its period had ended, or its debt was written off.
    pub is_forfeited: bool,
}
