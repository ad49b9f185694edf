//! The members of the cluster. Neither the write path nor the read path knows of this module, so it may use both.
//!
//! | file | subject |
//! |---|---|
//! | `status` | the status of each member |
//! | `idempotency` | what it says about request ids and keys |
//! | `bounds` | what it says about the limits that growth reaches |
//! | `changes` | forming the cluster; adding, promoting and removing nodes |
//! | `formation` | holds calls back until a new cluster has its version |
//! | `addresses/` | members that move, and why members cannot be reached |
//! | `leadership` | leadership transfer |
//! | `empty_disk_check` | stops a member that starts with an empty data directory |

pub(super) mod addresses;
mod bounds;
pub(super) mod changes;
pub mod empty_disk_check;
pub(super) mod formation;
mod idempotency;
pub(super) mod leadership;
pub(super) mod status;

use std::sync::Arc;

use self::addresses::Addresses;
use self::changes::MemberChanges;
use self::leadership::Leadership;
use self::status::ClusterStatus;
pub(crate) use self::status::{ChannelReport, SecurityReport};
use super::Error;
use super::context::Context;
use super::error::answer;
use super::read::event_tree::EventTree;

/// The operations on the cluster itself.
pub(super) struct Membership {
    pub status: Arc<ClusterStatus>,
    pub addresses: Arc<Addresses>,
    pub changes: MemberChanges,
    pub leadership: Arc<Leadership>,
}

impl Membership {
    pub(super) fn new(context: &Arc<Context>, status: ClusterStatus, tree: &Arc<EventTree>) -> Self {
        let status = Arc::new(status);
        Self {
            addresses: status.addresses.clone(),
            changes: MemberChanges::new(context.clone(), status.clone(), tree.clone()),
            leadership: Arc::new(Leadership::new(context.clone(), status.clone())),
            status,
        }
    }
}

fn relayed<T>(result: Result<T, tonic::Status>) -> Result<(), Error> {
    result.map(drop).map_err(|status| answer(&status))
}
