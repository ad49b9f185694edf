//! The sentence about a malformed field: its name, and then its problem with readable times and a remedy.

use super::stored::reworded;
use super::{span_text, utc};

/// Fields that are points in time; other fields that end in `_ms` are durations.
const TIMES: [&str; 10] = [
    "start",
    "start_time",
    "end_time",
    "start_ms",
    "end_ms",
    "until_ms",
    "effective_at_ms",
    "from_ms",
    "to_ms",
    "at_time_ms",
];

/// "`end_ms` is in the past". The subject is the field, or the caller's name for it, such as a flag.
pub fn malformed_sentence(subject: &str, field: &str, problem: &str) -> String {
    let problem = problem_text(field, problem);
    // Some problems begin with the value, which the subject may end with.
    let predicate = match problem.split_once(' ') {
        Some((value, rest))
            if subject.rsplit_once([' ', '=']).is_some_and(|it| it.1 == value.trim_matches('"')) =>
        {
            rest
        }
        _ => &problem,
    };
    let remedy = match problem.contains("the resource allows") {
        true => "; round it, or raise the decimals with: quorate resource update",
        false => "",
    };
    match subject {
        "to" | "from" | "of" | "by" => format!("the field \"{subject}\" {predicate}{remedy}"),
        _ => format!("{subject} {predicate}{remedy}"),
    }
}

/// The problem of a field, which reads after the field's name.
pub fn problem_text(field: &str, problem: &str) -> String {
    let problem = reworded(&with_readable_times(field, problem));
    if let Some((_, now)) = problem.strip_suffix(" already").and_then(|it| it.split_once(", and it is ")) {
        return format!("is in the past (the time is now {now})");
    }
    if let Some(path) = problem.strip_suffix(" is none") {
        return format!("{path} is not a root");
    }
    match problem.strip_prefix("has ").and_then(|rest| rest.split_once(';')) {
        Some((count, rest)) if count.parse::<u64>().is_ok() => format!("has {count} items;{rest}"),
        _ => problem,
    }
}

/// With dates and durations in place of milliseconds.
fn with_readable_times(field: &str, problem: &str) -> String {
    let name = field.rsplit('.').next().unwrap_or(field);
    let problem = problem.replace(" ms since 1970", MARK);
    let mut words = problem.split(' ').peekable();
    let mut text: Vec<String> = Vec::new();
    while let Some(word) = words.next() {
        let (digits, rest) = word.split_at(word.bytes().take_while(u8::is_ascii_digit).count());
        let is_alone = matches!(rest, "" | "," | ";");
        // "100 years" says its unit already.
        let has_unit = rest.is_empty()
            && words.peek().is_some_and(|next| UNITS.contains(&next.trim_end_matches([',', ';'])));
        // Other numbers are ids or counts, as in "of booking 404".
        let is_value = text.last().is_some_and(|word| BEFORE_VALUES.contains(&word.as_str()));
        let is_ms = is_value && is_alone && !has_unit;
        text.push(match (digits.parse::<u64>(), rest.strip_prefix(MARK)) {
            (Ok(ms), Some(rest)) => format!("{}{rest}", utc(ms)),
            (Ok(ms), None) if is_ms && ms > 0 && TIMES.contains(&name) => {
                format!("{}{rest}", utc(ms))
            }
            (Ok(ms), None) if is_ms && ms > 0 && name.ends_with("ttl_ms") => {
                format!("{}{rest}", span_text(ms))
            }
            _ => word.to_owned(),
        });
    }
    text.join(" ")
}

/// Stands for " ms since 1970" while the text is split into words.
const MARK: &str = "ms-since-1970";

/// The words that a time or a duration follows.
const BEFORE_VALUES: [&str; 7] = ["is", "of", "at", "before", "after", "until", "over"];

const UNITS: [&str; 7] = ["ms", "s", "min", "h", "d", "years", "periods"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milliseconds_become_times_and_durations_and_other_numbers_stay() {
        for (field, problem, shown) in [
            (
                "end_ms",
                "is 1577836800000, and it is 1577840400000 already",
                "is in the past (the time is now 2020-01-01T01:00:00.000Z)",
            ),
            (
                "policy.default_ttl_ms",
                "is 7200000, over max_ttl_ms of 3600000",
                "is 2 h, over max_ttl_ms of 1 h",
            ),
            (
                "request_id",
                "was made at 1577836800000 ms since 1970, over",
                "was made at 2020-01-01T00:00:00.000Z, over",
            ),
            ("policy.max_ttl_ms", "is over 5 ms, which is 100 years", "is over 5 ms, which is 100 years"),
            ("policy.soft", "is 9, over the effective limit of 4", "is 9, over the effective limit of 4"),
            ("end_ms", "is before the end of booking 404, then", "is before the end of booking 404, then"),
            ("lines", "has 0; 1 to 64 are allowed", "has 0 items; 1 to 64 are allowed"),
            ("ttl_ms", "outlasts hold 7", "outlasts hold 7"),
            ("ttl_ms", "is 0; leave it out", "is 0; leave it out"),
        ] {
            assert_eq!(problem_text(field, problem), shown);
            assert_eq!(problem_text(field, shown), shown, "a client rewords the text of a node");
        }
    }

    #[test]
    fn a_field_and_its_problem_make_one_sentence() {
        for (subject, problem, sentence) in [
            (
                "policy.grace_ms",
                "is for a soft limit, and there is none",
                "policy.grace_ms needs a soft limit",
            ),
            ("LIMIT 3x", "\"3x\" is not a number", "LIMIT 3x is not a number"),
            ("--soft", "\"3x\" is not a number", "--soft \"3x\" is not a number"),
            ("to", "a/b is no sibling of c/d", "the field \"to\" a/b is not a sibling of c/d"),
        ] {
            assert_eq!(malformed_sentence(subject, "field", problem), sentence);
        }
    }
}
