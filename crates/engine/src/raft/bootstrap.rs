//! Rewrites a data directory, offline, for a member of a new cluster whose log starts after the existing state.
//!
//! The result looks as if the node had installed a snapshot whose last entry set the new membership. The log is empty
//! and counts as purged up to that entry. A node that is added later therefore receives a snapshot, and never replays
//! the new log onto an empty state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::Arc;

use openraft::{EntryPayload, Membership, RaftLogReader as _};
use prost::Message as _;
use quorate_codec::event::Position;
use quorate_codec::sha256::sha256;
use quorate_codec::{event, keys, local};
use quorate_ledger::state::EPOCHS_SINCE;
use quorate_ledger::{Event, LogTime, Revision};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_store::{Batch, Durability, LogStore, Opened, Space, StoreError};

use super::state_machine::{decode_position, entry_id};
use super::types::{Entry, LeaderId, LogId, StoredMembership, Vote};
use super::{Log, Member, NodeId, StateMachine, wire};
use crate::replica::Replica;
use crate::replica::entry::EntryId;
use crate::replica::summary::EntrySummary;

/// What a new cluster begins with.
pub(crate) struct Bootstrap {
    pub revision: Revision,
    pub time: LogTime,
    /// No entry of the state or the log, and no vote of this node, is later.
    pub after: Position,
    /// The number of the new epoch.
    pub epoch: u64,
    pub cause: v1::EpochCause,
    /// Tells this history from others that end at the same place.
    pub history: Vec<u8>,
    /// All are voters.
    pub members: BTreeMap<NodeId, Member>,
    /// The store may lack the events up to here, although the ledger has not compacted them.
    pub missing_through: Revision,
}

/// The verb that has begun to rewrite a data directory and not finished.
pub fn unfinished(log: &dyn LogStore) -> Result<Option<String>, StoreError> {
    Ok(log.get(Space::Meta, keys::UNFINISHED)?.map(|verb| String::from_utf8_lossy(&verb).into_owned()))
}

/// From now until [`Bootstrap::write`] is done, no node starts on this directory.
pub(crate) async fn begin(stores: &Opened, verb: &'static str) -> Result<(), StoreError> {
    // An older release would not see the marker.
    stores.state.raise_format(EPOCHS_SINCE)?;
    let mut batch = Batch::default();
    batch.put(Space::Meta, keys::UNFINISHED, verb);
    write_synced(&*stores.log, batch).await
}

impl Bootstrap {
    /// Writes the same on every member. The first leader begins the epoch, unless a sole member passes the epoch's
    /// event and its reason in `started`.
    pub(crate) async fn write(
        self,
        stores: &Opened,
        started: Option<(&Event, &str)>,
    ) -> Result<(), StoreError> {
        let Self { mut revision, mut time, after, epoch, cause, history, members, missing_through } = self;
        // No node has the id 0, so no leader's entry has this log id.
        let start =
            LogId { leader_id: LeaderId { term: after.term + 1, node_id: 0 }, index: after.index + 1 };
        let membership = Membership::new(vec![members.keys().copied().collect()], members)
            .map_err(|error| StoreError::new("name the members", error))?;
        let mut batch = Batch::default();
        if let Some((started, reason)) = started {
            assert_eq!(started.revision, revision + 1, "an epoch begins where the state ends");
            (revision, time) = (started.revision, started.time);
            let position = Position { term: start.leader_id.term, index: start.index };
            batch.put(Space::Events, keys::block(revision), event::write_alone(started, reason, position));
        }
        let mut applied = storage::Applied {
            log_id: Some(wire::encode_log_id(start)),
            membership: Some(wire::encode_stored_membership(&StoredMembership::new(Some(start), membership))),
            revision,
            log_time_ms: time,
            lineage: None,
            removed_nodes: Vec::new(),
        };
        let hash = sha256(&[&applied.encode_to_vec(), &history]);
        let fingerprint = u64::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes"));
        applied.lineage = Some(storage::Lineage {
            epoch,
            fingerprint,
            cause: cause.into(),
            start: applied.log_id,
            has_folder: true,
            missing_through,
        });
        batch.put(Space::Meta, keys::APPLIED, local::framed(&applied));
        stores.state.write(batch)?;
        stores.state.flush().await?;

        let mut batch = Batch::default();
        batch.delete_range(Space::Entries, keys::entry(0), keys::entry(u64::MAX));
        batch.put(Space::Meta, keys::VOTE, local::encode(&Vote::new(start.leader_id.term, 0)));
        batch.put(Space::Meta, keys::PURGED, local::encode(&start));
        batch.put(Space::Meta, keys::COMMITTED, local::encode(&start));
        batch.delete(Space::Meta, keys::UNFINISHED);
        write_synced(&*stores.log, batch).await
    }
}

/// The log and the state of a node that does not run.
pub(crate) struct Stopped {
    pub log: Log,
    pub replica: Arc<Replica>,
}

/// The newest that a node knows.
pub(crate) struct Survey {
    pub members: BTreeMap<NodeId, Member>,
    pub voters: BTreeSet<NodeId>,
    pub time: LogTime,
}

impl Stopped {
    /// Reads the state and the entries that are not applied yet.
    pub(crate) async fn survey(&self) -> io::Result<Survey> {
        let mut membership = decode_position(self.replica.position())?.last_membership.membership().clone();
        let mut last_batch = None;
        self.visit(self.unapplied(), |entry| {
            match entry.payload {
                EntryPayload::Membership(newer) => membership = newer,
                EntryPayload::Normal(batch) => last_batch = Some((entry_id(entry.log_id), batch)),
                EntryPayload::Blank => {}
            }
            Ok(())
        })
        .await?;
        // An entry that cannot be decoded is reported by the trial, and can be left out.
        let stamped = last_batch.and_then(|(id, batch)| EntrySummary::new(id, Some(&batch.0[..])).time);
        let time = self.replica.log_time().max(stamped.unwrap_or(0));
        let members = membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
        Ok(Survey { members, voters: membership.voter_ids().collect(), time })
    }

    /// The indexes of the log that are not applied.
    pub(crate) fn unapplied(&self) -> Range<u64> {
        let after = |last: Option<u64>| last.map_or(0, |index| index + 1);
        after(self.replica.position().last_applied.map(|id| id.index))..after(self.log.last_index())
    }

    /// Visits entries, each with its batch of requests unless it is the engine's own.
    pub(crate) async fn visit_batches(
        &self,
        indexes: Range<u64>,
        mut visit: impl FnMut(EntryId, Option<&[u8]>),
    ) -> io::Result<()> {
        self.visit(indexes, |entry| {
            let batch = match &entry.payload {
                EntryPayload::Normal(batch) => Some(&batch.0[..]),
                EntryPayload::Membership(_) | EntryPayload::Blank => None,
            };
            visit(entry_id(entry.log_id), batch);
            Ok(())
        })
        .await
    }

    async fn visit(
        &self,
        indexes: Range<u64>,
        mut visit: impl FnMut(Entry) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut log, Range { start: mut next, end }) = (self.log.clone(), indexes);
        while next < end {
            let entries = log.limited_get_log_entries(next, end).await?;
            if entries.is_empty() {
                return Err(io::Error::other(format!(
                    "the log lacks entry {next}, which the state needs next"
                )));
            }
            next += entries.len() as u64;
            entries.into_iter().try_for_each(&mut visit)?;
        }
        Ok(())
    }

    /// Applies entries, committed or not: any of them may have been acknowledged. Returns the latest term and index.
    pub(crate) async fn apply(&self, indexes: Range<u64>) -> io::Result<Position> {
        let machine = StateMachine(Arc::clone(&self.replica));
        self.visit(indexes, |entry| {
            if let (_, true) = machine.apply_entry(entry)? {
                self.replica.checkpoint()?;
            }
            Ok(())
        })
        .await?;
        self.replica.checkpoint()?;
        let (term, index) = self.replica.position().last_applied.map_or((0, 0), |id| (id.term, id.index));
        // Entries that are left out count too: after a crash, a second recovery must not find them unapplied.
        let (last_term, last_index) = self.log.last_position();
        let voted = self.log.vote().map_or(0, |vote| vote.leader_id.term);
        Ok(Position { term: term.max(last_term).max(voted), index: index.max(last_index) })
    }
}

pub(crate) async fn write_synced(log: &dyn LogStore, batch: Batch) -> Result<(), StoreError> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    log.submit(batch, Durability::Synced, Box::new(move |result| drop(sender.send(result))));
    receiver.await.map_err(|_| StoreError::new("rewrite the log", "the store stopped before it was done"))?
}
