//! Whether what is admitted leaves the room of bookings, by adding up all bookings and holds.

use ethnum::I256;
use quorate_ledger::hold::HoldLine;
use quorate_ledger::tree::DEFAULT_NOTICE_MS;
use quorate_ledger::value::Window;
use quorate_ledger::{Body, Event, HoldId, LogTime, ResourceId, ScopeId, State};

use super::exact::Exact;

/// A new or extended booking, and a new hold that is neither forced nor drawn, fit beside all bookings. The event is folded.
pub fn check(state: &State, event: &Event) {
    let (lines, windows) = match &event.body {
        Body::BookingCreated { lines, windows, .. } => (lines, windows.clone()),
        Body::BookingExtended { lines, window, previous_end, .. } => {
            (lines, vec![Window { start: *previous_end, end: window.end }])
        }
        Body::Reserved(hold) if !hold.forced => {
            if let Some(booking) = state.booking_of(hold.hold) {
                let drawn = state.drawn(booking);
                let is_drawn_on = |scope, resource| {
                    hold.lines.iter().any(|line| (line.scope, line.resource) == (scope, resource))
                };
                for (line, drawn) in booking.lines.iter().zip(drawn) {
                    let fits = drawn <= line.amount || !is_drawn_on(line.scope, line.resource);
                    assert!(fits, "more is drawn than is booked: {event:?}");
                }
                return;
            }
            let end = hold.expires_at.map_or(LogTime::MAX, u64::from);
            (&hold.lines, vec![Window { start: event.time, end }])
        }
        _ => return,
    };
    // What is taken rises only when a window opens.
    let opens = state.bookings_from(0).flat_map(|booking| &booking.windows);
    let times =
        opens.map(|window| window.start.max(event.time)).chain(windows.iter().map(|window| window.start));
    for time in times.filter(|time| windows.iter().any(|window| is_open(window, *time))) {
        for line in lines {
            state
                .path_up(line.scope)
                .for_each(|scope| check_room(state, scope.id, line.resource, time, event));
        }
    }
}

fn is_open(window: &Window, time: LogTime) -> bool {
    (window.start..window.end).contains(&time)
}

/// From cluster version 15, a borrower has left once its notice ends. A booking gives it one if it has none yet.
fn departure(state: &State, hold: HoldId, line: &HoldLine) -> Option<LogTime> {
    let terms = state.preemptible(hold).filter(|_| state.version() >= 15)?;
    let notices =
        state.path_up(line.scope).filter_map(|scope| scope.quota(line.resource)?.policy.sharing().notice_ms);
    // The end of a running notice does not evict a victim that must confirm its release.
    let eviction = state.notice_end(hold).filter(|_| !terms.confirm_release);
    eviction.or(state.time().checked_add(notices.min().unwrap_or(DEFAULT_NOTICE_MS)))
}

/// Looks only at limits that are not going to rise, and leaves out the holds that draw.
fn check_room(state: &State, scope: ScopeId, resource: ResourceId, time: LogTime, event: &Event) {
    let quota =
        state.scope(scope).quota(resource).filter(|quota| quota.is_enforced() && quota.schedule().is_empty());
    let Some(limit) = quota.and_then(quorate_ledger::Quota::effective) else {
        return;
    };
    let is_here = |at: ScopeId, of: ResourceId| of == resource && state.is_within(at, scope);
    let open =
        state.bookings_from(0).filter(|booking| booking.windows.iter().any(|window| is_open(window, time)));
    let lines = open.flat_map(|booking| &booking.lines).filter(|line| is_here(line.scope, line.resource));
    let booked: I256 = lines.map(|line| line.amount.exact()).sum();
    let mut taken = I256::ZERO;
    for hold in state.live_holds_from(0).filter(|hold| state.booking_of(hold.id).is_none()) {
        for line in hold.lines.iter().filter(|line| is_here(line.scope, line.resource)) {
            if departure(state, hold.id, line).is_none_or(|end| time < end) {
                taken += if hold.is_expired(time) { line.used } else { line.live() }.exact();
            }
        }
    }
    let path = &state.scope(scope).path;
    let fits = booked == 0 || booked + taken <= limit.exact();
    assert!(fits, "{booked} booked and {taken} taken of {limit} at {path} at {time}: {event:?}");
}
