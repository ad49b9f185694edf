//! Transports: adapters that decode a call, hand it to `service`, and encode the result.

mod grpc;

pub use self::grpc::Services;
