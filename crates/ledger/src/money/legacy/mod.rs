//! The lots of cluster version 14: the price that a scope's spends paid, and the periods that counted them.
//!
//! Consecutive spends under equal conditions share a lot, so a spend leaves no row. Refunds and corrections draw on
//! lots, and so return no more cost than was paid and free no more of a period than the scope has put into it. Spends
//! before a scope's first lot are *unrecorded*: they had no price and no period, or predate cluster version 14.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use rust_decimal::Decimal;

use super::Money;
use crate::value::{MAX_TOTAL, set_entry};
use crate::{LogTime, Place, ResourceId, Revision, ScopeId, Tree};

/// The range of every count of units here.
pub const UNITS: RangeInclusive<i128> = 0..=MAX_TOTAL;

/// Consecutive spends of one budget by one scope. It ends where the next lot begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldLot {
    /// The revision of its first spend.
    pub revision: Revision,
    /// The times of its first and last spend.
    pub times: (LogTime, LogTime),
    /// Spent and not taken back.
    pub units: i128,
    pub paid: Option<Paid>,
    /// The scopes whose period counted it, or that had credits and no period, from its own up.
    pub meters: Vec<ScopeId>,
    /// Whether lots of different terms were merged into it, on the worst of them.
    pub is_merged: bool,
    /// Its newest units, on which no hold and no priced lot has a claim.
    pub unclaimed: i128,
    /// The total that refunds took beyond `unclaimed`. A refund names no spend, so it counts against every earlier claim.
    pub refunded: i128,
}

/// The cost of a lot. It lies in the scope's lot of `budget` that spans the same revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Paid {
    pub budget: ResourceId,
    pub price: Decimal,
    pub units: i128,
    /// As in [`OldClaim`].
    pub baseline: i128,
}

/// A hold's share of the lot that spans a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OldClaim {
    pub place: (ScopeId, ResourceId),
    pub revision: Revision,
    pub units: i128,
    /// The part of the lot's `refunded` that does not count against it.
    pub baseline: i128,
}

impl OldLot {
    /// The units of a claim that no refund can have taken.
    pub(crate) fn backed(&self, units: i128, baseline: i128) -> i128 {
        (units - (self.refunded - baseline).max(0)).max(0)
    }
}

/// The index of the lot that spans a revision.
pub(crate) fn spanning(lots: &[OldLot], revision: Revision) -> Option<usize> {
    lots.partition_point(|lot| lot.revision <= revision).checked_sub(1)
}

impl Tree {
    /// The start of a meter's current period, if that still counts the spends of a revision.
    pub(crate) fn still_counts(
        &self,
        (scope, budget): Place,
        revision: Revision,
        now: LogTime,
    ) -> Option<LogTime> {
        let quota = self.account(scope, budget)?.quota.as_ref()?;
        let period = quota.counting(now).filter(|_| !quota.has_turned(now))?;
        (1..=revision).contains(&quota.meter().first_spend).then_some(period.start)
    }
}

impl Money {
    pub(crate) fn lots_at(&self, place: Place) -> &[OldLot] {
        self.old_lots.get(&place).map_or(&[], Vec::as_slice)
    }

    /// The baseline of a claim on the newest lot.
    pub(crate) fn baseline(&self, place: Place) -> i128 {
        self.lots_at(place).last().map_or(0, |lot| lot.refunded)
    }

    /// Whether a quota has credits and no period. Lots name it, so that a refund after a move can point to it.
    pub(crate) fn is_prepaid(&self, tree: &Tree, place @ (scope, budget): Place, now: LogTime) -> bool {
        self.wallets.contains_key(&place)
            && tree.scope(scope).quota(budget).is_some_and(|quota| quota.counting(now).is_none())
    }

    pub(crate) fn old_lots(&self) -> &BTreeMap<Place, Vec<OldLot>> {
        &self.old_lots
    }

    pub(crate) fn set_lots(&mut self, place: Place, lots: Option<Vec<OldLot>>) -> Option<Vec<OldLot>> {
        set_entry(&mut self.old_lots, place, lots)
    }
}
