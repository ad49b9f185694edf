//! Commands on credits.

use std::sync::Arc;

use rust_decimal::Decimal;

use super::{Action, check_amount};
use crate::money::COST;
use crate::value::{END_OF_TIME, check_length, check_printable};
use crate::{LogTime, Malformed, Name, Path};

/// Names a credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreditName {
    pub scope: Path,
    pub resource: Name,
    /// Unique at its quota.
    pub name: Arc<str>,
}

impl CreditName {
    pub fn new(scope: Path, resource: Name, name: &str) -> Result<Self, Malformed> {
        if name.trim().is_empty() {
            return Err(Malformed::new(
                "name",
                "is empty; use the id of the payment, so that a repeat adds nothing",
            ));
        }
        check_length(name)
            .and_then(|()| check_printable(name))
            .map_err(|problem| Malformed::new("name", problem))?;
        Ok(Self { scope, resource, name: name.into() })
    }
}

/// Issues a credit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddCredit {
    pub credit: CreditName,
    pub amount: Decimal,
    /// The lowest is spent first.
    pub priority: u32,
    /// Now when absent or past.
    pub from: Option<LogTime>,
    pub until: Option<LogTime>,
}

impl AddCredit {
    pub const DEFAULT_PRIORITY: u32 = 50;

    pub fn checked(self) -> Result<Self, Malformed> {
        check_amount(self.amount).map_err(|problem| Malformed::new("amount", problem))?;
        for (field, time) in [("from_ms", self.from), ("until_ms", self.until)] {
            if time > Some(END_OF_TIME) {
                return Err(Malformed::new(field, "is after the year 9000"));
            }
        }
        if self.until.is_some() && self.until <= self.from {
            return Err(Malformed::new("until_ms", "is not after the start of the credit"));
        }
        Ok(Self { amount: self.amount.normalize(), ..self })
    }

    /// The same terms as a discount.
    pub fn into_discount(self) -> Result<Action, Malformed> {
        if self.credit.resource.as_str() != COST {
            return Err(Malformed::new("resource", format!("of a discount is {COST}")));
        }
        if (self.from, self.until, self.priority) != (None, None, Self::DEFAULT_PRIORITY) {
            return Err(Malformed::new("discount", "counts at once, so it has no start, expiry or priority"));
        }
        Ok(Action::AddDiscount(self.checked()?.into()))
    }
}

/// Changes a credit that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AmendCredit {
    pub credit: CreditName,
    pub change: Amendment,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amendment {
    /// Postpones its expiry, or removes it.
    Extend(Option<LogTime>),
    /// Voids a part of it.
    Reduce(Decimal),
}

impl AmendCredit {
    pub fn new(credit: CreditName, change: Amendment) -> Result<Self, Malformed> {
        match change {
            Amendment::Extend(until) if until > Some(END_OF_TIME) => {
                Err(Malformed::new("until_ms", "is after the year 9000"))
            }
            Amendment::Extend(_) => Ok(Self { credit, change }),
            Amendment::Reduce(amount) => {
                check_amount(amount).map_err(|problem| Malformed::new("void_amount", problem))?;
                Ok(Self { credit, change: Amendment::Reduce(amount.normalize()) })
            }
        }
    }
}
