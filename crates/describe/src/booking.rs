//! Bookings that are in the way, in words.

use quorate_proto::v1;

use super::{name, utc};

pub(super) fn refusal(refusal: &v1::rejection::Unbookable) -> Vec<String> {
    let conflict = |conflict: &v1::rejection::BookingConflict| {
        let v1::rejection::BookingConflict { limit, booked, holds, requested, .. } = conflict;
        format!(
            "{} does not have {requested} available at {}: limit {limit}, booked {booked}{}, in holds {holds}{}",
            name(conflict.quota.as_ref()),
            utc(conflict.at_ms),
            ids("booking", &conflict.booking_ids),
            ids("hold", &conflict.hold_ids),
        )
    };
    let earliest = match refusal.earliest_end_ms {
        0 => "no later window is known to fit".to_owned(),
        end => format!(
            "the earliest window that fits is from {} until {}",
            utc(refusal.earliest_start_ms),
            utc(end)
        ),
    };
    refusal.conflicts.iter().map(conflict).chain([earliest]).collect()
}

/// What a denial adds about its period or its bookings.
pub(super) fn of_denial(blocking: &v1::Blocking) -> String {
    match (blocking.period_ends_at_ms, blocking.booked_at_ms) {
        (0, 0) => String::new(),
        (end, 0) if matches!(blocking.rule(), v1::Rule::Cap | v1::Rule::LabelCap) => {
            format!("; the window ends at {}", utc(end))
        }
        (end, 0) => format!("; the period resets at {}", utc(end)),
        (_, at) => format!(
            "; booked at {}{}: a shorter time to live may fit",
            utc(at),
            ids("booking", &blocking.booking_ids)
        ),
    }
}

fn ids(what: &str, ids: &[u64]) -> String {
    let numbers: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match ids.len() {
        0 => String::new(),
        1 => format!(" ({what} {})", numbers[0]),
        _ => format!(" ({what}s {})", numbers.join(", ")),
    }
}
