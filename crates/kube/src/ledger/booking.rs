//! A replica draws on its booking when it can. Otherwise it is treated like one without a booking.

use quorate_base::reason;
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;

use super::holds::{BOOKING, TERMS};
use crate::Kube;
use crate::accounting::standby;
use crate::accounting::supply::probe;
use crate::common::error::Error;
use crate::model::usage::Amounts;
use crate::model::workload::Workload;

/// The booking that a hold was granted from.
fn booking_of(hold: &v1::Hold) -> Option<u64> {
    let label = hold.labels.get(BOOKING).or_else(|| hold.labels.get(TERMS))?;
    label.rsplit(' ').next()?.parse().ok().filter(|id| *id != 0)
}

impl Kube {
    /// Why the ledger would refuse a draw now, if it would.
    pub(crate) async fn draw_refusal(
        &self,
        booking_id: u64,
        scope: &str,
        amounts: &Amounts,
    ) -> Result<Option<Error>, Error> {
        let draw = v1::ReserveRequest { booking_id, ..probe(scope, amounts) };
        match Box::pin(self.client.check(draw)).await.map_err(Error::from) {
            Err(error) if error.is_transient() => Err(error),
            checked => Ok(checked.err()),
        }
    }

    /// Whether a replica whose draw was refused takes ordinary room.
    pub(crate) async fn leaves_booking(&self, workload: &Workload, refusal: &Error) -> Result<bool, Error> {
        match refusal.precondition() {
            reason::UNKNOWN_BOOKING | reason::BOOKING_EXCEEDED => Ok(true),
            // A service that started early would take its room twice during the window.
            reason::BOOKING_NOT_OPEN => {
                Ok(Box::pin(self.need(workload)).await?.may_run || self.has_standby(workload).await?)
            }
            // Its own standby may be in the way.
            _ if matches!(refusal.reason(), Some(Reason::Denied(_))) => self.has_standby(workload).await,
            _ => Ok(false),
        }
    }

    async fn has_standby(&self, workload: &Workload) -> Result<bool, Error> {
        Ok(self.list_standbys(&workload.job()).await?.holds.iter().any(standby::is_usable))
    }

    /// Whether the room of a hold would return to a booking. A draw becomes an ordinary hold when its window ends.
    pub(crate) async fn still_draws(&self, hold: &v1::Hold) -> Result<bool, Error> {
        let Some(booking_id) = booking_of(hold) else { return Ok(false) };
        let request = v1::GetBookingRequest { booking_id, ..Default::default() };
        match Box::pin(self.client.get_booking(request)).await.map_err(Error::from) {
            Ok(found) => Ok(found.booking.is_some_and(|it| it.hold_ids.contains(&hold.hold_id))),
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(false),
        }
    }
}
