//! Reads of bookings.

use quorate_codec::view;
use quorate_ledger::pool::{BookedLine, Booking};
use quorate_ledger::{Malformed, Rejection};
use quorate_proto::v1;

use crate::service::call::page;
use crate::service::read::quota::usage;
use crate::service::{Caller, Failure, Service};

impl Service {
    pub(in crate::service) async fn get_booking(
        &self,
        caller: &Caller,
        request: v1::GetBookingRequest,
    ) -> Result<v1::GetBookingResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let revision = state.revision();
        let unknown = |rejection: Rejection| Failure::not_found(rejection, revision);
        let booking = state.booking(request.booking_id).map_err(unknown)?;
        let booking = caller.sight.booking(view::booking(&state, booking));
        if booking.lines.is_empty() {
            return Err(unknown(quorate_ledger::pool::unknown(request.booking_id)));
        }
        Ok(v1::GetBookingResponse { booking: Some(booking), revision })
    }

    pub(in crate::service) async fn list_bookings(
        &self,
        caller: &Caller,
        request: v1::ListBookingsRequest,
    ) -> Result<v1::ListBookingsResponse, Failure> {
        let size = page::size(request.page_size)?;
        let within = page::within(&request.scope)?;
        let to = if request.to_ms == 0 { u64::MAX } else { request.to_ms };
        if to < request.from_ms {
            return Err(Malformed::new("to_ms", "is before from_ms").into());
        }
        let first = page::next_id(&request.page_token)?;
        let state = self.view(caller, request.read).await?;
        if let Some(path) = &within {
            page::scope(&state, path)?;
        }
        let resource = usage::wanted(&state, &request.resource)?;
        let is_wanted = |line: &BookedLine| {
            resource.is_none_or(|id| id == line.resource)
                && within.as_ref().is_none_or(|path| state.scope(line.scope).path.is_within(path))
        };
        let passes = |booking: &Booking| {
            booking.lines.iter().any(is_wanted)
                && booking.windows.iter().any(|window| window.end > request.from_ms && window.start < to)
        };
        let (bookings, next_page_token) = page::take(
            state.bookings_from(first),
            size,
            |booking| passes(booking).then(|| caller.sight.booking(view::booking(&state, booking))),
            |booking| booking.id.to_string(),
        );
        Ok(v1::ListBookingsResponse { bookings, next_page_token, revision: state.revision() })
    }
}
