//! The checks fail when they should, and only then.

use openraft::vote::RaftLeaderId as _;
use quorate_engine::raft::TypeConfig;

use super::*;

type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;

fn log_id(term: u64, node: u64, index: u64) -> LogId {
    LogId::new(LeaderId::new(term, node).to_committed(), index)
}

fn vote(term: u64, node: u64) -> Vote {
    let mut vote = Vote::new(term, node);
    vote.committed = true;
    vote
}

/// A log with entries 1 to 4, of which 3 are known to be committed; the last two are of term 2. All is
/// durable, and from the first entry on three nodes vote.
fn look() -> Look {
    let entries = [(1, 1), (1, 2), (2, 3), (2, 4)]
        .map(|(term, index)| (index, (log_id(term, 1, index), Bytes::from(format!("{term} {index}")))));
    let durable = entries.iter().map(|(index, (_, bytes))| (*index, bytes.clone()));
    Look {
        vote: Some(vote(2, 1)),
        purged: None,
        committed: Some(log_id(2, 1, 3)),
        durable_committed: Some(log_id(2, 1, 3)),
        durable_entries: durable.collect(),
        entries: entries.into(),
        voters: [(1, vec![BTreeSet::from([1, 2, 3])])].into(),
    }
}

fn looks() -> BTreeMap<usize, Look> {
    [(0, look()), (1, look()), (2, Look { vote: Some(vote(1, 1)), ..Look::default() })].into()
}

#[track_caller]
fn assert_caught(spoil: impl FnOnce(&mut BTreeMap<usize, Look>), problem: &str) {
    let mut raft = Raft::default();
    let mut looks = looks();
    assert_eq!(raft.add(&looks), Ok(()));
    assert_eq!(raft.add(&looks), Ok(()));
    spoil(&mut looks);
    let verdict = raft.add(&looks).expect_err("it is caught");
    assert!(verdict.contains(problem), "{verdict}");
}

#[test]
fn every_kind_of_wrong_is_caught() {
    let at = |looks: &mut BTreeMap<usize, Look>, index: u64, entry: (LogId, &'static str)| {
        let entry = (entry.0, Bytes::from(entry.1));
        looks.get_mut(&1).expect("it is there").entries.insert(index, entry);
    };
    assert_caught(|looks| looks.get_mut(&0).expect("it is there").vote = Some(vote(1, 2)), "took back");
    assert_caught(|looks| at(looks, 4, (log_id(2, 1, 4), "x")), "two entries");
    assert_caught(|looks| at(looks, 2, (log_id(1, 2, 2), "1 2")), "where");
    assert_caught(
        |looks| {
            let look = looks.get_mut(&1).expect("it is there");
            look.committed = None;
            look.entries.insert(2, (log_id(1, 2, 2), Bytes::from("1 2")));
        },
        "agree after",
    );
    assert_caught(
        |looks| {
            let look = looks.get_mut(&1).expect("it is there");
            look.entries.insert(3, (log_id(3, 1, 3), Bytes::from("3 3")));
            look.entries.remove(&4);
            look.committed = Some(log_id(3, 1, 3));
        },
        "committed where",
    );
    assert_caught(
        |looks| {
            looks.get_mut(&1).expect("it is there").entries.remove(&3);
        },
        "follows",
    );
    assert_caught(
        |looks| {
            let look = looks.get_mut(&1).expect("it is there");
            look.entries.clear();
            look.entries.insert(1, (log_id(1, 1, 1), Bytes::from("1 1")));
        },
        "its log ends",
    );
    assert_caught(
        |looks| {
            let look = looks.get_mut(&1).expect("it is there");
            look.purged = Some(log_id(1, 1, 1));
            look.entries.remove(&1);
            look.entries.remove(&2);
        },
        "purged up to",
    );
    assert_caught(|looks| looks.get_mut(&2).expect("it is there").vote = Some(vote(3, 3)), "is committed");
    assert_caught(
        |looks| looks.get_mut(&0).expect("it is there").durable_committed = Some(log_id(1, 1, 2)),
        "took back",
    );
    assert_caught(
        |looks| looks.get_mut(&1).expect("it is there").purged = Some(log_id(1, 2, 2)),
        "has purged",
    );
    assert_caught(lose_committed, "not on the disks of [2, 3]");
}

/// The second node has the last committed entry in memory alone, and the third does not have it at all.
fn lose_committed(looks: &mut BTreeMap<usize, Look>) {
    looks.get_mut(&1).expect("it is there").durable_entries.remove(&3);
}

#[test]
fn what_is_in_a_snapshot_or_may_have_been_on_a_lost_disk_is_not_missing() {
    let mut looks = looks();
    lose_committed(&mut looks);
    assert!(Raft::default().add(&looks).is_err());
    let mut without = looks.clone();
    without.remove(&1);
    assert_eq!(Raft::default().add(&without), Ok(()));
    looks.get_mut(&1).expect("it is there").purged = Some(log_id(2, 1, 3));
    assert_eq!(Raft::default().add(&looks), Ok(()));
}

#[test]
fn a_majority_of_voters_who_are_not_known_for_certain_is_not_asked_for() {
    let mut looks = looks();
    lose_committed(&mut looks);
    for index in [3, 4] {
        let mut changing = looks.clone();
        let voters = &mut changing.get_mut(&0).expect("it is there").voters;
        voters.insert(index, vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 2])]);
        assert_eq!(Raft::default().add(&changing), Ok(()), "a change that begins at {index}");
    }

    let mut raft = Raft::default();
    let mut first = looks.clone();
    first.values_mut().for_each(|look| look.committed = look.committed.and(Some(log_id(1, 1, 1))));
    assert_eq!(raft.add(&first), Ok(()));
    for look in looks.values_mut().take(2) {
        look.purged = Some(log_id(1, 1, 2));
        look.entries.retain(|index, _| *index > 2);
        look.voters.clear();
    }
    assert_eq!(raft.add(&looks), Ok(()), "nobody has seen the second entry committed");
}

#[test]
fn a_log_that_was_purged_is_none_that_is_wrong() {
    let mut looks = looks();
    let look = looks.get_mut(&0).expect("it is there");
    look.purged = Some(log_id(1, 1, 2));
    look.entries.retain(|index, _| *index > 2);
    assert_eq!(Raft::default().add(&looks), Ok(()));
}
