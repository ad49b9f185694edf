//! Transports: adapters that decode a call, hand it to `service`, and encode the result.

pub(crate) mod forwarded;
mod grpc;
pub(crate) mod http;
mod metadata;

pub use self::grpc::Services;
