//! From a message to JSON.

use std::collections::BTreeMap;

use axum::http::{HeaderValue, header};
use axum::response::Response;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use quorate_base::long_work::aside_if;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use super::{LARGE_BYTES, Shape, names};
use crate::api::http::routes::POOL;

/// On one line.
pub(in crate::api::http) fn text<M: prost::Name>(message: &M) -> String {
    encoded(&M::full_name(), &message.encode_to_vec())
}

/// The same of an encoded message of a type.
pub(in crate::api::http) fn encoded(name: &str, bytes: &[u8]) -> String {
    let descriptor = POOL.get_message_by_name(name).expect("every response is in the descriptors");
    aside_if(bytes.len() > LARGE_BYTES, || {
        let message = DynamicMessage::decode(descriptor, bytes).expect("this program has encoded it");
        serde_json::to_string(&Object(&message)).expect("its keys are strings")
    })
}

/// 200, with a message.
pub(in crate::api::http) fn response<M: prost::Name>(message: &M) -> Response {
    with_type("application/json", text(message))
}

/// 200, with a line of JSON.
pub(in crate::api::http) fn with_type(media_type: &'static str, json: String) -> Response {
    let mut response = Response::new((json + "\n").into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

/// RFC 3339, in UTC. Its years end with 9999, and so do these.
pub(in crate::api::http) fn time(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

struct Object<'a>(&'a DynamicMessage);

impl Serialize for Object<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        for field in self.0.descriptor().fields() {
            let is_set = self.0.has_field(&field);
            // Most fields of an event are those of its oneofs.
            if !is_set && field.supports_presence() {
                continue;
            }
            let shape = Shape::of(&field);
            if is_set || shape.is_required(&field) {
                object
                    .serialize_entry(names::of(&field, &shape), &Shaped(&self.0.get_field(&field), &shape))?;
            }
        }
        object.end()
    }
}

struct Shaped<'a>(&'a Value, &'a Shape);

impl Serialize for Shaped<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match (self.0, self.1) {
            (Value::List(items), shape) => {
                serializer.collect_seq(items.iter().map(|item| Shaped(item, shape)))
            }
            (Value::Map(map), _) => {
                let sorted: BTreeMap<_, _> =
                    map.iter().filter_map(|(key, value)| key.as_str().zip(value.as_str())).collect();
                sorted.serialize(serializer)
            }
            (Value::Message(limit), Shape::Limit(_)) => match limit.fields().next() {
                Some((_, Value::String(amount))) => amount.serialize(serializer),
                Some((word, _)) => word.name().serialize(serializer),
                None => "".serialize(serializer),
            },
            (Value::Message(labels), Shape::Labels(_)) => {
                Shaped(&labels.get_field_by_name("labels").expect("its field"), &Shape::Map)
                    .serialize(serializer)
            }
            (Value::Message(mask), Shape::Mask(_)) => {
                let paths = mask.fields().filter_map(|(_, paths)| paths.as_list()).flatten();
                paths.filter_map(Value::as_str).collect::<Vec<_>>().join(",").serialize(serializer)
            }
            (Value::Message(message), _) => Object(message).serialize(serializer),
            (Value::EnumNumber(number), Shape::Enum(values)) => {
                values.get_value(*number).map(|value| names::of_value(&value)).serialize(serializer)
            }
            (Value::U64(ms), Shape::Time) => time(*ms).serialize(serializer),
            (Value::U64(number), _) => number.serialize(serializer),
            (Value::U32(number), _) => number.serialize(serializer),
            (Value::I64(number), _) => number.serialize(serializer),
            (Value::I32(number) | Value::EnumNumber(number), _) => number.serialize(serializer),
            (Value::F64(number), _) => number.serialize(serializer),
            (Value::F32(number), _) => number.serialize(serializer),
            (Value::Bool(truth), _) => truth.serialize(serializer),
            (Value::String(text), _) => text.serialize(serializer),
            (Value::Bytes(bytes), _) => BASE64_STANDARD.encode(bytes).serialize(serializer),
        }
    }
}
