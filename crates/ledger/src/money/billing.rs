//! What live holds cost, and when they run a budget dry.
//!
//! Each priced hold has a [`Billing`], which events settle from time to time. In between, what holds without a time to
//! live accrue is linear in time, so each account keeps the sum of their lines: one lookup tells what is accruing there.

use std::collections::BTreeMap;
use std::sync::Arc;

use ethnum::I256;
use rust_decimal::Decimal;

use super::Money;
use crate::hold::Tags;
use crate::value::{CENTURY_HOURS, HOUR_MS, MAX_TOTAL, Sum, Width, set_entry};
use crate::{Amount, HoldId, Labels, LogTime, Place, ResourceId, ScopeId};

/// Accruals are counted in units × milliseconds; so many make a unit.
pub const HOUR: i128 = HOUR_MS as i128;

/// What a live hold costs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Billing {
    /// What accrued before is charged.
    pub since: LogTime,
    /// When an event settles it next.
    pub due: Option<LogTime>,
    /// Whether the hold has a time to live, and so holds all that it can accrue.
    pub prepaid: bool,
    /// Ascending by their keys. None while a price is only scheduled.
    pub lines: Vec<BillingLine>,
}

/// Who is charged for what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CostKey {
    /// The scope of the line.
    pub scope: ScopeId,
    /// The resource whose price applies.
    pub priced: ResourceId,
    /// What is charged.
    pub budget: ResourceId,
}

/// What one priced line costs one budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BillingLine {
    /// Who is charged for what.
    pub key: CostKey,
    /// What is held of the budget for it.
    pub held: Amount,
    /// What it accrues in an hour.
    pub hourly: Amount,
    /// Accrued and less than a unit, in units × milliseconds.
    pub remainder: u32,
}

/// What one priced line added to a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Charged {
    /// Who is charged for what.
    pub key: CostKey,
    /// Negative when it is taken back.
    pub amount: rust_decimal::Decimal,
}

/// What prices made of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Costing {
    /// What became used, ascending by key.
    pub charges: Vec<Charged>,
    /// Of the event's hold afterwards.
    pub billing: Option<Billing>,
    /// Those of the hold; only its labels are recorded.
    pub labels: Labels,
}

impl Costing {
    pub(crate) fn labels_of(tags: Option<&Arc<Tags>>) -> Labels {
        tags.map(|tags| tags.labels.clone()).unwrap_or_default()
    }
}

impl BillingLine {
    /// The price that its estimate for a held quantity implies.
    pub(crate) fn implied_price(&self, quantity: Amount) -> Option<Decimal> {
        let price = self.held.number().checked_div(quantity.number())?;
        Some(price.trunc_with_scale(price.scale().min(u32::from(self.held.scale()) + 6)).normalize())
    }
}

impl Billing {
    /// The time until which it holds all that it accrues; `None` without a time to live, or without an accrual.
    pub(crate) fn funded_until(&self) -> Option<LogTime> {
        let lines = self.lines.iter().filter(|_| self.prepaid);
        let spans =
            lines.filter_map(|line| line.held.units().saturating_mul(HOUR).checked_div(line.hourly.units()));
        Some(self.since.saturating_add(spans.min()?.try_into().unwrap_or(LogTime::MAX)))
    }

    /// The whole units that a line has accrued by a time, and the remainder.
    pub(crate) fn accrued(&self, line: &BillingLine, until: LogTime) -> (i128, i128) {
        let accrued = line.hourly.units().saturating_mul(until.saturating_sub(self.since).into());
        let accrued = accrued.saturating_add(line.remainder.into());
        (accrued / HOUR, accrued % HOUR)
    }
}

/// The lines without a time to live at and below an account: by `time` they have accrued
/// (`hourly` × `time` − `offset`) / [`HOUR`].
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Burn {
    pub(crate) hourly: i128,
    pub(crate) offset: I256,
    /// As it stands among the deadlines.
    pub(crate) dry_at: Option<LogTime>,
}

/// A part of a charge at one price. Quantity and cost are negative in a reversal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LineItem {
    pub key: CostKey,
    /// Units of a budget, or unit-hours of a capacity.
    pub quantity: Decimal,
    pub unit_price: Decimal,
    pub cost: Decimal,
}

/// Of the unit-hours of an accrual.
pub(crate) const QUANTITY_DECIMALS: u32 = 9;

/// The quantity of a capacity that has accrued a cost.
pub fn unit_hours(cost: Sum, price: Option<Decimal>) -> Sum {
    let hours = price.and_then(|price| cost.approximate().checked_div(price));
    hours.unwrap_or_default().round_dp(QUANTITY_DECIMALS).into()
}

/// The amount that the credits of one quota paid; negative when they were refilled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CreditPayment {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub amount: Decimal,
}

impl Money {
    pub(crate) fn billing(&self, hold: HoldId) -> Option<&Billing> {
        self.billings.get(&hold)
    }

    /// The units that those holds accrue there in a century.
    pub(crate) fn century_of_accrual(&self, scope: ScopeId, budget: ResourceId) -> i128 {
        self.burns.get(&(scope, budget)).map_or(0, |burn| burn.hourly.saturating_mul(CENTURY_HOURS))
    }

    /// The units that holds without a time to live have accrued at an account, and that are not charged yet.
    #[inline]
    pub(crate) fn accruing(&self, scope: ScopeId, budget: ResourceId, now: LogTime, width: Width) -> i128 {
        let Some(burn) = self.burns.get(&(scope, budget)) else { return 0 };
        let accrued = width.wrap(I256::new(burn.hourly) * i128::from(now) - burn.offset) / HOUR;
        accrued.clamp(I256::ZERO, MAX_TOTAL.into()).as_i128()
    }

    pub(crate) fn billings(&self) -> &BTreeMap<HoldId, Billing> {
        &self.billings
    }

    pub(crate) fn set_billing(&mut self, hold: HoldId, billing: Option<Billing>) -> Option<Billing> {
        set_entry(&mut self.billings, hold, billing)
    }

    pub(crate) fn burns(&self) -> &BTreeMap<Place, Burn> {
        &self.burns
    }

    pub(crate) fn set_burn(&mut self, place: Place, burn: Burn) {
        set_entry(&mut self.burns, place, Some(burn).filter(|burn| burn.hourly != 0));
    }
}
