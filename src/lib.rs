//! The Rust client of Quorate, a replicated quota ledger.
//!
//! [`client`] calls a cluster, and [`proto`] has the messages of its API. With `default-features = false` this crate
//! leaves out the program, and needs no C or C++ compiler.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

#[doc(inline)]
pub use quorate_client as client;
#[doc(inline)]
pub use quorate_proto as proto;
