//! Records the keys of a restored cluster's members.
//!
//! Each node is restored by itself and makes its own key, so the first membership has none. Until a member's key is
//! recorded, nobody would notice if it came back without the log that it has acknowledged.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::Precondition;
use quorate_engine::raft::Member;
use quorate_engine::raft::types::StoredMembership;
use tokio::time::{sleep, timeout};

use crate::context::Context;
use crate::membership::status::ClusterStatus;

/// How often a member that does not answer is asked again.
const RETRY: Duration = Duration::from_millis(250);

const PATIENCE: Duration = Duration::from_secs(3);

/// Looks until the node is gone.
pub(crate) async fn run(keys: Weak<MemberKeys>) {
    let Some(mut roles) = keys.upgrade().map(|keys| keys.context.role_changes.clone()) else {
        return;
    };
    loop {
        let Some(keys) = keys.upgrade() else { return };
        if let Some(membership) = keys.incomplete() {
            keys.record(&membership).await;
            drop(keys);
            sleep(RETRY).await;
        } else {
            drop(keys);
            if roles.changed().await.is_err() {
                return;
            }
        }
    }
}

pub(crate) struct MemberKeys {
    context: Arc<Context>,
    status: Arc<ClusterStatus>,
}

impl MemberKeys {
    pub(crate) fn new(context: Arc<Context>, status: Arc<ClusterStatus>) -> Self {
        Self { context, status }
    }

    /// The membership, if this node leads and a member has no key.
    fn incomplete(&self) -> Option<Arc<StoredMembership>> {
        let metrics = self.context.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let lacks_a_key = metrics.membership_config.nodes().any(|(_, member)| member.verifier_key.is_empty());
        (lacks_a_key && metrics.state.is_leader()).then(|| Arc::clone(&metrics.membership_config))
    }

    async fn record(&self, membership: &StoredMembership) {
        let keyless = membership.nodes().filter(|(_, member)| member.verifier_key.is_empty());
        let asked = keyless.map(|(id, member)| async move {
            let verifier_key = self.status.of(*id, member, false).await.verifier_key;
            (!verifier_key.is_empty()).then(|| (*id, Member { verifier_key, ..member.clone() }))
        });
        let found: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
        if found.is_empty() || !self.context.can_change_membership() {
            return;
        }
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *membership.log_id() };
        let change =
            self.context.raft.change_membership_if(ChangeMembers::SetNodes(found), true, [unchanged]);
        match timeout(PATIENCE, change).await {
            Ok(Ok(_)) => tracing::info!("the keys of restored members are recorded"),
            Ok(Err(error)) => tracing::debug!(%error, "the keys of restored members are not recorded yet"),
            Err(_) => tracing::debug!("the keys of restored members are not recorded yet"),
        }
    }
}
