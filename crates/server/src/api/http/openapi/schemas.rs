//! Messages and fields as JSON Schema.

use std::collections::BTreeMap;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use quorate_base::values::quota_id;
use serde_json::{Map, Value, json};

use super::comments;
use crate::api::http::json::{Shape, names};

/// Input takes more forms than output has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Input,
    Parameter,
    Output,
}

/// The schemas that were referred to so far.
#[derive(Default)]
pub(super) struct Schemas(BTreeMap<String, Value>);

fn name_of(message: &MessageDescriptor, direction: Direction) -> String {
    let name = message.full_name().trim_start_matches(message.package_name()).replace('.', "");
    match (message.package_name(), name.as_str(), direction) {
        // The flat one has the short name.
        ("quorate.v1", "Quota", _) => "QuotaState".to_owned(),
        (.., Direction::Output) => name,
        _ => name + "Input",
    }
}

impl Schemas {
    pub(super) fn into_json(self) -> Value {
        Map::from_iter(self.0).into()
    }

    pub(super) fn reference(&mut self, message: &MessageDescriptor, direction: Direction) -> Value {
        let name = name_of(message, direction);
        if !self.0.contains_key(&name) {
            // Ends the recursion of a message that holds one of its kind.
            self.0.insert(name.clone(), Value::Null);
            let schema = self.object(message, direction, &[]);
            self.0.insert(name.clone(), schema);
        }
        json!({"$ref": format!("#/components/schemas/{name}")})
    }

    pub(super) fn object(
        &mut self,
        message: &MessageDescriptor,
        direction: Direction,
        omitted: &[FieldDescriptor],
    ) -> Value {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for field in message.fields().filter(|field| !omitted.contains(field)) {
            let shape = Shape::of(&field);
            let name = names::of(&field, &shape);
            let mut schema = described(self.field(&field, direction), comments::of_field(&field));
            if let Some(example) = example(&field) {
                schema["examples"] = json!([example]);
            }
            properties.insert(name.to_owned(), schema);
            if direction == Direction::Output && shape.is_required(&field) {
                required.push(name.to_owned());
            }
            if direction == Direction::Input && matches!(shape, Shape::Duration) {
                let description = format!("Instead of {name}: a duration such as \"10m\", or seconds.");
                properties.insert(
                    names::spelled(&field).to_owned(),
                    json!({"type": ["string", "number"], "description": description}),
                );
            }
        }
        let mut schema = json!({"type": "object", "properties": properties});
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        described(schema, comments::of(&message.parent_file(), message.path()))
    }

    pub(super) fn field(&mut self, field: &FieldDescriptor, direction: Direction) -> Value {
        let single = match Shape::of(field) {
            Shape::Numeric | Shape::Limit(_) if direction == Direction::Input => {
                json!({"type": ["string", "number"]})
            }
            Shape::Text | Shape::Numeric | Shape::Limit(_) | Shape::Mask(_) => json!({"type": "string"}),
            Shape::Time => json!({"type": "string", "format": "date-time"}),
            Shape::Duration if direction == Direction::Parameter => {
                json!({"type": "string", "examples": ["500ms"]})
            }
            Shape::Duration | Shape::Integer => match field.kind() {
                Kind::Uint64 => json!({"type": "integer", "format": "uint64", "minimum": 0}),
                Kind::Int32 => json!({"type": "integer", "minimum": i32::MIN, "maximum": i32::MAX}),
                _ => json!({"type": "integer", "minimum": 0, "maximum": u32::MAX}),
            },
            Shape::Float => json!({"type": "number"}),
            Shape::Bool => json!({"type": "boolean"}),
            Shape::Bytes => json!({"type": "string", "contentEncoding": "base64"}),
            Shape::Enum(values) => json!({"type": "string", "enum": names::of_values(&values)}),
            Shape::Map | Shape::Labels(_) => {
                json!({"type": "object", "additionalProperties": {"type": "string"}})
            }
            Shape::Message(message) => self.reference(&message, direction),
        };
        if field.is_list() { json!({"type": "array", "items": single}) } else { single }
    }
}

fn described(mut schema: Value, description: String) -> Value {
    if !description.is_empty() {
        schema["description"] = description.into();
    }
    schema
}

/// A value that a field with this name could have.
pub(super) fn example(field: &FieldDescriptor) -> Option<Value> {
    let is_of_allocation = field.parent_message().name().contains("Allocation");
    Some(match (Shape::of(field), field.name()) {
        _ if field.is_list() => return None,
        (Shape::Limit(_), _) => "20".into(),
        (Shape::Integer, "hold_id" | "schedule_id" | "booking_id") => 7.into(),
        (Shape::Integer, "node_id") => 2.into(),
        (Shape::Float, _) => 80.0.into(),
        (Shape::Text | Shape::Numeric, name) => match name {
            "id" if is_of_allocation => "7".into(),
            "id" => quota_id::of("acme", "memory_gb").into(),
            "scope" | "path" => "acme".into(),
            "resource" => "memory_gb".into(),
            "unit" => "GB".into(),
            "kind" | "level" => "team".into(),
            "job" => "train-1".into(),
            "limit" | "effective_limit" => "20".into(),
            "amount" | "used" | "soft" => "16".into(),
            "available" => "4".into(),
            "held" => "0".into(),
            _ => return None,
        },
        _ => return None,
    })
}
