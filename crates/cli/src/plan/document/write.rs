//! Writing a document: only what is said, in the words that people write.
//!
//! What has no such word (there are amounts that no command takes) is written as in the protocol, so
//! that everything can be read back as what it was.

use std::collections::BTreeMap;
use std::io;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, Value};
use quorate_client::v1;
use serde::ser::{Error, SerializeMap as _};
use serde::{Serialize, Serializer};

use super::{emit, words};
use crate::render::output::{Described, dynamic};

/// A plan with more scopes has each on one line of JSON: indented, it could outgrow the limit on files.
const MOST_INDENTED: usize = 8_192;

/// A plan as YAML. Like the JSON, it is written item by item: only the text is as large as the plan.
pub(crate) fn yaml(plan: &v1::Plan) -> io::Result<String> {
    let mut text = String::new();
    each_item(plan, |list, index, item| {
        if index == 0 {
            text.extend([list, ":\n"]);
        }
        emit::item(&serde_json::to_value(item)?, 0, &mut text);
        Ok(())
    })?;
    Ok(if text.is_empty() { "{}\n".to_owned() } else { text })
}

/// A plan as JSON, for people too: with line breaks.
pub(crate) fn json(plan: &v1::Plan) -> io::Result<String> {
    let mut text = String::new();
    each_item(plan, |list, index, item| {
        match index {
            0 => text.extend([if text.is_empty() { "{" } else { "\n  ]," }, "\n  \"", list, "\": ["]),
            _ => text.push(','),
        }
        let item = match plan.scopes.len() > MOST_INDENTED {
            true => serde_json::to_string(item)?,
            false => serde_json::to_string_pretty(item)?,
        };
        text.extend(item.split('\n').flat_map(|line| ["\n    ", line]));
        Ok(())
    })?;
    text.push_str(if text.is_empty() { "{}\n" } else { "\n  ]\n}\n" });
    Ok(text)
}

/// Hands out every item with the name of its list and its index there.
fn each_item(
    plan: &v1::Plan,
    mut take: impl FnMut(&str, usize, &Written<'_>) -> io::Result<()>,
) -> io::Result<()> {
    fn list<M: Described>(
        name: &str,
        items: &[M],
        take: &mut impl FnMut(&str, usize, &Written<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        items.iter().enumerate().try_for_each(|(index, item)| take(name, index, &Written(&dynamic(item)?)))
    }
    let v1::Plan {
        resources,
        templates,
        scopes,
        grants,
        rules,
        prices,
        absent_quotas,
        oversubscribed_quotas,
        exceptions,
    } = plan;
    list("resources", resources, &mut take)?;
    list("templates", templates, &mut take)?;
    list("scopes", scopes, &mut take)?;
    list("grants", grants, &mut take)?;
    list("rules", rules, &mut take)?;
    list("exceptions", exceptions, &mut take)?;
    list("prices", prices, &mut take)?;
    list("absent_quotas", absent_quotas, &mut take)?;
    list("oversubscribed_quotas", oversubscribed_quotas, &mut take)
}

/// A message as a document shows it.
struct Written<'a>(&'a DynamicMessage);

impl Serialize for Written<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let message = self.0;
        let described = prost_reflect::ReflectMessage::descriptor(message);
        let mut group = serializer.serialize_map(None)?;
        for field in described.fields().filter(|field| message.has_field(field)) {
            let value = &*message.get_field(&field);
            match words::span_name(&field).zip(value.as_u64().and_then(|ms| words::span_word(&field, ms))) {
                Some((name, span)) => group.serialize_entry(name, &span)?,
                None => group.serialize_entry(field.name(), &Said { field: &field, value })?,
            }
        }
        group.end()
    }
}

/// What is said of a field.
struct Said<'a> {
    field: &'a FieldDescriptor,
    value: &'a Value,
}

impl Serialize for Said<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.value, self.field.kind()) {
            (Value::Bool(yes), _) => serializer.serialize_bool(*yes),
            (Value::I32(number), _) => serializer.serialize_i32(*number),
            (Value::I64(number), _) => serializer.serialize_i64(*number),
            (Value::U32(number), _) => serializer.serialize_u32(*number),
            (Value::U64(number), _) => serializer.serialize_u64(*number),
            (Value::String(text), _) if words::is_amount(self.field) => amount(text, serializer),
            (Value::String(text), _) => serializer.serialize_str(text),
            (Value::EnumNumber(number), Kind::Enum(of)) => match words::word(&of, *number) {
                Some(word) => serializer.serialize_str(&word),
                None => serializer.serialize_i32(*number),
            },
            (Value::Map(pairs), _) => {
                let sorted: BTreeMap<_, _> =
                    pairs.iter().filter_map(|(key, value)| key.as_str().zip(value.as_str())).collect();
                serializer.collect_map(sorted)
            }
            (Value::List(items), _) => {
                serializer.collect_seq(items.iter().map(|value| Said { field: self.field, value }))
            }
            (Value::Message(message), Kind::Message(described)) if words::is_limit(&described) => {
                let limit: v1::Limit = message.transcode_to().map_err(S::Error::custom)?;
                match words::limit(&limit) {
                    Some(word) => amount(&word, serializer),
                    None => Written(message).serialize(serializer),
                }
            }
            (Value::Message(message), Kind::Message(described)) if words::is_labels(&described) => {
                let labels: v1::Labels = message.transcode_to().map_err(S::Error::custom)?;
                serializer.collect_map(labels.labels)
            }
            (Value::Message(message), _) => Written(message).serialize(serializer),
            (other, _) => Err(S::Error::custom(format!("{other:?} has no place in a document"))),
        }
    }
}

/// An amount: without quotes where that is exact everywhere.
fn amount<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    match text.parse::<u64>() {
        // Readers that have only floating point round what is larger.
        Ok(number) if number < 1 << 53 && number.to_string() == text => serializer.serialize_u64(number),
        _ => serializer.serialize_str(text),
    }
}
