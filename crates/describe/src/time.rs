//! Points in time and lengths of time as people read them.

use jiff::Timestamp;
use jiff::tz::Offset;

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
const CYCLE_MS: u64 = 146_097 * DAY_MS;

/// Milliseconds since the Unix epoch as a date and time in UTC, RFC 3339.
pub fn utc(ms: u64) -> String {
    // jiff's calendar ends with 9999, and the Gregorian one repeats every 400 years.
    let (cycles, within) = (ms / CYCLE_MS, ms % CYCLE_MS);
    let time = Timestamp::from_millisecond(within.cast_signed()).expect("it is before 2370");
    let year = 400 * cycles + u64::from(Offset::UTC.to_datetime(time).year().cast_unsigned());
    format!("{year}{}", time.strftime("-%m-%dT%H:%M:%S%.3fZ"))
}

/// A length of time for people, in its two largest units: "4 h 12 min", "35 s".
pub fn span_text(ms: u64) -> String {
    let units = [(DAY_MS, "d"), (HOUR_MS, "h"), (MINUTE_MS, "min"), (SECOND_MS, "s")];
    let Some(first) = units.iter().position(|(unit_ms, _)| ms >= *unit_ms) else {
        return format!("{ms} ms");
    };
    let (unit_ms, unit) = units[first];
    let whole = format!("{} {unit}", ms / unit_ms);
    match units.get(first + 1).map(|(next_ms, next)| (ms % unit_ms / next_ms, next)) {
        Some((count, next)) if count > 0 => format!("{whole} {count} {next}"),
        _ => whole,
    }
}

/// How far away a point in time is: "in 4 min", "10 min ago", "now".
pub fn distance(ms: u64, now_ms: u64) -> String {
    match ms.abs_diff(now_ms) {
        apart if apart < SECOND_MS => "now".to_owned(),
        apart if ms > now_ms => format!("in {}", span_text(apart)),
        apart => format!("{} ago", span_text(apart)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_shown_in_utc() {
        assert_eq!(utc(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(utc(951_782_400_000), "2000-02-29T00:00:00.000Z");
        assert_eq!(utc(4_102_444_799_000), "2099-12-31T23:59:59.000Z");
        assert_eq!(utc(253_402_300_800_007), "10000-01-01T00:00:00.007Z");
    }

    #[test]
    fn spans_are_read_in_their_two_largest_units() {
        assert_eq!(span_text(0), "0 ms");
        assert_eq!(span_text(999), "999 ms");
        assert_eq!(span_text(35_900), "35 s");
        assert_eq!(span_text(15_120_000), "4 h 12 min");
        assert_eq!(span_text(3_600_000), "1 h");
        assert_eq!(span_text(90_061_000), "1 d 1 h");
        assert_eq!(span_text(3_601_000), "1 h");
    }

    #[test]
    fn a_distance_says_in_which_direction() {
        assert_eq!(distance(240_000, 0), "in 4 min");
        assert_eq!(distance(0, 600_000), "10 min ago");
        assert_eq!(distance(500, 0), "now");
    }
}
