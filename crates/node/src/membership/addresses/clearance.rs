//! When a member may act at a new address that no quorum has recorded.

use std::collections::BTreeSet;

use quorate_engine::raft::NodeId;

/// Whether `me` may, given the voters that have `accepted` it there, and the nodes that have `moved` themselves.
///
/// The old process may still run where neither side sees it. It finds no quorum if every quorum has a voter that has
/// fenced it. But if a majority has moved, their old processes would be a quorum of their own, and to wait for the
/// remaining voters would not prevent that.
pub(super) fn is_cleared(
    me: NodeId,
    voters: &BTreeSet<NodeId>,
    accepted: &BTreeSet<NodeId>,
    moved: &BTreeSet<NodeId>,
) -> bool {
    let quorum = voters.len() / 2 + 1;
    let unfenced = voters.iter().filter(|id| **id == me || !accepted.contains(id)).count();
    let together =
        voters.iter().filter(|id| **id == me || accepted.contains(id) && moved.contains(id)).count();
    unfenced < quorum || together >= quorum
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cleared(me: NodeId, voters: u64, accepted: &[NodeId], moved: &[NodeId]) -> bool {
        let set = |ids: &[NodeId]| ids.iter().copied().collect();
        is_cleared(me, &(1..=voters).collect(), &set(accepted), &set(moved))
    }

    #[test]
    fn the_old_process_is_left_without_a_quorum() {
        assert!(cleared(1, 1, &[], &[]));
        assert!(!cleared(1, 2, &[], &[]) && cleared(1, 2, &[2], &[]));
        assert!(!cleared(1, 3, &[2], &[]) && cleared(1, 3, &[2, 3], &[]));
        assert!(!cleared(1, 5, &[2, 3], &[]) && cleared(1, 5, &[2, 3, 4], &[]));
        // A learner may have been promoted without knowing it.
        assert!(!cleared(4, 3, &[1], &[]) && cleared(4, 3, &[1, 2], &[]));
    }

    #[test]
    fn a_majority_that_has_moved_does_not_wait_for_the_rest() {
        assert!(cleared(1, 3, &[2], &[2]));
        assert!(!cleared(1, 3, &[], &[2]));
        assert!(!cleared(1, 5, &[2, 3], &[2]) && cleared(1, 5, &[2, 3], &[2, 3]));
    }
}
