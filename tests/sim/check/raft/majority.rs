//! What is committed is on the disks of a majority, and stays there or in a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_engine::raft::types::NodeId;

use super::{Look, Raft};
use crate::check::Verdict;

impl Raft {
    /// Looks for the last entry that is known to be committed: who has it has those before it. Whose disk is
    /// damaged, lost or gone is not looked at: it may have had it.
    pub(super) fn check_majority(&self, looks: &BTreeMap<usize, Look>) -> Verdict {
        let Some((index, (log_id, bytes))) = self.committed.last_key_value() else {
            return Ok(());
        };
        let Some(voters) = self.voters_on(*index, looks) else {
            return Ok(());
        };
        let ids = looks.iter().map(|(node, look)| (*node as u64 + 1, look));
        let lacking = ids.filter(|(id, look)| voters.contains(id) && !look.keeps(*index, bytes));
        let lacking: Vec<NodeId> = lacking.map(|(id, _)| id).collect();
        if 2 * lacking.len() >= voters.len() {
            return Err(format!(
                "{log_id} is committed, and of {voters:?} it is not on the disks of {lacking:?}"
            ));
        }
        Ok(())
    }

    /// Whose majority has committed an entry, if that is certain: no entry that may have changed it was
    /// purged before anybody looked, and no change is under way, by which others count.
    fn voters_on(&self, index: u64, looks: &BTreeMap<usize, Look>) -> Option<&BTreeSet<NodeId>> {
        let (since, voters) = self.voters.last_key_value()?;
        let are_known = self.committed.range(*since..).count() as u64 == index - since + 1;
        let mut last_changes = looks.values().filter_map(|look| look.voters.last_key_value());
        let is_changing = last_changes.any(|(last, _)| *last > index);
        match &voters[..] {
            [voters] if are_known && !is_changing => Some(voters),
            _ => None,
        }
    }
}

impl Look {
    /// Whether an entry outlasts a loss of power. What is purged is in a snapshot, and that is durable.
    fn keeps(&self, index: u64, bytes: &Bytes) -> bool {
        let is_purged = self.purged.is_some_and(|purged| purged.index >= index);
        is_purged || self.durable_entries.get(&index) == Some(bytes)
    }
}
