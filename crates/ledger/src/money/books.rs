//! The tables of receipts, statements and label caps, as rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use rust_decimal::Decimal;

use super::cap_counter::ValuesByUse;
use super::{
    CapCounter, ChainHead, Claim, CounterKey, Customer, Debts, Enrollment, Lots, Money, OpenMonth,
    PackedLots, Reversed,
};
use crate::hold::Overdraft;
use crate::value::Month;
use crate::{HoldId, Place, Revision, ScopeId};

macro_rules! tables {
    ($($(#[$doc:meta])* $table:ident: $variant:ident($key:ty, $value:ty),)*) => {
        #[derive(Debug, Clone, Default)]
        pub(super) struct Books { $($table: BTreeMap<$key, $value>,)* values_by_use: ValuesByUse }

        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum BookKey { $($variant($key),)* }

        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum BookRow { $($(#[$doc])* $variant($key, $value),)* }

        impl BookRow {
            pub fn key(&self) -> BookKey {
                match self { $(Self::$variant(key, _) => BookKey::$variant(*key),)* }
            }
        }

        impl Money {
            $(pub(crate) fn $table(&self) -> &BTreeMap<$key, $value> { &self.books.$table })*

            pub(crate) fn row(&self, key: BookKey) -> Option<BookRow> {
                Some(match key {
                    $(BookKey::$variant(key) => BookRow::$variant(key, self.books.$table.get(&key)?.clone()),)*
                })
            }

            pub(crate) fn rows(&self) -> impl Iterator<Item = BookRow> {
                std::iter::empty()
                    $(.chain(self.books.$table.iter().map(|(key, it)| BookRow::$variant(*key, it.clone()))))*
            }

            pub(crate) fn put_row(&mut self, row: BookRow) {
                if let BookRow::CapCounter(key, counter) = &row {
                    self.rank_value(*key, Some(counter));
                }
                match row { $(BookRow::$variant(key, value) => _ = self.books.$table.insert(key, value),)* }
            }

            pub(crate) fn remove_row(&mut self, key: BookKey) {
                if let BookKey::CapCounter(key) = key {
                    self.rank_value(key, None);
                }
                match key { $(BookKey::$variant(key) => _ = self.books.$table.remove(&key),)* }
            }
        }
    };
}

// In the order of their stored keys, which loading relies on.
tables! {
    /// Charges up to this revision cannot be named: they have no receipt, or their refunds are forgotten.
    floor: Floor((), Revision),
    chain: Chain((), ChainHead),
    lots: Lots(Place, PackedLots),
    /// Oldest first.
    claims: Claims(HoldId, Vec<Claim>),
    debts: Debts(Place, Debts),
    reversed: Reversed((Revision, Place), Reversed),
    enrollments: Enrollment(ScopeId, Enrollment),
    customers: Customer(ScopeId, Customer),
    months: Month((ScopeId, Month), OpenMonth),
    /// Of a live or unsettled hold with a reported cost.
    markups: Markup(HoldId, Decimal),
    cap_counters: CapCounter(CounterKey, CapCounter),
    /// Of a live or unsettled hold of budget or with a price: the highest scope at which its maker has `actuals`.
    /// `None` is the top.
    meterers: Meterer(HoldId, Option<ScopeId>),
    /// Of a credit outside any customer, by its number: the highest scope at which its issuer has `credits`.
    issuers: Issuer((u32, Place), ScopeId),
    /// Of a live hold in the overdraft mode.
    overdrafts: Overdraft(HoldId, Arc<Overdraft>),
}

impl Money {
    fn rank_value(&mut self, key: CounterKey, new: Option<&CapCounter>) {
        self.books.values_by_use.replace(key, self.books.cap_counters.get(&key), new);
    }

    /// The slot of the value that has used most of a label cap in a window.
    pub(crate) fn fullest_slot(&self, place: Place, cap: u64, window: Revision) -> Option<u64> {
        self.books.values_by_use.fullest_slot(place, cap, window)
    }

    pub(crate) fn overdraft(&self, hold: HoldId) -> Option<&Arc<Overdraft>> {
        self.overdrafts().get(&hold)
    }

    pub(crate) fn charge_floor(&self) -> Revision {
        self.floor().get(&()).copied().unwrap_or(0)
    }

    pub(crate) fn chain_head(&self) -> ChainHead {
        self.chain().get(&()).copied().unwrap_or_default()
    }

    pub(crate) fn claims_of(&self, hold: HoldId, place: Place) -> impl DoubleEndedIterator<Item = &Claim> {
        self.claims().get(&hold).into_iter().flatten().filter(move |claim| claim.line.place() == place)
    }

    pub(crate) fn unpacked_lots(&self, place: Place) -> Lots {
        self.lots().get(&place).map(|lots| lots.unpack(place)).unwrap_or_default()
    }

    pub(crate) fn lots_mut(&mut self, place: Place) -> &mut PackedLots {
        self.books.lots.entry(place).or_default()
    }

    pub(crate) fn month_mut(
        &mut self,
        key: (ScopeId, Month),
        new: impl FnOnce() -> OpenMonth,
    ) -> &mut OpenMonth {
        self.books.months.entry(key).or_insert_with(new)
    }
}
