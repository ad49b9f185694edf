//! Takes a stalled node out of service, and moves leadership away from it.
//!
//! A stall counts against this node only if another voter has applied the entries at which it is stuck, and in a
//! fraction of the time. So slow disks everywhere, or an entry that is long on every node, cause no election.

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

pub(crate) async fn run(monitor: Weak<StallMonitor>) {
    // The start of a stall, and the time after which a peer was first seen ahead of it.
    let mut overtaken: Option<(Instant, Duration)> = None;
    loop {
        sleep(POLL).await;
        let Some(monitor) = monitor.upgrade() else { return };
        let (context, stalls) = (&monitor.context, monitor.context.peers.stalls());
        let Some(stall) = stalls.current().filter(|stall| stall.since.elapsed() >= ASK_AFTER) else {
            continue;
        };
        overtaken = overtaken.filter(|(since, _)| *since == stall.since);
        let is_due = overtaken
            .is_some_and(|(_, after)| stall.is_overdue() && stall.since.elapsed() >= after * SLOWDOWN);
        if overtaken.is_some() && !is_due || stall.is_local && !context.raft.is_leader() {
            continue;
        }
        let Some(ahead) = monitor.voter_ahead_of(&stall).await else { continue };
        overtaken.get_or_insert((stall.since, stall.since.elapsed()));
        if is_due && !stall.is_local {
            stalls.mark_local(&stall);
            tracing::error!(ahead, "this node is {stall}, and goes out of service");
        }
        if context.local_stall().is_some() && context.raft.is_leader() {
            monitor.hand_over(ahead).await;
        }
    }
}

impl StallMonitor {
    /// The first to answer, so that a node that is down delays nothing.
    async fn voter_ahead_of(&self, stall: &Stall) -> Option<NodeId> {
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
                return Some(id);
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
