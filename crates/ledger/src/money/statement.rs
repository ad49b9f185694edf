//! Customers, their open months, and the statements that close them.

use std::fmt;

use rust_decimal::Decimal;
use sha2::{Digest, Sha256};

use super::{Basis, Money, OpenMonth, Size};
use crate::value::{Month, Sum, Window, Zone};
use crate::{Labels, LogTime, Name, Path, ScopeId, Tree};

const CENT_DECIMALS: u8 = 2;

/// Makes a customer of a scope, or of each of its present and future children.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Enrollment {
    pub zone: Option<Zone>,
    pub each_child: bool,
    pub since: LogTime,
}

/// The statement to which a charge belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Billed {
    pub customer: ScopeId,
    pub month: Month,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Customer {
    pub zone: Option<Zone>,
    /// Its first month that is not closed.
    pub next: Month,
    /// The part of its last statement that was not due: a rounding difference, or a balance in its favour.
    pub carry: Sum,
    /// Whether a scope below it was charged, which may move away and be refunded after the customer is deleted.
    pub has_members: bool,
    /// Once deleted: its last path, and its ancestors from the parent up.
    pub deleted: Option<(Path, Vec<ScopeId>)>,
}

/// The sums of one customer and month.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MonthSums {
    pub window: Window,
    /// Ascending by article.
    pub lines: Vec<(Article, Size)>,
    /// Paid by the credits at or below the customer, net of refills.
    pub credits: Sum,
    /// The part of `credits` that discounts gave. Statements from before cluster version 17 have none.
    pub discounts: Sum,
}

/// The subject of a line of a statement. The default is "other".
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Article {
    /// Of an adjustment: the closed month that it concerns.
    pub adjusts: Option<Month>,
    pub resource: Option<Name>,
    pub labels: Labels,
    pub unit_price: Option<Decimal>,
    pub per_hour: bool,
    pub basis: Basis,
}

/// Gapless within an epoch, so that a restore never reuses one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StatementNumber {
    pub epoch: u64,
    pub serial: u64,
}

/// The end of the hash chain of all statements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ChainHead {
    pub number: StatementNumber,
    pub hash: [u8; 32],
}

/// A customer's closed month.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    pub number: StatementNumber,
    pub customer: ScopeId,
    pub path: Path,
    /// From the parent up. They decide who may read the statement of a deleted customer.
    pub ancestors: Vec<ScopeId>,
    pub month: Month,
    /// The name of the time zone.
    pub zone: String,
    pub closed_at: LogTime,
    pub sums: MonthSums,
    pub carried_in: Sum,
    /// The hash of the statement before it.
    pub previous: [u8; 32],
}

impl Article {
    pub(super) fn order(&self) -> impl Ord {
        (
            self.resource.is_none(),
            self.adjusts,
            &self.resource,
            self.labels.packed(),
            self.unit_price,
            self.per_hour,
            self.basis,
        )
    }
}

impl MonthSums {
    pub fn cost(&self) -> Sum {
        self.lines.iter().map(|(_, size)| size.cost).sum()
    }
}

impl Statement {
    /// Whether it carries more than a rounding difference.
    pub(crate) fn has_balance(&self) -> bool {
        !self.carried_out().rounded(CENT_DECIMALS).is_zero()
    }

    fn balance(&self) -> Sum {
        self.sums.cost() - self.sums.credits + self.carried_in
    }

    pub fn due(&self) -> Sum {
        self.balance().rounded(CENT_DECIMALS).max(Sum::ZERO)
    }

    pub fn carried_out(&self) -> Sum {
        self.balance() - self.due()
    }

    /// The hash covers each field as a line of text.
    pub fn head(&self) -> ChainHead {
        fn or_empty(value: Option<impl ToString>) -> String {
            value.map(|value| value.to_string()).unwrap_or_default()
        }
        let Self { number, customer, path, ancestors, month, zone, closed_at, sums, carried_in, previous } =
            self;
        let MonthSums { window: Window { start, end }, lines, credits, discounts } = sums;
        let mut hash = Sha256::new_with_prefix(previous);
        let mut add =
            |fields: &[&dyn fmt::Display]| fields.iter().for_each(|it| hash.update(format!("{it}\n")));
        add(&[
            number,
            &customer.0,
            path,
            month,
            zone,
            start,
            end,
            closed_at,
            credits,
            carried_in,
            &ancestors.len(),
        ]);
        ancestors.iter().for_each(|scope| add(&[&scope.0]));
        for (Article { adjusts, resource, labels, unit_price, per_hour, basis }, Size { quantity, cost }) in
            lines
        {
            let price = or_empty(unit_price.map(Sum::from));
            add(&[&or_empty(*adjusts), &or_empty(resource.as_ref()), &labels.packed(), &price]);
            add(&[per_hour, &(*basis as u8), quantity, cost]);
        }
        if !discounts.is_zero() {
            add(&[discounts]);
        }
        ChainHead { number: *number, hash: hash.finalize().into() }
    }
}

impl StatementNumber {
    /// Reads `SERIAL`, or `EPOCH-SERIAL`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (epoch, serial) = text.split_once('-').unwrap_or(("0", text));
        match (epoch.parse(), serial.parse()) {
            (Ok(epoch), Ok(serial)) => Ok(Self { epoch, serial }),
            _ => Err(format!("is {text:?}, not the number of a statement")),
        }
    }

    #[must_use]
    pub fn next_in(self, epoch: u64) -> Self {
        Self { epoch, serial: if epoch == self.epoch { self.serial.saturating_add(1) } else { 1 } }
    }
}

impl fmt::Display for StatementNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.epoch > 0 {
            write!(f, "{}-", self.epoch)?;
        }
        write!(f, "{}", self.serial)
    }
}

impl Money {
    /// The enrollment that makes a scope itself a customer.
    pub(crate) fn enrollment_of(&self, tree: &Tree, scope: ScopeId) -> Option<&Enrollment> {
        let own = self.enrollments().get(&scope).filter(|it| !it.each_child);
        own.or_else(|| self.enrollments().get(&tree.find_scope(scope)?.parent?).filter(|it| it.each_child))
    }

    /// The customer at or above a scope.
    #[inline]
    pub(crate) fn customer_of(&self, tree: &Tree, scope: ScopeId) -> Option<(ScopeId, &Enrollment)> {
        if self.enrollments().is_empty() {
            return None;
        }
        tree.path_up(scope).find_map(|above| Some((above.id, self.enrollment_of(tree, above.id)?)))
    }

    /// A present or former customer. One that is as old as its enrollment has no row before its first charge.
    pub(crate) fn customer(&self, tree: &Tree, id: ScopeId) -> Option<Customer> {
        let stored = self.customers().get(&id).cloned();
        let Some(Enrollment { zone, since, .. }) = self.enrollment_of(tree, id).cloned() else {
            return stored;
        };
        Some(match stored {
            Some(stored) => Customer { zone, ..stored },
            None => {
                let next = Month::at(since, zone.as_ref());
                Customer { zone, next, carry: Sum::ZERO, has_members: false, deleted: None }
            }
        })
    }

    pub(crate) fn open_months(
        &self,
        customer: ScopeId,
    ) -> impl DoubleEndedIterator<Item = (Month, &OpenMonth)> {
        self.months()
            .range((customer, Month(0))..=(customer, Month(u32::MAX)))
            .map(|(key, sums)| (key.1, sums))
    }

    /// The statement for a scope's use at a time, and the end of its month.
    pub(crate) fn billed_at(&self, tree: &Tree, scope: ScopeId, time: LogTime) -> Option<(Billed, LogTime)> {
        let (customer, Enrollment { zone, .. }) = self.customer_of(tree, scope)?;
        // The newest open month spares most charges the calendar.
        let newest = self.open_months(customer).next_back().map(|(month, sums)| (month, sums.window));
        let (month, window) =
            newest.filter(|(_, it)| (it.start..it.end).contains(&time)).unwrap_or_else(|| {
                let month = Month::at(time, zone.as_ref());
                (month, month.window(zone.as_ref()))
            });
        Some((Billed { customer, month }, if window.end > time { window.end } else { LogTime::MAX }))
    }
}
