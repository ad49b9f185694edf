//! What an event tells the client.

use std::num::NonZeroU64;

use super::{Body, Event, InvoiceEvent, OverrunReason, QueueChange, Reserved};
use crate::outcome::{Blocking, Details, Verdict};
use crate::tree::IncreaseState;
use crate::{Grant, Granted, HoldId, HoldState};

impl Event {
    /// The state that a hold was closed in by this event.
    pub fn closed(&self) -> Option<(HoldId, HoldState)> {
        match &self.body {
            Body::Consumed(spend) => Some((spend.hold?, HoldState::Committed)),
            Body::Released { hold, after: None, .. } => Some((*hold, HoldState::Released)),
            Body::Expired { hold, after: None, .. } => Some((*hold, HoldState::Expired)),
            _ => None,
        }
    }

    /// What the client is told of this event: it follows from the event alone. Of several events
    /// of one request, each says its part.
    pub fn verdict(&self) -> Verdict {
        let what = match &self.body {
            Body::BookingCreated { id, .. } => Granted::Booking(*id),
            Body::Queue(queue) => match &queue.change {
                QueueChange::Queued(terms) => Granted::Waiting { hold: queue.hold, deadline: terms.deadline },
                _ => Granted::Done,
            },
            Body::Invoice(invoice) => match **invoice {
                InvoiceEvent::Closed { next, .. } => Granted::Version(next.map_or(0, |id| u64::from(id) + 1)),
                InvoiceEvent::Enabled { .. } => Granted::Done,
            },
            Body::Increase(event) => match event.increase.state {
                IncreaseState::Ended => Granted::Version(event.version),
                state => Granted::Increase(event.increase.id, state),
            },
            Body::QuotaReset { version, .. } => Granted::Version(*version),
            Body::Reserved(Reserved { hold, expires_at, .. }) if self.details.flags.lease => {
                self.lease(*hold, *expires_at)
            }
            &Body::Reserved(Reserved { hold, expires_at, .. })
                if let Some(job) = self.details.job.filter(|job| job.alternative > 0) =>
            {
                Granted::Alternative { hold, expires_at, position: job.alternative }
            }
            Body::LeaseReported { hold, after, .. } => self.lease(*hold, after.expires_at),
            Body::Reserved(Reserved { hold, expires_at, .. }) => {
                Granted::Hold { hold: *hold, expires_at: *expires_at }
            }
            Body::Renewed { hold, expires_at, .. } => {
                Granted::Hold { hold: *hold, expires_at: Some(*expires_at) }
            }
            Body::QuotaSet { version, .. }
            | Body::QuotaDeleted { version, .. }
            | Body::QuotaLocked { version, .. }
            | Body::QuotaUnlocked { version, .. }
            | Body::QuotaScheduled { version, .. }
            | Body::ScheduleCancelled { version, .. }
            | Body::TemplateApplied { version, .. }
            | Body::Unchanged { version, .. } => Granted::Version(*version),
            Body::QuotaTransferred { from, .. } => Granted::Version(from.version),
            Body::TransferReturned { from, to, asked, .. } => {
                let mut sides = [from, to].into_iter().flatten();
                // A side that is left alone keeps its version, which is not told here.
                let side = sides.find(|side| Some(side.scope) == *asked);
                Granted::Version(side.map_or(0, |side| side.version))
            }
            Body::TemplatePut { template } => Granted::Version(template.version),
            Body::ScopeCreated { .. }
            | Body::ScopeUpdated { .. }
            | Body::ScopeMoved { .. }
            | Body::ScopeDeleted { .. }
            | Body::ResourceRegistered { .. }
            | Body::ResourceUpdated(_)
            | Body::ResourceDeleted { .. }
            | Body::ScheduleFailed { .. }
            | Body::OverrideSwitched { .. }
            | Body::ClockEnded { .. }
            | Body::Committed { .. }
            | Body::Released { .. }
            | Body::Expired { .. }
            | Body::Resized { .. }
            | Body::EventsCompacted { .. }
            | Body::ClusterUpgraded { .. }
            | Body::ClusterSettingsUpdated { .. }
            | Body::OperationRecorded(_)
            | Body::EpochStarted { .. }
            | Body::Consumed(_)
            | Body::Refunded { .. }
            | Body::DenialsCounted { .. }
            | Body::PriceSet { .. }
            | Body::PriceListed(_)
            | Body::Credit(_)
            | Body::QueueScanned(_)
            | Body::Accrued { .. }
            | Body::CostStarted { .. }
            | Body::BudgetExhausted { .. }
            | Body::BookingEnded { .. }
            | Body::BookingExtended { .. }
            | Body::AccessChanged(_)
            | Body::Automation(_)
            | Body::TimeRefused { .. } => Granted::Done,
            Body::Rejected { rejection, .. } => return Err(rejection.clone()),
        };
        Ok(match self.grant_details() {
            Some(details) => Grant::new(what, details),
            None => Grant::plain(what),
        })
    }

    fn lease(&self, hold: HoldId, expires_at: Option<NonZeroU64>) -> Granted {
        let expires_at = expires_at.map_or(0, NonZeroU64::get);
        let ttl_ms = expires_at.saturating_sub(self.time).try_into().unwrap_or(u32::MAX);
        Granted::Lease { hold, expires_at, ttl_ms }
    }

    /// What most events have nothing of to tell.
    fn grant_details(&self) -> Option<Details> {
        if !self.details.broken.is_empty() {
            let parts = self.details.broken.iter().map(|id| Grant::plain(Granted::Booking(*id))).collect();
            return Some(Details { parts, ..Details::default() });
        }
        let (overruns, granted) = match &self.body {
            Body::Consumed(spend) => (&spend.overruns, None),
            Body::PriceSet { zero_limits, .. } => {
                let warnings = zero_limits.iter().cloned().map(Blocking::zero_limit).collect();
                return Some(Details { warnings, ..Details::default() });
            }
            Body::Reserved(reserved) => (&reserved.overruns, reserved.granted.clone()),
            Body::LeaseReported { after, overruns, .. } => {
                (overruns, Some(after.lines.iter().map(|line| line.held.plus(line.used).number()).collect()))
            }
            Body::Committed { overruns, .. }
            | Body::Resized { overruns, .. }
            | Body::ScopeMoved { overruns, .. } => (overruns, None),
            _ => return None,
        };
        if overruns.is_empty() && granted.is_none() {
            return None;
        }
        let told = overruns.iter().filter(|overrun| overrun.reason != OverrunReason::Shadow);
        let warnings = told.map(|overrun| overrun.blocking.clone()).collect();
        Some(Details { warnings, granted, parts: Vec::new() })
    }
}
