//! The state machine of the consensus engine: translates its entries and snapshots for the replica.

use std::io;
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, Snapshot};
use quorate_base::long_work::{aside, offload};
use quorate_base::planted::{Bug, planted};
use quorate_codec::{Corrupt, packed};
use quorate_ledger::Outcome;
use quorate_store::StateStore;
use tokio::task::yield_now;

use super::snapshot::{Builder, SnapshotData};
use super::types::{Entry, LeaderId, LogId, Reply, SnapshotMeta, StoredMembership, TypeConfig};
use super::{snapshot, wire};
use crate::replica::entry::{EntryBody, EntryId, LogPosition};
use crate::replica::recovery::{AppliedState, RecoveryError};
use crate::replica::{Replica, recovery};

/// A longer entry is applied on another thread, so that a follower acknowledges the next one meanwhile.
const LONG_ENTRY: usize = 2 << 10;

/// Of entries that are shorter, so many are applied without a pause.
const ENTRIES_BETWEEN_PAUSES: usize = 16;

fn is_long(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(payload) if packed::length(&payload.0) > LONG_ENTRY)
}

/// What the consensus engine drives.
pub struct StateMachine(pub Arc<Replica>);

impl StateMachine {
    pub(super) fn apply_entry(&self, entry: Entry) -> Result<(Vec<Outcome>, bool), io::Error> {
        let body = match &entry.payload {
            EntryPayload::Blank => EntryBody::Blank,
            EntryPayload::Normal(payload) => EntryBody::Batch(&payload.0),
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership.clone());
                EntryBody::Membership(wire::encode_stored_membership(&stored))
            }
        };
        self.0.apply_entry(entry_id(entry.log_id), body)
    }

    fn install(&self, meta: &SnapshotMeta, data: SnapshotData) -> Result<(), io::Error> {
        let received = match data {
            SnapshotData::Made(made) => snapshot::copy(&*made, &**self.0.store())?,
            SnapshotData::Received(received) => Arc::into_inner(received)
                .ok_or_else(|| io::Error::other("a received snapshot can be installed once only"))?,
        };
        self.0.install(received, encode_position(meta), |store| {
            let recovered = recover(store).map_err(io::Error::other)?;
            let contained = recovered.position.last_applied.map(log_id);
            if contained != meta.last_log_id && !planted(Bug::SnapshotLabelledLater) {
                let problem = format!(
                    "the snapshot was announced at {:?} but contains {contained:?}",
                    meta.last_log_id
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
            }
            Ok(recovered)
        })
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let meta = decode_position(self.0.position())?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut since_pause = 0;
        while let Some((entry, responder)) = entries.try_next().await? {
            if planted(Bug::PublishedBeforeBatch) {
                self.0.publish_early(entry.log_id.index);
                self.0.store().flush().await?;
            }
            // Offloading yields, so waiting reads get the state's lock before the next entry does.
            let (outcomes, is_checkpoint_due) = if is_long(&entry) {
                let machine = Self(Arc::clone(&self.0));
                offload(move || machine.apply_entry(entry)).await?
            } else {
                self.apply_entry(entry)?
            };
            if let Some(responder) = responder {
                responder.send(Reply { outcomes });
            }
            // Whoever asked does not wait for this.
            if is_checkpoint_due {
                self.0.step_checkpoint()?;
            }
            // There may be many short ones, one after the other.
            since_pause += 1;
            if since_pause == ENTRIES_BETWEEN_PAUSES {
                since_pause = 0;
                yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { replica: Arc::clone(&self.0), position: self.0.position() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, data: SnapshotData) -> Result<(), io::Error> {
        aside(|| self.install(meta, data))
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<openraft::alias::SnapshotOf<TypeConfig, SnapshotData>>, io::Error> {
        let Some((position, copy)) = self.0.newest_snapshot() else {
            return Ok(None);
        };
        Ok(Some(Snapshot { meta: decode_position(position)?, snapshot: SnapshotData::Made(copy) }))
    }
}

// Here and not with the type, because only the engine can validate the stored membership.
impl Replica {
    /// Recovers what a store holds.
    pub fn open(store: Arc<dyn StateStore>) -> Result<Arc<Self>, RecoveryError> {
        let recovered = recover(&*store)?;
        Ok(Self::new(store, recovered)?)
    }
}

/// Loads a store and validates its membership. A store without one gets the engine's empty membership.
fn recover(store: &dyn StateStore) -> Result<AppliedState, RecoveryError> {
    let mut recovered = recovery::load(store)?;
    recovered.position = encode_position(&decode_position(recovered.position)?);
    Ok(recovered)
}

fn encode_position(meta: &SnapshotMeta) -> LogPosition {
    LogPosition {
        last_applied: meta.last_log_id.map(entry_id),
        membership: Some(wire::encode_stored_membership(&meta.last_membership)),
    }
}

pub fn decode_position(position: LogPosition) -> Result<SnapshotMeta, Corrupt> {
    Ok(SnapshotMeta {
        last_log_id: position.last_applied.map(log_id),
        last_membership: wire::decode_stored_membership(position.membership)?,
    })
}

pub(super) fn entry_id(LogId { leader_id, index }: LogId) -> EntryId {
    EntryId { term: leader_id.term, leader: leader_id.node_id, index }
}

fn log_id(EntryId { term, leader, index }: EntryId) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: leader }, index }
}
