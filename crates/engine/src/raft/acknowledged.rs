//! Stops a follower whose log is shorter than it has acknowledged.
//!
//! A node cannot detect that its whole data directory was rolled back, because its high-water mark is rolled back with
//! its log. The leader, however, has counted the lost entries towards a quorum and may have committed them.
//!
//! So the leader sends the highest index that the follower has acknowledged to it in this term, with each heartbeat and
//! when it opens a replication stream. A follower whose log ends before that index stops, unless it has since voted
//! for a later leader, which may have truncated the log legitimately.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tonic::Request;
use tonic::metadata::MetadataMap;

use super::types::{LeaderId, LogId, NodeId, Vote};

/// The metadata key with the index, and with the term and the node of the leader that was told.
const KEY: &str = "quorate-acknowledged";

/// Clones share what they know.
#[derive(Debug, Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<BTreeMap<NodeId, (Vote, LogId)>>>);

impl Acknowledged {
    /// Another node says that its log has this entry, to this node as the leader of a vote. Under another
    /// leader it may have been told since to remove it.
    pub(super) fn note(&self, by: NodeId, vote: &Vote, log_id: Option<LogId>) {
        let Some(log_id) = log_id else { return };
        let mut known = self.0.lock().expect("nothing panics while it holds this");
        match known.get_mut(&by).filter(|(known, _)| known == vote) {
            Some((_, last)) => *last = log_id.max(*last),
            None => {
                known.insert(by, (*vote, log_id));
            }
        }
    }

    /// Tells it what it has acknowledged under the same vote.
    pub(super) fn tell<T>(&self, to: NodeId, vote: &Vote, request: &mut Request<T>) {
        let known = self.0.lock().expect("nothing panics while it holds this");
        if let Some((_, last)) = known.get(&to).filter(|(known, _)| known == vote) {
            let LeaderId { term, node_id } = vote.leader_id;
            let told = format!("{} {term} {node_id}", last.index);
            request.metadata_mut().insert(KEY, told.parse().expect("numbers are ASCII"));
        }
    }
}

/// The index of the last entry that the caller says this node has acknowledged, and as which leader it was told.
pub(super) fn told(metadata: &MetadataMap) -> Option<(u64, LeaderId)> {
    let mut numbers = metadata.get(KEY)?.to_str().ok()?.split(' ').map(|number| number.parse().ok());
    let mut next = || numbers.next().flatten();
    Some((next()?, LeaderId { term: next()?, node_id: next()? }))
}

/// Whether the log of this node, which ends with `last`, lacks what it is told that it has acknowledged: unless it has
/// voted for a later leader since, who may have had it removed. That vote came before, so it is looked at last.
pub(super) fn is_lost(
    (index, leader): (u64, LeaderId),
    last: Option<u64>,
    vote: impl FnOnce() -> Option<Vote>,
) -> bool {
    last.is_none_or(|last| last < index) && vote().is_none_or(|vote| vote.leader_id <= leader)
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId as _;

    use super::*;

    fn log_id(index: u64) -> Option<LogId> {
        Some(LogId::new(LeaderId::new(1, 1).to_committed(), index))
    }

    fn tells(known: &Acknowledged, to: NodeId, vote: &Vote) -> Option<u64> {
        let mut request = Request::new(());
        known.tell(to, vote, &mut request);
        let (index, leader) = told(request.metadata())?;
        assert_eq!(leader, vote.leader_id);
        Some(index)
    }

    #[test]
    fn what_was_acknowledged_is_lost_unless_a_later_leader_may_have_removed_it() {
        let vote = |term| Some(Vote::new(term, 1));
        let told = (7, Vote::new(2, 1).leader_id);
        assert!(!is_lost(told, Some(7), || vote(2)));
        assert!(is_lost(told, Some(6), || vote(2)) && is_lost(told, None, || vote(2)));
        assert!(!is_lost(told, Some(6), || vote(3)));
        assert!(is_lost(told, None, || None), "all is gone, the vote too");
    }

    #[test]
    fn a_leader_tells_the_last_that_it_was_told_under_its_vote() {
        let known = Acknowledged::default();
        let (vote, next) = (Vote::new(1, 1), Vote::new(2, 1));
        assert_eq!(tells(&known, 2, &vote), None);
        known.note(2, &vote, None);
        assert_eq!(tells(&known, 2, &vote), None);
        known.note(2, &vote, log_id(7));
        known.note(2, &vote, log_id(5));
        assert_eq!((tells(&known, 2, &vote), tells(&known, 3, &vote)), (Some(7), None));
        // As another leader it knows nothing yet: in between entries may have been replaced.
        assert_eq!(tells(&known, 2, &next), None);
        known.note(2, &next, log_id(3));
        assert_eq!((tells(&known, 2, &next), tells(&known, 2, &vote)), (Some(3), None));
    }
}
