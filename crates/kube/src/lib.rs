//! `quorate kube`: admission webhooks, a controller and a queue for Kubernetes, as a client of the ledger.
//!
//! Admission only adds holds that expire. The controller makes an object's committed holds add up to what the stored
//! object takes. Any replica can finish the work of another, so replicas need no coordination.
//!
//! The crate uses the client and the TLS of `quorate-process`, and nothing of a node. Its folders are layers, and each
//! uses only those below it in this table. Start with `admission`, then `controller`.
//!
//! | layer | subject |
//! |---|---|
//! | `program` | builds the parts, checks the setup, and runs the tasks |
//! | `admission` | the webhooks: whether an object may be created or grow |
//! | `controller` | commits, shrinks, releases and repairs the holds of stored objects |
//! | `queue` | Jobs and pods that wait for their room in the ledger's queue |
//! | `accounting` | how much an object takes, its GPU type, and the room that is kept for replacements and for missing nodes |
//! | `ledger` | calls to the ledger |
//! | `api` | access to the API server, and the cache of watched objects |
//! | `model` | objects, their usage and their workloads, as plain data |
//! | `common` | errors, settings and metrics |

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod accounting;
mod admission;
mod api;
mod common;
mod controller;
mod ledger;
mod model;
mod program;
mod queue;

pub use self::api::kubeconfig::Access;
pub use self::common::error::Error;
pub use self::common::settings::{ConfigFile, Settings};
pub use self::ledger::cleanup::{holds_of_cluster, release_hold};
pub use self::program::Kube;
