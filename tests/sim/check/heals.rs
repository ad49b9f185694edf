//! L1: once nothing goes wrong any more one node leads, and all members come to the same state. With nothing
//! left to do they leave it at that.

use quorate::client::v1::{NodeStatus, Role};

use super::Verdict;

/// Whether every member has answered, has applied the whole log, and has the state that the others have.
pub fn have_converged(answers: &[NodeStatus], members: usize) -> bool {
    answers.len() == members
        && answers.iter().filter(|node| node.role() == Role::Leader).count() == 1
        && answers.iter().all(|node| {
            node.applied_index == answers[0].last_log_index
                && (node.revision, &node.digest) == (answers[0].revision, &answers[0].digest)
        })
}

/// With nothing pending and nobody asking, nothing is written between two looks.
pub fn check_idle(before: &[NodeStatus], after: &[NodeStatus]) -> Verdict {
    let last = |nodes: &[NodeStatus]| nodes.iter().map(|node| node.last_log_index).max();
    let (before, after) = (last(before), last(after));
    if before != after {
        return Err(format!("an idle cluster wrote entries: {before:?} became {after:?}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three members that are through with a log of nine entries; the first leads.
    fn healed() -> Vec<NodeStatus> {
        let node = |role: Role| NodeStatus {
            role: role.into(),
            last_log_index: 9,
            applied_index: 9,
            revision: 5,
            digest: "a".to_owned(),
            ..Default::default()
        };
        [Role::Leader, Role::Follower, Role::Follower].map(node).into()
    }

    #[track_caller]
    fn assert_not_converged(spoil: impl FnOnce(&mut Vec<NodeStatus>)) {
        let mut answers = healed();
        assert!(have_converged(&answers, 3));
        spoil(&mut answers);
        assert!(!have_converged(&answers, 3));
    }

    #[test]
    fn a_cluster_that_has_not_healed_is_caught() {
        assert_not_converged(|answers| answers.truncate(2));
        assert_not_converged(|answers| answers[1].role = Role::Leader.into());
        assert_not_converged(|answers| answers[0].role = Role::Follower.into());
        assert_not_converged(|answers| answers[2].applied_index = 8);
        assert_not_converged(|answers| answers[2].revision = 4);
        assert_not_converged(|answers| answers[2].digest = "b".to_owned());
    }

    #[test]
    fn an_idle_cluster_that_writes_is_caught() {
        let mut after = healed();
        assert_eq!(check_idle(&healed(), &after), Ok(()));
        after[0].last_log_index = 10;
        assert!(check_idle(&healed(), &after).is_err());
    }
}
