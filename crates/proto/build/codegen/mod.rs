//! Generates the Rust code that would only repeat the public protos. Part of the build script.
//!
//! | output | included by | content |
//! |---|---|---|
//! | `tables.rs` | `proto` | names of services; names and field numbers of commands and events |
//! | `names.rs` | `codec::event::names` | the scopes, resources and holds that an event names |
//! | `texts.rs` | `service::normalize::text` | the names and texts of a request |
//! | `operations.rs` | `service::operation` | one operation per RPC, and its handler |
//! | `shapes.rs` | `service::response` | the response of each command within a batch |
//! | `grpc_routes.rs` | `api::grpc::dispatch` | the operation of each gRPC path |
//! | `http_handlers.rs` | `api::http::rpc` | the HTTP handler of each RPC |
//! | `client_methods.rs` | `client::methods` | the plain methods of the client |

mod client;
pub mod descriptors;
mod names;
mod rpc;
mod server;
mod stubs;
mod tables;
mod texts;

use std::error::Error;
use std::path::Path;

use protox::prost_reflect::DescriptorPool;
use protox::prost_reflect::FieldDescriptor;
use protox::prost_reflect::MessageDescriptor;

pub use self::stubs::restore_stream_types;

pub fn generate(public: &[u8], out: &Path) -> Result<(), Box<dyn Error>> {
    let pool = DescriptorPool::decode(public)?;
    let rpcs = rpc::all(&pool);
    let files = [
        ("tables.rs", tables::generate(&pool) + &tables::services(&pool)),
        ("names.rs", names::generate(&pool)),
        ("texts.rs", texts::generate(&pool, &rpcs)),
        ("operations.rs", server::operations(&rpcs)),
        ("shapes.rs", server::shapes(&pool, &rpcs)),
        ("grpc_routes.rs", server::grpc_routes(&rpcs)),
        ("http_handlers.rs", server::http_handlers(&rpcs)),
        ("client_methods.rs", client::generate(&rpcs)),
    ];
    Ok(files.into_iter().try_for_each(|(name, code)| std::fs::write(out.join(name), code))?)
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
    message.parent_message().map_or_else(|| "crate::proto::v1".to_owned(), |parent| rust_module(&parent))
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
