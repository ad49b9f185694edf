//! TLS, logging and configuration files, for a node and for `quorate kube`.
//!
//! It knows nothing of the ledger, so a change of the rules does not rebuild the Kubernetes controller.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod address;
pub mod source;
pub mod telemetry;
pub mod tls;

pub use self::address::{is_loopback, is_secure_url};
