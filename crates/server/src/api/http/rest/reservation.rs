//! Reservations: bookings of one line and one window.

use quorate_proto::rest::v1 as rest;
use quorate_proto::v1;

use super::created;
use crate::api::http::call::{Answer, Call};
use crate::api::http::json::write;
use crate::service::Failure;

/// Names the fields of a booking as a flat request has them.
fn flat(failure: Failure) -> Failure {
    failure.renamed(|field| match field {
        "start_ms" => Some("start_time"),
        "end_ms" => Some("end_time"),
        _ => field.strip_prefix("lines[0]."),
    })
}

pub(super) async fn create(call: Call) -> Answer {
    let asked: rest::CreateReservationRequest = call.request();
    let mut line = v1::HoldAmount { scope: asked.scope, resource: asked.resource, amount: asked.amount };
    let mut window = v1::Window { start_ms: asked.start_time_ms, end_ms: asked.end_time_ms };
    let request = v1::CreateBookingRequest {
        lines: vec![line.clone()],
        start_ms: window.start_ms,
        end_ms: window.end_ms,
        purpose: asked.purpose.clone(),
        lapse_after_ms: asked.lapse_after_ms,
        validate_only: asked.validate_only,
        key: asked.key,
        ..Default::default()
    };
    let v1::CreateBookingResponse { booking_id, revision, replayed, would_write, notes, .. } =
        call.service().execute(&call.caller, request).await.map_err(flat)?;
    if !asked.validate_only
        && let Some(booked) = booked(&call, booking_id, revision).await
    {
        (line, window) = booked;
    }
    let response = write::response(&rest::Reservation {
        booking_id,
        scope: line.scope,
        resource: line.resource,
        amount: line.amount,
        start_time_ms: window.start_ms,
        end_time_ms: window.end_ms,
        purpose: asked.purpose,
        replayed,
        revision,
        would_write,
        notes,
    });
    Ok(if asked.validate_only {
        response
    } else {
        created(response, format!("/api/v1/bookings/{booking_id}"))
    })
}

/// As the ledger has it. The booking was made, so that it cannot be read any more is no failure.
async fn booked(call: &Call, booking_id: u64, revision: u64) -> Option<(v1::HoldAmount, v1::Window)> {
    let read = Some(v1::Read { kind: Some(v1::read::Kind::AtLeast(revision)) });
    let found = call.service().query(&call.caller, v1::GetBookingRequest { booking_id, read }).await;
    let mut booking = found.ok()?.booking?;
    let v1::BookingLine { scope, resource, amount, .. } = booking.lines.pop()?;
    Some((v1::HoldAmount { scope, resource, amount }, booking.windows.pop()?))
}
