//! The public RPCs, and of which kind each is.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor, MethodDescriptor};

use super::{oneof_fields, rust_path, snake_case, type_of};

/// An RPC that begins with one of these words has no side effects.
const QUERY_VERBS: [&str; 6] = ["get", "list", "explain", "export", "check", "status"];

pub enum Kind {
    /// Its request is this field of `BatchCommand` and has a `request_id`: the log decides it.
    Ledger(FieldDescriptor),
    /// Any other change, such as of the membership.
    Admin,
    Query,
    /// Streams and batches, whose messages an adapter does not decode one by one.
    Bulk,
}

pub struct Rpc {
    pub method: MethodDescriptor,
    pub kind: Kind,
}

pub fn all(pool: &DescriptorPool) -> Vec<Rpc> {
    let commands = oneof_fields(pool, "BatchCommand", "command");
    let rpc = |method: MethodDescriptor| {
        let name = snake_case(method.name());
        let command = commands.iter().find(|field| type_of(field) == method.input());
        let kind = if method.is_client_streaming() || method.is_server_streaming() || name == "batch" {
            Kind::Bulk
        } else if name.split('_').next().is_some_and(|verb| QUERY_VERBS.contains(&verb)) {
            Kind::Query
        } else {
            let has_id = method.input().get_field_by_name("request_id").is_some();
            command.filter(|_| has_id).cloned().map_or(Kind::Admin, Kind::Ledger)
        };
        Rpc { method, kind }
    };
    pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).map(rpc).collect()
}

impl Rpc {
    pub fn name(&self) -> &str {
        self.method.name()
    }

    pub fn function(&self) -> String {
        snake_case(self.name())
    }

    pub fn request(&self) -> String {
        rust_path(&self.method.input())
    }

    pub fn response(&self) -> String {
        rust_path(&self.method.output())
    }

    pub fn has_field(&self, name: &str) -> bool {
        self.method.input().get_field_by_name(name).is_some()
    }

    pub fn is_long_running(&self) -> bool {
        self.method.options().extensions().any(|(option, _)| option.name() == "long_running")
    }

    /// The comment above it in its proto file.
    pub fn comment(&self) -> Option<String> {
        let file = self.method.parent_file();
        let locations = &file.file_descriptor_proto().source_code_info.as_ref()?.location;
        locations.iter().find(|location| location.path == self.method.path())?.leading_comments.clone()
    }
}
