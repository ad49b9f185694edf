//! What follows the epoch outside the ledger: its first event, and what peers and watchers are told of it.
//!
//! A restore runs on each node by itself and must leave the same bytes on all, so it cannot choose a unique epoch id.
//! It stores a lineage instead, and the first log entry with a time begins the epoch, before anything else.

use std::sync::{Arc, RwLock, RwLockReadGuard};

use bytes::Bytes;
use quorate_codec::batch::epoch_clock;
use quorate_codec::{Corrupt, event, keys};
use quorate_ledger::Revision;
use quorate_ledger::state::Epoch;
use quorate_proto::storage::v1 as storage;
use quorate_store::{Batch, Space};

use super::entry::EntryId;
use super::recent_events::Fresh;
use super::recovery::AppliedState;
use super::{NO_PANIC, Replica};

/// The epochs that a replica has applied, readable without its lock.
#[derive(Debug, Clone, Default)]
pub struct SharedEpochs(Arc<RwLock<Epochs>>);

#[derive(Debug, Default)]
pub struct Epochs {
    /// Whether any entry was applied. An empty node may join a cluster of any lineage.
    pub has_state: bool,
    pub lineage: Option<storage::Lineage>,
    /// Those after the original one, oldest first.
    pub begun: Vec<Epoch>,
}

impl Epochs {
    /// The id of the epoch of a revision.
    pub fn id_at(&self, revision: Revision) -> u64 {
        self.begun.iter().rfind(|epoch| epoch.first <= revision).map_or(0, |epoch| epoch.id)
    }

    pub fn hold_offset(&self) -> u64 {
        self.begun.last().map_or(0, |epoch| epoch.hold_offset())
    }

    /// The id of the folder for its archive and its backups, 0 for none; `None` until its epoch has begun.
    pub fn folder(&self) -> Option<u64> {
        let has_folder = self.lineage.is_some_and(|lineage| lineage.has_folder);
        (self.has_state && !self.is_pending()).then(|| if has_folder { self.id_at(Revision::MAX) } else { 0 })
    }

    /// Whether the epoch of the lineage has yet to begin.
    pub fn is_pending(&self) -> bool {
        self.lineage.as_ref().is_some_and(|lineage| lineage.epoch > self.begun.len() as u64)
    }
}

impl SharedEpochs {
    pub fn get(&self) -> RwLockReadGuard<'_, Epochs> {
        self.0.read().expect(NO_PANIC)
    }

    fn set(&self, epochs: Epochs) {
        *self.0.write().expect(NO_PANIC) = epochs;
    }
}

impl Replica {
    pub fn epochs(&self) -> &SharedEpochs {
        &self.version.epochs
    }

    pub(super) fn publish_epochs(&self, current: &AppliedState) {
        self.epochs().set(Epochs {
            has_state: current.position.last_applied.is_some(),
            lineage: current.lineage,
            begun: current.state.epochs().to_vec(),
        });
    }
}

/// Begins the epoch if it is pending, with the entry whose payload this is, and adds its event to `batch`.
pub(super) fn start_pending(
    current: &mut AppliedState,
    payload: &[u8],
    batch: &mut Batch,
) -> Result<Option<Fresh>, Corrupt> {
    let Some(lineage) = current.lineage.filter(|lineage| lineage.epoch > current.state.epoch_count()) else {
        return Ok(None);
    };
    let start = lineage.start.ok_or_else(|| Corrupt::new("the lineage", "it has no place in the log"))?;
    let EntryId { term, index, .. } = EntryId::decode(start)?;
    let clock_ms = epoch_clock(payload)?
        .ok_or_else(|| Corrupt::new("the first entry of an epoch", "it has no clock"))?;
    let started =
        current.state.start_epoch(current.time, clock_ms, event::decode_epoch_cause(lineage.cause)?);
    let first = started.revision;
    let block = Bytes::from(event::write_alone(&started, "", event::Position { term, index }));
    batch.put(Space::Events, keys::block(first), block.clone());
    Ok(Some(Fresh { first, block }))
}
