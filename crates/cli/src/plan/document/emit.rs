//! YAML that readers of YAML 1.1 and 1.2 take the same way: text is quoted unless it plainly is text.

use std::fmt::Write as _;

use quorate_describe::escape::is_unprintable;
use serde_json::{Map, Value};

/// Words that some reader takes for a boolean, null or a number, in some letter case.
const RESERVED: [&str; 12] =
    ["y", "n", "yes", "no", "on", "off", "true", "false", "null", "inf", "infinity", "nan"];

/// Readers look no further than 1,024 characters for the colon after a key.
const LONGEST_SIMPLE_KEY: usize = 1_000;

/// Adds a list item whose dash has this indentation.
pub(super) fn item(value: &Value, indent: usize, to: &mut String) {
    pad(indent, to);
    to.push_str("- ");
    match value {
        Value::Object(fields) if !fields.is_empty() => mapping(fields, indent + 2, to),
        other => inline(other, to),
    }
}

fn pad(indent: usize, to: &mut String) {
    to.extend(std::iter::repeat_n(' ', indent));
}

/// The first key continues the current line.
fn mapping(fields: &Map<String, Value>, indent: usize, to: &mut String) {
    for (index, (key, value)) in fields.iter().enumerate() {
        pad(if index == 0 { 0 } else { indent }, to);
        let start = to.len();
        text(key, to);
        if to.len() - start > LONGEST_SIMPLE_KEY {
            to.insert_str(start, "? ");
            to.push('\n');
            pad(indent, to);
        }
        to.push(':');
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                to.push('\n');
                pad(indent + 2, to);
                mapping(fields, indent + 2, to);
            }
            Value::Array(items) if !items.is_empty() => {
                to.push('\n');
                items.iter().for_each(|value| item(value, indent, to));
            }
            other => {
                to.push(' ');
                inline(other, to);
            }
        }
    }
}

fn inline(value: &Value, to: &mut String) {
    match value {
        Value::String(string) => text(string, to),
        other => to.push_str(&other.to_string()),
    }
    to.push('\n');
}

fn text(text: &str, to: &mut String) {
    if is_word(text) || is_duration(text) {
        to.push_str(text);
    } else if !text.contains(is_unprintable) {
        let _ = write!(to, "'{}'", text.replace('\'', "''"));
    } else {
        to.push('"');
        for c in text.chars() {
            let _ = match c {
                '"' | '\\' => write!(to, "\\{c}"),
                '\u{10000}'.. if is_unprintable(c) => write!(to, "\\U{:08x}", u32::from(c)),
                _ if is_unprintable(c) => write!(to, "\\u{:04x}", u32::from(c)),
                _ => write!(to, "{c}"),
            };
        }
        to.push('"');
    }
}

fn is_word(text: &str) -> bool {
    // Some readers take `e3` for a number.
    let is_exponent = text.strip_prefix(['e', 'E']).is_some_and(|rest| rest.parse::<i64>().is_ok());
    text.starts_with(char::is_alphabetic)
        && !text.ends_with(' ')
        && text.chars().all(|c| c.is_alphanumeric() || "_-./@ ".contains(c))
        && !RESERVED.iter().any(|word| word.eq_ignore_ascii_case(text))
        && !is_exponent
}

/// `4h` and `1h30m` are no numbers to anybody.
fn is_duration(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
        && text.ends_with(char::is_alphabetic)
        && text.bytes().all(|byte| byte.is_ascii_digit() || b"smhdw".contains(&byte))
}
