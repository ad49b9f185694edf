//! Commands on bookings.

use std::sync::Arc;

use super::{HoldAmount, check_duration, check_lines_of_tree, check_reason};
use crate::hold::BookingId;
use crate::pool::MAX_WINDOWS;
use crate::value::{Calendar, DAY_MS, END_OF_TIME, Every, Window, Zone};
use crate::{LogTime, Malformed};

/// How a booking repeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Repeat {
    /// Every seven days; otherwise every day.
    pub weekly: bool,
    /// How many windows there are in all.
    pub count: u32,
    /// Of the local time; UTC when absent.
    pub zone: Option<Zone>,
}

/// Promises capacity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateBooking {
    /// 1 to 64, of one tree.
    pub lines: Vec<HoldAmount>,
    /// Of the first window; now when absent or past.
    pub start: Option<LogTime>,
    /// Of the first window.
    pub end: LogTime,
    /// What it is for.
    pub purpose: Arc<str>,
    /// An unclaimed window lapses so long after its start.
    pub lapse_after_ms: Option<u64>,
    /// It has one window when absent.
    pub repeat: Option<Repeat>,
}

impl CreateBooking {
    /// Checks a booking.
    pub fn new(
        lines: Vec<HoldAmount>,
        start: Option<LogTime>,
        end: LogTime,
        purpose: &str,
        lapse_after_ms: Option<u64>,
        repeat: Option<Repeat>,
    ) -> Result<Self, Malformed> {
        let lines = check_lines_of_tree(lines)?;
        check_end(start.unwrap_or(0), end)?;
        check_reason(purpose, false).map_err(|error| Malformed::new("purpose", error.problem))?;
        check_duration("lapse_after_ms", lapse_after_ms.unwrap_or(1))?;
        if let Some(Repeat { count, .. }) =
            repeat.as_ref().filter(|repeat| !(2..=MAX_WINDOWS).contains(&repeat.count))
        {
            let problem = format!("is {count}; a booking that repeats has 2 to {MAX_WINDOWS} windows");
            return Err(Malformed::new("count", problem));
        }
        Ok(Self { lines, start, end, purpose: purpose.into(), lapse_after_ms, repeat })
    }

    /// Its windows, if it is made at a time.
    pub(crate) fn windows(&self, now: LogTime) -> Result<Vec<Window>, Malformed> {
        if self.end <= now {
            return Err(Malformed::new("end_ms", format!("is {}, and it is {now} already", self.end)));
        }
        let start = self.start.unwrap_or(now);
        let mut windows = vec![Window { start: start.max(now), end: self.end }];
        let Some(repeat) = &self.repeat else { return Ok(windows) };
        let every = if repeat.weekly { Every::Week } else { Every::Day };
        let [starts, ends] = [start, self.end].map(|time| Calendar::from(every, time, repeat.zone.as_ref()));
        for index in 1..i64::from(repeat.count) {
            let (start, end) = (starts.start_of(index), ends.start_of(index));
            if windows.last().is_some_and(|last| start < last.end) {
                return Err(Malformed::new(
                    "repeat",
                    format!("would make windows overlap: one lasts over a {every}"),
                ));
            }
            // Daylight saving can swallow a short window.
            windows.extend((start < end).then_some(Window { start, end }));
        }
        Ok(windows)
    }
}

/// Postpones the end of a booking's first window, and of the holds that end with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExtendBooking {
    pub booking: BookingId,
    pub end: LogTime,
}

impl ExtendBooking {
    pub fn new(booking: BookingId, end: LogTime) -> Result<Self, Malformed> {
        check_end(0, end).map(|()| Self { booking, end })
    }
}

fn check_end(start: LogTime, end: LogTime) -> Result<(), Malformed> {
    let problem = match end {
        0 => "is missing",
        _ if end <= start => "is not after start_ms",
        _ if end >= END_OF_TIME - 3_000 * DAY_MS => "is thousands of years ahead; it counts milliseconds",
        _ => return Ok(()),
    };
    Err(Malformed::new("end_ms", problem))
}
