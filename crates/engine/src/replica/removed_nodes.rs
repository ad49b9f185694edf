//! The nodes that were removed from the cluster. Their certificates are still valid, so peers refuse them by their ids.
//!
//! Refusing every node that is no member would not do: a member that was down must accept a leader that joined meanwhile.

use std::time::Duration;

use quorate_base::net::Connection;
use quorate_proto::storage::v1 as storage;
use tokio::sync::watch;

use super::recovery::AppliedState;

/// A node that has relayed its own removal gets the answer before its connection ends.
const LAST_ANSWER: Duration = Duration::from_secs(1);

/// Readable without the lock of the state. Clones share the ids.
#[derive(Debug, Clone, Default)]
pub struct RemovedNodes(watch::Sender<Vec<u64>>);

impl RemovedNodes {
    pub fn contains(&self, node_id: u64) -> bool {
        self.0.borrow().contains(&node_id)
    }

    pub(super) fn publish(&self, current: &AppliedState) {
        self.0.send_replace(current.removed_nodes.clone());
    }

    /// Ends a peer's connection, with its open streams, once the node of its certificate is removed.
    pub fn end_on_removal(&self, connection: Connection) -> Connection {
        let Some(node_id) = connection.origin.node_id else { return connection };
        let removed = self.clone();
        connection.until(Box::pin(async move {
            // It cannot fail, since the sender is held here.
            drop(removed.0.subscribe().wait_for(|ids| ids.contains(&node_id)).await);
            tokio::time::sleep(LAST_ANSWER).await;
        }))
    }
}

impl AppliedState {
    pub(super) fn change_membership(&mut self, next: storage::StoredMembership) {
        let ids = |stored: &storage::StoredMembership| -> Vec<u64> {
            stored
                .membership
                .iter()
                .flat_map(|membership| &membership.nodes)
                .map(|node| node.node_id)
                .collect()
        };
        let members = ids(&next);
        self.removed_nodes.extend(self.position.membership.iter().flat_map(ids));
        self.removed_nodes.retain(|id| !members.contains(id));
        self.removed_nodes.sort_unstable();
        self.position.membership = Some(next);
    }
}
