//! Commands that spend budgets, take spends back, and price them.

use std::sync::Arc;

use rust_decimal::Decimal;

use super::{HoldAmount, check_limit, check_lines_of_tree};
use crate::hold::Tags;
use crate::money::{COST, ChargeId, RecordedCharge};
use crate::{Labels, LogTime, Malformed, Name, Path, QuotaName, Resource, ResourceKind};

/// Spends budgets and leaves no hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consume {
    /// 1 to 64, of one tree.
    pub lines: Vec<HoldAmount>,
    /// Whose spend it is.
    pub tags: Option<Arc<Tags>>,
    /// Over limits and rates if need be.
    pub force: bool,
    /// Of late use: selects the price and the date.
    pub used_at: Option<LogTime>,
    pub is_estimate: bool,
    pub cost: Option<Box<Decimal>>,
    /// The resources whose lines count only under a quota.
    pub optional: Vec<Name>,
}

impl Consume {
    /// Checks a spend.
    pub fn new(lines: Vec<HoldAmount>, tags: Tags, force: bool) -> Result<Self, Malformed> {
        Ok(Self {
            lines: check_lines_of_tree(lines)?,
            tags: shared(tags),
            force,
            used_at: None,
            is_estimate: false,
            cost: None,
            optional: Vec::new(),
        })
    }
}

/// Takes a spend back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refund {
    /// 1 to 64, of one tree.
    pub lines: Vec<HoldAmount>,
    /// Whose spend it was.
    pub tags: Option<Arc<Tags>>,
    /// When it was spent; now when absent.
    pub spent_at: Option<LogTime>,
    /// With a charge, no lines mean all that is left of it.
    pub charge: Option<Box<NamedCharge>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedCharge {
    pub id: ChargeId,
    /// The node attaches it from the charge's event.
    pub recorded: Option<RecordedCharge>,
}

impl Refund {
    /// Checks a refund.
    pub fn new(lines: Vec<HoldAmount>, tags: Tags, spent_at: Option<LogTime>) -> Result<Self, Malformed> {
        Ok(Self { lines: check_lines_of_tree(lines)?, tags: shared(tags), spent_at, charge: None })
    }

    pub fn of_charge(charge: NamedCharge, lines: Vec<HoldAmount>) -> Result<Self, Malformed> {
        let lines = if lines.is_empty() { lines } else { check_lines_of_tree(lines)? };
        Ok(Self { lines, tags: None, spent_at: None, charge: Some(Box::new(charge)) })
    }
}

fn shared(tags: Tags) -> Option<Arc<Tags>> {
    (tags != Tags::default()).then(|| Arc::new(tags))
}

/// Makes a budget whole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResetQuota {
    /// Where.
    pub scope: Path,
    /// Of what.
    pub resource: Name,
    /// The version it must have.
    pub if_version: Option<u64>,
}

/// Sets the price of a resource from a time on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetPrice {
    /// What is priced.
    pub resource: Name,
    /// At and below this scope; in every tree when absent.
    pub scope: Option<Path>,
    /// The budget that is charged.
    pub into: Name,
    /// `None` inherits.
    pub amount: Option<Decimal>,
    /// Per unit and hour.
    pub per_hour: bool,
    /// Now when absent.
    pub effective_at: Option<LogTime>,
    /// Per million units of a budget.
    pub per_million: bool,
    /// The labels of its [`PriceEntry`](crate::money::PriceEntry); `None` for a plain price.
    pub entry: Option<Labels>,
}

/// The digits of a million.
const MILLION: u32 = 6;

impl SetPrice {
    /// Checks a price. It charges `cost_usd` unless `into` names another budget.
    pub fn new(
        resource: Name,
        scope: Option<Path>,
        into: Option<Name>,
        amount: Option<Decimal>,
        per_hour: bool,
        effective_at: Option<LogTime>,
    ) -> Result<Self, Malformed> {
        if resource.as_str() == COST {
            return Err(Malformed::new("resource", format!("is {COST}, in which prices are stated")));
        }
        let into = into.unwrap_or_else(|| Name::parse(COST).expect("it is in the catalogue"));
        let amount = amount.map(|amount| check_limit("amount", amount)).transpose();
        let amount = amount.map_err(|_| Malformed::new("amount", "is not from 0 to 10^18"))?;
        Ok(Self { resource, scope, into, amount, per_hour, effective_at, per_million: false, entry: None })
    }

    /// The command for a stored price. It is per million where it has to be, and for labels where that reads better.
    pub(crate) fn of_unit_price(
        resource: &Resource,
        scope: Option<Path>,
        budget: &Resource,
        entry: Option<&Labels>,
        price: Option<Decimal>,
    ) -> Self {
        let is_fine = |price: &Decimal| {
            price.scale() > budget.decimals.into()
                || entry.is_some() && price.scale() > 4 && *price < Decimal::ONE
        };
        let per_million = price
            .filter(|price| resource != budget && is_fine(price))
            .and_then(|price| price.checked_mul(10u32.pow(MILLION).into()));
        Self {
            resource: resource.name.clone(),
            scope,
            into: budget.name.clone(),
            amount: per_million.or(price).map(|amount| amount.normalize()),
            per_hour: resource.kind == ResourceKind::Capacity,
            effective_at: None,
            per_million: per_million.is_some(),
            entry: entry.cloned(),
        }
    }

    /// Exact for an amount with at most the decimals of a resource.
    pub(crate) fn unit_price(&self) -> Option<Decimal> {
        self.amount.map(|amount| {
            if self.per_million { (amount * Decimal::new(1, MILLION)).normalize() } else { amount }
        })
    }
}

/// Most quotas of one [`CountDenials`].
pub const MAX_COUNTED: usize = 256;

/// Records denials that have no events of their own. Only the leader sends it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CountDenials(Vec<(QuotaName, u64)>);

impl CountDenials {
    /// Checks that each quota is named once, and sorts them.
    pub fn new(mut counts: Vec<(QuotaName, u64)>) -> Result<Self, Malformed> {
        counts.sort();
        if counts.len() > MAX_COUNTED || counts.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(Malformed::new("counts", format!("names a quota twice, or more than {MAX_COUNTED}")));
        }
        Ok(Self(counts))
    }

    /// By quota.
    pub fn counts(&self) -> &[(QuotaName, u64)] {
        &self.0
    }
}
