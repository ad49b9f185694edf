//! Implements `Versioned` for every request and the messages in it, from the options `since` and `value_since`.

use std::collections::BTreeMap;

use protox::prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::names::nested;
use super::rpc::Rpc;
use super::{camel_case, lines, rust_module, rust_path};

/// The cluster version of a field or an enum value, given its name and its options.
type Since = fn(&str, &DynamicMessage) -> Option<u32>;

pub fn declared(_: &str, options: &DynamicMessage) -> Option<u32> {
    options.extensions().find(|(option, _)| matches!(option.name(), "since" | "value_since"))?.1.as_u32()
}

/// Invented versions for the tests in `src/version.rs`, since the protos may declare none.
pub fn sample(name: &str, _: &DynamicMessage) -> Option<u32> {
    match name {
        "ApplyTemplateRequest.force" | "SetPriceRequest.labels" | "Policy.rate" => Some(17),
        "ReserveRequest.wait_ms" | "ReleaseRequest.hold_id" | "ALERT_KIND_BALANCE" => Some(17),
        "Policy.rate_refund" => Some(18),
        _ => None,
    }
}

/// The body of `newest_field` by the path of its message; empty if no field needs a check.
type Bodies = BTreeMap<String, String>;

pub fn generate(rpcs: &[Rpc], since: Since) -> String {
    let mut bodies = Bodies::new();
    for rpc in rpcs {
        needs_check(&rpc.method.input(), since, &mut bodies);
    }
    lines(bodies, |(path, body)| match body.as_str() {
        "" => format!("impl Versioned for {path} {{}}"),
        _ => format!(
            "#[allow(unused_variables)]
            impl Versioned for {path} {{
                fn newest_field(&self) -> Option<Requirement> {{ let mut newest = None;\n{body}newest }}
            }}"
        ),
    })
}

fn needs_check(message: &MessageDescriptor, since: Since, bodies: &mut Bodies) -> bool {
    let path = rust_path(message);
    if !bodies.contains_key(&path) {
        // A placeholder that is not empty, so that a message within itself is checked too.
        bodies.insert(path.clone(), ";".to_owned());
        let body = message.fields().filter_map(|field| check(&field, since, bodies)).collect();
        bodies.insert(path.clone(), body);
    }
    !bodies[&path].is_empty()
}

fn check(field: &FieldDescriptor, since: Since, bodies: &mut Bodies) -> Option<String> {
    let raise = |name: &str, options: &DynamicMessage| {
        let version = since(name, options)?;
        Some(format!("newest = newest.max(Some(Requirement {{ version: {version}, subject: {name:?} }}));"))
    };
    let (message, name) = (field.parent_message(), field.name());
    let mut checks = raise(&format!("{}.{name}", message.name()), &field.options()).unwrap_or_default();
    if let Kind::Enum(values) = field.kind() {
        checks.extend(values.values().filter_map(|value| {
            Some(format!("if *value == {} {{ {} }}", value.number(), raise(value.name(), &value.options())?))
        }));
    } else if nested(field).is_some_and(|nested| needs_check(&nested, since, bodies)) {
        checks += "newest = newest.max(value.newest_field());";
    } else if name == "update_mask"
        && let Some(policy) = message.get_field_by_name("policy").as_ref().and_then(nested)
    {
        // A mask clears a field by naming it without a value.
        checks.extend(policy.fields().filter_map(|masked| {
            let raised = raise(&format!("{}.{}", policy.name(), masked.name()), &masked.options())?;
            Some(format!("if value.paths.iter().any(|path| path == {:?}) {{ {raised} }}", masked.name()))
        }));
    }
    let values = if let Some(oneof) = field.containing_oneof().filter(|oneof| !oneof.is_synthetic()) {
        let variant = format!("{}::{}::{}", rust_module(message), camel_case(oneof.name()), camel_case(name));
        format!("if let Some({variant}(value)) = &self.r#{}", oneof.name())
    } else if field.is_map() || field.is_list() {
        format!("for value in &self.r#{name}")
    } else if field.supports_presence() {
        format!("if let Some(value) = &self.r#{name}")
    } else {
        let is_set = match field.kind() {
            Kind::String | Kind::Bytes => "!value.is_empty()",
            Kind::Bool => "*value",
            Kind::Float | Kind::Double => "*value != 0.0",
            _ => "*value != 0",
        };
        format!("if let Some(value) = Some(&self.r#{name}) && {is_set}")
    };
    (!checks.is_empty()).then(|| format!("{values} {{ {checks} }}\n"))
}
