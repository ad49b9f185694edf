//! Quorate: a replicated quota ledger.
//!
//! Many clients at once ask for shares of limited things. Every command is ordered by Raft and
//! decided in that order by one pure function, so two requests that fit alone but not together
//! are never both granted.
//!
//! The way of a command, and the module of each step:
//!
//! ```text
//! client ─▶ api ─▶ service ─▶ node ─▶ raft log (quorum, fsync) ─▶ replica ─▶ ledger::apply
//!    ▲                         │                                     │
//!    └── outcome ──────────────┘◀────────────────────────────────────┴─▶ event block, one atomic write
//! ```
//!
//! This crate re-exports the public API from the crates of the workspace. With
//! `default-features = false` it is [`client`] and [`proto`] alone, and needs no C or C++ compiler.

// Only here and not in Cargo.toml: a test may unwrap, and its helpers are nobody's interface.
#![forbid(unsafe_code)]
#![warn(missing_docs, unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

#[cfg(feature = "server")]
mod released;

#[cfg(feature = "server")]
#[doc(inline)]
pub use quorate_cli as cli;
#[doc(inline)]
pub use quorate_client as client;
#[cfg(feature = "server")]
#[doc(hidden)]
pub use quorate_config::auth::token::bearer_token;
#[doc(inline)]
pub use quorate_proto as proto;

#[cfg(feature = "server")]
pub use self::released::*;

/// Known bugs for the simulation to catch; in no ordinary build.
pub mod planted {
    pub use quorate_base::planted::{Bug, POSSIBLE, choose, planted};
}
