//! The windows of a booking are those that were asked for. Each is drawn on only while it is open, and ends once, in
//! its turn and on time, whoever leads.

use std::collections::{BTreeMap, VecDeque};

use quorate::client::v1::batch_command::Command;
use quorate::client::v1::event::Body;
use quorate::client::v1::{BookingEnd, BookingEnded, CreateBookingRequest, Event, Recurrence, Window};

use super::{Verdict, command, is_by_time};
use crate::fair::DAY_MS;

/// 2026-03-08T07:00Z: from then on a local time in New York, the zone of every series, comes an hour earlier.
const SUMMER_MS: u64 = 1_772_953_200_000;
const HOUR_MS: u64 = 3_600_000;

/// Follows every booking through the events.
pub fn check(events: &[Event]) -> Verdict {
    let mut live = BTreeMap::new();
    events.iter().try_for_each(|event| {
        step(&mut live, event).map_err(|problem| format!("revision {}: {problem}", event.revision))
    })
}

fn step(live: &mut BTreeMap<u64, Booking>, event: &Event) -> Verdict {
    let now = event.log_time_ms;
    // Time has its turn before the commands of an entry.
    if let Some(late) = live.iter().find(|(_, booking)| !is_by_time(event) && booking.end().0 <= now) {
        return Err(format!("a window has not ended: {late:?}"));
    }
    match (&event.body, command(event)) {
        (Some(Body::BookingCreated(created)), Some(Command::CreateBooking(asked))) => {
            let windows = windows(asked, now);
            if windows != created.windows {
                return Err(format!("the windows are {:?}, they must be {windows:?}", created.windows));
            }
            let booking =
                Booking { windows: windows.into(), lapse_after_ms: asked.lapse_after_ms, claimed: false };
            live.insert(created.booking_id, booking);
        }
        (Some(Body::BookingExtended(extended)), Some(Command::ExtendBooking(asked))) => {
            let windows =
                &mut live.get_mut(&asked.booking_id).ok_or("it has ended already, or never was")?.windows;
            let overlaps = windows.get(1).is_some_and(|next| next.start_ms < asked.end_ms);
            if overlaps || (extended.previous_end_ms, extended.end_ms) != (windows[0].end_ms, asked.end_ms) {
                return Err(format!("{extended:?} does not extend {windows:?}"));
            }
            windows[0].end_ms = asked.end_ms;
        }
        (Some(Body::BookingEnded(ended)), _) => {
            let booking = live.remove(&ended.booking_id).ok_or("it has ended already, or never was")?;
            live.extend(booking.after(ended, now)?.map(|rest| (ended.booking_id, rest)));
        }
        _ if event.booking_id != 0 => {
            let open = live.get_mut(&event.booking_id).filter(|booking| booking.windows[0].start_ms <= now);
            open.ok_or("it draws on no open window")?.claimed = true;
        }
        _ => {}
    }
    Ok(())
}

/// Of a request that is granted at a log time.
fn windows(asked: &CreateBookingRequest, now: u64) -> Vec<Window> {
    let every = if asked.repeat() == Recurrence::Weekly { 7 * DAY_MS } else { DAY_MS };
    let local = |time: u64| if time < SUMMER_MS { time } else { time - HOUR_MS };
    let window = |index: u64| Window {
        start_ms: local(asked.start_ms + index * every).max(now),
        end_ms: local(asked.end_ms + index * every),
    };
    (0..u64::from(asked.count.max(1))).map(window).collect()
}

#[derive(Debug)]
struct Booking {
    /// Those that have not ended; at least one.
    windows: VecDeque<Window>,
    lapse_after_ms: u64,
    /// Whether something has drawn on the first.
    claimed: bool,
}

impl Booking {
    /// When and why its first window ends by itself.
    fn end(&self) -> (u64, BookingEnd) {
        let Window { start_ms, end_ms } = self.windows[0];
        let lapse = start_ms + self.lapse_after_ms;
        if self.lapse_after_ms > 0 && !self.claimed && lapse < end_ms {
            (lapse, BookingEnd::Lapsed)
        } else {
            (end_ms, BookingEnd::Elapsed)
        }
    }

    /// What is left of it.
    fn after(mut self, ended: &BookingEnded, now: u64) -> Result<Option<Self>, String> {
        let (at, cause) = self.end();
        if ended.cause() == BookingEnd::Cancelled {
            self.windows.clear();
        } else if now < at || ended.cause() != cause {
            return Err(format!("{ended:?} is not the end of {self:?}"));
        }
        self.windows.pop_front();
        if ended.windows_left as usize != self.windows.len() {
            return Err(format!("{ended:?} must leave {:?}", self.windows));
        }
        Ok((!self.windows.is_empty()).then_some(Self { claimed: false, ..self }))
    }
}

#[test]
fn a_window_that_ends_early_or_takes_its_series_along_is_found() {
    let end = |now, cause: BookingEnd, windows_left| {
        let windows = [Window { start_ms: 10, end_ms: 20 }, Window { start_ms: 30, end_ms: 40 }];
        let booking = Booking { windows: windows.into(), lapse_after_ms: 5, claimed: false };
        booking.after(&BookingEnded { cause: cause.into(), windows_left, ..Default::default() }, now)
    };
    assert!(end(15, BookingEnd::Lapsed, 1).is_ok_and(|rest| rest.is_some_and(|it| it.end().0 == 35)));
    assert!(end(14, BookingEnd::Lapsed, 1).is_err());
    assert!(end(20, BookingEnd::Elapsed, 1).is_err());
    assert!(end(15, BookingEnd::Lapsed, 0).is_err());
}
