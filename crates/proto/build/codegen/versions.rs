//! Implements `Versioned` for every request and the messages in it, from the options `since` and `value_since`.

use std::collections::BTreeMap;

use protox::prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::names::nested;
use super::rpc::Rpc;
use super::{camel_case, lines, rust_module, rust_path};

/// Every cluster has this version, so it needs no check.
const OLDEST: u32 = 12;

/// The body of `newest_field` by the path of its message; empty if no field needs a check.
type Bodies = BTreeMap<String, String>;

pub fn generate(rpcs: &[Rpc]) -> String {
    let mut bodies = Bodies::new();
    for rpc in rpcs {
        needs_check(&rpc.method.input(), &mut bodies);
    }
    lines(bodies, |(path, body)| match body.as_str() {
        "" => format!("impl Versioned for {path} {{}}"),
        _ => format!(
            "#[allow(unused_variables, clippy::all, clippy::pedantic)]
            impl Versioned for {path} {{
                fn newest_field(&self) -> Option<NewerField> {{ let mut newest = None;\n{body}newest }}
            }}"
        ),
    })
}

fn needs_check(message: &MessageDescriptor, bodies: &mut Bodies) -> bool {
    let path = rust_path(message);
    if !bodies.contains_key(&path) {
        // A placeholder that is not empty, so that a message within itself is checked too.
        bodies.insert(path.clone(), ";".to_owned());
        let body = message.fields().filter_map(|field| check(&field, bodies)).collect();
        bodies.insert(path.clone(), body);
    }
    !bodies[&path].is_empty()
}

/// A statement that raises `newest` to the version in the options, if they have one.
fn raise(options: &DynamicMessage, name: &str) -> Option<String> {
    let (_, version) =
        options.extensions().find(|(option, _)| matches!(option.name(), "since" | "value_since"))?;
    let version = version.as_u32().filter(|version| *version > OLDEST)?;
    Some(format!("newest = newest.max(Some(({version}, {name:?})));"))
}

fn check(field: &FieldDescriptor, bodies: &mut Bodies) -> Option<String> {
    let (message, name) = (field.parent_message(), field.name());
    let mut checks = raise(&field.options(), &format!("{}.{name}", message.name())).unwrap_or_default();
    if let Kind::Enum(values) = field.kind() {
        checks.extend(values.values().filter_map(|value| {
            Some(format!("if *value == {} {{ {} }}", value.number(), raise(&value.options(), value.name())?))
        }));
    } else if nested(field).is_some_and(|nested| needs_check(&nested, bodies)) {
        checks += "newest = newest.max(value.newest_field());";
    }
    let values = if let Some(oneof) = field.containing_oneof().filter(|oneof| !oneof.is_synthetic()) {
        let variant = format!("{}::{}::{}", rust_module(message), camel_case(oneof.name()), camel_case(name));
        format!("if let Some({variant}(value)) = &self.r#{}", oneof.name())
    } else if field.is_map() || field.is_list() {
        format!("for value in &self.r#{name}")
    } else if field.supports_presence() {
        format!("if let Some(value) = &self.r#{name}")
    } else {
        format!("if let Some(value) = non_default(&self.r#{name})")
    };
    (!checks.is_empty()).then(|| format!("{values} {{ {checks} }}\n"))
}
