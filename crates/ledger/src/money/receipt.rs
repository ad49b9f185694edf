//! Receipts: the price, the payers and the windows of a charge, recorded when it is made.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_base::reason;
use rust_decimal::Decimal;

use super::{Billed, COST, CreditPayment, Tariff};
use crate::hold::Tags;
use crate::outcome::{Payer, Rejection, Repayment, refusal};
use crate::tree::WindowId;
use crate::value::Sum;
use crate::{HoldId, Labels, LogTime, Place, ResourceId, Revision, ScopeId};

/// Formed like a hold id, from the revision and the epoch of its event.
pub type ChargeId = u64;

/// The budget that one event spent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receipt {
    pub id: ChargeId,
    /// The start of the service. Only an accrual starts before the date of its lines.
    pub since: LogTime,
    pub basis: Basis,
    /// One for each scope and resource.
    pub lines: Vec<ChargeLine>,
}

/// A receipt with the other facts of its event that a refund needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedCharge {
    pub receipt: Receipt,
    pub hold: Option<HoldId>,
    pub tags: Arc<Tags>,
}

/// The source of an amount. Packed tables store the position of a variant.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Default, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Basis {
    #[default]
    Measured,
    Estimated,
    /// The unreported rest of an expired lease.
    Forfeited,
    /// Only on a statement.
    Refunded,
}

/// The use of one resource by one scope: a line of a receipt, a part of one, or the sum of several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChargeLine {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub size: Size,
    pub unit_price: Option<Decimal>,
    /// The labels by which prices select. A label that the request lacked is empty.
    pub labels: Labels,
    pub billed: Option<Billed>,
    /// From its scope up.
    pub postings: Vec<Posting>,
    /// Of its first and last charge.
    pub revisions: (Revision, Revision),
    /// Its earliest and latest date.
    pub times: (LogTime, LogTime),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Size {
    /// Of a budget other than `cost_usd`. An accrual of cost, or a direct spend of it, has none.
    pub quantity: Sum,
    /// In `cost_usd`.
    pub cost: Sum,
}

/// The effect of a line on one quota with a period, a cap, credits or debt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Posting {
    pub place: Place,
    /// Whether the quota counts the line's cost, or else its quantity.
    pub of_cost: bool,
    pub windows: Vec<WindowId>,
    /// In the order in which they paid.
    pub payers: Vec<(Payer, Sum)>,
    /// Whether its payments count on the statement. Before cluster version 16, one posting of a line at most does.
    pub is_billed: bool,
}

/// The charges that one event took back.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Refunded {
    /// Of a named refund.
    pub charge: Option<ChargeId>,
    /// The hold of that charge.
    pub hold: Option<HoldId>,
    pub lines: Vec<ChargeLine>,
    /// Known only once the event is folded, since a credit may have paid a line's debt.
    pub repayments: Vec<Repayment>,
}

impl Size {
    pub(crate) fn only(of_cost: bool, amount: Sum) -> Self {
        let (quantity, cost) = if of_cost { (Sum::ZERO, amount) } else { (amount, Sum::ZERO) };
        Self { quantity, cost }
    }

    pub fn is_zero(self) -> bool {
        self == Self::default()
    }

    pub(crate) fn of(self, of_cost: bool) -> Sum {
        if of_cost { self.cost } else { self.quantity }
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { quantity: self.quantity + other.quantity, cost: self.cost + other.cost }
    }

    /// At least zero.
    #[must_use]
    pub fn less(self, other: Self) -> Self {
        Self { quantity: self.quantity.less(other.quantity), cost: self.cost.less(other.cost) }
    }

    pub(crate) fn within(self, most: Self) -> Self {
        Self { quantity: self.quantity.min(most.quantity), cost: self.cost.min(most.cost) }
    }
}

/// Removes up to an amount from the end of a list of payers, and returns it in the same order.
pub(crate) fn take_last(payers: &mut Vec<(Payer, Sum)>, mut wanted: Sum) -> Vec<(Payer, Sum)> {
    let mut taken = Vec::new();
    while let Some((payer, paid)) = payers.last_mut().filter(|_| wanted > Sum::ZERO) {
        taken.push((payer.clone(), paid.draw(&mut wanted)));
        payers.pop_if(|(_, paid)| paid.is_zero());
    }
    taken.reverse();
    taken
}

pub(crate) fn add_payment(payers: &mut Vec<(Payer, Sum)>, (payer, amount): (Payer, Sum)) {
    match payers.last_mut() {
        _ if amount.is_zero() => {}
        Some((last, paid)) if *last == payer => *paid += amount,
        _ => payers.push((payer, amount)),
    }
}

impl Posting {
    pub fn paid_by_credits(&self) -> Sum {
        self.payers.iter().filter(|(payer, _)| matches!(payer, Payer::Credit(_))).map(|it| it.1).sum()
    }

    pub(crate) fn above_allowance(&self) -> Sum {
        self.payers.iter().filter(|(payer, _)| *payer != Payer::Allowance).map(|it| it.1).sum()
    }

    /// Split payments never merge, since a refund could not tell whose part it takes.
    fn merges_with(&self, other: &Self) -> bool {
        (self.place, &self.windows, self.is_billed) == (other.place, &other.windows, other.is_billed)
            && matches!((&self.payers[..], &other.payers[..]), ([one], [other]) if one.0 == other.0)
    }
}

impl Tariff<'_> {
    /// The cost of a line that the payments of its postings cover. Units count at its price.
    pub(crate) fn paid_cost(&self, line: &ChargeLine) -> Sum {
        let (units, money) = (line.paid(false), line.paid(true));
        if units.is_zero() {
            return money;
        }
        // Merged lots and parts are rounded otherwise than their price, but a refund of cost alone is no rounding.
        let priced = self.cost_at(line, units);
        let unit =
            self.tree.last_resource(COST).map(|cost| Sum::of(1, self.tree.resource(cost).decimals.into()));
        let is_whole = units == line.size.quantity && priced <= line.size.cost + unit.unwrap_or_default();
        money + if is_whole { line.size.cost } else { priced }
    }

    /// The cost or the quantity of a line that needs no further payment.
    pub(crate) fn covered(&self, line: &ChargeLine, of_cost: bool) -> Sum {
        if of_cost { self.paid_cost(line) } else { line.paid(false) }.min(line.size.of(of_cost))
    }
}

impl ChargeLine {
    fn paid(&self, of_cost: bool) -> Sum {
        self.postings
            .iter()
            .filter(|it| it.is_billed && it.of_cost == of_cost)
            .map(Posting::paid_by_credits)
            .sum()
    }

    /// Without a price, a customer or a posting.
    pub(crate) fn plain((scope, resource): Place, size: Size, revision: Revision, time: LogTime) -> Self {
        let (revisions, times, labels) = ((revision, revision), (time, time), Labels::default());
        Self {
            scope,
            resource,
            size,
            unit_price: None,
            labels,
            billed: None,
            postings: Vec::new(),
            revisions,
            times,
        }
    }

    pub fn place(&self) -> Place {
        (self.scope, self.resource)
    }

    /// Whether it sums the charges of another line.
    pub(crate) fn spans(&self, part: &Self) -> bool {
        self.place() == part.place()
            && self.labels == part.labels
            && (self.revisions.0..=self.revisions.1).contains(&part.revisions.1)
    }

    /// Splits off a part, with the last payers.
    pub(crate) fn take(&mut self, size: Size) -> Self {
        let size = size.within(self.size);
        self.size = self.size.less(size);
        let mut part = Self { size, ..self.clone() };
        for (rest, taken) in self.postings.iter_mut().zip(&mut part.postings) {
            taken.payers = take_last(&mut rest.payers, size.of(rest.of_cost));
        }
        for line in [self, &mut part] {
            line.postings.retain(|posting| !posting.payers.is_empty());
        }
        part
    }

    pub(crate) fn merges_with(&self, other: &Self) -> bool {
        (self.unit_price, &self.labels, self.billed) == (other.unit_price, &other.labels, other.billed)
            && self.postings.len() == other.postings.len()
            && self.postings.iter().zip(&other.postings).all(|(one, other)| one.merges_with(other))
    }

    pub(crate) fn absorb(&mut self, other: &Self) {
        let span = |one: (u64, u64), other: (u64, u64)| (one.0.min(other.0), one.1.max(other.1));
        self.size = self.size.plus(other.size);
        (self.revisions, self.times) = (span(self.revisions, other.revisions), span(self.times, other.times));
        for (own, added) in self.postings.iter_mut().zip(&other.postings) {
            added.payers.iter().for_each(|payment| add_payment(&mut own.payers, payment.clone()));
        }
    }
}

/// The facts that folding an event finds. They follow from the state, and are recorded only for readers.
#[derive(Default)]
pub(crate) struct Accounting {
    pub(crate) payments: Vec<CreditPayment>,
    pub(crate) receipt: Option<Receipt>,
    pub(crate) repayments: Vec<Repayment>,
    /// The quotas whose new debt continues their last one.
    pub(crate) still_owing: BTreeSet<Place>,
}

/// The same for a charge that the caller may not see.
pub fn unknown_charge(id: ChargeId) -> Rejection {
    refusal(
        reason::UNKNOWN_CHARGE,
        format!("there is no charge {id}, or its scope was deleted; see: quorate charge list"),
    )
}
