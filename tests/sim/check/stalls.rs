//! L4: while a healthy majority can talk, commands complete (`progress`); when they do not, the status says why. A node
//! whose disk hangs is named and does not lead, and no other node gives up.

use std::time::Duration;

use quorate::client::v1::{NodeStatus, Role};

use super::Verdict;
use super::progress::Lasted;
use crate::faults::Fault;

/// The longest time that a node with a hung disk may lead, or go unnamed.
pub const HAND_OVER: Duration = Duration::from_secs(10);

/// The longest time without an answered command and without an explanation.
const LONGEST_SILENCE: Duration = Duration::from_secs(7);

/// The statuses of all members at one time.
#[derive(Debug, Clone, Copy)]
pub struct Look {
    at: Duration,
    explains_an_outage: bool,
    out_of_service: usize,
    has_sound_leader: bool,
}

impl Look {
    pub fn of(at: Duration, members: usize, answers: &[NodeStatus]) -> Self {
        let leader = answers.iter().filter(|node| node.role() == Role::Leader).max_by_key(|node| node.term);
        let has_trouble = |node: &NodeStatus| node.quorum_lost || node.stalled || node.disk_nearly_full;
        Self {
            at,
            explains_an_outage: 2 * answers.len() <= members || answers.iter().any(has_trouble),
            out_of_service: answers.iter().filter(|node| node.problem.contains("out of service")).count(),
            has_sound_leader: leader.is_some_and(|leader| !leader.stalled),
        }
    }
}

/// `answered` are the times at which commands were answered, while clients were asking until `end`.
pub fn check(answered: &[Duration], end: Duration, looks: &[Look], faults: &[Lasted]) -> Verdict {
    let explained = looks.iter().filter(|look| look.explains_an_outage).map(|look| look.at);
    let mut signs: Vec<_> = answered.iter().copied().chain(explained).filter(|at| *at <= end).collect();
    signs.sort_unstable();
    if let Some(gap) = signs.windows(2).find(|pair| pair[1] - pair[0] > LONGEST_SILENCE) {
        return Err(format!("no command was answered within {gap:?}, and no status said why"));
    }
    let hangs =
        faults.iter().filter(|it| matches!(it.fault, Fault::LeaderDiskHangs | Fault::FollowerDiskHangs));
    for lasted in hangs {
        let mut in_time =
            looks.iter().filter(|look| (lasted.from..=lasted.from + HAND_OVER).contains(&look.at));
        if !in_time.any(|look| look.out_of_service == 1 && look.has_sound_leader) {
            return Err(format!(
                "the node was not named, or no other one led, within {HAND_OVER:?}: {lasted:?}"
            ));
        }
    }
    let is_of_one_disk = |look: &&Look| {
        let slow_disks = [Fault::LeaderDiskHangs, Fault::FollowerDiskHangs, Fault::FollowerFallsBehind];
        faults
            .iter()
            .any(|it| slow_disks.contains(&it.fault) && (it.from..=it.to + HAND_OVER / 10).contains(&look.at))
    };
    match looks.iter().find(|look| look.out_of_service > usize::from(is_of_one_disk(look))) {
        Some(look) => Err(format!("a node has given up without need: {look:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(second: u64, out_of_service: usize) -> Look {
        Look {
            at: Duration::from_secs(second),
            explains_an_outage: true,
            out_of_service,
            has_sound_leader: true,
        }
    }

    #[test]
    fn silence_a_late_hand_over_and_a_needless_one_are_caught() {
        let (answered, end) = ([1, 12].map(Duration::from_secs), Duration::from_secs(12));
        let hang = [Lasted { fault: Fault::LeaderDiskHangs, from: Duration::from_secs(1), to: end }];
        assert_eq!(check(&answered, end, &[look(6, 1)], &hang), Ok(()));
        assert!(check(&answered, end, &[], &[]).is_err());
        assert!(check(&answered, end, &[look(6, 0), look(12, 1)], &hang).is_err());
        assert!(check(&answered, end, &[look(6, 1)], &[]).is_err());
    }
}
