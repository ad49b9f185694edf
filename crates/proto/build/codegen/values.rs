//! The visitors of a command's amounts, policies, time zones and relative times.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use super::names::nested;
use super::{camel_case, lines, oneof_fields, rust_module, rust_path, snake_case, type_of};

fn option(field: &FieldDescriptor, name: &str) -> Option<String> {
    let options = field.options();
    Some(options.extensions().find(|(option, _)| option.name() == name)?.1.as_str()?.to_owned())
}

pub fn generate(pool: &DescriptorPool) -> String {
    let mut functions = BTreeMap::new();
    let mut arms = String::new();
    for command in oneof_fields(pool, "BatchCommand", "command") {
        let call = visitor(&type_of(&command), &mut functions)
            .map_or("Ok(())".to_owned(), |name| name + r#"(value, "", format_args!(""), visit)"#);
        arms += &format!("Message::{}(value) => {call},\n", camel_case(command.name()));
    }
    format!(
        "#[allow(unused_variables, clippy::all, clippy::pedantic)]
        fn visit_values<E>(message: &mut Message, visit: Visit<'_, E>) -> Result<(), E> {{
            {} match message {{ {arms} }}
        }}",
        String::from_iter(functions.into_values())
    )
}

/// Adds the function that visits a message, and returns its name; `None` if the message holds no such value.
fn visitor(message: &MessageDescriptor, functions: &mut BTreeMap<String, String>) -> Option<String> {
    let has = |name: &&str| message.get_field_by_name(name).is_some_and(|it| it.kind() == Kind::String);
    let mut body = String::from(match message.name() {
        "Policy" => "visit(Value::Policy(message), at)?;\n",
        _ if has(&"tz_rule") => "visit(Value::Zone(&mut message.tz, &mut message.tz_rule), at)?;\n",
        _ => "",
    });
    let own = ["into", "resource"].into_iter().find(has);
    let resource = own.map_or("resource".to_owned(), |name| format!("&message.{name}"));
    for field in message.fields() {
        let name = field.name();
        let at = format!("{{at}}{name}{}", if field.is_list() { "[{index}]" } else { "" });
        let call = if let Some(form) = option(&field, "amount_form") {
            let form = camel_case(&form);
            format!("visit(Value::Amount(Form::{form}, value, {resource}), format_args!(\"{at}\"))")
        } else if let Some(function) = nested(&field).and_then(|inner| visitor(&inner, functions)) {
            format!("{function}(value, {resource}, format_args!(\"{at}.\"), visit)")
        } else {
            let is_amount = field.kind() == Kind::String && ["amount", "cost", "used"].contains(&name);
            assert!(
                !is_amount || !message.name().ends_with("Request"),
                "{} lacks amount_form",
                field.full_name()
            );
            continue;
        };
        let each = if let Some(oneof) = field.containing_oneof().filter(|oneof| !oneof.is_synthetic()) {
            let variant = [rust_module(message), camel_case(oneof.name()), camel_case(name)].join("::");
            format!("if let Some({variant}(value)) = &mut message.{}", oneof.name())
        } else if field.is_list() || field.supports_presence() {
            format!("for (index, value) in message.{name}.iter_mut().enumerate()")
        } else {
            format!("let value = &mut message.{name};")
        };
        body += &format!("{each} {{ {call}?; }}\n");
    }
    let name = (!body.is_empty()).then(|| snake_case(message.name()))?;
    let function = format!(
        "fn {name}<E>(message: &mut {}, resource: &str, at: Arguments<'_>, visit: Visit<'_, E>)
            -> Result<(), E> {{\n{body}Ok(()) }}\n",
        rust_path(message)
    );
    functions.insert(name.clone(), function);
    Some(name)
}

pub fn relative_times(pool: &DescriptorPool) -> String {
    let arms = lines(oneof_fields(pool, "BatchCommand", "command"), |command| {
        let request = type_of(&command);
        let times = lines(request.fields().filter(|field| field.name().ends_with("_from_now_ms")), |field| {
            let time = option(&field, "from_now_of");
            let time = time.unwrap_or_else(|| panic!("{} lacks from_now_of", field.full_name()));
            format!("({time:?}, &mut message.{time}, &mut message.{}),", field.name())
        });
        format!("Message::{}(message) => vec![{times}],", camel_case(command.name()))
    });
    format!(
        "#[allow(unused_variables, clippy::all, clippy::pedantic)]
        fn times(message: &mut Message) -> Vec<(&'static str, &mut u64, &mut u64)> {{ match message {{ {arms} }} }}"
    )
}
