//! Leaves a joint consensus that an older release has abandoned.
//!
//! The version 12 and 13 releases change a voter in two log entries, and the caller proposes the second. If it or the
//! leader fails in between, the cluster would need a quorum of both the old and the new voters for ever.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::types::LogId;
use tokio::time::{sleep, timeout};

use crate::context::Context;

/// How long whoever began a change has to finish it, and how long finishing it may take.
const PATIENCE: Duration = Duration::from_secs(3);

/// Looks until the node is gone.
pub(crate) async fn run(joint: Weak<JointConsensus>) {
    let Some(mut roles) = joint.upgrade().map(|joint| joint.context.role_changes.clone()) else {
        return;
    };
    loop {
        let Some(looked) =
            joint.upgrade().map(|joint| (joint.half_changed(), joint.context.progress.clone()))
        else {
            return;
        };
        let (Some(begun), mut progress) = looked else {
            if roles.changed().await.is_err() {
                return;
            }
            continue;
        };
        // Whoever asked hears of it when it is applied.
        if progress.wait_for(|progress| progress.index >= Some(begun.index)).await.is_err() {
            return;
        }
        sleep(PATIENCE).await;
        let Some(joint) = joint.upgrade() else { return };
        if joint.half_changed() == Some(begun) {
            joint.finish_the_change().await;
        }
    }
}

/// Leaves a joint consensus that its initiator has abandoned.
pub(crate) struct JointConsensus {
    context: Arc<Context>,
}

impl JointConsensus {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self { context }
    }

    /// The log entry since which old and new voters decide together, if this node leads.
    fn half_changed(&self) -> Option<LogId> {
        let metrics = self.context.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let members = &metrics.membership_config;
        let is_half = members.membership().get_joint_config().len() > 1;
        // Nothing can follow it before.
        let is_committed = metrics.committed_membership_config.log_id() == members.log_id();
        members.log_id().filter(|_| is_half && is_committed && metrics.state.is_leader())
    }

    async fn finish_the_change(&self) {
        // Nobody else gets a vote: the new voters alone are what is still to come.
        let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
        match timeout(PATIENCE, self.context.raft.change_membership(nobody, false)).await {
            Ok(Ok(_)) => tracing::info!("a change of the members that was left in the middle is finished"),
            Ok(Err(error)) => tracing::debug!(%error, "a change of the members is not finished yet"),
            Err(_) => tracing::debug!("a change of the members is not finished yet"),
        }
    }
}
