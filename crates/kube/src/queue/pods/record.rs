//! The batches of a gang. A pod stays in a granted batch until it is gone, so a late removal of its gate is covered.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::owner::Suspendable;
use crate::model::object::Object;
use crate::model::workload::Workload;
use crate::queue::lease::LeaseRecord;

pub(super) type Record = LeaseRecord<Batches>;

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Batches {
    /// Only rises. A key replays its first outcome, so each batch has its own number.
    pub next: u64,
    pub batches: Vec<Batch>,
    /// The members of a running group that have succeeded, and still count towards its size.
    pub succeeded: usize,
    /// How often the group did not become ready in time at its start.
    pub timeouts: u32,
    /// The time of the latest revocation.
    pub stopped_at_ms: u64,
    /// The owners to resume once the revoked batches are gone.
    pub suspended: BTreeSet<Suspendable>,
    /// `None` if no controller replaces the pods.
    pub workload: Option<Workload>,
    /// Checksums of the owners with which a running group started.
    pub owners: BTreeSet<u32>,
    /// When a running group stops, unless all its pods run again.
    pub whole_by_ms: Option<u64>,
    /// The usage of the largest granted pods, which bounds their replacements during an outage.
    pub largest: BTreeMap<String, String>,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Batch {
    pub number: u64,
    /// Their uids.
    pub pods: BTreeSet<String>,
    pub phase: Phase,
    /// False if no quota governed the pods at the grant.
    pub has_hold: bool,
    /// The ledger's epoch when the hold was last seen. A hold that is missing in another was lost, and not released.
    pub epoch: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_type: Option<String>,
    /// `None` once a group has been ready, and for other pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready_by_ms: Option<u64>,
    /// The end of its notice while its budget is exhausted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget_notice_ms: Option<u64>,
    /// Whether the surplus of its hold is of pods that left without success, and becomes a standby.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_vacancy: bool,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    Waiting,
    Granted,
    /// A replica may be shrinking the hold, so no replacement can count on its surplus.
    Shrinking,
    /// Final, with the reason.
    Revoked(String),
}

pub(super) fn owner_checksum(pod: &Object) -> u32 {
    Workload::of(pod).map_or(0, |workload| crc32c::crc32c(workload.owner.as_bytes()))
}

impl Batches {
    /// Whether a pod is of another run than the running group of that name.
    pub(super) fn excludes(&self, pod: &Object) -> bool {
        !self.owners.is_empty() && !self.owners.contains(&owner_checksum(pod))
    }
}

impl Batch {
    pub(super) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Granted | Phase::Shrinking)
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.phase == Phase::Waiting
    }

    pub(super) fn is_revoked(&self) -> bool {
        matches!(self.phase, Phase::Revoked(_))
    }
}
