//! The edge of a node: its transports, the service behind them, the delivery of alerts, and the wiring.
//!
//! It may use every crate below it, but not the client. Start with `server::run`, which both the program and the
//! simulation call. `api` decodes gRPC and HTTP calls and hands them to `service`, which authenticates, validates and
//! asks the node. `notify` sends the leader's alerts to their channels.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod api;
pub mod notify;
pub mod server;
pub mod service;
