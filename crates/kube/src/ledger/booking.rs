//! Questions about bookings. A hold that is granted from a booking is a *draw*.

use quorate_client::{Client, v1};

use super::dry_run::probe;
use super::holds::{BOOKING, TERMS};
use crate::common::error::Error;
use crate::model::usage::Amounts;

/// The booking that a hold was granted from.
fn booking_of(hold: &v1::Hold) -> Option<u64> {
    let label = hold.labels.get(BOOKING).or_else(|| hold.labels.get(TERMS))?;
    label.rsplit(' ').next()?.parse().ok().filter(|id| *id != 0)
}

/// Why the ledger would refuse a draw now, if it would.
pub(crate) async fn draw_refusal(
    client: &Client,
    booking_id: u64,
    scope: &str,
    amounts: &Amounts,
) -> Result<Option<Error>, Error> {
    let draw = v1::ReserveRequest { booking_id, ..probe(scope, amounts) };
    match Box::pin(client.check(draw)).await.map_err(Error::from) {
        Err(error) if error.is_transient() => Err(error),
        checked => Ok(checked.err()),
    }
}

/// Whether the room of a hold would return to a booking. A draw becomes an ordinary hold when its window ends.
pub(crate) async fn still_draws(client: &Client, hold: &v1::Hold) -> Result<bool, Error> {
    let Some(booking_id) = booking_of(hold) else { return Ok(false) };
    let request = v1::GetBookingRequest { booking_id, ..Default::default() };
    match Box::pin(client.get_booking(request)).await.map_err(Error::from) {
        Ok(found) => Ok(found.booking.is_some_and(|it| it.hold_ids.contains(&hold.hold_id))),
        Err(error) if error.is_transient() => Err(error),
        Err(_) => Ok(false),
    }
}
