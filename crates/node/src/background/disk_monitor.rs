//! Checks the free space of the disks against the low-disk watermark.
//!
//! It is the leader that decides, so its disk counts. One that is nearly full hands the leadership to a
//! node with room, if a majority has room. Nor does a leader with room go on when fewer than a majority
//! have: the disks of the others would fill up with what it decides.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_engine::raft::NodeId;
use quorate_proto::v1;
use quorate_store::Medium;
use tokio::time::{Instant, sleep_until};

use crate::context::Context;
use crate::disk_space::{Disk, DiskSpace};
use crate::membership::leadership::Leadership;
use crate::membership::status::ClusterStatus;

/// How often a node looks at its disk.
const LOOK: Duration = Duration::from_secs(1);

/// How often a leader asks the others how theirs are. While something is refused for lack of room it asks as
/// often as it looks at its own: what was repaired is known soon.
const ASK: Duration = Duration::from_secs(5);

/// How long what one has said holds: an answer that is missed now and then changes nothing.
const HOLDS: Duration = Duration::from_secs(15);

/// How often a leader without room tries to hand over, and how long it may take.
const HAND_OVER: Duration = Duration::from_secs(10);
const HANDING_OVER: Duration = Duration::from_secs(5);

/// Keeps [`DiskSpace`] up to date, and moves leadership away from a nearly full disk.
pub(crate) struct DiskMonitor {
    context: Arc<Context>,
    medium: Arc<dyn Medium>,
    disk: Arc<DiskSpace>,
    status: Arc<ClusterStatus>,
    leadership: Arc<Leadership>,
}

impl DiskMonitor {
    pub(crate) fn new(
        context: Arc<Context>,
        medium: Arc<dyn Medium>,
        disk: Arc<DiskSpace>,
        status: Arc<ClusterStatus>,
        leadership: Arc<Leadership>,
    ) -> Self {
        Self { context, medium, disk, status, leadership }
    }
}

/// Looks until the node is gone.
pub(crate) async fn run(monitor: Weak<DiskMonitor>) {
    let mut others = Others::default();
    while let Some(monitor) = monitor.upgrade() {
        let began = Instant::now();
        let health = match monitor.medium.health() {
            Ok(health) => health,
            Err(error) => {
                monitor.context.faults.report(error);
                return;
            }
        };
        let (was, refuses) = monitor.disk.last_check();
        let is_nearly_full = monitor.disk.is_nearly_full(health, was);
        let own = Disk { node: monitor.context.id, free_bytes: health.free_bytes, is_nearly_full };
        if monitor.context.raft.is_leader() {
            others.ask(&monitor, refuses || is_nearly_full && !was).await;
            // Before anything is refused: with another leader nothing has to be.
            others.hand_over(&monitor, own).await;
        }
        monitor.disk.note(health, is_nearly_full, others.short(&monitor, own));
        drop(monitor);
        // Whoever does not answer is waited for, and that takes none of the time between two looks.
        sleep_until(began + LOOK).await;
    }
}

/// What a leader knows of the others.
#[derive(Default)]
struct Others {
    asked: Option<Instant>,
    handed_over: Option<Instant>,
    told: BTreeMap<NodeId, (Disk, Instant)>,
}

fn is_due(last: Option<Instant>, every: Duration) -> bool {
    last.is_none_or(|last| last.elapsed() >= every)
}

impl Others {
    async fn ask(&mut self, monitor: &DiskMonitor, now: bool) {
        if !now && !is_due(self.asked, ASK) {
            return;
        }
        self.asked = Some(Instant::now());
        let statuses = monitor.status.of_other_voters().await;
        let now = Instant::now();
        self.told.retain(|_, (_, at)| now.duration_since(*at) < HOLDS);
        for (id, v1::NodeStatus { disk_free_bytes, disk_nearly_full, .. }) in statuses {
            // A node that has just started has not looked at its disk yet.
            if disk_free_bytes > 0 || disk_nearly_full {
                let disk = Disk { node: id, free_bytes: disk_free_bytes, is_nearly_full: disk_nearly_full };
                self.told.insert(id, (disk, now));
            }
        }
    }

    /// The disks of the other voters, as far as they are known.
    fn disks(&self, monitor: &DiskMonitor) -> Vec<Disk> {
        let voters = monitor.context.voters();
        self.told.values().map(|(disk, _)| *disk).filter(|disk| voters.contains(&disk.node)).collect()
    }

    /// Makes another node the leader, if it would be better off.
    async fn hand_over(&mut self, monitor: &DiskMonitor, own: Disk) {
        if !own.is_nearly_full || !is_due(self.handed_over, HAND_OVER) {
            return;
        }
        let Some(to) = successor(monitor.context.voters().len(), &self.disks(monitor)) else {
            return;
        };
        self.handed_over = Some(Instant::now());
        let request = v1::TransferLeadershipRequest { node_id: to };
        match monitor.leadership.transfer_as_leader(request, Instant::now() + HANDING_OVER).await {
            Ok(()) => tracing::info!(to, "the disk is nearly full: another node leads, whose disk has room"),
            Err(error) => tracing::debug!(to, %error, "the disk is nearly full, and no other node leads yet"),
        }
    }

    /// The disk for whose sake nothing more can be taken, if this node leads.
    fn short(&self, monitor: &DiskMonitor, own: Disk) -> Option<Disk> {
        if own.is_nearly_full {
            return Some(own);
        }
        if !monitor.context.raft.is_leader() {
            return None;
        }
        short_of(monitor.context.voters().len(), &self.disks(monitor))
    }
}

fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Who should lead instead of a node without room: the one with the most, if a majority has some.
fn successor(voters: usize, others: &[Disk]) -> Option<NodeId> {
    let with_room = || others.iter().filter(|disk| !disk.is_nearly_full);
    if with_room().count() < majority(voters) {
        return None;
    }
    with_room().max_by_key(|disk| disk.free_bytes).map(|disk| disk.node)
}

/// For a leader that has room: the fullest disk of the others, if fewer than a majority have room, itself
/// included. When none is nearly full it is for other reasons that they are few.
fn short_of(voters: usize, others: &[Disk]) -> Option<Disk> {
    let with_room = 1 + others.iter().filter(|disk| !disk.is_nearly_full).count();
    let full = others.iter().filter(|disk| disk.is_nearly_full);
    full.min_by_key(|disk| disk.free_bytes).filter(|_| with_room < majority(voters)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disks(of: &[(NodeId, u64, bool)]) -> Vec<Disk> {
        let disk = |(node, free_bytes, is_nearly_full): &(NodeId, u64, bool)| Disk {
            node: *node,
            free_bytes: *free_bytes,
            is_nearly_full: *is_nearly_full,
        };
        of.iter().map(disk).collect()
    }

    #[test]
    fn the_node_with_the_most_room_takes_over_if_a_majority_has_room() {
        assert_eq!(successor(3, &disks(&[(2, 50, false), (3, 70, false)])), Some(3));
        assert_eq!(successor(3, &disks(&[(2, 50, true), (3, 70, false)])), None);
        assert_eq!(successor(3, &disks(&[(3, 70, false)])), None, "node 2 did not answer");
        assert_eq!(
            successor(5, &disks(&[(2, 9, false), (3, 8, false), (4, 7, false), (5, 90, true)])),
            Some(2)
        );
        assert_eq!(successor(1, &[]), None);
    }

    #[test]
    fn a_leader_with_room_is_short_of_it_when_fewer_than_a_majority_have_room() {
        let short = |voters, others: &[_]| short_of(voters, &disks(others)).map(|disk| disk.node);
        assert_eq!(short(1, &[]), None);
        assert_eq!(short(3, &[(2, 5, true), (3, 70, false)]), None);
        assert_eq!(short(3, &[(2, 5, true), (3, 4, true)]), Some(3));
        assert_eq!(short(3, &[(2, 5, true)]), Some(2), "node 3 may be gone for good");
        assert_eq!(short(3, &[]), None, "that there is no majority has other reasons");
        assert_eq!(short(5, &[(2, 5, true), (3, 5, true), (4, 50, false), (5, 50, false)]), None);
    }
}
