//! From JSON to a message. A number is taken as its text, so that no amount passes through a float.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use quorate_base::values::{duration, time};
use quorate_ledger::Malformed;
use serde::Deserialize;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use super::names::Named;
use super::{MAX_VALUES, Shape, names};
use crate::service::truncate;

/// Reads a body into an empty message, and returns the numbers of the fields that it names. Fields that only
/// `read_only` has are passed over.
pub(in crate::api::http) fn body(
    message: &mut DynamicMessage,
    body: &[u8],
    read_only: Option<MessageDescriptor>,
) -> Result<Vec<u32>, Malformed> {
    // PowerShell writes a byte order mark.
    let body = body.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(body);
    if body.is_empty() {
        return Ok(Vec::new());
    }
    let json = serde_json::from_slice(body)
        .map_err(|error| Malformed::new("body", format!("is not JSON: {error}")))?;
    let mut values = 0;
    let read = fill(message, json, read_only.as_ref(), &mut values);
    read.map_err(|error| if error.field.is_empty() { within("body", error) } else { error })
}

/// The `version` in the body of a resource that was read and is sent back, as a value of `if_version`.
pub(in crate::api::http) fn version(
    request: &MessageDescriptor,
    body: &[u8],
) -> Result<Option<Value>, Malformed> {
    #[derive(Deserialize)]
    struct Versioned<'a> {
        #[serde(borrow)]
        version: Option<&'a RawValue>,
    }
    let body = body.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(body);
    let Some(named) = names::find(request, "if_version") else { return Ok(None) };
    if body.is_empty() {
        return Ok(None);
    }
    let Versioned { version } = serde_json::from_slice(body)
        .map_err(|error| Malformed::new("body", format!("is not valid: {error}")))?;
    let version = version.map(|json| single(&named, json, &mut 0)).transpose();
    // No resource has version 0, which typed clients send for a field that they have not set.
    Ok(version.map_err(|error| within("version", error))?.filter(|version| *version != Value::U64(0)))
}

/// The members of an object in their order, repeated ones too.
struct Members<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Text(name), value)) = map.next_entry()? {
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// A problem of the value at hand; [`within`] adds where that is.
fn here(problem: impl ToString) -> Malformed {
    Malformed::new("", problem)
}

fn within(place: &str, error: Malformed) -> Malformed {
    let dot = if error.field.is_empty() || error.field.starts_with('[') { "" } else { "." };
    Malformed::new(format!("{place}{dot}{}", error.field), error.problem)
}

fn parse<'a, T: Deserialize<'a>>(json: &'a RawValue, expected: &str) -> Result<T, Malformed> {
    serde_json::from_str(json.get())
        .map_err(|_| here(format!("is {}; give {expected}", truncate(json.get(), 40))))
}

fn count(values: &mut usize, more: usize) -> Result<(), Malformed> {
    *values += more;
    if *values > MAX_VALUES {
        return Err(here(format!(
            "goes beyond the {MAX_VALUES} values that a body may have; send less at once"
        )));
    }
    Ok(())
}

fn fill(
    message: &mut DynamicMessage,
    json: &RawValue,
    read_only: Option<&MessageDescriptor>,
    values: &mut usize,
) -> Result<Vec<u32>, Malformed> {
    let descriptor = message.descriptor();
    let Members(members) = parse(json, "an object")?;
    count(values, members.len())?;
    let mut given = Vec::new();
    for (name, json) in members {
        let Some(named) = names::find(&descriptor, &name) else {
            if read_only.is_some_and(|fields| fields.get_field_by_name(&name).is_some()) {
                continue;
            }
            let problem = names::unknown(&name, "field", descriptor.fields().collect());
            return Err(Malformed::new(if name.is_empty() { "\"\"" } else { &name }, problem));
        };
        if given.contains(&named.field.number()) {
            return Err(Malformed::new(named.field.name(), "is given twice"));
        }
        given.push(named.field.number());
        if json.get() != "null" {
            names::check_unset(message, &named.field).map_err(|problem| Malformed::new(&*name, problem))?;
            message
                .set_field(&named.field, value(&named, json, values).map_err(|error| within(&name, error))?);
        }
    }
    Ok(given)
}

fn value(named: &Named, json: &RawValue, values: &mut usize) -> Result<Value, Malformed> {
    if !named.field.is_list() {
        return single(named, json, values);
    }
    let items: Vec<&RawValue> = parse(json, "an array")?;
    count(values, items.len())?;
    let item =
        |(index, json)| single(named, json, values).map_err(|error| within(&format!("[{index}]"), error));
    items.into_iter().enumerate().map(item).collect::<Result<_, _>>().map(Value::List)
}

fn single(named: &Named, json: &RawValue, values: &mut usize) -> Result<Value, Malformed> {
    match Shape::of(&named.field) {
        Shape::Message(descriptor) => {
            let mut message = DynamicMessage::new(descriptor);
            fill(&mut message, json, None, values)?;
            Ok(Value::Message(message))
        }
        Shape::Map => map(json, values),
        Shape::Labels(descriptor) => Ok(wrapped(descriptor, "labels", map(json, values)?)),
        _ => {
            let text: Text<'_>;
            let given = match json.get().as_bytes().first() {
                Some(b'-' | b'0'..=b'9') => Scalar::Number(json.get()),
                Some(b't' | b'f') => Scalar::Bool(json.get()),
                _ => {
                    text = parse(json, expected(&Shape::of(&named.field), named.is_spelled))?;
                    Scalar::Text(&text.0)
                }
            };
            scalar(&named.field, named.is_spelled, given).map_err(here)
        }
    }
}

fn map(json: &RawValue, values: &mut usize) -> Result<Value, Malformed> {
    let Members(members) = parse(json, "an object of strings")?;
    count(values, members.len())?;
    let mut map = HashMap::new();
    for (key, json) in members {
        let place = |error| within(&format!("[{key:?}]"), error);
        let text = parse(json, "a string").map_err(place)?;
        if map.insert(MapKey::String(key.to_string()), Value::String(text)).is_some() {
            return Err(place(here("is given twice")));
        }
    }
    Ok(Value::Map(map))
}

fn wrapped(descriptor: MessageDescriptor, field: &str, value: Value) -> Value {
    let mut message = DynamicMessage::new(descriptor);
    message.set_field_by_name(field, value);
    Value::Message(message)
}

/// A value that is no object and no array, as it was written.
#[derive(Clone, Copy)]
pub(in crate::api::http) enum Scalar<'a> {
    Text(&'a str),
    Number(&'a str),
    Bool(&'a str),
    /// Of a URL, where everything is text.
    Parameter(&'a str),
}

fn expected(shape: &Shape, is_spelled: bool) -> &'static str {
    match shape {
        Shape::Numeric => "a string or a number",
        Shape::Time if is_spelled => "a time in RFC 3339, such as 2026-03-01T09:00:00Z",
        Shape::Duration if is_spelled => "a duration such as \"10m\", or seconds",
        Shape::Time | Shape::Duration => "whole milliseconds",
        Shape::Integer => "a whole number, not negative",
        Shape::Bool => "true or false",
        Shape::Bytes => "Base64",
        Shape::Limit(_) => "an amount, \"unlimited\" or \"inherit\"",
        Shape::Mask(_) => "field names, joined by commas",
        Shape::Map | Shape::Labels(_) | Shape::Message(_) => "an object in the body",
        Shape::Text | Shape::Float | Shape::Enum(_) => "a string",
    }
}

/// One value of a field, or its problem.
pub(in crate::api::http) fn scalar(
    field: &FieldDescriptor,
    is_spelled: bool,
    given: Scalar<'_>,
) -> Result<Value, String> {
    use Scalar::*;
    let shape = Shape::of(field);
    let expected = expected(&shape, is_spelled);
    let wrong = |give: &str| match given {
        Text(text) | Parameter(text) => format!("is {:?}; give {give}", truncate(text, 40)),
        Number(text) | Bool(text) => format!("is {}; give {give}", truncate(text, 40)),
    };
    let whole = |number: u64| match field.kind() {
        Kind::Uint32 => u32::try_from(number).map(Value::U32).map_err(|_| wrong("a smaller number")),
        _ => Ok(Value::U64(number)),
    };
    match (shape, given) {
        (Shape::Text, Text(text) | Parameter(text))
        | (Shape::Numeric, Text(text) | Parameter(text) | Number(text)) => Ok(Value::String(text.to_owned())),
        // 0 would say that there is no time.
        (Shape::Time, Text(text) | Parameter(text)) if is_spelled => whole(
            time::parse(&with_plus(text)).map_err(|problem| wrong(&format!("{expected}: {problem}")))?.max(1),
        ),
        (Shape::Duration, Text(text) | Parameter(text) | Number(text)) if is_spelled => {
            let unit = if text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') { "s" } else { "" };
            whole(duration::parse(&format!("{text}{unit}"))?)
        }
        (Shape::Integer, Text(text) | Parameter(text) | Number(text) | Bool(text))
            if field.kind() == Kind::Int32 =>
        {
            text.parse().map(Value::I32).map_err(|_| wrong("a whole number of 32 bits"))
        }
        (Shape::Time | Shape::Duration | Shape::Integer, Text(text) | Parameter(text) | Number(text))
            if !is_spelled =>
        {
            whole(text.parse().map_err(|_| wrong(expected))?)
        }
        (Shape::Bool, Bool(text) | Parameter(text)) => {
            text.to_ascii_lowercase().parse().map(Value::Bool).map_err(|_| wrong(expected))
        }
        (Shape::Bytes, Text(text) | Parameter(text)) => {
            BASE64_STANDARD.decode(text).map(|bytes| Value::Bytes(bytes.into())).map_err(|_| wrong(expected))
        }
        (Shape::Enum(values), Text(text) | Parameter(text) | Number(text) | Bool(text)) => {
            let found = values
                .values()
                .find(|value| value.name() == text || names::of_value(value).eq_ignore_ascii_case(text));
            let known = || wrong(&format!("one of {}", names::of_values(&values).join(", ")));
            found.map(|value| Value::EnumNumber(value.number())).ok_or_else(known)
        }
        (Shape::Limit(descriptor), Text(text) | Parameter(text) | Number(text)) => {
            Ok(limit(descriptor, text))
        }
        (Shape::Mask(descriptor), Text(text) | Parameter(text)) => {
            let paths = text
                .split(',')
                .filter(|path| !path.is_empty())
                .map(|path| Value::String(path.trim().to_owned()));
            Ok(wrapped(descriptor, "paths", Value::List(paths.collect())))
        }
        _ => Err(wrong(expected)),
    }
}

fn limit(descriptor: MessageDescriptor, text: &str) -> Value {
    let word =
        descriptor.fields().find(|field| field.name() != "amount" && field.name().eq_ignore_ascii_case(text));
    match word {
        Some(word) => wrapped(descriptor, word.name(), Value::default_value_for_field(&word)),
        None => wrapped(descriptor, "amount", Value::String(text.to_owned())),
    }
}

/// The '+' of a UTC offset that was not escaped in a URL arrives as a space.
fn with_plus(time: &str) -> Cow<'_, str> {
    match time.rsplit_once(' ') {
        Some((local, offset)) if local.contains(':') && offset.len() == 5 => {
            format!("{local}+{offset}").into()
        }
        _ => time.into(),
    }
}
