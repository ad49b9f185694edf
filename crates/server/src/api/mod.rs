//! Transports: adapters that decode a call, hand it to `service`, and encode the result.

mod grpc;
pub(crate) mod http;
mod metadata;

pub use self::grpc::Services;
