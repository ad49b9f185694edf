//! Points in time and durations, as they are written on the command line.
//!
//! Knows nothing of clocks: what "now" is, the caller says.

use std::str::FromStr;
use std::time::Duration;

use quorate_base::values::{duration, time};

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The longest timeout.
const LONGEST_TIMEOUT_MS: u64 = DAY_MS;
/// The longest time that a policy can say: 100 years.
const LONGEST_SPAN_MS: u64 = 36_500 * DAY_MS;

const MOMENT_FORM: &str =
    "write a time like 2026-11-21T12:00:00Z, a date like 2026-11-21, or a time from now like +2h";
const BOUND_FORM: &str =
    "write a time like 2026-11-21T12:00:00Z, a date like 2026-11-21, or how long ago like 2h";

/// How long to try: `500ms`, `10s`, `2m` or `1h`; never zero, at most a day.
pub(crate) fn timeout(text: &str) -> Result<Duration, String> {
    match span(text)? {
        ms if ms <= LONGEST_TIMEOUT_MS => Ok(Duration::from_millis(ms)),
        _ => Err("longer than a day: give at most 24h".to_owned()),
    }
}

/// A length of time in milliseconds; never zero.
pub(crate) fn span(text: &str) -> Result<u64, String> {
    match duration::parse(text)? {
        0 => Err("it is too short: give at least 1ms".to_owned()),
        ms if ms <= LONGEST_SPAN_MS => Ok(ms),
        _ => Err("longer than 100 years: give at most 36500d".to_owned()),
    }
}

/// A length of time as [`span`] reads it, in the largest unit that says it exactly; none for what it
/// does not read.
pub(crate) fn span_argument(ms: u64) -> Option<String> {
    let units = [(DAY_MS, "d"), (HOUR_MS, "h"), (MINUTE_MS, "m"), (SECOND_MS, "s"), (1, "ms")];
    let (unit_ms, unit) = units.into_iter().find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms))?;
    (1..=LONGEST_SPAN_MS).contains(&ms).then(|| format!("{}{unit}", ms / unit_ms))
}

/// A point in time as it is written: on the calendar, or counted from when the command is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    At(u64),
    In(u64),
}

impl Moment {
    /// Milliseconds since the Unix epoch.
    pub(crate) fn ms(self, now_ms: u64) -> u64 {
        match self {
            Self::At(ms) => ms,
            Self::In(ms) => now_ms.saturating_add(ms),
        }
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.strip_prefix('+') {
            Some(rest) => span(rest).map(Self::In),
            None => time::parse(text).map(Self::At).map_err(|problem| format!("{problem}: {MOMENT_FORM}")),
        }
    }
}

/// A point in the past as it is written: on the calendar, or how long ago.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    At(u64),
    Ago(u64),
}

impl Bound {
    /// Milliseconds since the Unix epoch.
    pub(crate) fn ms(self, now_ms: u64) -> u64 {
        match self {
            Self::At(ms) => ms,
            Self::Ago(ms) => now_ms.saturating_sub(ms),
        }
    }
}

impl FromStr for Bound {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_date = text.bytes().take_while(u8::is_ascii_digit).count() >= 4 && text.contains('-');
        match (span(text), time::parse(text)) {
            (Ok(ago), _) => Ok(Self::Ago(ago)),
            (_, Ok(ms)) => Ok(Self::At(ms)),
            (_, Err(problem)) if is_date => Err(format!("{problem}: {BOUND_FORM}")),
            (Err(problem), _) => {
                Err(format!("{}: {BOUND_FORM}", problem.split(": ").next().unwrap_or_default()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_describe::utc;

    use super::*;

    #[test]
    fn a_timeout_is_a_number_with_a_unit_and_at_most_a_day() {
        assert_eq!(timeout("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(timeout("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(timeout("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(timeout("24h"), Ok(Duration::from_secs(86_400)));
        for bad in ["", "10", "s", "0s", "-1s", "10y", "99999999999999999999s", "1441m", "2d"] {
            assert!(timeout(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_span_is_at_most_a_hundred_years() {
        assert_eq!(span("4h"), Ok(14_400_000));
        assert_eq!(span("30d"), Ok(2_592_000_000));
        assert_eq!(span("36500d"), Ok(3_153_600_000_000));
        assert!(span("36501d").expect_err("too long").contains("36500d"));
        assert!(span("0d").is_err());
    }

    #[test]
    fn a_span_is_written_as_it_is_read() {
        for text in ["1ms", "1500ms", "90s", "90m", "36h", "30d"] {
            assert_eq!(span(text).ok().and_then(span_argument).as_deref(), Some(text));
        }
        assert_eq!(span_argument(0), None);
        assert_eq!(span_argument(LONGEST_SPAN_MS + 1), None);
    }

    #[test]
    fn a_moment_is_on_the_calendar_or_from_now() {
        assert_eq!("+2h".parse(), Ok(Moment::In(7_200_000)));
        assert_eq!(Moment::In(7_200_000).ms(1_000), 7_201_000);
        assert_eq!("2026-03-01T00:00:00Z".parse(), Ok(Moment::At(1_772_323_200_000)));
        assert_eq!("2000-02-28T23:59:59.999Z".parse(), Ok(Moment::At(951_782_399_999)));
        assert_eq!("1970-01-01T00:00:00.5Z".parse(), Ok(Moment::At(500)));
    }

    #[test]
    fn a_bound_is_on_the_calendar_or_so_long_ago() {
        assert_eq!("2h".parse(), Ok(Bound::Ago(7_200_000)));
        assert_eq!((Bound::Ago(400).ms(1_000), Bound::Ago(4_000).ms(1_000)), (600, 0));
        assert_eq!("2026-03-01T00:00:00Z".parse(), Ok(Bound::At(1_772_323_200_000)));
        let message = "+2h".parse::<Bound>().expect_err("not in the past");
        assert!(message.ends_with(BOUND_FORM));
    }

    #[test]
    fn what_is_written_in_utc_is_read_back() {
        for ms in [0, 951_782_399_999, 951_782_400_000, 1_772_323_200_000, 4_102_444_799_000] {
            assert_eq!(utc(ms).parse(), Ok(Moment::At(ms)), "{ms}");
        }
    }

    #[test]
    fn a_malformed_moment_is_refused_with_the_form() {
        let cases = [
            ("", "not a date or time"),
            ("2h", "not a date or time"),
            ("2026-11-21T12:00:00", "no UTC offset"),
            ("2026-11-21Z", "not a date or time"),
            ("26-11-21T12:00:00Z", "not a date or time"),
            ("2026-02-29T12:00:00Z", "day"),
            ("1969-12-31T23:59:59Z", "before 1970"),
            ("2026-11-21T24:00:00Z", "hour"),
        ];
        for (text, problem) in cases {
            let message = text.parse::<Moment>().expect_err(text);
            assert!(message.contains(problem) && message.contains(MOMENT_FORM), "{text}: {message}");
        }
        assert!("+2".parse::<Moment>().is_err());
    }
}
