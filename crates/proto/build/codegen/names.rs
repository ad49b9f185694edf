//! Implements `Names` for `Event` and every message in it. A field's name says what it names.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use super::{camel_case, lines, message, rust_module, rust_path};

pub fn generate(pool: &DescriptorPool) -> String {
    let mut implementations = BTreeMap::new();
    let mut next = vec![message(pool, "Event")];
    while let Some(message) = next.pop() {
        if !implementations.contains_key(message.full_name()) {
            implementations.insert(message.full_name().to_owned(), implementation(&message));
            next.extend(message.fields().filter_map(|field| nested(&field)));
        }
    }
    implementations.into_values().collect()
}

pub fn nested(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    let message = field.kind().as_message().cloned();
    message.filter(|message| message.package_name() == "quorate.v1" && !message.is_map_entry())
}

/// An expression that looks at `value`, one value of a field; `None` if the field names nothing.
fn test(field: &FieldDescriptor) -> Option<&'static str> {
    let is_resource_name = field.full_name() == "quorate.v1.Resource.name";
    match (field.kind(), field.name()) {
        (Kind::String, "scope" | "scopes" | "path" | "from" | "to") => Some("is_it(Named::Scope(value))"),
        (Kind::String, name) if matches!(name, "resource" | "resources") || is_resource_name => {
            Some("is_it(Named::Resource(value))")
        }
        (Kind::String, "hold_scope") => Some("!value.is_empty() && is_it(Named::Scope(value))"),
        (Kind::Uint64, "hold_id") => Some("is_it(Named::Hold(*value))"),
        _ => nested(field).map(|_| "value.any(is_it)"),
    }
}

fn implementation(message: &MessageDescriptor) -> String {
    let tests = message.fields().filter_map(|field| {
        let (test, name) = (test(&field)?, field.name());
        Some(match field.containing_oneof().filter(|oneof| !oneof.is_synthetic()) {
            Some(oneof) => {
                let variant =
                    format!("{}::{}::{}", rust_module(message), camel_case(oneof.name()), camel_case(name));
                format!("matches!(&self.r#{}, Some({variant}(value)) if {test})", oneof.name())
            }
            None if field.is_list() || field.supports_presence() => {
                format!("self.r#{name}.iter().any(|value| {test})")
            }
            None => format!("{{ let value = &self.r#{name}; {test} }}"),
        })
    });
    let tests = lines(tests, |test| format!("|| {test}"));
    format!(
        "#[allow(unused_variables, clippy::all)]
        impl Names for {} {{
            fn any<'a>(&'a self, is_it: Look<'a, '_>) -> bool {{ false\n{tests}}}
        }}\n",
        rust_path(message)
    )
}
