//! Names and field numbers of the oneofs `BatchCommand.command`, `Event.body` and `Rejection.reason`.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor};

use super::{camel_case, lines, oneof_fields, type_of};

pub fn generate(pool: &DescriptorPool) -> String {
    commands(&oneof_fields(pool, "BatchCommand", "command"))
        + &events(&oneof_fields(pool, "Event", "body"))
        + &reasons(&oneof_fields(pool, "Rejection", "reason"))
}

fn reasons(fields: &[FieldDescriptor]) -> String {
    let names: Vec<_> = fields.iter().map(FieldDescriptor::name).collect();
    let constant = format!("#[doc(hidden)] pub const FIELD_NAMES: [&str; {}] = {names:?};", names.len());
    format!("impl v1::rejection::Reason {{\n{constant}\n{}\n}}\n", field_name(fields))
}

fn commands(fields: &[FieldDescriptor]) -> String {
    let accessor = |name: &str, type_name: &str| {
        let arms = lines(fields, |field| {
            let variant = camel_case(field.name());
            match type_of(field).get_field_by_name(name) {
                Some(_) => format!("Self::{variant}(message) => Some(&mut message.{name}),"),
                None => format!("Self::{variant}(_) => None,"),
            }
        });
        format!(
            "#[doc(hidden)] pub fn {name}_mut(&mut self) -> Option<&mut {type_name}> {{ match self {{\n{arms}}} }}"
        )
    };
    let (request_id, validate_only) = (accessor("request_id", "String"), accessor("validate_only", "bool"));
    let texts = lines(["key", "hold_key", "hold_name", "hold_scope"], |name| accessor(name, "String"));
    let methods = [field_name(fields), request_id, validate_only, texts].join("\n");
    format!("impl v1::batch_command::Command {{\n{methods}\n}}\n{}", keys(fields))
}

/// Every command that has a request id takes an idempotency key too.
fn keys(fields: &[FieldDescriptor]) -> String {
    let requests =
        fields.iter().map(type_of).filter(|request| request.get_field_by_name("request_id").is_some());
    let implementations = lines(requests, |request| {
        assert!(request.get_field_by_name("key").is_some(), "{} needs: string key = 15;", request.name());
        format!(
            "impl HasKey for v1::{} {{ fn key_mut(&mut self) -> &mut String {{ &mut self.key }} }}",
            request.name()
        )
    });
    format!(
        "/// A request that takes an idempotency key.
        pub trait HasKey {{ fn key_mut(&mut self) -> &mut String; }}
        impl HasKey for v1::BatchRequest {{ fn key_mut(&mut self) -> &mut String {{ &mut self.key }} }}
        {implementations}"
    )
}

fn events(fields: &[FieldDescriptor]) -> String {
    let names = lines(fields, |field| format!("{:?},", field.name()));
    let constants = lines(fields, |field| {
        format!("#[doc(hidden)] pub const {}: u32 = {};", field.name().to_ascii_uppercase(), field.number())
    });
    let numbers: Vec<_> = fields.iter().map(|field| field.number().to_string()).collect();
    format!(
        "impl v1::event::Body {{
            #[doc(hidden)] pub const FIELD_NAMES: [&str; {count}] = [\n{names}];
            {constants}
            #[doc(hidden)] pub const fn is_field(number: u32) -> bool {{ matches!(number, {numbers}) }}
            {field_name}
        }}\n",
        count = fields.len(),
        numbers = numbers.join(" | "),
        field_name = field_name(fields),
    )
}

fn field_name(fields: &[FieldDescriptor]) -> String {
    let arms = lines(fields, |field| format!("Self::{}(_) => {:?},", camel_case(field.name()), field.name()));
    format!("#[doc(hidden)] pub fn field_name(&self) -> &'static str {{ match self {{\n{arms}}} }}")
}

/// The full names of the public services.
pub fn services(pool: &DescriptorPool) -> String {
    let names: Vec<_> = pool.services().map(|service| service.full_name().to_owned()).collect();
    format!("pub const SERVICES: &[&str] = &{names:?};\n")
}
