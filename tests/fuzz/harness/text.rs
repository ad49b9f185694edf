//! What clients write as text: numbers, names, paths, labels, levels, request ids, selectors, patterns and the
//! message templates of alerts.

use quorate_codec::{command, number};
use quorate_ledger::Amount;
use quorate_ledger::automation::{Alert, Pattern, Selector};
use quorate_ledger::tree::Schema;
use quorate_ledger::value::MAX_DECIMALS;

use super::{kind, seen};

/// How many kinds there are.
pub const KINDS: usize = 9;

/// Reads one.
pub fn run(bytes: &[u8]) {
    let Some((kind, bytes)) = kind(bytes, KINDS) else {
        return;
    };
    let text = String::from_utf8_lossy(bytes);
    match kind {
        0 => check_number(&text),
        1 => check(command::path("path", &text), &text),
        2 => check(command::name("name", &text), &text),
        3 => check(Schema::parse(&text), &text),
        4 => check_labels(&text),
        5 => check_request_id(&text),
        6 => check_selector(&text),
        7 => check_pattern(&text),
        _ => check_message(&text),
    }
}

/// What is written is what was read.
fn check<T: std::fmt::Display, E: std::fmt::Display>(read: Result<T, E>, text: &str) {
    match read {
        Ok(read) => {
            seen::note(std::any::type_name::<T>().into());
            assert_eq!(read.to_string(), text, "a text is written as another");
        }
        Err(problem) => seen::note(seen::problem(&problem)),
    }
}

fn check_number(text: &str) {
    let read = match number::parse("number", text) {
        Ok(read) => read,
        Err(problem) => return seen::note(seen::problem(&problem)),
    };
    let written = number::write(read);
    assert_eq!(number::parse("number", &written), Ok(read), "{text} is written as {written}");
    assert_eq!(number::write(read), digits(text), "{text} is written as {written}");
    assert_eq!(number::write_change(read).is_empty(), read.is_zero());
    for decimals in 0..=MAX_DECIMALS {
        match Amount::new(read, decimals) {
            Ok(amount) => {
                seen::note(format!("an amount of {decimals} decimals"));
                let again = number::parse("amount", &amount.to_string()).expect("an amount is a number");
                assert_eq!(Amount::new(again, decimals), Ok(amount), "{text} is written as {amount}");
                assert_eq!(amount.number(), read);
                assert_eq!(amount.of_units(amount.units()), Some(amount));
            }
            Err(problem) => seen::note(seen::problem(&problem)),
        }
    }
}

/// A number as it is written without a decimal library: no digit is lost.
fn digits(text: &str) -> String {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let whole = whole.trim_start_matches('0');
    let fraction = fraction.trim_end_matches('0');
    match (whole, fraction) {
        ("", "") => "0".into(),
        (whole, "") => format!("{sign}{whole}"),
        ("", fraction) => format!("{sign}0.{fraction}"),
        (whole, fraction) => format!("{sign}{whole}.{fraction}"),
    }
}

/// Lines of KEY=VALUE.
fn check_labels(text: &str) {
    let pair = |line: &str| {
        let (key, value) = line.split_once('=').unwrap_or((line, ""));
        (key.to_owned(), value.to_owned())
    };
    let message: command::Labelled = text.lines().map(pair).collect();
    match command::labels("labels", message.clone()) {
        Ok(labels) => {
            seen::note(format!("labels {}", message.len()));
            let written = labels.iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
            assert_eq!(written.collect::<command::Labelled>(), message, "labels are written as others");
            assert!(labels.include(&labels));
        }
        Err(problem) => seen::note(seen::problem(&problem)),
    }
}

fn check_request_id(text: &str) {
    match command::request_id(text) {
        Ok(id) => {
            seen::note("a request id".into());
            assert_eq!(command::request_id(&id.to_string()), Ok(id), "{text} is written as {id}");
        }
        Err(problem) => seen::note(seen::problem(&problem)),
    }
}

fn check_selector(text: &str) {
    let selector = match Selector::parse(text) {
        Ok(selector) => selector,
        Err(problem) => return seen::note(seen::problem(&problem)),
    };
    assert_eq!(selector.as_str(), text.trim());
    assert_eq!(Selector::parse(selector.as_str()).as_ref(), Ok(&selector), "{text} is written as another");
    for (key, value) in [("env", "prod"), ("env", ""), ("tier", "pro")] {
        let labels = command::labels("labels", [(key.to_owned(), value.to_owned())].into()).expect("labels");
        let unmet = selector.unmet(&labels);
        seen::note(format!("a selector on {key}={value}: {}", unmet.is_none()));
        if let Some(unmet) = unmet {
            let alone = Selector::parse(unmet).expect("a requirement is a selector");
            assert_eq!(
                alone.unmet(&labels),
                Some(unmet),
                "a requirement of {text} is met when it stands alone"
            );
        }
    }
}

/// A pattern, and a path on the next line.
fn check_pattern(text: &str) {
    let (text, path) = text.split_once('\n').unwrap_or((text, "a/b"));
    let pattern = match Pattern::parse(text) {
        Ok(pattern) => pattern,
        Err(problem) => return seen::note(seen::problem(&problem)),
    };
    assert_eq!(pattern.as_str(), text);
    assert!(pattern.matches(&text.replace('*', "x")), "{text} does not match itself");
    let segment =
        |wanted: &str, name: &str| glob(wanted.as_bytes(), name.as_bytes(), b'*', |one, other| one == other);
    let (wanted, names) = (Vec::from_iter(text.split('/')), Vec::from_iter(path.split('/')));
    let expected = text.is_empty() || glob(&wanted, &names, "**", segment);
    seen::note(format!("a pattern with {} stars: {expected}", text.matches('*').count().min(8)));
    assert_eq!(pattern.matches(path), expected, "{text} on {path}");
}

/// By dynamic programming over the prefixes of the text, where the ledger backtracks.
fn glob<T: Copy + PartialEq>(pattern: &[T], text: &[T], star: T, fits: impl Fn(T, T) -> bool) -> bool {
    let mut matched: Vec<bool> = (0..=text.len()).map(|length| length == 0).collect();
    for &wanted in pattern {
        let mut next = vec![wanted == star && matched[0]];
        for (at, &found) in text.iter().enumerate() {
            next.push(if wanted == star {
                next[at] || matched[at + 1]
            } else {
                matched[at] && fits(wanted, found)
            });
        }
        matched = next;
    }
    matched[text.len()]
}

/// Checking a template renders it.
fn check_message(text: &str) {
    let checked = |message: &str| Alert { message: message.into(), ..Alert::default() }.checked();
    match checked(text) {
        Ok(alert) => {
            seen::note(format!("a message with {} braces", text.matches('{').count().min(8)));
            assert_eq!(alert.message, text);
            assert_eq!(alert.clone().checked(), Ok(alert), "defaults change when they are filled in again");
        }
        Err(problem) => seen::note(seen::problem(&problem)),
    }
    let plain: String = text.chars().filter(|c| !c.is_control()).take(256).collect();
    let escaped = plain.replace('{', "{{").replace('}', "}}");
    assert!(checked(&escaped).is_ok(), "{escaped} has no placeholder, and is refused");
}
