//! What people write for something that is longer in the protocol, and back: `64` or `inherit` for a
//! limit, `warn` for a value of an enumeration, `4h` for milliseconds.

use prost_reflect::{EnumDescriptor, FieldDescriptor, MessageDescriptor};
use quorate_base::values::quantity::Quantity;
use quorate_client::v1;
use quorate_document::problem::excerpt;
use quorate_proto::FieldMask;

use crate::args::{times, values};
use crate::render::policy::limit_text;

/// The end of the name of a field with milliseconds.
const MS: &str = "_ms";

/// Fields that are lengths of time, without that end. Others that have it are points in time.
const SPANS: [&str; 17] = [
    "lapse_after",
    "grace",
    "max_burst",
    "default_ttl",
    "max_ttl",
    "ttl",
    "for",
    "cooldown",
    "within",
    "notice",
    "wait",
    "max_run",
    "min_run",
    "overlap",
    "half_life",
    "run",
    "acknowledge_within",
];

/// The only length of time for which 0 differs from none.
const NOTICE: &str = "notice_ms";

/// Fields that are amounts or ratios: in YAML and JSON they may stand without quotes.
const AMOUNTS: [&str; 12] = [
    "up_to",
    "soft",
    "burst",
    "overcommit",
    "rollover",
    "rate_burst",
    "min",
    "max",
    "step",
    "guarantee",
    "lend",
    "weight",
];

pub(super) fn is_limit(message: &MessageDescriptor) -> bool {
    message.full_name() == "quorate.v1.Limit"
}

/// Whether `MIN..MAX` may stand for the message.
pub(super) fn is_autoscale(message: &MessageDescriptor) -> bool {
    message.full_name() == "quorate.v1.Autoscale"
}

pub(super) fn is_labels(message: &MessageDescriptor) -> bool {
    message.full_name() == "quorate.v1.Labels"
}

pub(super) fn is_field_mask(message: &MessageDescriptor) -> bool {
    message.full_name() == "google.protobuf.FieldMask"
}

pub(super) fn is_amount(field: &FieldDescriptor) -> bool {
    AMOUNTS.contains(&field.name())
}

/// How a field is called when its value is a length of time in words; none of other fields.
pub(super) fn span_name(field: &FieldDescriptor) -> Option<&str> {
    field.name().strip_suffix(MS).filter(|name| SPANS.contains(name))
}

/// A length of time in words; `None` leaves its field unset.
pub(super) fn span(field: &FieldDescriptor, text: &str) -> Result<Option<u64>, String> {
    match field.name() {
        NOTICE => values::notice(text),
        "max_run_ms" | "min_run_ms" | "half_life_ms" if text.eq_ignore_ascii_case("none") => Ok(None),
        _ => times::span(text).map(Some),
    }
}

/// The inverse of [`span`].
pub(super) fn span_word(field: &FieldDescriptor, ms: u64) -> Option<String> {
    if field.name() == NOTICE && ms == 0 { Some("0s".to_owned()) } else { times::span_argument(ms) }
}

/// The field that a document calls by this name, and whether its value is a length of time in words.
pub(super) fn field(message: &MessageDescriptor, name: &str) -> Option<(FieldDescriptor, bool)> {
    if let Some(field) = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name)) {
        return Some((field, false));
    }
    let field = message.get_field_by_name(&format!("{name}{MS}"))?;
    span_name(&field).is_some().then_some((field, true))
}

/// The names of all fields, as a document may write them.
pub(super) fn names(message: &MessageDescriptor) -> String {
    let names: Vec<_> =
        message.fields().map(|field| span_name(&field).unwrap_or(field.name()).to_owned()).collect();
    names.join(", ")
}

/// The number of a value of an enumeration: by its word, by its name in the protocol, or by itself.
pub(super) fn value(of: &EnumDescriptor, text: &str) -> Result<i32, String> {
    let name = text.to_ascii_uppercase().replace('-', "_");
    let by_number = || of.get_value(text.parse().ok()?);
    let found = of
        .get_value_by_name(&name)
        .or_else(|| of.get_value_by_name(&format!("{}{name}", prefix(of))))
        .or_else(by_number);
    found.map(|value| value.number()).ok_or_else(|| {
        let words: Vec<_> = of.values().skip(1).filter_map(|value| word(of, value.number())).collect();
        format!("\"{}\" is none of {}", excerpt(text), words.join(", "))
    })
}

/// The word for a value of an enumeration.
pub(super) fn word(of: &EnumDescriptor, number: i32) -> Option<String> {
    let value = of.get_value(number)?;
    value.name().strip_prefix(&prefix(of)).map(str::to_ascii_lowercase)
}

/// What all names of its values begin with.
fn prefix(of: &EnumDescriptor) -> String {
    of.default_value().name().trim_end_matches("UNSPECIFIED").to_owned()
}

/// A limit as one word; none when no word would be read back as this limit.
pub(super) fn limit(said: &v1::Limit) -> Option<String> {
    let word = limit_text(Some(said));
    (values::limit(&word).as_ref() == Ok(said)).then_some(word)
}

/// The booleans of YAML 1.1, in any letter case; spreadsheets write `TRUE`.
pub(super) fn boolean(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" => Ok(true),
        "false" | "no" | "off" => Ok(false),
        _ => Err(format!("\"{}\" is neither true nor false", excerpt(text))),
    }
}

/// An integer, also as programs that know only floating point write it: `12.0`, `1e3`.
pub(super) fn whole<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    let spelled = || {
        let quantity = Quantity::parse(text).ok().filter(|quantity| !quantity.has_suffix())?;
        quantity.number().ok()?.parse().ok()
    };
    let number = text.parse().ok().or_else(spelled);
    number.ok_or_else(|| format!("\"{}\" is not a whole number, or out of its range", excerpt(text)))
}

/// Names between commas, also as JSON writes them: `graceMs`.
pub(super) fn field_mask(text: &str) -> FieldMask {
    let part = |c: char| c.is_ascii_uppercase().then_some('_').into_iter().chain([c.to_ascii_lowercase()]);
    FieldMask { paths: text.split(',').map(|path| path.trim().chars().flat_map(part).collect()).collect() }
}
