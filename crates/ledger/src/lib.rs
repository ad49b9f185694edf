//! The rules: what a command means for the tree of quotas.
//!
//! [`apply`] is the whole interface for commands: it takes the state, a log time and requests in
//! log order, and returns outcomes and events. For each request it *decides* (reads the state,
//! changes nothing, reports every reason at once) and then *evolves* (folds the event into the
//! state). Only events change state, so folding the events from revision 1 gives the state.
//!
//! A folder uses only those below it, and keeps superseded rules in its `legacy`; see docs/internals/architecture.md.
//!
//! | folders | job |
//! |---|---|
//! | `query` | questions of readers: exports, dry runs, what-if, rollouts |
//! | `apply` | the way in: retries, batches, timers, the scheduler and automation |
//! | `evolve` | folding events, loading rows and rolling back |
//! | `decide` | today's rules, permissions, and the one admission |
//! | `event`, `command` | what happened, and what can be asked; data only |
//! | `state` | the parts together, and their rows |
//! | `retry`, `automation`, `pool`, `money`, `access` | parts, each with its tables |
//! | `outcome` | grants and rejections |
//! | `hold`, `tree`, `value` | holds; scopes and quotas; amounts, names, calendars and versions |
//!
//! The crate is pure: the same state and requests give the same result on every node and at every replay. It sees only
//! log time, uses no crate of the workspace but the planted bugs of `quorate-base`, and knows nothing of disks, threads
//! or protobuf. Start with `apply/mod.rs`, then `decide/reserve.rs`; `tests/ledger` shows each rule as a script.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![cfg_attr(not(test), deny(clippy::float_arithmetic))]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod access;
pub mod apply;
pub mod automation;
pub mod command;
mod decide;
pub mod event;
mod evolve;
pub mod hold;
pub mod money;
pub mod outcome;
pub mod pool;
pub mod query;
pub mod retry;
pub mod state;
pub mod tree;
pub mod value;

pub use apply::bulk::as_said;
pub use apply::{Applied, Applying, Stamp, apply, preview, preview_with};
pub use command::{Command, Request};
pub use event::{Body, Cause, Event};
pub use evolve::loading::Loading;
pub use hold::index::by_tag::Tag;
pub use hold::{Hold, HoldId, HoldState, PackedHold};
pub use outcome::{Grant, Granted, Outcome, Rejection};
pub use query::{DryRun, DryRunVisitor, dry_run_each};
pub use retry::{Fingerprint, RequestId};
pub use state::State;
pub use tree::{Limit, Lock, Policy, Quota, Resource, ResourceId, ResourceKind, Scope, ScopeId};
pub use value::{Amount, Labels, Malformed, Name, Path};

use event::Decision;
use hold::HoldLine;
use outcome::{QuotaName, malformed, refusal};
use tree::{Place, Tree};
use value::rules;

/// Position of an event in the ledger: 1, 2, 3, … with no gap. 0 is "before the first".
pub type Revision = u64;

/// Milliseconds since the Unix epoch as stamped by the leader; never goes back.
pub type LogTime = u64;
