//! Runs that are kept: each is a day on which something went wrong once, or would if somebody forgot why the
//! code is as it is. A seed that fails becomes one of these, with as few faults as show it.

use crate::faults::Fault;
use crate::shape::Shape;

/// A run that is kept.
pub struct Scenario {
    pub name: &'static str,
    /// What it is about.
    pub about: &'static str,
    seed: u64,
    nodes: usize,
    faults: &'static [Fault],
    change: fn(&mut Shape),
}

impl Scenario {
    /// The one of that name.
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|scenario| scenario.name == name)
    }

    /// Its seed, or another, and its shape.
    pub fn shape(&self, seed: Option<u64>) -> (u64, Shape) {
        let seed = seed.unwrap_or(self.seed);
        let faults = self.faults.to_vec();
        let mut shape =
            Shape { nodes: self.nodes, faults, has_tenants: false, has_garden: false, ..Shape::of(seed) };
        (self.change)(&mut shape);
        (seed, shape)
    }
}

fn as_it_is(_: &mut Shape) {}

/// All of them.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "a_node_on_a_full_disk_shows_no_empty_digest",
        about: "asked for the digest of its state, a node has to write its rows first; when that fails it \
                said that all was well and showed none",
        seed: 6,
        nodes: 3,
        faults: &[Fault::LeaderDiskIsFull, Fault::FollowerDiskIsFull, Fault::LeaderDiskIsFull],
        change: as_it_is,
    },
    Scenario {
        name: "snapshots_are_interrupted_at_every_step",
        about: "a follower that is sent a snapshot loses its power again and again on the way, and comes up \
                with the old state or the new one, never with a part of either",
        seed: 21,
        nodes: 3,
        faults: &[Fault::PowerLossDuringCatchUp; 8],
        change: |shape| {
            shape.raft.snapshot_after_entries = 30;
            shape.raft.keep_entries = 1;
        },
    },
    Scenario {
        name: "who_is_sent_a_snapshot_comes_in_time_for_the_log",
        about: "while a follower was sent a snapshot the others went on, and removed the log that it needed next: it \
                was sent one snapshot after the other, and never caught up",
        seed: 3,
        nodes: 3,
        faults: &[Fault::CatchUpIsSlow; 3],
        change: |shape| {
            shape.raft.snapshot_after_entries = 1;
            shape.raft.keep_entries = 10;
            shape.raft.heartbeat_ms = 400;
            shape.raft.election_timeout_min_ms = 1_200;
            shape.raft.election_timeout_max_ms = 1_600;
            shape.pause_ms = 2..20;
        },
    },
    Scenario {
        name: "who_takes_in_too_little_does_not_fill_the_disk_of_its_leader",
        about: "the log was kept for a follower that took it in more slowly than the others wrote it, or not at all, \
                for as long as it was connected",
        seed: 3,
        nodes: 3,
        faults: &[Fault::FollowerFallsBehind; 2],
        change: |shape| {
            shape.raft.snapshot_after_entries = 10;
            shape.raft.keep_entries = 1;
            shape.pause_ms = 2..20;
        },
    },
    Scenario {
        name: "large_entries_do_not_fill_the_disk",
        about: "entries were counted, however large they are: of the largest more were kept than any disk has room for",
        seed: 1,
        nodes: 3,
        faults: &[Fault::FollowerFallsBehind; 2],
        change: |shape| {
            shape.raft.snapshot_after_entries = 1_000_000;
            shape.raft.snapshot_after_bytes = 2_000;
            shape.raft.keep_entries = 1_000_000;
            shape.pause_ms = 2..20;
        },
    },
    Scenario {
        name: "disks_lie_after_a_failed_sync",
        about: "what a failed sync was for may be on the disk or not: nobody may have been told of it",
        seed: 22,
        nodes: 3,
        faults: &[
            Fault::LeaderSyncFails,
            Fault::FollowerSyncFails,
            Fault::LeaderSyncFails,
            Fault::FollowerSyncFails,
            Fault::LeaderSyncFails,
        ],
        change: as_it_is,
    },
    Scenario {
        name: "members_come_and_go_while_leaders_fall",
        about: "three nodes become five and three again while one is down and the leader is cut off; then a \
                node is replaced",
        seed: 23,
        nodes: 3,
        faults: &[Fault::MembersChange, Fault::LeadershipMoves, Fault::DiskIsLost],
        change: as_it_is,
    },
    Scenario {
        name: "an_added_node_without_its_data_has_no_vote",
        about: "a node that was added later knows nobody whom it could ask whether its empty disk is as it should \
                be; it began as a new one, and voted under its old id",
        seed: 1,
        nodes: 3,
        faults: &[Fault::DiskIsLost, Fault::LeaderIsKilled, Fault::DiskIsLost],
        change: as_it_is,
    },
    Scenario {
        name: "nodes_move_and_the_others_have_stale_configurations",
        about: "nodes that were restarted on other ports never found a leader; and each restart brings back a \
                configuration with the old ports of the others",
        seed: 27,
        nodes: 3,
        faults: &[
            Fault::AddressChanges,
            Fault::AllLosePower,
            Fault::AllAddressesChange,
            Fault::LeaderIsIsolated,
            Fault::AddressChanges,
        ],
        change: as_it_is,
    },
    Scenario {
        name: "old_messages_arrive_under_new_leaders",
        about: "appends and votes of leaders that are gone arrive once more, and change nothing",
        seed: 24,
        nodes: 5,
        faults: &[
            Fault::AppendsArriveAgain,
            Fault::LeaderIsKilled,
            Fault::VotesArriveAgain,
            Fault::AppendsArriveAgain,
            Fault::LeaderPauses,
            Fault::AppendsArriveAgain,
        ],
        change: as_it_is,
    },
    Scenario {
        name: "who_lost_the_tail_of_its_log_does_not_vote",
        about: "a follower that had lost its last entry elected one that lagged, and an acknowledged command was gone",
        seed: 27,
        nodes: 3,
        faults: &[Fault::LogTailIsLost],
        change: as_it_is,
    },
    Scenario {
        name: "everybody_loses_power_on_slow_disks",
        about: "all nodes lose what was not synced, again and again, while syncs take as long as heartbeats",
        seed: 25,
        nodes: 5,
        faults: &[Fault::AllLosePower; 8],
        change: |shape| shape.raft.checkpoint_interval_ms = 200,
    },
    Scenario {
        name: "slow_links_and_disks_elect_and_serve",
        about: "with the default timeouts, a round trip and two syncs outlast the time that detects a dead leader",
        seed: 28,
        nodes: 3,
        faults: &[Fault::AllIsSlow],
        change: |shape| {
            shape.raft = Default::default();
            shape.try_timeout = quorate::client::ClientOptions::default().try_timeout;
        },
    },
    Scenario {
        name: "who_breaks_as_a_leader_is_not_elected_again_and_again",
        about: "a node with a damaged entry in its log ended as soon as it led, was started again each time, and \
                was the first to stand for election each time: nobody else could lead",
        seed: 26,
        nodes: 3,
        faults: &[Fault::LeaderBreaksAgain; 2],
        change: as_it_is,
    },
    Scenario {
        name: "what_was_let_go_of_and_is_still_there_leads_on",
        about: "until it had written its rows again after a compaction, a node refused revisions to which the \
                events on its disk led, and named one of them as the earliest that there is",
        seed: 9,
        nodes: 3,
        faults: &[Fault::LinkIsCut; 4],
        change: |shape| {
            shape.lets_go = true;
            // A follower that was away comes to the compaction entry by entry, from rows that are old.
            shape.raft.snapshot_after_entries = 10_000;
            shape.raft.checkpoint_interval_ms = 60_000;
        },
    },
    Scenario {
        name: "a_follower_catches_up_over_a_narrow_link",
        about: "the keepalive's ping queued behind a large append, which was cut and began again for ever",
        seed: 30,
        nodes: 3,
        faults: &[Fault::CatchUpIsNarrow],
        change: |shape| {
            shape.raft.snapshot_after_entries = 100_000;
            shape.pause_ms = 100..200;
        },
    },
    Scenario {
        name: "only_a_node_whose_own_disk_hangs_gives_up",
        about: "a leader whose syncs hung went on sending heartbeats, while every command timed out and was charged",
        seed: 29,
        nodes: 3,
        faults: &[Fault::LeaderDiskHangs, Fault::AllDisksHang],
        change: as_it_is,
    },
];
