//! Leadership transfer: on request, and before this node stops.

use std::sync::Arc;
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::{NodeId, TypeConfig};
use quorate_proto::v1;
use tokio::time::Instant;

use super::relayed;
use super::status::ClusterStatus;
use crate::Error;
use crate::context::Context;
use crate::deadline::timed;

/// How long another node may take to become the leader before this one stops.
const HANDING_OVER: Duration = Duration::from_secs(3);

/// How long this node may be without an answer before a poll looks again.
const POLL: Duration = Duration::from_millis(20);

/// Moves leadership to another voter.
pub(crate) struct Leadership {
    context: Arc<Context>,
    status: Arc<ClusterStatus>,
}

impl Leadership {
    pub(crate) fn new(context: Arc<Context>, status: Arc<ClusterStatus>) -> Self {
        Self { context, status }
    }

    /// Makes another voter the leader, and waits until it is.
    pub(crate) async fn transfer(
        &self,
        request: v1::TransferLeadershipRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        if self.context.raft.is_leader() {
            return self.transfer_as_leader(request, deadline).await;
        }
        let mut client = self.context.leader_client()?;
        relayed(client.transfer_leadership(timed(request, deadline)).await)
    }

    pub(crate) async fn transfer_as_leader(
        &self,
        request: v1::TransferLeadershipRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        let to = request.node_id;
        self.context.known(to)?;
        if !self.context.raft.is_leader() {
            return Err(self.context.no_leader());
        }
        if to == self.context.id {
            return Ok(());
        }
        // From the trigger on this node proposes nothing more, so it must not be pulled for a node
        // that cannot take over at once.
        if !self.context.voters().contains(&to) {
            return Err(Error::refused(format!("node {to} has no vote; promote it first")));
        }
        self.status.check_caught_up(to).await?;
        self.await_the_log(to, deadline).await?;
        self.context.raft.trigger().transfer_leader(to).await.map_err(Error::stopping)?;
        while Instant::now() < deadline {
            if self.context.leader().is_some_and(|(leader, _)| leader == to) {
                return Ok(());
            }
            tokio::time::sleep(POLL).await;
        }
        Err(Error::unavailable(format!("node {to} has not become the leader in time; see `cluster status`")))
    }

    /// Waits until a node keeps up with the log of this one, the leader: when it is to lead, it is given no longer
    /// for the rest of it than openraft's shortest election timeout.
    async fn await_the_log(&self, id: NodeId, deadline: Instant) -> Result<(), Error> {
        let patience = Duration::from_millis(self.context.raft.config().election_timeout_min);
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(Error::unavailable(format!(
                    "node {id} does not keep up with the log and cannot lead; see `cluster status`"
                )));
            }
            let last = self.context.raft.metrics().borrow_watched().last_log_index;
            let has_it = |metrics: &RaftMetrics<TypeConfig>| {
                let acknowledged = metrics.replication.as_ref().and_then(|all| *all.get(&id)?);
                acknowledged.map(|log_id| log_id.index) >= last
            };
            if self
                .context
                .raft
                .wait(Some(patience.min(left)))
                .metrics(has_it, "it has the log")
                .await
                .is_ok()
            {
                return Ok(());
            }
            if !self.context.raft.is_leader() {
                return Err(self.context.no_leader());
            }
        }
    }

    /// Before this node stops: if it leads, another one leads from now on, so that nobody has to wait for an
    /// election. When none can it stops all the same.
    pub(crate) async fn hand_over(&self) {
        if !self.context.raft.is_leader() {
            return;
        }
        let others = self.status.of_other_voters().await.into_iter();
        // One whose disk is nearly full would hand over in its turn.
        let fitness =
            |status: &v1::NodeStatus| (!status.stalled, !status.disk_nearly_full, status.last_log_index);
        let Some((to, _)) = others.max_by_key(|(_, status)| fitness(status)) else {
            return;
        };
        let request = v1::TransferLeadershipRequest { node_id: to };
        match self.transfer_as_leader(request, Instant::now() + HANDING_OVER).await {
            Ok(()) => tracing::info!(to, "another node leads: this one stops"),
            Err(error) => tracing::warn!(to, %error, "no other node leads yet, and this one stops"),
        }
    }
}
