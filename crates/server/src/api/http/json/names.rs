//! What fields and enum values are called in JSON.

use prost_reflect::{
    DynamicMessage, EnumDescriptor, EnumValueDescriptor, FieldDescriptor, Kind, MessageDescriptor,
};
use quorate_base::text_file::closest;

use super::Shape;

/// Words of other quota systems that input may use, each with a field that it stands for.
const ALIASES: [(&str, &str); 9] = [
    ("entity_id", "scope"),
    ("entity_id", "path"),
    ("scope", "path"),
    ("resource_type", "resource"),
    ("entity_type", "kind"),
    ("entity_type", "level"),
    ("level", "kind"),
    ("kind", "level"),
    ("job_id", "job"),
];

/// A longer list of names helps nobody in a message.
const MAX_LISTED: usize = 12;

/// A field, as input has named it.
pub(in crate::api::http) struct Named {
    pub field: FieldDescriptor,
    /// A time or a duration without its `_ms`: the value is spelled out, and not milliseconds.
    pub is_spelled: bool,
}

/// In a response.
pub(in crate::api::http) fn of<'a>(field: &'a FieldDescriptor, shape: &Shape) -> &'a str {
    match shape {
        Shape::Time => spelled(field),
        _ => field.name(),
    }
}

pub(in crate::api::http) fn spelled(field: &FieldDescriptor) -> &str {
    field.name().strip_suffix("_ms").unwrap_or(field.name())
}

pub(in crate::api::http) fn find(message: &MessageDescriptor, name: &str) -> Option<Named> {
    if let Some(field) = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name)) {
        return Some(Named { field, is_spelled: false });
    }
    if let Some(field) = message.get_field_by_name(&format!("{name}_ms")) {
        return Some(Named { field, is_spelled: true });
    }
    let meant = ALIASES.iter().filter(|(alias, _)| *alias == name);
    let mut fields = meant.filter_map(|(_, field)| message.get_field_by_name(field));
    fields.find(|field| field.kind() == Kind::String).map(|field| Named { field, is_spelled: false })
}

/// The problem of a name that is none of these.
pub(in crate::api::http) fn unknown(name: &str, what: &str, known: Vec<FieldDescriptor>) -> String {
    let names: Vec<_> = known.iter().map(spelled).collect();
    let hint = match (closest(name, names.iter().copied()), names.len()) {
        (Some(meant), _) => format!("did you mean {meant}?"),
        (None, 0) => format!("this request takes no {what}s"),
        (None, ..=MAX_LISTED) => format!("use one of {}", names.join(", ")),
        (None, _) => format!("/swagger-ui lists the {what}s"),
    };
    format!("is an unknown {what}; {hint}")
}

/// Refuses a second value for a field, or for its oneof.
pub(in crate::api::http) fn check_unset(
    message: &DynamicMessage,
    field: &FieldDescriptor,
) -> Result<(), String> {
    if message.has_field(field) {
        return Err("is given twice".to_owned());
    }
    match field.containing_oneof().and_then(|oneof| oneof.fields().find(|other| message.has_field(other))) {
        Some(other) => Err(format!("is given together with {}; give one of them", spelled(&other))),
        None => Ok(()),
    }
}

/// "hard_limit" of `RULE_HARD_LIMIT`.
pub(in crate::api::http) fn of_value(value: &EnumValueDescriptor) -> String {
    let unspecified = value.parent_enum().default_value();
    let prefix = unspecified.name().strip_suffix("UNSPECIFIED").unwrap_or_default();
    value.name().strip_prefix(prefix).unwrap_or(value.name()).to_ascii_lowercase()
}

/// Without the unspecified one.
pub(in crate::api::http) fn of_values(values: &EnumDescriptor) -> Vec<String> {
    values.values().filter(|value| value.number() != 0).map(|value| of_value(&value)).collect()
}
