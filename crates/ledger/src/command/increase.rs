//! Commands on requests for more quota.

use std::sync::Arc;

use rust_decimal::Decimal;

use super::{check_amount, check_reason};
use crate::tree::{IncreaseId, IncreaseTarget};
use crate::value::END_OF_TIME;
use crate::{LogTime, Malformed, Name, Path};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AskIncrease {
    pub scope: Path,
    pub resource: Name,
    pub target: IncreaseTarget,
    /// Its new amount.
    pub amount: Decimal,
    /// When absent, the quota's period, the cap's window and its auto-approval decide.
    pub until: Option<RaiseEnd>,
    pub reason: Arc<str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaiseEnd {
    At(LogTime),
    Period,
    Never,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApproveIncrease {
    pub id: IncreaseId,
    pub amount: Option<Decimal>,
    /// The resource in whose unit the node wrote `amount`.
    pub resource: Option<Name>,
    pub until: Option<LogTime>,
    pub reason: Arc<str>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DenyIncrease {
    pub id: IncreaseId,
    pub reason: Arc<str>,
}

pub(crate) const LASTING_GUARANTEE: &str =
    "is for a limit or a cap; a guarantee has no end, so book the time instead";

fn checked_amount(amount: Decimal) -> Result<Decimal, Malformed> {
    check_amount(amount).map_err(|problem| Malformed::new("amount", problem))?;
    Ok(amount.normalize())
}

fn check_end(until: LogTime) -> Result<(), Malformed> {
    if until > END_OF_TIME { Err(Malformed::new("until_ms", "is after the year 9000")) } else { Ok(()) }
}

fn checked_reason(reason: &str, is_required: bool) -> Result<Arc<str>, Malformed> {
    check_reason(reason.trim(), is_required).map(|()| reason.trim().into())
}

impl AskIncrease {
    pub fn checked(self) -> Result<Self, Malformed> {
        if let Some(RaiseEnd::At(until)) = self.until {
            check_end(until)?;
        }
        if self.target == IncreaseTarget::Guarantee && self.until.is_some_and(|it| it != RaiseEnd::Never) {
            return Err(Malformed::new("until_ms", LASTING_GUARANTEE));
        }
        Ok(Self { amount: checked_amount(self.amount)?, reason: checked_reason(&self.reason, true)?, ..self })
    }
}

impl ApproveIncrease {
    pub fn checked(self) -> Result<Self, Malformed> {
        self.until.map_or(Ok(()), check_end)?;
        let amount = self.amount.map(checked_amount).transpose()?;
        Ok(Self { amount, reason: checked_reason(&self.reason, false)?, ..self })
    }
}

impl DenyIncrease {
    pub fn new(id: IncreaseId, reason: &str) -> Result<Self, Malformed> {
        Ok(Self { id, reason: checked_reason(reason, true)? })
    }
}
