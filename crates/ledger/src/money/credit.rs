//! Credits: prepaid amounts of a budget, which pay for spends above the allowance of one quota.
//!
//! Admission sees only the quota's [`CreditMeter`], which raises its ceiling. `evolve` draws the credits down when an
//! event is folded. Pins follow from the held total, so a hold has no state of its own here.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

use super::{Money, row_number};
use crate::outcome::Payer;
use crate::tree::{CreditMeter, places_at};
use crate::value::time_text;
use crate::{Amount, HoldId, LogTime, Place, Quota, ResourceId, ScopeId};

/// Most credits of one quota that have something unspent.
pub const MAX_OPEN: usize = 64;

/// A refund looks for spent credits among so many of the newest.
pub(crate) const REFILLABLE: u32 = 256;

pub(crate) const NOT_REFILLED: &str = "no credit is refilled for a spend from before a new period, a reset, a change of \
    policy or a move; if a credit paid for it, issue a new one";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreditTerms {
    pub name: Arc<str>,
    pub amount: Amount,
    pub priority: u32,
    pub from: LogTime,
    pub until: Option<LogTime>,
    pub kind: CreditKind,
}

/// The meaning of a credit for a statement. In the order of the API's enum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CreditKind {
    /// It has not been within a customer at cluster version 16.
    Plain,
    Payment,
    /// Room that was not paid for.
    Allotment,
    /// Spent at once, on the open month.
    Discount,
    /// A payment made of a statement's balance in the customer's favour.
    Carry,
}

impl CreditKind {
    pub const ALL: [Self; 5] = [Self::Plain, Self::Payment, Self::Allotment, Self::Discount, Self::Carry];
}

impl CreditTerms {
    pub(crate) fn payer(&self) -> Payer {
        let name = self.name.clone();
        if self.kind == CreditKind::Allotment { Payer::Allotment(name) } else { Payer::Credit(name) }
    }

    pub(crate) fn expiry_text(&self) -> String {
        self.until.map_or("never expires".into(), |until| format!("expires at {}", time_text(until)))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Pending,
    Active,
    Ended(Ending),
}

/// An expired or voided credit. Its unspent units are pinned by the holds that are older than its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ending {
    pub is_voided: bool,
    /// The first hold that cannot draw on it.
    pub next_hold: HoldId,
    /// The units that older holds still hold.
    pub held: i128,
}

/// Its figures are in units.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credit {
    pub terms: CreditTerms,
    pub phase: Phase,
    pub spent: i128,
    /// Lapsed or voided.
    pub forfeited: i128,
    /// The part of `forfeited` that was voided before its end.
    pub reduced: i128,
    /// The part of `spent` that it paid in one period, without a receipt: such refunds refill no more.
    pub refundable: i128,
    /// The start of that period.
    pub period: LogTime,
}

impl Credit {
    /// Pinned or left.
    pub fn unspent(&self) -> i128 {
        self.terms.amount.units() - self.spent - self.forfeited
    }

    /// The units that lapsed when it expired, if it was valid at a time.
    pub(crate) fn lapsed_since(&self, time: LogTime) -> i128 {
        let has_expired = matches!(self.phase, Phase::Ended(ending) if !ending.is_voided);
        let was_valid = self.terms.from <= time && self.terms.until.is_some_and(|until| time < until);
        if has_expired && was_valid { self.forfeited - self.reduced } else { 0 }
    }

    /// Voiding a discount takes it off the statement again.
    pub(crate) fn voidable(&self) -> i128 {
        if self.terms.kind == CreditKind::Discount { self.spent } else { self.unspent() }
    }

    /// Pins of ended credits come first, then the lowest priority and the earliest expiry.
    pub(crate) fn burn_order(&self) -> (HoldId, u32, LogTime) {
        let ended = if let Phase::Ended(ending) = self.phase { ending.next_hold } else { HoldId::MAX };
        (ended, self.terms.priority, self.terms.until.unwrap_or(LogTime::MAX))
    }

    pub(crate) fn deadline(&self) -> Option<LogTime> {
        match self.phase {
            Phase::Pending => Some(self.terms.from),
            Phase::Active => self.terms.until,
            Phase::Ended(_) => None,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Wallet {
    /// Append-only, since names are never used again.
    pub(super) credits: Vec<Credit>,
    pub(super) names: BTreeMap<Arc<str>, u32>,
    /// The credits with something unspent, in burn order.
    pub(super) open: Vec<u32>,
    discounts: usize,
}

impl Money {
    /// All credits of a quota, oldest first.
    pub(crate) fn credits(&self, scope: ScopeId, resource: ResourceId) -> &[Credit] {
        self.wallets.get(&(scope, resource)).map_or(&[], |wallet| &wallet.credits)
    }

    /// The credits among which a refund looks for an unknown payer, newest first.
    pub(crate) fn refillable(&self, (scope, resource): Place) -> impl Iterator<Item = &Credit> {
        let newest = self.credits(scope, resource).iter().rev().take(REFILLABLE as usize);
        newest.filter(|it| it.spent > 0 && it.terms.kind != CreditKind::Discount)
    }

    /// The numbers of the expired credits that can still pay late use, with their lapsed units.
    pub(crate) fn lapsed(&self, (scope, resource): Place, used_at: LogTime) -> Vec<(u32, i128)> {
        let credits = self.credits(scope, resource);
        let newest = (0..).zip(credits).skip(credits.len().saturating_sub(REFILLABLE as usize));
        let mut lapsed: Vec<_> = newest.filter(|(_, it)| it.lapsed_since(used_at) > 0).collect();
        lapsed.sort_by_key(|(_, it)| (it.terms.priority, it.terms.until));
        lapsed.into_iter().map(|(number, it)| (number, it.lapsed_since(used_at))).collect()
    }

    pub(crate) fn credit_named(&self, scope: ScopeId, resource: ResourceId, name: &str) -> Option<&Credit> {
        let wallet = self.wallets.get(&(scope, resource))?;
        Some(&wallet.credits[*wallet.names.get(name)? as usize])
    }

    pub(crate) fn open_credits(&self, place: Place) -> impl Iterator<Item = &Credit> {
        let wallet = self.wallets.get(&place).into_iter();
        wallet.flat_map(|wallet| wallet.open.iter().map(|number| &wallet.credits[*number as usize]))
    }

    /// The units by which credits raise a limit in the current period, without those that end before a time.
    pub(crate) fn raise_until(&self, place: Place, quota: &Quota, now: LogTime, end: LogTime) -> i128 {
        let lasts = |credit: &&Credit| {
            credit.phase == Phase::Active && credit.terms.until.is_none_or(|until| until >= end)
        };
        let balance = self.open_credits(place).filter(lasts).map(Credit::unspent).sum();
        quota.credits_at(now).map_or(0, |meter| CreditMeter { balance, ..meter }.raise())
    }

    /// The quotas of a scope that ever had a credit.
    pub(crate) fn wallets_at(&self, scope: ScopeId) -> impl Iterator<Item = (ScopeId, ResourceId)> {
        self.wallets.range(places_at(scope)).map(|(place, _)| *place)
    }

    /// Replaces or appends a credit; `None` removes the last.
    pub(crate) fn set_credit(&mut self, place: Place, number: u32, credit: Option<Credit>) {
        let Wallet { credits, names, open, discounts } = self.wallets.entry(place).or_default();
        let count =
            |it: Option<&Credit>| usize::from(it.is_some_and(|it| it.terms.kind == CreditKind::Discount));
        *discounts = *discounts + count(credit.as_ref()) - count(credits.get(number as usize));
        open.retain(|other| *other != number);
        if let Some(credit) = credit.as_ref().filter(|credit| credit.unspent() > 0) {
            let at = open.partition_point(|&other| {
                (credits[other as usize].burn_order(), other) < (credit.burn_order(), number)
            });
            open.insert(at, number);
        }
        match (credit, credits.get_mut(number as usize)) {
            (Some(credit), Some(old)) => *old = credit,
            (Some(credit), None) => {
                names.insert(credit.terms.name.clone(), number);
                credits.push(credit);
            }
            (None, _) => drop(credits.pop().and_then(|last| names.remove(&last.terms.name))),
        }
        if credits.is_empty() {
            self.wallets.remove(&place);
        }
    }

    pub(crate) fn credit_count(&self, (scope, resource): Place) -> u32 {
        row_number(self.credits(scope, resource).len())
    }

    pub(crate) fn wallets(&self) -> impl ExactSizeIterator<Item = Place> {
        self.wallets.keys().copied()
    }

    /// Whether a quota has had a credit other than a discount.
    pub(crate) fn has_wallet(&self, place: Place) -> bool {
        self.wallets.get(&place).is_some_and(|wallet| wallet.credits.len() > wallet.discounts)
    }

    pub(crate) fn credit_number(&self, place: Place, name: &str) -> u32 {
        self.wallets[&place].names[name]
    }

    /// The numbers of the unspent credits in some phases, in the order of spending.
    pub(crate) fn open_numbers(&self, place: Place, wanted: impl Fn(Phase) -> bool) -> SmallVec<u32, 8> {
        let wallet = &self.wallets[&place];
        wallet.open.iter().copied().filter(|number| wanted(wallet.credits[*number as usize].phase)).collect()
    }
}
