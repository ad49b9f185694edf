//! The nodes that were removed from the cluster. Their certificates are still valid, so peers refuse them by their ids.
//!
//! Refusing every node that is no member would not do: a member that was down must accept a leader that joined meanwhile.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::net::Connection;
use quorate_proto::storage::v1 as storage;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::recovery::AppliedState;

/// In this time a removed leader hands over, and a node that has relayed its own removal gets the answer.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// Each id with the time from which it is refused. Readable without the lock of the state; clones share it.
#[derive(Debug, Clone, Default)]
pub struct RemovedNodes(watch::Sender<BTreeMap<u64, Instant>>);

impl RemovedNodes {
    pub fn contains(&self, node_id: u64) -> bool {
        self.0.borrow().contains_key(&node_id)
    }

    pub fn count(&self) -> usize {
        self.0.borrow().len()
    }

    pub fn refuses(&self, node_id: u64) -> bool {
        self.0.borrow().get(&node_id).is_some_and(|from| *from <= Instant::now())
    }

    /// The nodes that are new to the list are refused after `grace`.
    pub(super) fn publish(&self, current: &AppliedState, grace: Duration) {
        self.0.send_modify(|known| {
            let from = |id| known.get(id).copied().unwrap_or_else(|| Instant::now() + grace);
            *known = current.removed_nodes.iter().map(|id| (*id, from(id))).collect();
        });
    }

    /// Ends a peer's open connection, with its streams, once the node of its certificate is refused. A later connection
    /// stays, so that each of its calls is told the cause.
    pub fn end_on_removal(&self, connection: Connection) -> Connection {
        let Some(node_id) = connection.origin.node_id.filter(|id| !self.refuses(*id)) else {
            return connection;
        };
        let removed = self.clone();
        connection.until(Box::pin(async move {
            let mut changes = removed.0.subscribe();
            // It cannot fail, since the sender is held here.
            let from = changes.wait_for(|ids| ids.contains_key(&node_id)).await.map(|ids| ids[&node_id]);
            sleep_until(from.unwrap_or_else(|_| Instant::now())).await;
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
