//! Where periods begin and end.
//!
//! A time zone is its yearly rule, which is part of the policy and so of the log: no boundary depends on a node's
//! edition of the time zone database.

use std::fmt;
use std::sync::Arc;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use super::{END_OF_TIME, MAX_DURATION_MS};
use crate::LogTime;

const SECOND_MS: u64 = 1000;
pub(crate) const MINUTE_MS: u64 = 60 * SECOND_MS;
pub(crate) const HOUR_MS: u64 = 3600 * SECOND_MS;
pub(crate) const DAY_MS: u64 = 24 * HOUR_MS;
/// The mean of the Gregorian calendar.
const MONTH_MS: u64 = 2_629_746 * SECOND_MS;

/// A Monday that is also the first day of a year.
const DEFAULT_ANCHOR: DateTime = DateTime::constant(2001, 1, 1, 0, 0, 0, 0);

const MAX_ZONE_BYTES: usize = 64;

/// The length of a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is the unit of the calendar with its name")]
pub enum Every {
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    /// So many milliseconds.
    Span(u64),
}

const UNITS: [(Every, &str); 6] = [
    (Every::Hour, "hour"),
    (Every::Day, "day"),
    (Every::Week, "week"),
    (Every::Month, "month"),
    (Every::Quarter, "quarter"),
    (Every::Year, "year"),
];

impl Every {
    /// Reads what [`fmt::Display`] writes.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Some((every, _)) = UNITS.iter().find(|(_, name)| *name == text) {
            return Ok(*every);
        }
        match parse_span(text) {
            Some(ms @ SECOND_MS..=MAX_DURATION_MS) => Ok(Self::Span(ms)),
            Some(_) => Err(format!("is {text}; a period lasts from a second to 100 years")),
            None => {
                Err(format!("is {text:?}, not hour, day, week, month, quarter, year or a duration like 90m"))
            }
        }
    }

    /// The inverse of [`Self::mean_ms`], which prefers the units of the calendar.
    pub(crate) fn with_mean(ms: u64) -> Self {
        UNITS.iter().map(|(unit, _)| *unit).find(|unit| unit.mean_ms() == ms).unwrap_or(Self::Span(ms))
    }

    /// How long it is on average.
    pub(crate) fn mean_ms(self) -> u64 {
        match self {
            Self::Hour => HOUR_MS,
            Self::Day => DAY_MS,
            Self::Week => 7 * DAY_MS,
            Self::Month => MONTH_MS,
            Self::Quarter => 3 * MONTH_MS,
            Self::Year => 12 * MONTH_MS,
            Self::Span(ms) => ms,
        }
    }
}

impl fmt::Display for Every {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match UNITS.iter().find(|(every, _)| every == self) {
            Some((_, name)) => f.write_str(name),
            None => f.write_str(&span_text(self.mean_ms())),
        }
    }
}

const SPAN_UNITS: [(&str, u64); 5] =
    [("d", DAY_MS), ("h", HOUR_MS), ("m", 60_000), ("s", SECOND_MS), ("ms", 1)];

/// A whole number of one unit: "90m".
pub fn parse_span(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (_, ms) = SPAN_UNITS.iter().find(|(name, _)| *name == unit)?;
    number.parse::<u64>().ok()?.checked_mul(*ms)
}

/// In the largest unit of which it is a whole number.
pub fn span_text(ms: u64) -> String {
    let (name, unit) = SPAN_UNITS.iter().find(|(_, unit)| ms.is_multiple_of(*unit)).expect("1 divides all");
    format!("{}{name}", ms / unit)
}

/// A time zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    name: Arc<str>,
    rule: Arc<str>,
}

impl Zone {
    /// `rule` is in POSIX form: "EST5EDT,M3.2.0,M11.1.0".
    pub fn new(name: &str, rule: &str) -> Result<Self, String> {
        let is_plain =
            |text: &str| text.len() <= MAX_ZONE_BYTES && text.bytes().all(|byte| byte.is_ascii_graphic());
        if name.is_empty() || !is_plain(name) || !is_plain(rule) || TimeZone::posix(rule).is_err() {
            return Err(format!("is {name:?} with the rule {rule:?}, which is no time zone"));
        }
        Ok(Self { name: name.into(), rule: rule.into() })
    }

    /// Its IANA name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its yearly rule.
    pub fn rule(&self) -> &str {
        &self.rule
    }
}

fn time_zone(zone: Option<&Zone>) -> TimeZone {
    zone.map_or(TimeZone::UTC, |zone| TimeZone::posix(&zone.rule).expect("the rule was checked"))
}

/// A local time at which a period begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Anchor(DateTime);

impl Anchor {
    /// Reads a date or a local time without an offset.
    pub fn parse(text: &str) -> Result<Self, String> {
        // The library would drop an offset without a word.
        let has_offset = text.get(10..).is_some_and(|time| time.contains(['+', '-', 'Z', 'z', '[']));
        match text.parse::<DateTime>() {
            Ok(local) if !has_offset && (1970..=2200).contains(&local.year()) => {
                let whole_ms = local.subsec_nanosecond() / 1_000_000 * 1_000_000;
                Ok(Self(local.with().subsec_nanosecond(whole_ms).build().expect("it is less than before")))
            }
            _ => Err(format!(
                "is {text:?}, not a date or time from 1970 to 2200 like 2026-01-31 or 2026-01-31T09:00"
            )),
        }
    }
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A span of log time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// Its first moment.
    pub start: LogTime,
    /// The first moment after it.
    pub end: LogTime,
}

/// The boundaries of periods, numbered from the anchor.
#[derive(Debug, Clone)]
pub struct Calendar {
    every: Every,
    anchor: DateTime,
    zone: TimeZone,
}

impl Calendar {
    /// In UTC without a zone.
    pub fn new(every: Every, anchor: Option<Anchor>, zone: Option<&Zone>) -> Self {
        Self { every, anchor: anchor.map_or(DEFAULT_ANCHOR, |anchor| anchor.0), zone: time_zone(zone) }
    }

    /// With a boundary at the local time of `time`, which is before [`END_OF_TIME`].
    pub(crate) fn from(every: Every, time: LogTime, zone: Option<&Zone>) -> Self {
        let zone = time_zone(zone);
        let time = Timestamp::from_millisecond(time.cast_signed()).expect("it is before the end of time");
        Self { every, anchor: zone.to_datetime(time), zone }
    }

    /// The period that a time falls into.
    pub fn period_at(&self, time: LogTime) -> Window {
        self.period(self.index_at(time), time)
    }

    /// The period with a number, which is that of `time`.
    pub(crate) fn period(&self, index: i64, time: LogTime) -> Window {
        let end = if time < END_OF_TIME { self.start_of(index + 1) } else { LogTime::MAX };
        Window { start: self.start_of(index), end }
    }

    pub(crate) fn start_of(&self, index: i64) -> LogTime {
        self.boundary(index).max(0).cast_unsigned()
    }

    /// The number of the period that a time falls into.
    pub(crate) fn index_at(&self, time: LogTime) -> i64 {
        let time = time.min(END_OF_TIME).cast_signed();
        let mut index = (time - self.boundary(0)).div_euclid(self.every.mean_ms().cast_signed());
        while self.boundary(index) > time {
            index -= 1;
        }
        while self.boundary(index + 1) <= time {
            index += 1;
        }
        index
    }

    /// Always counted from the anchor: stepping from boundary to boundary would lose the 31st in February.
    fn boundary(&self, index: i64) -> i64 {
        let span = match self.every {
            Every::Hour | Every::Span(_) => {
                return self.instant(self.anchor) + index * self.every.mean_ms().cast_signed();
            }
            Every::Day => Span::new().try_days(index),
            Every::Week => Span::new().try_days(7 * index),
            Every::Month => Span::new().try_months(index),
            Every::Quarter => Span::new().try_months(3 * index),
            Every::Year => Span::new().try_months(12 * index),
        };
        let local = span.and_then(|span| self.anchor.checked_add(span));
        self.instant(local.expect("it is near a time before the end of time"))
    }

    fn instant(&self, local: DateTime) -> i64 {
        let instant = self.zone.to_ambiguous_timestamp(local).compatible();
        instant.expect("it is near a time before the end of time").as_millisecond()
    }
}

/// A time in RFC 3339, for the words of a rejection.
pub(crate) fn time_text(time: LogTime) -> String {
    let known = i64::try_from(time).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    known.map_or_else(|| format!("{time} ms after 1970"), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW_YORK: (&str, &str) = ("America/New_York", "EST5EDT,M3.2.0,M11.1.0");

    fn period(every: &str, anchor: &str, zone: Option<(&str, &str)>, at: &str) -> String {
        let zone = zone.map(|(name, rule)| Zone::new(name, rule).unwrap());
        let anchor = Some(anchor).filter(|text| !text.is_empty()).map(|text| Anchor::parse(text).unwrap());
        let time = at.parse::<Timestamp>().unwrap().as_millisecond().cast_unsigned();
        let window = Calendar::new(Every::parse(every).unwrap(), anchor, zone.as_ref()).period_at(time);
        format!("{} {}", time_text(window.start), time_text(window.end))
    }

    #[test]
    fn days_follow_daylight_saving() {
        let day = |anchor, at| period("day", anchor, Some(NEW_YORK), at);
        assert_eq!(day("", "2027-03-14T12:00Z"), "2027-03-14T05:00:00Z 2027-03-15T04:00:00Z");
        assert_eq!(day("", "2027-11-07T12:00Z"), "2027-11-07T04:00:00Z 2027-11-08T05:00:00Z");
        // 02:30 is skipped, and 01:30 comes twice.
        assert_eq!(day("2027-01-01T02:30", "2027-03-14T12:00Z"), "2027-03-14T07:30:00Z 2027-03-15T06:30:00Z");
        assert_eq!(day("2027-01-01T01:30", "2027-11-07T06:10Z"), "2027-11-07T05:30:00Z 2027-11-08T06:30:00Z");
    }

    #[test]
    fn the_31st_comes_back_after_february() {
        let month = |at| period("month", "2027-01-31", None, at);
        assert_eq!(month("2027-03-01T00:00Z"), "2027-02-28T00:00:00Z 2027-03-31T00:00:00Z");
        assert_eq!(month("2028-02-28T23:59Z"), "2028-01-31T00:00:00Z 2028-02-29T00:00:00Z");
        assert_eq!(month("2026-12-01T00:00Z"), "2026-11-30T00:00:00Z 2026-12-31T00:00:00Z");
        let year = period("year", "2024-02-29", None, "2027-06-01T00:00Z");
        assert_eq!(year, "2027-02-28T00:00:00Z 2028-02-29T00:00:00Z");
    }

    #[test]
    fn the_default_anchor_is_local() {
        let week = period("week", "", Some(("Asia/Tokyo", "JST-9")), "2026-12-26T12:00Z");
        assert_eq!(week, "2026-12-20T15:00:00Z 2026-12-27T15:00:00Z");
        let hour = period("hour", "", Some(("Asia/Kolkata", "IST-5:30")), "2026-12-26T12:00Z");
        assert_eq!(hour, "2026-12-26T11:30:00Z 2026-12-26T12:30:00Z");
    }

    #[test]
    fn every_time_has_a_period() {
        for every in UNITS.map(|(every, _)| every).into_iter().chain([1000, MAX_DURATION_MS].map(Every::Span))
        {
            assert_eq!(Every::parse(&every.to_string()), Ok(every));
            for time in [0, 1, END_OF_TIME - 1, END_OF_TIME, LogTime::MAX - 1] {
                let Window { start, end } = Calendar::new(every, None, None).period_at(time);
                assert!((start..end).contains(&time), "{every} at {time}");
            }
        }
    }

    #[test]
    fn an_anchor_never_drops_an_offset() {
        assert!(Anchor::parse("2027-01-01T00:00+09:00").is_err());
    }
}
