//! Lengths of time: `1h30m`, `1.5h`, `2w`, or ISO 8601 such as `PT1H`. A day is 24 hours.

use jiff::{Span, SpanRelativeTo};

const FORM: &str = "write a duration like 500ms, 10s, 1h30m, 1.5h, 30d, 2w or PT1H";

const NANOS_PER_MS: i128 = 1_000_000;

/// Milliseconds, which may be none.
pub fn parse(text: &str) -> Result<u64, String> {
    let wrong = |problem: &str| format!("{problem}: {FORM}");
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = &text[..text.len() - unit.len()];
    if text.starts_with(['+', '-']) {
        return Err(wrong("a duration has no sign"));
    }
    if text.split(',').skip(1).any(|rest| !rest.starts_with(' ')) {
        return Err(wrong("a comma may separate thousands or decimals"));
    }
    let lower = text.to_ascii_lowercase();
    // jiff has fractions of hours at most.
    let (spelled, factor) = match unit.trim_start() {
        "" if !number.is_empty() => return Err(wrong("the unit is missing")),
        "M" => return Err(wrong("M may mean minutes or months")),
        _ if number.is_empty() => (lower, 1),
        unit => match unit.to_ascii_lowercase().as_str() {
            "d" | "day" | "days" => (format!("0{number}h"), 24),
            "w" | "week" | "weeks" => (format!("0{number}h"), 7 * 24),
            _ => (format!("0{lower}"), 1),
        },
    };
    let span: Span = spelled.parse().map_err(|_| wrong(&format!("{text:?} is not a duration")))?;
    if span.get_years() != 0 || span.get_months() != 0 {
        return Err("months and years differ in length: write days, like 30d or 365d".to_owned());
    }
    let length = span.to_duration(SpanRelativeTo::days_are_24_hours());
    let nanos = length.map_err(|_| wrong("it is too long"))?.as_nanos() * factor;
    if nanos % NANOS_PER_MS != 0 {
        return Err("it is not a whole number of milliseconds, the finest time there is: round it".to_owned());
    }
    u64::try_from(nanos / NANOS_PER_MS).map_err(|_| wrong("it is negative"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_read_in_the_common_spellings() {
        let cases = [
            (&["1h30m", "1.5h", "1h30m0s", "90m", "1H30M", "1 h 30 min", "PT1H30M", "pt1.5h"][..], 5_400_000),
            (&["2w", "14d", "P2W", "P14D", "1w7d", "2 weeks"], 1_209_600_000),
            (&["1.5d", "P1DT12H", "36h"], 129_600_000),
            (&[".5s", "500ms", "500MS", "500000us"], 500),
        ];
        for (texts, ms) in cases {
            for text in texts {
                assert_eq!(parse(text), Ok(ms), "{text}");
            }
        }
    }

    #[test]
    fn what_is_ambiguous_or_inexact_is_refused_with_the_cause() {
        let cases = [
            ("1mo", "differ in length"),
            ("P1M", "differ in length"),
            ("1y", "differ in length"),
            ("1M", "minutes or months"),
            ("1,000s", "comma"),
            ("10", "unit is missing"),
            ("1500us", "milliseconds"),
            ("2h ago", "negative"),
            ("soon", "not a duration"),
        ];
        for (text, cause) in cases {
            let problem = parse(text).expect_err(text);
            assert!(problem.contains(cause), "{text}: {problem}");
        }
    }
}
