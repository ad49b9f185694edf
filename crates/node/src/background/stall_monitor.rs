//! Takes a stalled node out of service, and moves leadership away from it.
//!
//! A stall counts against this node only if another voter has applied an entry that waits here, and in a fraction
//! of the time. So slow disks everywhere, or an entry that is long on every node, cause no election.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_engine::raft::NodeId;
use quorate_engine::raft::stall::Stall;
use quorate_proto::v1;
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::membership::leadership::Leadership;
use crate::membership::status::ClusterStatus;

const POLL: Duration = Duration::from_millis(250);

/// Shorter waits are ordinary, and no peer is asked.
const ASK_AFTER: Duration = Duration::from_millis(750);

/// A stall is local once it has lasted so many times as long as a peer needed.
const SLOWDOWN: u32 = 4;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct StallMonitor {
    pub context: Arc<Context>,
    pub status: Arc<ClusterStatus>,
    pub leadership: Arc<Leadership>,
}

/// The race between a stalled node and its peers.
struct Race {
    stall: Stall,
    /// Entries after this index were submitted after this time.
    probe: (u64, Instant),
    /// When the stall becomes local.
    due: Option<Instant>,
    /// The highest last and applied index of the peers, and when one of them last rose.
    seen: ((u64, u64), Instant),
    /// When a peer last made progress or had no backlog.
    moved_at: Instant,
}

impl Race {
    fn new(stall: Stall) -> Self {
        Self {
            stall,
            probe: (stall.index, stall.submitted),
            due: None,
            seen: ((0, 0), stall.since),
            moved_at: stall.since,
        }
    }

    /// Whether this node has lost. Later entries count too, since the peers may have been down or stalled at first.
    fn is_lost_to(&mut self, peer: &v1::NodeStatus) -> bool {
        let (((last, applied), changed), now) = (self.seen, Instant::now());
        let highest = (last.max(peer.last_log_index), applied.max(peer.applied_index));
        self.seen = (highest, if highest == (last, applied) { changed } else { now });
        let is_moving = peer.applied_index > applied || peer.applied_index == peer.last_log_index;
        // The peers have stalled too, so their earlier lead says nothing.
        if is_moving && now - std::mem::replace(&mut self.moved_at, now) > self.stall.patience / 2 {
            self.due = None;
        }
        let (index, submitted) = self.probe;
        if peer.applied_index > index {
            let due = submitted + self.stall.patience.max((now - submitted) * SLOWDOWN);
            self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
        }
        if peer.applied_index > index || peer.last_log_index == index {
            self.probe = (peer.last_log_index, now);
        }
        // A peer with a backlog that does not move may have stalled a moment later, and would report that by then.
        let is_sound = is_moving || now - self.seen.1 > self.stall.patience + ASK_AFTER;
        is_sound && self.stall.is_overdue() && self.due.is_some_and(|due| due <= now)
    }
}

pub(crate) async fn run(monitor: Weak<StallMonitor>) {
    let mut race: Option<Race> = None;
    loop {
        sleep(POLL).await;
        let Some(monitor) = monitor.upgrade() else { return };
        let (context, stalls) = (&monitor.context, monitor.context.peers.stalls());
        let Some(stall) = stalls.current().filter(|stall| stall.since.elapsed() >= ASK_AFTER) else {
            continue;
        };
        if stall.is_local && !context.raft.is_leader() {
            continue;
        }
        let Some((ahead, status)) = monitor.voter_ahead_of(&stall).await else { continue };
        race.take_if(|race| race.stall.since != stall.since);
        let race = race.get_or_insert_with(|| Race::new(stall));
        if race.is_lost_to(&status) && !stall.is_local {
            stalls.mark_local(&stall);
            tracing::error!(ahead, "this node goes out of service, because it is stalled and others are not");
        }
        if context.local_stall().is_some() && context.raft.is_leader() {
            monitor.hand_over(ahead).await;
        }
    }
}

impl StallMonitor {
    /// The first to answer, so that a node that is down delays nothing.
    async fn voter_ahead_of(&self, stall: &Stall) -> Option<(NodeId, v1::NodeStatus)> {
        let others = self.context.voters().into_iter().filter(|id| *id != self.context.id);
        let ask = |id| async move { Some((id, self.status.of(id, &self.context.member(id)?, false).await)) };
        let mut answers: FuturesUnordered<_> = others.map(ask).collect();
        while let Some(answer) = answers.next().await {
            if let Some((id, status)) = answer
                && !status.stalled
                && status.applied_index > stall.index
                // Raft may hang in the sync of its vote for the successor, and then reports its old role.
                && !(self.context.leading_term().is_some_and(|term| term < status.term) && stall.is_local)
            {
                return Some((id, status));
            }
        }
        None
    }

    async fn hand_over(&self, to: NodeId) {
        let request = v1::TransferLeadershipRequest { node_id: to };
        let transfer = self.leadership.transfer_as_leader(request, Instant::now() + TRANSFER_TIMEOUT);
        // A hung engine takes no message, whatever the deadline.
        let result = timeout(TRANSFER_TIMEOUT, transfer).await;
        tracing::info!(to, ?result, "leadership was offered to another node, because this one is stalled");
    }
}

#[cfg(test)]
mod tests {
    use quorate_engine::raft::stall::Cause;

    use super::*;

    /// `peer` gives the last and the applied index at each second of a stall at index 10, whose sync queued at first.
    async fn seconds_to_lose(queued: u64, peer: impl Fn(u64) -> (u64, u64)) -> Option<u64> {
        let submitted = Instant::now();
        sleep(Duration::from_secs(queued)).await;
        let (patience, since) = (Duration::from_secs(5), Instant::now());
        let mut race =
            Race::new(Stall { cause: Cause::Disk, patience, submitted, since, index: 10, is_local: false });
        for second in 1..=20 {
            sleep(Duration::from_secs(1)).await;
            let (last_log_index, applied_index) = peer(second);
            let peer = v1::NodeStatus { last_log_index, applied_index, ..Default::default() };
            if applied_index > 10 && race.is_lost_to(&peer) {
                return Some(second);
            }
        }
        None
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_much_faster_peer_wins() {
        assert_eq!(seconds_to_lose(0, |_| (11, 11)).await, Some(5));
        let recovered = |second| if second < 12 { (11, 10) } else { (second, second) };
        assert_eq!(seconds_to_lose(0, recovered).await, Some(17));
        assert_eq!(
            seconds_to_lose(0, |_| (14, 11)).await,
            Some(7),
            "not before the peer could report a stall"
        );
        let paused = |second| if second < 6 { (14, 11) } else { (10 + second, 10 + second) };
        assert_eq!(seconds_to_lose(0, paused).await, Some(10), "its lead counts from its recovery");
        assert_eq!(seconds_to_lose(19, |_| (11, 11)).await, None, "the peer's sync was as slow");
    }
}
