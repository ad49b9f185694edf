//! The rules: what a command means for the tree of quotas.
//!
//! [`apply`] is the whole interface for commands: it takes the state, a log time and requests in
//! log order, and returns outcomes and events. For each request it *decides* (reads the state,
//! changes nothing, reports every reason at once) and then *evolves* (folds the event into the
//! state). Only events change state, so folding the events from revision 1 gives the state.
//!
//! | file | subject |
//! |---|---|
//! | `amount`, `name`, `labels`, `request/` | values: exact amounts, paths and names, request ids |
//! | `bounds` | the bounds on amounts, totals, prices, rates and times |
//! | `text` | the characters of names; which need cluster version 13 |
//! | `resource`, `scope`, `quota`, `hold/` | what the state is made of |
//! | `tree`, `template`, `transfer` | what there is once per tree, and between scopes |
//! | `state`, `index`, `hold_index/`, `rising` | all of it, and how it is looked up |
//! | `holders`, `drift`, `export` | what readers ask of the state |
//! | `rows`, `changed`, `loading` | the state as rows, for checkpoints and digests; a state out of its rows |
//! | `command`, `event`, `verdict`, `rejection`, `outcome` | what goes in and what comes out |
//! | `version` | the cluster version, which selects the rules |
//! | `settings` | cluster settings |
//! | `key/` | idempotency keys |
//! | `what_if/` | recorded requests, decided again under a plan |
//! | `access/` | principals, roles and grants; the permission of each command |
//! | `archive` | which events the archive must have |
//! | `epoch` | restores and recoveries: hold ids and positions across them |
//! | `floors`, `path_history` | versions and sequences never come twice for one path; nor is its past inherited |
//! | `decide/` | one file per command family |
//! | `dry_run` | many reservations on one state, each as if alone |
//! | `non_growing` | what is decided even when there is no room for more |
//! | `promise` | sums of limits, kept |
//! | `prune`, `rollout/` | what a plan deletes; a large plan as ordered parts |
//! | `cost` | how much work a command is |
//! | `warm` | memory is slow |
//! | `calendar`, `timing`, `meter` | periods and rates: their boundaries, their policy, what they count |
//! | `deadlines` | the order and the time in which overdue deadlines take effect |
//! | `price`, `billing` | prices; what live holds cost |
//! | `lots/` | the price and the periods of past spends, for refunds and corrections |
//! | `notes` | side effects that a caller is told of |
//! | `booking/` | capacity that is promised |
//! | `sharing/` | guarantees, the queue and reclaim |
//! | `automation/` | rules that assign quotas, autoscaling and alerts |
//! | `evolve/` | the one place that changes state |
//!
//! The crate is pure: the same state and requests give the same result on every node and at every replay. It sees only
//! log time, uses no crate of the workspace but the planted bugs of `quorate-base`, and knows nothing of disks, threads
//! or protobuf. Start with `apply.rs`, then `decide/reserve.rs`; `tests/ledger` shows each rule as a script.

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

/// Position of an event in the ledger: 1, 2, 3, … with no gap. 0 is "before the first".
pub type Revision = u64;

/// Milliseconds since the Unix epoch as stamped by the leader; never goes back.
pub type LogTime = u64;
