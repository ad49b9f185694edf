//! Small parts that several crates share. They know no rule of the ledger, and use no other crate of the workspace.
//!
//! `clock`, `rng` and `net` are the seams where the simulation plugs in: start there. `long_work` keeps CPU-heavy work
//! from delaying heartbeats, and `panics` keeps a bug in a read from ending the node. `text_file`, `table` and `values`
//! parse user input. `planted` lists the known bugs that the simulation must catch.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod address;
pub mod build_info;
pub mod planted;

/// The error reasons of `reasons.toml`.
pub mod reason {
    include!(concat!(env!("OUT_DIR"), "/reason.rs"));
}

#[cfg(feature = "runtime")]
pub mod clock;
#[cfg(feature = "keepalive")]
pub mod keepalive;
#[cfg(feature = "runtime")]
pub mod long_work;
#[cfg(feature = "runtime")]
pub mod net;
#[cfg(feature = "runtime")]
pub mod panics;
#[cfg(feature = "runtime")]
pub mod read_pool;
#[cfg(feature = "runtime")]
pub mod rng;

#[cfg(feature = "text")]
pub mod table;
#[cfg(feature = "text")]
pub mod text_file;
#[cfg(feature = "text")]
pub mod values;
