//! Implements `Texts` for every request, for `Rejection`, and for the messages in them. A field's name says what kind
//! of text it holds.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use super::names::nested;
use super::rpc::Rpc;
use super::{camel_case, lines, message, rust_module, rust_path};

pub fn generate(pool: &DescriptorPool, rpcs: &[Rpc]) -> String {
    let mut implementations = BTreeMap::new();
    let requests = rpcs.iter().map(|rpc| rpc.method.input());
    let mut next: Vec<_> = requests.chain([message(pool, "Rejection")]).collect();
    while let Some(message) = next.pop() {
        if !implementations.contains_key(message.full_name()) {
            implementations.insert(message.full_name().to_owned(), implementations_of(&message));
            next.extend(message.fields().filter_map(|field| nested(&field)));
        }
    }
    implementations.into_values().collect()
}

/// An expression that visits `value`, one value of a field; `None` if the field holds no such text.
fn visit(field: &FieldDescriptor) -> Option<String> {
    let kind = match (field.kind(), field.name()) {
        (Kind::String, "scope" | "scopes" | "path" | "from" | "to" | "roots" | "hold_scope") => "Path",
        (
            Kind::String,
            "resource" | "resources" | "into" | "template" | "name" | "hold_name" | "actor" | "pattern"
            | "selector",
        ) => "Name",
        (Kind::String, "job" | "consumer" | "unit") => "Tag",
        (Kind::String, "reason" | "description" | "purpose") => "Prose",
        (_, "labels") if field.is_map() => "Tag",
        _ => return nested(field).map(|_| "value.visit(visit)".to_owned()),
    };
    Some(format!("visit(Kind::{kind}, value)"))
}

fn implementations_of(message: &MessageDescriptor) -> String {
    let is_plain =
        |field: &FieldDescriptor| field.containing_oneof().is_none_or(|oneof| oneof.is_synthetic());
    let mut body = lines(message.fields().filter(is_plain), |field| {
        let (Some(visit), name) = (visit(&field), field.name()) else { return String::new() };
        let (values, at) = if field.is_map() {
            (format!("(key, value) in &mut self.r#{name}"), format!("{name}[{{key:?}}]"))
        } else if field.is_list() {
            (format!("(index, value) in self.r#{name}.iter_mut().enumerate()"), format!("{name}[{{index}}]"))
        } else if field.supports_presence() {
            (format!("value in self.r#{name}.iter_mut()"), name.to_owned())
        } else {
            (format!("value in [&mut self.r#{name}]"), name.to_owned())
        };
        format!("for {values} {{ {visit}.map_err(|error| within(format_args!({at:?}), error))?; }}")
    });
    let mut of_oneofs = String::new();
    for oneof in message.oneofs().filter(|oneof| !oneof.is_synthetic()) {
        body += &format!("if let Some(value) = &mut self.r#{} {{ value.visit(visit)?; }}\n", oneof.name());
        let arms = lines(oneof.fields(), |field| {
            let visit = visit(&field).map_or_else(String::new, |visit| visit + "?");
            format!("Self::{}(value) => {{ {visit} }}", camel_case(field.name()))
        });
        let path = format!("{}::{}", rust_module(message), camel_case(oneof.name()));
        of_oneofs += &implementation(&path, &format!("match self {{\n{arms}}}\n"));
    }
    implementation(&rust_path(message), &body) + &of_oneofs
}

fn implementation(path: &str, body: &str) -> String {
    format!(
        "#[allow(unused_variables, clippy::all, clippy::pedantic)]
        impl Texts for {path} {{
            fn visit(&mut self, visit: Visit<'_>) -> Result<(), Malformed> {{\n{body}Ok(()) }}
        }}\n"
    )
}
