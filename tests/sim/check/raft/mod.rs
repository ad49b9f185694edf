//! S6: what Raft promises, looked at on the disks of the nodes while they run.

mod majority;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use bytes::Bytes;
use openraft::EntryPayload;
use quorate_codec::{keys, local};
use quorate_engine::raft::types::{LogId, NodeId, Vote};
use quorate_engine::raft::wire;
use quorate_store::Space;
use quorate_store::simulated::Disk;
use serde::de::DeserializeOwned;

use super::Verdict;

/// Who votes from an index of the log on: one set, or two while members change.
type Voters = BTreeMap<u64, Vec<BTreeSet<NodeId>>>;

/// What is on the disk of one node.
#[derive(Debug, Clone, Default)]
pub struct Look {
    /// Durable; what does not say so need not be.
    vote: Option<Vote>,
    purged: Option<LogId>,
    committed: Option<LogId>,
    durable_committed: Option<LogId>,
    /// By index.
    entries: BTreeMap<u64, (LogId, Bytes)>,
    durable_entries: BTreeMap<u64, Bytes>,
    /// As the entries say.
    voters: Voters,
}

impl Look {
    pub fn at(disk: &Disk) -> Self {
        let durable_entries = disk.durable(Space::Entries).into_iter();
        let durable_entries =
            durable_entries.map(|(key, bytes)| (keys::number(&key).expect("an index"), bytes));
        let mut look = Self {
            vote: record(disk.durable(Space::Meta), keys::VOTE),
            purged: record(disk.content(Space::Meta), keys::PURGED),
            committed: record(disk.content(Space::Meta), keys::COMMITTED),
            durable_committed: record(disk.durable(Space::Meta), keys::COMMITTED),
            durable_entries: durable_entries.collect(),
            ..Self::default()
        };
        for (_, bytes) in disk.content(Space::Entries) {
            let message = local::message("an entry", &bytes).expect("an entry");
            let entry = wire::decode_entry(message).expect("an entry");
            if let EntryPayload::Membership(membership) = &entry.payload {
                look.voters.insert(entry.log_id.index, membership.get_joint_config().clone());
            }
            look.entries.insert(entry.log_id.index, (entry.log_id, bytes));
        }
        look
    }
}

/// The term in which a node leads, or has led last, as far as the owner of a disk has heard.
pub fn term_led_by(node: usize, disk: &Disk) -> Option<u64> {
    let vote: Vote = record(disk.durable(Space::Meta), keys::VOTE)?;
    (vote.committed && vote.leader_id.node_id == node as u64 + 1).then_some(vote.leader_id.term)
}

fn record<T: DeserializeOwned>(records: Vec<(Vec<u8>, Bytes)>, key: &[u8]) -> Option<T> {
    let (_, bytes) = records.into_iter().find(|(found, _)| found == key)?;
    Some(local::decode("a record of the log", &bytes).expect("a record"))
}

/// What was seen so far.
#[derive(Default)]
pub struct Raft {
    votes: BTreeMap<usize, Vote>,
    /// The last entry that each node has saved as committed.
    saved: BTreeMap<usize, LogId>,
    /// Entries that some node knew to be committed.
    committed: BTreeMap<u64, (LogId, Bytes)>,
    /// As these say.
    voters: Voters,
}

impl Raft {
    /// Looks at all nodes at one moment.
    pub fn add(&mut self, looks: &BTreeMap<usize, Look>) -> Verdict {
        for (node, look) in looks {
            check_forward("vote", *node, look.vote, &mut self.votes)?;
            check_forward("last committed entry", *node, look.durable_committed, &mut self.saved)?;
            check_order(*node, look)?;
            self.add_committed(*node, look)?;
            self.check_purged(*node, look)?;
        }
        let mut left = looks.iter();
        while let Some((one, look)) = left.next() {
            left.clone().try_for_each(|(other, others)| check_matching((*one, look), (*other, others)))?;
        }
        self.check_leaders(looks)?;
        self.check_majority(looks)
    }

    /// What a node knows to be committed stays as it is, for ever and everywhere.
    fn add_committed(&mut self, node: usize, look: &Look) -> Verdict {
        let Some(committed) = look.committed else {
            return Ok(());
        };
        for (index, (log_id, bytes)) in look.entries.range(..=committed.index) {
            let (known, same) = self.committed.entry(*index).or_insert_with(|| (*log_id, bytes.clone()));
            if known != log_id || same != bytes {
                return Err(format!("node {} has {log_id} committed where {known} was", node + 1));
            }
        }
        let voters = look.voters.range(..=committed.index);
        self.voters.extend(voters.map(|(index, voters)| (*index, voters.clone())));
        Ok(())
    }

    /// Nothing is purged that is not committed.
    fn check_purged(&self, node: usize, look: &Look) -> Verdict {
        if let Some(purged) = look.purged
            && let Some((known, _)) = self.committed.get(&purged.index)
            && *known != purged
        {
            return Err(format!("node {} has purged {purged} where {known} is committed", node + 1));
        }
        Ok(())
    }

    /// Who leads has everything that was committed: it is elected by those who have it.
    fn check_leaders(&self, looks: &BTreeMap<usize, Look>) -> Verdict {
        let votes = looks.iter().filter_map(|(node, look)| Some((look.vote?, node, look)));
        let leaders =
            votes.filter(|(vote, node, _)| vote.committed && vote.leader_id.node_id == **node as u64 + 1);
        // One with an older vote may not know yet that it was followed by another.
        let Some((vote, node, look)) =
            leaders.max_by_key(|(vote, ..)| (vote.leader_id.term, vote.leader_id.node_id))
        else {
            return Ok(());
        };
        let from = look.purged.map_or(0, |purged| purged.index + 1);
        for (index, (log_id, _)) in self.committed.range(from..) {
            // Its own it may still have in memory alone, when the others have written them.
            let is_older = (log_id.leader_id.term, log_id.leader_id.node_id)
                < (vote.leader_id.term, vote.leader_id.node_id);
            let has = look.entries.get(index).map(|(log_id, _)| log_id);
            if is_older && has != Some(log_id) {
                return Err(format!(
                    "node {} leads with {vote} and has {has:?} where {log_id} is committed",
                    node + 1
                ));
            }
        }
        Ok(())
    }
}

/// What is durable is never taken back for something older.
fn check_forward<T: Copy + Display + PartialOrd>(
    what: &str,
    node: usize,
    now: Option<T>,
    last: &mut BTreeMap<usize, T>,
) -> Verdict {
    if let Some(now) = now
        && let Some(before) = last.insert(node, now)
        && now.partial_cmp(&before).is_none_or(std::cmp::Ordering::is_lt)
    {
        return Err(format!("node {} took back its {what} {before} for {now}", node + 1));
    }
    Ok(())
}

/// `committed ≤ last`, and no entry is missing or out of order between what was purged and the last. What
/// is saved as committed may be older than what was purged: it is written with the next entries only.
fn check_order(node: usize, look: &Look) -> Verdict {
    let node = node + 1;
    let last = look.entries.values().next_back().map(|(log_id, _)| *log_id).max(look.purged);
    if let Some(committed) = look.committed
        && last.is_none_or(|last| last < committed)
    {
        return Err(format!("node {node} has saved that {committed} is committed, its log ends at {last:?}"));
    }
    let ids: Vec<LogId> = look.entries.values().map(|(log_id, _)| *log_id).collect();
    for pair in ids.windows(2) {
        if pair[0].index + 1 != pair[1].index || pair[0] >= pair[1] {
            return Err(format!("in the log of node {node} {} follows {}", pair[1], pair[0]));
        }
    }
    match (look.purged, ids.first()) {
        (Some(purged), Some(first)) if first.index > purged.index + 1 => {
            Err(format!("the log of node {node} begins with {first}, and is purged up to {purged} only"))
        }
        _ => Ok(()),
    }
}

/// Two entries of one leader at one index are the same, and so is all before them.
fn check_matching((one, look): (usize, &Look), (other, others): (usize, &Look)) -> Verdict {
    let mut same_after = false;
    for (index, (log_id, bytes)) in look.entries.iter().rev() {
        let Some((others_id, others_bytes)) = others.entries.get(index) else {
            continue;
        };
        let is_same = log_id == others_id;
        if same_after && !is_same {
            return Err(format!(
                "nodes {} and {} agree after index {index}, where they have {log_id} and {others_id}",
                one + 1,
                other + 1
            ));
        }
        if is_same && bytes != others_bytes {
            return Err(format!("nodes {} and {} have two entries called {log_id}", one + 1, other + 1));
        }
        same_after |= is_same;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
