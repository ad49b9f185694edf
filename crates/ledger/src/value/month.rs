//! Calendar months.

use std::fmt;
use std::ops::RangeInclusive;

use super::{Calendar, Every, Window, Zone};
use crate::LogTime;

/// The month from which calendars count.
const ANCHOR: i64 = 2001 * 12;

const YEARS: RangeInclusive<u32> = 1969..=9000;

/// Counted from January of the year 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(pub u32);

impl Month {
    /// Reads a text like `2026-12`.
    pub fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('-').map(|(year, month)| (year.parse::<u32>(), month.parse::<u32>())) {
            Some((Ok(year), Ok(month @ 1..=12))) if YEARS.contains(&year) => Ok(Self(year * 12 + month - 1)),
            _ => Err(format!("is {text:?}, not a month like 2026-12")),
        }
    }

    pub(crate) fn is_valid(self) -> bool {
        YEARS.contains(&(self.0 / 12))
    }

    pub fn at(time: LogTime, zone: Option<&Zone>) -> Self {
        let index = Calendar::new(Every::Month, None, zone).index_at(time);
        Self((ANCHOR + index).try_into().unwrap_or(0))
    }

    pub fn window(self, zone: Option<&Zone>) -> Window {
        let (calendar, index) = (Calendar::new(Every::Month, None, zone), i64::from(self.0) - ANCHOR);
        calendar.period(index, calendar.start_of(index))
    }

    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:02}", self.0 / 12, self.0 % 12 + 1)
    }
}
