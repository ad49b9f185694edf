//! Generates the Rust code that would only repeat the public protos. Part of the build script.
//!
//! Inherent methods go into `tables.rs`, and the versions that requests need into `versions.rs`. Code for other crates
//! becomes a macro without arguments:
//!
//! | macro | expanded in | content |
//! |---|---|---|
//! | `event_names` | `codec::event::names` | the scopes, resources and holds that an event names |
//! | `request_texts` | `service::call::normalize::text` | the names and texts of a request |
//! | `command_values` | `service::call::normalize::amounts` | the amounts, policies and time zones of a command |
//! | `relative_times` | `codec::idempotency` | the times that a command may give relative to now |
//! | `operations` | `service::operation` | one operation per RPC, and its handler |
//! | `response_shapes` | `service::write::response` | the response of each command within a batch |
//! | `grpc_routes` | `api::grpc::dispatch` | the operation of each gRPC path |
//! | `http_handlers` | `api::http::rpc` | the HTTP handler of each RPC |
//! | `client_methods` | `client::methods` | the plain methods of the client |

mod client;
pub mod descriptors;
mod names;
mod rpc;
mod server;
mod tables;
mod texts;
mod values;
mod versions;

use std::error::Error;
use std::path::Path;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, MessageDescriptor};

pub fn generate(public: &[u8], out: &Path) -> Result<(), Box<dyn Error>> {
    let pool = DescriptorPool::decode(public)?;
    let rpcs = rpc::all(&pool);
    std::fs::write(out.join("tables.rs"), tables::generate(&pool) + &tables::services(&pool))?;
    std::fs::write(out.join("versions.rs"), versions::generate(&rpcs, versions::declared))?;
    std::fs::write(out.join("sample_versions.rs"), versions::generate(&rpcs, versions::sample))?;
    let macros = [
        ("event_names", names::generate(&pool)),
        ("request_texts", texts::generate(&pool, &rpcs)),
        ("command_values", values::generate(&pool)),
        ("relative_times", values::relative_times(&pool)),
        ("operations", server::operations(&rpcs)),
        ("response_shapes", server::shapes(&pool, &rpcs)),
        ("grpc_routes", server::grpc_routes(&rpcs)),
        ("http_handlers", server::http_handlers(&rpcs)),
        ("client_methods", client::generate(&rpcs)),
    ];
    let macros = lines(macros, |(name, code)| {
        format!("#[doc(hidden)]\n#[macro_export]\nmacro_rules! {name} {{ () => {{\n{code}}} }}")
    });
    Ok(std::fs::write(out.join("macros.rs"), macros)?)
}

fn message(pool: &DescriptorPool, name: &str) -> MessageDescriptor {
    pool.get_message_by_name(&format!("quorate.v1.{name}")).unwrap_or_else(|| panic!("no message {name}"))
}

fn oneof_fields(pool: &DescriptorPool, name: &str, oneof: &str) -> Vec<FieldDescriptor> {
    let found = message(pool, name).oneofs().find(|found| found.name() == oneof);
    found.unwrap_or_else(|| panic!("{name} has no oneof {oneof}")).fields().collect()
}

/// The type of a field that must be a message.
fn type_of(field: &FieldDescriptor) -> MessageDescriptor {
    field.kind().as_message().cloned().unwrap_or_else(|| panic!("{} is no message", field.full_name()))
}

/// Where prost puts a message.
fn rust_path(message: &MessageDescriptor) -> String {
    format!("{}::{}", parent_module(message), message.name())
}

/// Where prost puts the oneofs and nested messages of a message.
fn rust_module(message: &MessageDescriptor) -> String {
    format!("{}::{}", parent_module(message), snake_case(message.name()))
}

fn parent_module(message: &MessageDescriptor) -> String {
    message.parent_message().map_or_else(|| "quorate_proto::v1".to_owned(), |parent| rust_module(&parent))
}

fn snake_case(camel: &str) -> String {
    let words = camel.char_indices().flat_map(|(at, letter)| {
        let separator = (at > 0 && letter.is_ascii_uppercase()).then_some('_');
        separator.into_iter().chain([letter.to_ascii_lowercase()])
    });
    words.collect()
}

fn camel_case(snake: &str) -> String {
    snake.split('_').map(|word| word[..1].to_ascii_uppercase() + &word[1..]).collect()
}

/// One line for each item.
fn lines<T>(items: impl IntoIterator<Item = T>, line: impl Fn(T) -> String) -> String {
    items.into_iter().map(|item| line(item) + "\n").collect()
}
