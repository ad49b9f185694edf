//! Bookings as they are stored, and why one does not fit.

use quorate_ledger::outcome::BookingConflict;
use quorate_ledger::pool::{BookedLine, Booking};
use quorate_ledger::value::Window;
use quorate_ledger::{Rejection, ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;

use super::event::{Decimals, decode_amount};
use super::rejection::{decode_its, decode_number, encode_quota};
use super::{Corrupt, number, required};

const WHAT: &str = "a booking";

pub(super) fn encode_windows(windows: &[Window]) -> Vec<v1::Window> {
    windows.iter().map(|window| v1::Window { start_ms: window.start, end_ms: window.end }).collect()
}

pub(super) fn decode_windows(windows: &[v1::Window]) -> Result<Vec<Window>, Corrupt> {
    if windows.is_empty() {
        return Err(Corrupt::new(WHAT, "it has no window"));
    }
    Ok(windows.iter().map(|window| Window { start: window.start_ms, end: window.end_ms }).collect())
}

pub(super) fn encode_row(booking: &Booking) -> storage::BookingRow {
    let line = |line: &BookedLine| v1::EventLine {
        scope_id: line.scope.0,
        resource_id: line.resource.0,
        held: line.amount.to_string(),
        ..Default::default()
    };
    let created = v1::BookingCreated {
        booking_id: booking.id,
        lines: booking.lines.iter().map(line).collect(),
        windows: encode_windows(&booking.windows),
        purpose: booking.purpose.to_string(),
        lapse_after_ms: booking.lapse_after_ms.unwrap_or_default(),
    };
    storage::BookingRow {
        booking: Some(created),
        actor: booking.actor.to_string(),
        claimed: booking.claimed,
        hold_ids: booking.holds.iter().copied().collect(),
    }
}

pub(super) fn decode_row(row: storage::BookingRow, decimals: Decimals<'_>) -> Result<Booking, Corrupt> {
    let created = required(row.booking, WHAT, "booking")?;
    let line = |line: &v1::EventLine| {
        let resource = ResourceId(line.resource_id);
        Ok(BookedLine {
            scope: ScopeId(line.scope_id),
            resource,
            amount: decode_amount(WHAT, &line.held, resource, decimals)?,
        })
    };
    Ok(Booking {
        id: created.booking_id,
        lines: created.lines.iter().map(line).collect::<Result<_, Corrupt>>()?,
        windows: decode_windows(&created.windows)?,
        purpose: created.purpose.into(),
        actor: row.actor.into(),
        lapse_after_ms: Some(created.lapse_after_ms).filter(|ms| *ms > 0),
        claimed: row.claimed,
        holds: row.hold_ids.into_iter().collect(),
    })
}

pub(super) fn encode_refusal(
    conflicts: &[BookingConflict],
    earliest: Option<Window>,
) -> v1::rejection::Unbookable {
    let conflict = |conflict: &BookingConflict| v1::rejection::BookingConflict {
        quota: Some(encode_quota(&conflict.quota)),
        at_ms: conflict.at,
        limit: number::write(conflict.limit),
        booked: number::write(conflict.booked),
        holds: number::write(conflict.holds),
        requested: number::write(conflict.requested),
        booking_ids: conflict.bookings.clone(),
        hold_ids: conflict.hold_ids.clone(),
    };
    v1::rejection::Unbookable {
        conflicts: conflicts.iter().map(conflict).collect(),
        earliest_start_ms: earliest.map_or(0, |window| window.start),
        earliest_end_ms: earliest.map_or(0, |window| window.end),
    }
}

pub(super) fn decode_refusal(message: v1::rejection::Unbookable) -> Result<Rejection, Corrupt> {
    let conflict = |conflict: v1::rejection::BookingConflict| {
        Ok(BookingConflict {
            quota: decode_its(conflict.quota)?,
            at: conflict.at_ms,
            limit: decode_number(&conflict.limit)?,
            booked: decode_number(&conflict.booked)?,
            holds: decode_number(&conflict.holds)?,
            requested: decode_number(&conflict.requested)?,
            bookings: conflict.booking_ids,
            hold_ids: conflict.hold_ids,
        })
    };
    let earliest = Some(Window { start: message.earliest_start_ms, end: message.earliest_end_ms })
        .filter(|window| window.end > 0);
    Ok(Rejection::Unbookable {
        conflicts: message.conflicts.into_iter().map(conflict).collect::<Result<_, Corrupt>>()?,
        earliest,
    })
}
