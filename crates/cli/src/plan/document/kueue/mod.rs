//! Kueue's `ClusterQueue` and `Cohort` manifests as shared pools.
//!
//! | file | subject |
//! |---|---|
//! | `object` | one manifest |
//! | `unsupported` | the settings that a plan cannot express |
//! | `resources` | the ledger's resource for each flavor |
//! | `hierarchy` | the scopes |
//! | `shares` | their guarantees and limits |
//! | `notes` | the notes on standard error |

mod hierarchy;
mod notes;
mod object;
mod resources;
mod shares;
mod unsupported;

pub(super) use self::hierarchy::Hierarchy;
pub(super) use self::notes::{Remarks, report};
pub(super) use self::object::Object;
pub(super) use self::resources::resources;
pub(super) use self::shares::GpuGuarantee;
