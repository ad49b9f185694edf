//! Lots: the receipts of one scope and resource, summed. Every refund debits them, so none returns more than was paid.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ChargeLine, Money, OldClaim, Size, Tariff};
use crate::tree::Quota;
use crate::value::version::Version;
use crate::value::{Month, Sum, rules, set_entry};
use crate::{HoldId, Labels, LogTime, Revision};

/// Most lots of one scope and resource, and most claims of one line of a hold.
pub(crate) const MAX_LOTS: usize = 32;

/// Most refunded lines that are remembered.
pub(crate) const MAX_REFUNDED: usize = 1_000_000;

/// Consecutive charges with the same pricing labels, price, payers and running windows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lot {
    /// Net of refunds.
    pub line: ChargeLine,
    /// Its charges up to this revision cannot be named, since unnamed refunds may have returned them.
    pub barred: Revision,
    /// Whether an unnamed refund took from it.
    pub has_served: bool,
    /// Its newest part, on which no hold has a claim.
    pub unclaimed: Size,
    /// The total that unnamed refunds took beyond `unclaimed`. It counts against every earlier claim.
    pub contested: Size,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lots {
    /// Ascending by their last charge.
    pub kept: Vec<Lot>,
    /// The sum of the dropped lots, at their lowest price and without postings.
    pub dropped: Option<Box<Lot>>,
    pub lost: Lost,
}

/// The facts that the sum of dropped lots lacks. Packed tables store the position of a variant.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, serde::Serialize, serde::Deserialize,
)]
pub enum Lost {
    #[default]
    Nothing,
    /// A credit or a debt; before cluster version 16, also a customer.
    Payers,
    /// Only a receipt can name it.
    Customer,
}

/// Budget that a live hold has committed, for a resize to correct.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    /// Net of corrections and named refunds.
    pub line: ChargeLine,
    /// The part of the hold's line that it stands for.
    pub committed: Sum,
    /// The part of its lot's `contested` that preceded it.
    pub baseline: Size,
}

/// The refunded part of one line of a charge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reversed {
    pub size: Size,
    /// Under the revision of a hold: its charges up to this revision were corrected in sum, and cannot be named.
    pub barred: Revision,
}

impl Lot {
    pub(crate) fn new(line: ChargeLine, is_claimed: bool) -> Self {
        let unclaimed = if is_claimed { Size::default() } else { line.size };
        Self { line, barred: 0, has_served: false, unclaimed, contested: Size::default() }
    }

    /// Whether no pricing label contradicts those of a refund.
    pub(crate) fn matches(&self, labels: &Labels) -> bool {
        self.line.labels.iter().all(|(key, value)| labels.get(key).is_none_or(|named| named == value))
    }

    pub(super) fn merges_with(&self, later: &Self, tariff: Tariff<'_>) -> bool {
        // A lot whose cost was refunded without its quantity would shorten the refund of a new charge.
        let is_paid = |line: &ChargeLine| line.size.cost >= tariff.cost_at(line, line.size.quantity);
        self.line.size.is_zero()
            || self.line.merges_with(&later.line) && is_paid(&self.line) == is_paid(&later.line)
    }

    pub(super) fn forget_ended_windows(&mut self, tariff: Tariff<'_>, now: LogTime) {
        for posting in &mut self.line.postings {
            let quota = tariff.tree.quota_at(posting.place);
            posting.windows.retain(|window| quota.is_some_and(|quota| quota.is_running(*window, now)));
        }
    }

    /// Whether the two can merge early, without moving a refund into another month.
    pub(super) fn is_continued_by(&self, later: &Self, tariff: Tariff<'_>) -> bool {
        let (first, second) = (self.line.times, later.line.times);
        let month = |time| Month::at(time, None);
        self.merges_with(later, tariff) && month(first.0.min(second.0)) == month(first.1.max(second.1))
    }

    /// Whether a refund or a correction may depend on its bounds, or on the window of a cap that can be set again.
    pub(super) fn is_in_question(&self, tariff: Tariff<'_>, now: LogTime) -> bool {
        let quotas = self.line.postings.iter().filter_map(|posting| tariff.tree.quota_at(posting.place));
        let mut retired = quotas.flat_map(Quota::retired_caps);
        self.has_served || self.unclaimed != self.line.size || retired.any(|(_, cap)| now < cap.window.end)
    }

    pub(super) fn absorb(&mut self, later: Self) {
        let older = if later.unclaimed == later.line.size { self.unclaimed } else { Size::default() };
        self.unclaimed = later.unclaimed.plus(older);
        self.contested = self.contested.plus(later.contested);
        self.has_served |= later.has_served;
        if self.line.size.is_zero() {
            self.barred = self.line.revisions.1.max(later.barred);
            self.line =
                ChargeLine { revisions: (self.line.revisions.0, later.line.revisions.1), ..later.line };
        } else {
            self.line.absorb(&later.line);
        }
    }
}

impl Lots {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Lot> {
        self.dropped.as_deref().into_iter().chain(&self.kept)
    }

    /// The lot with the charges of a line, and whether it is kept; `None` for a plain spend before the first lot.
    pub(crate) fn source(&self, part: &ChargeLine) -> Option<(&Lot, bool)> {
        let kept = self.kept.iter().rfind(|lot| lot.line.spans(part)).map(|lot| (lot, true));
        let dropped = self.dropped.as_deref().filter(|lot| lot.line.revisions.0 <= part.revisions.1);
        kept.or(dropped.map(|lot| (lot, false)))
    }

    pub(crate) fn debit(&mut self, part: &ChargeLine, is_named: bool) {
        let Some((_, is_kept)) = self.source(part) else { return };
        let kept = self.kept.iter_mut().rfind(|lot| lot.line.spans(part));
        let Some(lot) = kept.or(self.dropped.as_deref_mut()) else { return };
        lot.line.take(part.size);
        if !is_named {
            let newest = if part.times.1 < lot.line.times.1 {
                Size::default()
            } else {
                part.size.within(lot.unclaimed)
            };
            lot.unclaimed = lot.unclaimed.less(newest);
            lot.contested = lot.contested.plus(part.size.less(newest));
            lot.has_served = true;
            lot.barred = if is_kept { lot.barred } else { lot.line.revisions.1 };
        }
        lot.unclaimed = lot.unclaimed.within(lot.line.size);
    }

    /// Merges two lots that differ only in past windows, or else drops the oldest.
    pub(super) fn make_room(&mut self, tariff: Tariff<'_>, now: LogTime, version: Version) {
        self.kept.iter_mut().for_each(|lot| lot.forget_ended_windows(tariff, now));
        if !(1..MAX_LOTS).any(|index| self.merge(index, tariff)) {
            self.drop_oldest(rules::OPEN_LOTS.holds_at(version));
        }
    }

    /// Merges a lot with the last one before it that has its labels.
    fn merge(&mut self, index: usize, tariff: Tariff<'_>) -> bool {
        let later = &self.kept[index];
        let earlier = self.kept[..index].iter().rposition(|lot| lot.line.labels == later.line.labels);
        let Some(earlier) = earlier.filter(|at| self.kept[*at].merges_with(later, tariff)) else {
            return false;
        };
        let later = self.kept.remove(index);
        self.kept[earlier].absorb(later);
        self.kept[earlier..index].rotate_left(1);
        true
    }

    fn drop_oldest(&mut self, tells_customers: bool) {
        let mut lot = self.kept.remove(0);
        lot.barred = if lot.has_served { lot.line.revisions.1 } else { 0 };
        if lot.line.postings.iter().any(|it| !it.above_allowance().is_zero()) {
            self.lost = self.lost.max(Lost::Payers);
        }
        (lot.line.labels, lot.line.postings) = Default::default();
        let Some(dropped) = &mut self.dropped else { return self.dropped = Some(Box::new(lot)) };
        let customer = |line: &ChargeLine| line.billed.map(|billed| billed.customer);
        // A free lot is on no statement, or moves no money there.
        let [was_free, is_free] =
            [&dropped.line, &lot.line].map(|it| tells_customers && it.size.cost.is_zero());
        if customer(&dropped.line) != customer(&lot.line) && !was_free && !is_free {
            self.lost = self.lost.max(if tells_customers { Lost::Customer } else { Lost::Payers });
        }
        if was_free || !is_free {
            dropped.line.billed = lot.line.billed;
        }
        dropped.line.unit_price = dropped.line.unit_price.min(lot.line.unit_price);
        dropped.barred = dropped.barred.max(lot.barred);
        dropped.line.absorb(&lot.line);
    }
}

/// The committed budget of a live hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commits {
    /// Oldest first.
    pub claims: Vec<OldClaim>,
    /// The first two principals that committed any; none on an open cluster.
    pub payers: Vec<Arc<str>>,
}

impl Money {
    /// Whether a principal other than this one has committed budget of a hold.
    pub(crate) fn has_other_payer(&self, hold: HoldId, principal: &str) -> bool {
        self.receipts
            .get(&hold)
            .is_some_and(|receipt| receipt.payers.iter().any(|payer| **payer != *principal))
    }

    pub(crate) fn receipts(&self) -> &BTreeMap<HoldId, Commits> {
        &self.receipts
    }

    pub(crate) fn set_receipt(&mut self, hold: HoldId, receipt: Option<Commits>) {
        set_entry(&mut self.receipts, hold, receipt);
    }
}
