//! Points in time: RFC 3339, or a date alone.

use jiff::civil::{Time, date};
use jiff::fmt::temporal::Pieces;

/// Milliseconds since the Unix epoch.
///
/// A date alone is its first moment in UTC. Digits below a millisecond are dropped, and a leap second counts as the
/// second before it: log time has neither.
pub fn parse(text: &str) -> Result<u64, String> {
    let text = to_the_millisecond(text);
    let pieces = Pieces::parse(&text).map_err(|error| format!("it is not a date or time ({error})"))?;
    let offset_seconds = match (pieces.to_numeric_offset(), pieces.time(), pieces.time_zone_annotation()) {
        (Some(offset), ..) => offset.seconds(),
        (None, None, None) => 0,
        _ => return Err("it has no UTC offset, such as Z or +09:00".to_owned()),
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    // Not by way of a `Timestamp`, which ends before the last day of 9999.
    let local_ms = local.duration_since(date(1970, 1, 1).at(0, 0, 0, 0)).as_millis();
    u64::try_from(local_ms - i128::from(offset_seconds) * 1_000).map_err(|_| "it is before 1970".to_owned())
}

/// RFC 3339 allows any number of digits; jiff takes nine.
fn to_the_millisecond(text: &str) -> String {
    let Some((seconds, fraction)) = text.split_once(['.', ',']) else {
        return text.to_owned();
    };
    let rest = fraction.trim_start_matches(|c: char| c.is_ascii_digit());
    format!("{seconds}.{}{rest}", &fraction[..(fraction.len() - rest.len()).min(3)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_of_rfc_3339_is_read() {
        let midnight = 1_772_323_200_000;
        let cases = [
            ("2026-03-01", midnight),
            ("2026-03-01t00:00:00z", midnight),
            ("2026-03-01 09:00:00+09:00", midnight),
            ("2026-02-28T18:30:00-05:30", midnight),
            ("2026-03-01T00:00:00-00:00", midnight),
            ("2026-03-01T00:00:00.123999+00:00", midnight + 123),
            ("2026-03-01T00:00:00.999999999999Z", midnight + 999),
            ("2026-02-28T23:59:60Z", midnight - 1_000),
            ("1969-12-31T23:00:00-01:00", 0),
            ("9999-12-31T23:59:59Z", 253_402_300_799_000),
        ];
        for (text, ms) in cases {
            assert_eq!(parse(text), Ok(ms), "{text}");
        }
    }
}
