//! Snapshots: copies of the state store at exactly one log entry.

use std::io;
use std::sync::Arc;

use openraft::{RaftSnapshotBuilder, Snapshot};
use quorate_base::long_work::offload;
use quorate_base::planted::{Bug, planted};
use quorate_store as store;
use quorate_store::{Received, StateStore, StoreError};

use super::state_machine::decode_position;
use super::types::TypeConfig;
use crate::replica::Replica;
use crate::replica::entry::LogPosition;

/// The data of a snapshot: made here, or received from another node.
#[derive(Clone)]
pub enum SnapshotData {
    /// A copy of this node's store.
    Made(Arc<dyn store::Snapshot>),
    /// Complete and durable, waiting to be installed.
    Received(Arc<Received>),
}

/// How much is copied at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Takes over a snapshot made by another store of this process, as if it had been received.
pub fn copy(from: &dyn store::Snapshot, to: &dyn StateStore) -> Result<Received, StoreError> {
    let mut receiver = to.receive(from.files().to_vec())?;
    for (position, file) in from.files().iter().enumerate() {
        let mut offset = 0;
        while offset < file.size {
            let chunk = from.read(position, offset, CHUNK_BYTES)?;
            offset += chunk.len() as u64;
            receiver.append(position, &chunk)?;
        }
    }
    receiver.finish()
}

/// Builds a snapshot while entries are applied, so that no command waits for its syncs.
///
/// Once it is built the log behind it may be purged, so building makes the state durable: what the
/// state has not flushed then, no log could bring back.
pub struct Builder {
    pub(super) replica: Arc<Replica>,
    /// The result is reported at this entry, because Raft may not know yet that later ones are applied. The copy can hold
    /// more; `get_current_snapshot` gives its exact position, and only that is sent to other nodes.
    pub(super) position: LogPosition,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(
        &mut self,
    ) -> Result<openraft::alias::SnapshotOf<TypeConfig, SnapshotData>, io::Error> {
        if !planted(Bug::PurgePastFlushed) {
            self.replica.store().flush().await?;
        }
        let replica = Arc::clone(&self.replica);
        let copy = offload(move || replica.take_snapshot()).await?;
        Ok(Snapshot { meta: decode_position(self.position.clone())?, snapshot: SnapshotData::Made(copy) })
    }
}
