//! Events as the rules see them. A released event wraps its body, since its structs cannot gain fields. Only this
//! file puts the wrappers on, and takes them off again for folding.

use std::mem::take;
use std::sync::Arc;

use super::{Annotated, Body, Cause, Event, Overrun, Part, Scheduled, Touched};
use crate::hold::{BookingId, HoldFlags, JobTerms};
use crate::money::{
    Accounting, Basis, ChargeLine, Costing, CreditPayment, LineItem, Receipt, Refunded, Reported,
};
use crate::pool::Scheduling;
use crate::tree::Exceptions;
use crate::{HoldId, LogTime, Revision};

/// The result of a rule.
pub(crate) struct Decision {
    /// Never a wrapper.
    pub(crate) body: Body,
    pub(crate) touched: Vec<Touched>,
    pub(crate) cost: Option<ItemizedCost>,
    /// The booking that a new hold draws on.
    pub(crate) booking: Option<BookingId>,
    /// Of a new hold.
    pub(crate) flags: HoldFlags,
    pub(crate) scheduling: Scheduling,
    pub(crate) job: Option<Box<JobTerms>>,
    pub(crate) name: Option<Arc<str>>,
    /// When, and by whom, the waiter of a new hold was queued.
    pub(crate) queued: Option<(LogTime, Arc<str>)>,
    /// The bookings that a forced change of a limit breaks.
    pub(crate) broken: Vec<BookingId>,
    /// The hold whose actual use is recorded.
    pub(crate) actual_of: Option<HoldId>,
    /// The date of a charge that is recorded later.
    pub(crate) spent_at: Option<LogTime>,
    pub(crate) basis: Basis,
    pub(crate) refunded: Option<Box<Refunded>>,
    pub(crate) reported: Option<Box<Reported>>,
    /// Of a quota that stays assigned: its exceptions from now on.
    pub(crate) exceptions: Option<Box<Exceptions>>,
}

pub(crate) type ItemizedCost = Box<(Costing, Vec<LineItem>)>;

impl Decision {
    #[inline]
    pub(crate) fn new(body: Body, touched: Vec<Touched>) -> Self {
        Self {
            body,
            touched,
            cost: None,
            booking: None,
            flags: HoldFlags::default(),
            scheduling: Scheduling::default(),
            job: None,
            name: None,
            queued: None,
            broken: Vec::new(),
            actual_of: None,
            spent_at: None,
            basis: Basis::Measured,
            refunded: None,
            reported: None,
            exceptions: None,
        }
    }

    /// A decision that touches no counters.
    pub(crate) fn plain(body: Body) -> Self {
        Self::new(body, Vec::new())
    }

    /// Leaves the decision empty. It is not moved, since that would copy its large body several times.
    #[inline]
    pub(crate) fn take_event(&mut self, revision: Revision, time: LogTime, cause: Cause) -> Event {
        let Self { booking, flags, actual_of, spent_at, basis, .. } = *self;
        // The priority of a firm hold matters only in the queue.
        let is_scheduled = self.scheduling.preemptible || self.queued.is_some();
        let is_itemized = is_scheduled
            || flags.any()
            || self.job.is_some()
            || self.name.is_some()
            || actual_of.is_some()
            || basis != Basis::Measured
            || self.refunded.is_some()
            || self.reported.is_some()
            || self.exceptions.is_some()
            || spent_at.is_some() && cause != Cause::Time;
        if is_itemized || self.cost.is_some() || booking.is_some() || !self.broken.is_empty() {
            let (cost, items) = self.cost.take().map_or((None, Vec::new()), |cost| (Some(cost.0), cost.1));
            let (queued, broken) = (self.queued.take(), take(&mut self.broken));
            if is_itemized || !items.is_empty() {
                let scheduling = if is_scheduled { self.scheduling } else { Scheduling::default() };
                let job = self.job.as_deref().copied().unwrap_or_default();
                let scheduled = (is_scheduled || flags.any() || job.any() || self.name.is_some())
                    .then_some(Scheduled { scheduling, flags, job, name: self.name.take(), queued });
                let itemization = Itemization {
                    items,
                    actual_of,
                    scheduled,
                    spent_at,
                    basis,
                    refunded: self.refunded.take(),
                    reported: self.reported.take(),
                    exceptions: self.exceptions.take(),
                    ..Itemization::default()
                };
                self.body = Body::Itemized(Box::new((self.body.take(), itemization)));
            }
            let body = self.body.take();
            self.body = Body::Annotated(Box::new(Annotated { body, cost, booking, broken }));
        }
        Event { revision, time, cause, part: None, body: self.body.take(), touched: take(&mut self.touched) }
    }
}

/// An event with the fields of its [`Decision`].
pub(crate) struct FlatEvent<'a> {
    pub(crate) revision: Revision,
    pub(crate) time: LogTime,
    pub(crate) cause: &'a Cause,
    pub(crate) part: Option<Part>,
    pub(crate) body: &'a Body,
    pub(crate) touched: &'a [Touched],
    pub(crate) cost: Option<&'a Costing>,
    pub(crate) items: &'a [LineItem],
    pub(crate) booking: Option<BookingId>,
    pub(crate) flags: HoldFlags,
    pub(crate) scheduling: Scheduling,
    pub(crate) job: Option<&'a JobTerms>,
    pub(crate) name: Option<&'a Arc<str>>,
    pub(crate) queued_by: Option<&'a Arc<str>>,
    pub(crate) broken: &'a [BookingId],
    pub(crate) actual_of: Option<HoldId>,
    pub(crate) spent_at: Option<LogTime>,
    pub(crate) basis: Basis,
    pub(crate) refunded: Option<&'a Refunded>,
    pub(crate) reported: Option<&'a Reported>,
    pub(crate) exceptions: Option<&'a Exceptions>,
    /// Whether any field after `touched` is set.
    pub(crate) has_extras: bool,
}

impl Event {
    #[inline(always)]
    pub(crate) fn flat(&self) -> FlatEvent<'_> {
        let annotated = if let Body::Annotated(annotated) = &self.body { Some(annotated) } else { None };
        let itemization = annotated.and_then(|it| it.body.itemization());
        let scheduled = itemization.and_then(|it| it.scheduled.as_ref());
        FlatEvent {
            revision: self.revision,
            time: self.time,
            cause: &self.cause,
            part: self.part,
            body: self.body.plain(),
            touched: &self.touched,
            cost: annotated.and_then(|it| it.cost.as_ref()),
            items: itemization.map_or(&[], |it| &it.items),
            booking: annotated.and_then(|it| it.booking),
            flags: scheduled.map(|it| it.flags).unwrap_or_default(),
            scheduling: scheduled.map(|it| it.scheduling).unwrap_or_default(),
            job: scheduled.map(|it| &it.job).filter(|job| job.any()),
            name: scheduled.and_then(|it| it.name.as_ref()),
            queued_by: scheduled.and_then(|it| Some(&it.queued.as_ref()?.1)),
            broken: annotated.map_or(&[], |it| &it.broken),
            actual_of: itemization.and_then(|it| it.actual_of),
            spent_at: itemization.and_then(|it| it.spent_at),
            basis: itemization.map(|it| it.basis).unwrap_or_default(),
            refunded: itemization.and_then(|it| it.refunded.as_deref()),
            reported: itemization.and_then(|it| it.reported.as_deref()),
            exceptions: itemization.and_then(|it| it.exceptions.as_deref()),
            has_extras: annotated.is_some(),
        }
    }

    /// Payers are known only once the event is folded.
    pub(crate) fn add_accounting(&mut self, Accounting { payments, receipt, repayments, .. }: Accounting) {
        if !payments.is_empty() || receipt.is_some() || !repayments.is_empty() {
            let itemization = self.body.itemization_mut();
            (itemization.payments, itemization.receipt) = (payments, receipt);
            if let Some(refunded) = &mut itemization.refunded {
                refunded.repayments = repayments;
            }
        }
    }
}

impl FlatEvent<'_> {
    /// The parts of charges that it takes back.
    pub(crate) fn returned(&self) -> &[ChargeLine] {
        self.refunded.map_or(&[], |refunded| &refunded.lines)
    }

    pub(crate) fn overruns(&self) -> &[Overrun] {
        match self.body {
            Body::Reserved(reserved) => &reserved.overruns,
            Body::Consumed(spend) => &spend.overruns,
            Body::Committed { overruns, .. } | Body::Resized { overruns, .. } => overruns,
            _ => &[],
        }
    }

    /// The hold that it makes or changes.
    pub(crate) fn hold(&self) -> Option<HoldId> {
        match self.body {
            Body::Reserved(reserved) => Some(reserved.hold),
            Body::Consumed(spend) => spend.hold,
            Body::Committed { hold, .. }
            | Body::Released { hold, .. }
            | Body::Expired { hold, .. }
            | Body::Renewed { hold, .. }
            | Body::CostStarted { hold, .. }
            | Body::Resized { hold, .. }
            | Body::LeaseReported { hold, .. }
            | Body::Accrued { hold, .. } => Some(*hold),
            _ => None,
        }
    }
}

/// The invoice, queue and assignment data of an event.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Itemization {
    pub items: Vec<LineItem>,
    pub payments: Vec<CreditPayment>,
    /// The hold whose actual use the event records. It may have expired.
    pub actual_of: Option<HoldId>,
    pub scheduled: Option<Scheduled>,
    /// The date of a charge that is recorded later: of an expiry, a forfeited lease, or late use.
    pub spent_at: Option<LogTime>,
    pub basis: Basis,
    pub receipt: Option<Receipt>,
    pub refunded: Option<Box<Refunded>>,
    pub reported: Option<Box<Reported>>,
    pub exceptions: Option<Box<Exceptions>>,
}

impl Body {
    #[inline]
    #[doc(hidden)]
    pub fn itemization(&self) -> Option<&Itemization> {
        match self {
            Self::Annotated(annotated) => annotated.body.itemization(),
            Self::Itemized(itemized) => Some(&itemized.1),
            _ => None,
        }
    }

    /// Adds the wrappers that are missing.
    #[doc(hidden)]
    pub fn itemization_mut(&mut self) -> &mut Itemization {
        if !matches!(self, Self::Annotated(_)) {
            let body = self.take();
            *self =
                Self::Annotated(Box::new(Annotated { body, cost: None, booking: None, broken: Vec::new() }));
        }
        let Self::Annotated(annotated) = self else { unreachable!("it was just wrapped") };
        if annotated.body.itemization().is_none() {
            annotated.body = Self::Itemized(Box::new((annotated.body.take(), Itemization::default())));
        }
        let Self::Itemized(itemized) = &mut annotated.body else { unreachable!("it was just wrapped") };
        &mut itemized.1
    }

    fn take(&mut self) -> Self {
        std::mem::replace(self, Self::DenialsCounted { counts: Vec::new() })
    }
}
