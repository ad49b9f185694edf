//! Raising the cluster version.

use quorate_base::reason;

use crate::value::version::{NEWEST, OLDEST, OLDEST_SERVED, Version};
use crate::{Malformed, Rejection, refusal};

/// The check of every other command, before the log. The rules of older versions remain only to replay stored data, and
/// do not know today's commands.
pub fn check_served(version: Version) -> Result<(), Rejection> {
    if version >= OLDEST_SERVED {
        return Ok(());
    }
    let violation = format!(
        "the cluster is at version {version}, and this release takes commands from version {OLDEST_SERVED} on; \
         install it on every node, then run: quorate cluster upgrade"
    );
    Err(refusal(reason::UPGRADE_REQUIRED, violation))
}

/// Raises the cluster version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpgradeCluster {
    version: Version,
    unused: Option<UnusedIds>,
    is_of_new_ledger: bool,
}

impl UpgradeCluster {
    /// Refuses a version that this release has no rules for, and the oldest: a ledger that stays there must not get
    /// an event that the older release cannot read.
    pub fn to(version: Version) -> Result<Self, Malformed> {
        if version > OLDEST && version <= NEWEST {
            return Ok(Self { version, unused: None, is_of_new_ledger: false });
        }
        let problem =
            format!("is {version}; this release upgrades to versions above {OLDEST} and up to {NEWEST}");
        Err(Malformed::new("version", problem))
    }

    /// The version to raise it to.
    pub fn version(self) -> Version {
        self.version
    }

    /// Also lowers the floor of request ids to below those that were never used.
    pub fn reopening(self, unused: UnusedIds) -> Result<Self, Malformed> {
        if unused.from_ms == 0 || unused.from_ms >= unused.to_ms {
            return Err(Malformed::new("unused_request_ids", "needs 0 < from_ms < to_ms"));
        }
        Ok(Self { unused: Some(unused), ..self })
    }

    /// As part of forming a cluster: also gives it the settings and the tiers of a new ledger.
    pub fn of_new_ledger(self) -> Self {
        Self { is_of_new_ledger: true, ..self }
    }

    /// Whether it is part of forming a cluster.
    pub fn is_of_new_ledger(self) -> bool {
        self.is_of_new_ledger
    }

    /// The ids to accept again.
    pub fn unused(self) -> Option<UnusedIds> {
        self.unused
    }
}

/// The request ids of some milliseconds just below the floor, under none of which anything was ever decided. The state
/// cannot tell, so the node that proposes the upgrade finds them in the events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnusedIds {
    /// The first of those milliseconds.
    pub from_ms: u64,
    /// The first above the floor. If the floor has moved since, more may have been forgotten, and nothing is reopened.
    pub to_ms: u64,
}
