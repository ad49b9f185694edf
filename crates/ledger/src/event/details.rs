//! The fields that most events lack.

use std::ops::Deref;
use std::sync::Arc;

use crate::hold::{BookingId, HoldFlags, JobTerms, Overdraft};
use crate::money::{Basis, ChargeLine, Costing, CreditPayment, LineItem, Receipt, Refunded, Reported};
use crate::pool::Scheduling;
use crate::tree::Exceptions;
use crate::{HoldId, LogTime};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EventDetails {
    /// The booking that a new hold draws on.
    pub booking: Option<BookingId>,
    /// Of a new hold.
    pub flags: HoldFlags,
    /// Of a new hold that is preemptible or has waited.
    pub scheduling: Scheduling,
    /// Of a new hold, or of one with a new run time.
    pub job: Option<JobTerms>,
    /// Of a new hold.
    pub name: Option<Arc<str>>,
    /// Of a new hold in the overdraft mode.
    pub overdraft: Option<Arc<Overdraft>>,
    /// When, and by whom, the waiter of a new hold was queued.
    pub queued: Option<(LogTime, Arc<str>)>,

    /// The bookings that a forced change of a limit breaks.
    pub broken: Vec<BookingId>,
    /// Of a quota that stays assigned: its exceptions from now on.
    pub exceptions: Option<Box<Exceptions>>,

    pub cost: Option<Costing>,
    pub items: Vec<LineItem>,
    /// The hold whose actual use the event records. It may have expired.
    pub actual_of: Option<HoldId>,
    /// The date of a charge that is recorded later: of an expiry, a forfeited lease, or late use.
    pub spent_at: Option<LogTime>,
    pub basis: Basis,
    pub refunded: Option<Box<Refunded>>,
    pub reported: Option<Box<Reported>>,
    /// Added after the event is folded, because the fold finds the payers.
    pub payments: Vec<CreditPayment>,
    /// Added together with the payments.
    pub receipt: Option<Receipt>,
}

/// The cost that an admission found, with its line items.
pub(crate) type ItemizedCost = Box<(Costing, Vec<LineItem>)>;

impl EventDetails {
    #[inline]
    pub(crate) fn of_cost(cost: Option<ItemizedCost>) -> Self {
        let (cost, items) = cost.map_or((None, Vec::new()), |cost| (Some(cost.0), cost.1));
        Self { cost, items, ..Self::default() }
    }

    /// Whether a hold has flags, a priority, job terms, a name or an overdraft, or has waited.
    #[inline]
    pub fn has_hold_terms(&self) -> bool {
        self.flags.any()
            || self.scheduling != Scheduling::default()
            || self.job.is_some()
            || self.name.is_some()
            || self.overdraft.is_some()
            || self.queued.is_some()
    }

    /// Whether it says more about a charge than its cost.
    #[inline]
    pub fn is_itemized(&self) -> bool {
        !self.items.is_empty()
            || self.actual_of.is_some()
            || self.spent_at.is_some()
            || self.basis != Basis::Measured
            || self.refunded.is_some()
            || self.reported.is_some()
            || !self.payments.is_empty()
            || self.receipt.is_some()
    }

    /// The event of a timer has a date only if it has a charge to itemize.
    pub(crate) fn date_itemized_charge(&mut self, spent_at: Option<LogTime>) {
        if self.is_itemized() {
            self.spent_at = spent_at;
        }
    }

    /// The parts of charges that the event takes back.
    pub(crate) fn returned(&self) -> &[ChargeLine] {
        self.refunded.as_ref().map_or(&[], |refunded| &refunded.lines)
    }
}

/// [`EventDetails`] that take no memory while they are all unset.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BoxedDetails(Option<Box<EventDetails>>);

static UNSET: EventDetails = EventDetails {
    booking: None,
    flags: HoldFlags { lasting: false, defer_cost: false, lease: false },
    scheduling: Scheduling { priority: 0, preemptible: false, confirm_release: false },
    job: None,
    name: None,
    overdraft: None,
    queued: None,
    broken: Vec::new(),
    exceptions: None,
    cost: None,
    items: Vec::new(),
    actual_of: None,
    spent_at: None,
    basis: Basis::Measured,
    refunded: None,
    reported: None,
    payments: Vec::new(),
    receipt: None,
};

impl BoxedDetails {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn edit(&mut self, edit: impl FnOnce(&mut EventDetails)) {
        edit(self.0.get_or_insert_default());
        self.0.take_if(|details| **details == UNSET);
    }
}

impl From<EventDetails> for BoxedDetails {
    #[inline]
    fn from(details: EventDetails) -> Self {
        Self((details != UNSET).then(|| Box::new(details)))
    }
}

impl Deref for BoxedDetails {
    type Target = EventDetails;

    #[inline]
    fn deref(&self) -> &EventDetails {
        self.0.as_deref().unwrap_or(&UNSET)
    }
}
