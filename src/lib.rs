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
//! With `default-features = false` the crate is [`client`] and [`proto`] alone, and needs no C or C++ compiler.

// Only here and not in Cargo.toml: a test may unwrap, and its helpers are nobody's interface.
#![forbid(unsafe_code)]
#![warn(unreachable_pub)]
#![warn(clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod client;
mod describe;
pub mod planted;
pub mod proto;

#[cfg(feature = "server")]
pub mod api;
#[cfg(feature = "server")]
pub mod audit;
#[cfg(feature = "server")]
mod auth;
#[cfg(feature = "server")]
mod backup;
#[cfg(feature = "server")]
pub mod bench;
#[cfg(feature = "server")]
pub mod cli;
#[cfg(feature = "server")]
pub mod clock;
#[cfg(feature = "server")]
pub mod codec;
#[cfg(feature = "server")]
pub mod config;
#[cfg(feature = "server")]
mod insight;
#[cfg(feature = "server")]
mod kube;
#[cfg(feature = "server")]
pub mod ledger;
#[cfg(feature = "server")]
pub mod long_work;
#[cfg(feature = "server")]
pub mod net;
#[cfg(feature = "server")]
pub mod node;
#[cfg(feature = "server")]
mod notify;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod panics;
#[cfg(feature = "server")]
pub mod projection;
#[cfg(feature = "server")]
mod proof;
#[cfg(feature = "server")]
pub mod raft;
#[cfg(feature = "server")]
mod replica;
#[cfg(feature = "server")]
pub mod rng;
#[cfg(feature = "server")]
pub mod server;
#[cfg(feature = "server")]
mod service;
#[cfg(feature = "server")]
pub mod store;
#[cfg(feature = "server")]
pub mod telemetry;
#[cfg(feature = "server")]
mod text_file;
#[cfg(feature = "server")]
mod tls;
#[cfg(feature = "server")]
mod values;

#[cfg(feature = "server")]
#[doc(hidden)]
pub use self::auth::token::bearer_token;
