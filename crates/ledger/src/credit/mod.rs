//! Credits: prepaid amounts of a budget, which pay for spends above the allowance of one quota.
//!
//! Admission sees only the quota's [`CreditMeter`], which raises its ceiling. `burn` draws the credits down when an
//! event is folded. Pins follow from the held total, so a hold has no state of its own here.

mod burn;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::booking::timeline::Place;
use crate::bounds::MAX_TOTAL;
use crate::price_list::row_number;
use crate::rows::RowKey;
use crate::state::Due;
use crate::{Amount, HoldId, LogTime, Quota, ResourceId, ScopeId, State};

/// Most credits of one quota that have something unspent.
pub const MAX_OPEN: usize = 64;

pub(crate) const NOT_REFILLED: &str = "no credit is refilled for a spend from before a new period, a reset, a change of \
    policy or a move; if a credit paid for it, issue a new one";

pub const CREDIT_EXISTS: &str = "CREDIT_EXISTS";
pub const UNKNOWN_CREDIT: &str = "UNKNOWN_CREDIT";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreditTerms {
    pub name: Arc<str>,
    pub amount: Amount,
    pub priority: u32,
    pub from: LogTime,
    pub until: Option<LogTime>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CreditChange {
    Added,
    Started,
    Expired,
    Voided,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreditEvent {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub terms: CreditTerms,
    pub change: CreditChange,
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
    /// The part of `spent` that it paid in one period: refunds refill no more.
    pub refundable: i128,
    /// The start of that period.
    pub period: LogTime,
}

impl Credit {
    /// Pinned or left.
    pub fn unspent(&self) -> i128 {
        self.terms.amount.units() - self.spent - self.forfeited
    }

    /// Pins of ended credits come first, then the lowest priority and the earliest expiry.
    fn burn_order(&self) -> (HoldId, u32, LogTime) {
        let ended = if let Phase::Ended(ending) = self.phase { ending.next_hold } else { HoldId::MAX };
        (ended, self.terms.priority, self.terms.until.unwrap_or(LogTime::MAX))
    }

    fn deadline(&self) -> Option<LogTime> {
        match self.phase {
            Phase::Pending => Some(self.terms.from),
            Phase::Active => self.terms.until,
            Phase::Ended(_) => None,
        }
    }
}

/// The credits of a quota in sum, in units.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CreditMeter {
    /// Whether the quota ever had a credit. Until then only `debt` counts, as an upper bound.
    pub is_funded: bool,
    /// Unspent, of the credits that have started.
    pub balance: i128,
    /// The use of this period that credits paid.
    pub paid: i128,
    /// The use of this period that neither the allowance nor credits cover.
    pub excess: i128,
    /// The use of this period that the next credit pays: overage, but not use that a lowered limit left over.
    pub debt: i128,
    /// The debt for use that is no longer counted, such as that of earlier periods.
    pub arrears: i128,
}

impl CreditMeter {
    /// The units by which credits raise the limit.
    #[inline]
    pub(crate) fn raise(&self) -> i128 {
        self.paid + if self.balance > 0 { self.balance + self.excess } else { 0 }
    }
}

impl Quota {
    pub(crate) fn has_debt(&self, now: LogTime) -> bool {
        self.credits_at(now).is_some_and(|meter| meter.is_funded && meter.debt + meter.arrears != 0)
    }

    /// Its credits in the period that runs at a time.
    #[inline]
    #[doc(hidden)]
    pub fn credits_at(&self, now: LogTime) -> Option<CreditMeter> {
        let meter = self.credit_meter()?;
        if !self.has_turned(now) {
            return Some(meter);
        }
        let carried = self.period_at(now).zip(self.effective());
        let excess = carried.map_or(0, |(period, limit)| period.used.saturating_sub(limit).units());
        let owed = if meter.is_funded && !self.policy.timing().carry_overage { meter.debt } else { 0 };
        Some(CreditMeter {
            paid: 0,
            excess,
            debt: meter.debt.min(excess),
            arrears: (meter.arrears + owed).min(MAX_TOTAL),
            ..meter
        })
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Wallet {
    /// Append-only, since names are never used again.
    pub(crate) credits: Vec<Credit>,
    names: BTreeMap<Arc<str>, u32>,
    /// The credits with something unspent, in burn order.
    open: Vec<u32>,
}

impl State {
    /// All credits of a quota, oldest first.
    #[doc(hidden)]
    pub fn credits(&self, scope: ScopeId, resource: ResourceId) -> &[Credit] {
        self.wallets.get(&(scope, resource)).map_or(&[], |wallet| &wallet.credits)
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
    #[doc(hidden)]
    pub fn wallets_at(&self, scope: ScopeId) -> impl Iterator<Item = (ScopeId, ResourceId)> {
        self.wallets.range((scope, ResourceId(0))..=(scope, ResourceId(u32::MAX))).map(|(place, _)| *place)
    }

    /// The units that holds pin, by the name of the credit.
    #[doc(hidden)]
    pub fn pins(&self, scope: ScopeId, resource: ResourceId, now: LogTime) -> BTreeMap<&str, i128> {
        let mut needed = self.position((scope, resource), now).held_above_allowance();
        let pins = self.open_credits((scope, resource)).map(|credit| {
            let pinned = match credit.phase {
                Phase::Pending => 0,
                Phase::Active => needed.clamp(0, credit.unspent()),
                Phase::Ended(_) => credit.unspent(),
            };
            needed -= pinned;
            (&*credit.terms.name, pinned)
        });
        pins.collect()
    }

    /// Replaces or appends a credit; `None` removes the last.
    pub(crate) fn put_credit(&mut self, place: Place, number: u32, credit: Option<Credit>) {
        let Wallet { credits, names, open } = self.wallets.entry(place).or_default();
        let (before, after) = (
            credits.get(number as usize).and_then(Credit::deadline),
            credit.as_ref().and_then(Credit::deadline),
        );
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
        self.move_policy_deadline(Due::Credit(place.0, place.1, number), before, after);
    }

    fn change_credit(&mut self, place: Place, number: u32, change: impl FnOnce(&mut Credit)) {
        let old = &self.wallets[&place].credits[number as usize];
        let mut credit = old.clone();
        change(&mut credit);
        if credit != *old {
            self.mark(RowKey::Credit(place.0, place.1, number));
            self.put_credit(place, number, Some(credit));
        }
    }

    fn credit_count(&self, (scope, resource): Place) -> u32 {
        row_number(self.credits(scope, resource).len())
    }

    pub(crate) fn fold_credit(&mut self, event: &CreditEvent, at: LogTime) {
        let CreditEvent { scope, resource, ref terms, change } = *event;
        let place = (scope, resource);
        if change == CreditChange::Added {
            let phase = if terms.from > at { Phase::Pending } else { Phase::Active };
            let credit =
                Credit { terms: terms.clone(), phase, spent: 0, forfeited: 0, refundable: 0, period: 0 };
            self.mark(RowKey::Credit(scope, resource, self.credit_count(place)));
            return self.put_credit(place, self.credit_count(place), Some(credit));
        }
        let pinned = self.pins(scope, resource, at).get(&*terms.name).copied().unwrap_or(0);
        let ending = Ending {
            is_voided: change == CreditChange::Voided,
            next_hold: self.next_hold(),
            held: self.position(place, at).held,
        };
        self.change_credit(place, self.wallets[&place].names[&terms.name], |credit| {
            if change == CreditChange::Started {
                credit.phase = Phase::Active;
            } else {
                credit.forfeited += credit.unspent() - pinned;
                credit.phase = Phase::Ended(ending);
            }
        });
    }

    pub(crate) fn drop_wallet(&mut self, place: Place) {
        for number in (0..self.credit_count(place)).rev() {
            self.mark(RowKey::Credit(place.0, place.1, number));
            self.put_credit(place, number, None);
        }
    }

    pub(crate) fn rescale_credits(&mut self, resource: ResourceId, decimals: u8, factor: i128) {
        for place in self.wallets.keys().copied().filter(|place| place.1 == resource).collect::<Vec<_>>() {
            for number in 0..self.credit_count(place) {
                let mut credit = self.wallets[&place].credits[number as usize].clone();
                credit.terms.amount =
                    credit.terms.amount.with_decimals(decimals).expect("the decision saw that it fits");
                let held =
                    if let Phase::Ended(ending) = &mut credit.phase { Some(&mut ending.held) } else { None };
                for units in
                    [&mut credit.spent, &mut credit.forfeited, &mut credit.refundable].into_iter().chain(held)
                {
                    *units = units.saturating_mul(factor).min(MAX_TOTAL);
                }
                self.mark(RowKey::Credit(place.0, place.1, number));
                self.put_credit(place, number, Some(credit));
            }
        }
    }
}
