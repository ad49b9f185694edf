//! Log entries and positions in the log, free of the consensus engine's types.

use bytes::Bytes;
use quorate_codec::Corrupt;
use quorate_proto::storage::v1 as storage;

/// The id of a log entry. Ids order by term, leader and index, as the engine's do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId {
    pub term: u64,
    pub leader: u64,
    pub index: u64,
}

impl EntryId {
    pub(super) fn encode(self) -> storage::LogId {
        let leader_id = storage::LeaderId { term: self.term, node_id: self.leader };
        storage::LogId { leader_id: Some(leader_id), index: self.index }
    }

    pub(super) fn decode(message: storage::LogId) -> Result<Self, Corrupt> {
        let leader =
            message.leader_id.ok_or_else(|| Corrupt::new("a raft message", "leader_id is missing"))?;
        Ok(Self { term: leader.term, leader: leader.node_id, index: message.index })
    }
}

/// The content of a log entry.
pub(crate) enum EntryBody<'a> {
    Blank,
    /// An encoded batch of requests, compressed when it is large.
    Batch(&'a Bytes),
    Membership(storage::StoredMembership),
}

/// The place in the log that a state or a snapshot stands at.
#[derive(Debug, Clone, Default)]
pub struct LogPosition {
    pub last_applied: Option<EntryId>,
    /// Stored for the engine, and never interpreted here.
    pub membership: Option<storage::StoredMembership>,
}
