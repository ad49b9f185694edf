//! Which of two data directories is the member.
//!
//! The directory that a move has left behind must not come back, even while its successor is down: it lacks what that
//! has voted for and acknowledged since. A node that missed the move would take it for the member, so committed
//! memberships spread with every greeting and probe, without a leader, and the newer one decides.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::address_book::Incarnation;
use quorate_engine::raft::types::{LogId, StoredMembership};
use quorate_engine::raft::{NodeId, wire};
use quorate_proto::peer::v1 as peer;
use quorate_proto::storage::v1 as storage;
use tonic::Status;

use super::Addresses;
use super::probe::{Found, duplicate, is_key_of};

/// What one process of a member has of the membership, in its own data directory.
pub(super) struct Credentials {
    pub incarnation: Incarnation,
    key: String,
    /// The newest in its log.
    pub membership: Option<LogId>,
    committed: Option<LogId>,
    peer_addresses: Vec<String>,
}

impl Credentials {
    pub(super) fn encode(&self) -> peer::Credentials {
        peer::Credentials {
            incarnation: self.incarnation,
            verifier_key: self.key.clone(),
            membership_log_id: self.membership.map(wire::encode_log_id),
            committed_log_id: self.committed.map(wire::encode_log_id),
            peer_addresses: self.peer_addresses.clone(),
        }
    }
}

impl TryFrom<peer::Credentials> for Credentials {
    type Error = Status;

    fn try_from(message: peer::Credentials) -> Result<Self, Status> {
        Ok(Self {
            incarnation: message.incarnation,
            key: message.verifier_key,
            membership: log_id(message.membership_log_id)?,
            committed: log_id(message.committed_log_id)?,
            peer_addresses: message.peer_addresses,
        })
    }
}

pub(super) fn log_id(message: Option<storage::LogId>) -> Result<Option<LogId>, Status> {
    wire::decode_log_id(message).map_err(|corrupt| Status::invalid_argument(corrupt.to_string()))
}

impl Addresses {
    pub(super) fn credentials(&self) -> Credentials {
        let (committed, membership) = (self.committed_membership(), self.membership());
        let claim = self.state().claim.clone();
        let named = membership.get_node(&self.context.id).cloned().into_iter().chain(claim);
        Credentials {
            incarnation: self.book().incarnation(),
            key: self.key.clone(),
            membership: *membership.log_id(),
            committed: *committed.log_id(),
            peer_addresses: named.map(|member| member.peer_address).chain(self.book().moved_to()).collect(),
        }
    }

    pub(super) fn last_log_id(&self) -> Option<LogId> {
        self.context.raft.data_metrics().borrow_watched().last_log
    }

    /// This node's own membership, unless another node has shown a newer one.
    pub(super) fn or_newer(&self, own: Arc<StoredMembership>) -> Arc<StoredMembership> {
        self.state().newer.clone().filter(|newer| newer.log_id() > own.log_id()).unwrap_or(own)
    }

    pub(super) fn newest_committed(&self) -> Arc<StoredMembership> {
        self.or_newer(self.committed_membership())
    }

    /// Takes in another node's committed membership, and fences the addresses that members have left.
    pub(super) fn take_membership(&self, committed: Option<storage::StoredMembership>) {
        let Ok(committed) = wire::decode_stored_membership(committed) else { return };
        let (me, own) = (self.context.id, self.membership());
        // Another cluster may have the same name, but not this node's key.
        let is_ours = committed.get_node(&me).is_some_and(|it| is_key_of(&self.key, &it.verifier_key));
        let mut state = self.state();
        let known = state.newer.clone().filter(|newer| newer.log_id() > own.log_id()).unwrap_or(own);
        if !is_ours || known.log_id().is_none() || committed.log_id() <= known.log_id() {
            return;
        }
        for (id, member) in committed.nodes().filter(|(id, _)| **id != me) {
            if let Some(before) = known.get_node(id).filter(|it| it.peer_address != member.peer_address) {
                self.book().follow_move(*id, &before.peer_address, &member.peer_address);
            }
        }
        state.newer = Some(Arc::new(committed));
        self.wake.notify_one();
    }

    /// Why a process has to stop, if `membership` records a move of its member that it had no part in.
    pub(super) async fn left_behind(
        &self,
        id: NodeId,
        process: &Credentials,
        membership: &StoredMembership,
    ) -> Option<String> {
        let address = &membership.get_node(&id)?.peer_address;
        if process.membership >= *membership.log_id() || process.peer_addresses.contains(address) {
            return None;
        }
        match self.probe(id, &process.key, address).await {
            Found::Nobody(_) => Some(format!(
                "node {id} has moved to {address}, and this data directory has no record of that; if the node ran \
                 there on a copy, start only that copy; if it ran there on this directory, start it at {address} \
                 again and let it catch up before it moves on; see docs/operations/operations.md"
            )),
            found => found.is_other_than(process.incarnation).then(|| duplicate(id, address)),
        }
    }

    /// Stops this process if another has acted as the member since their data directories parted.
    pub(super) fn yield_to(&self, rival: &Credentials) {
        let own = self.credentials();
        if rival.key != own.key || rival.incarnation == own.incarnation {
            return;
        }
        // An engine that is still starting shows neither.
        let is_behind = |own: Option<LogId>, other| own.is_some() && own < other;
        // An uncommitted membership counts only if no later entry has replaced it here.
        if is_behind(own.membership, rival.committed) || is_behind(self.last_log_id(), rival.membership) {
            self.stop(format!(
                "node {} also runs on a newer data directory, which has superseded this one; do not start this one \
                 again; see docs/operations/operations.md",
                self.context.id
            ));
        }
    }

    /// Leaves Raft at once, as shutting down takes a while.
    pub(super) fn stop(&self, problem: String) {
        self.book().retire();
        self.context.faults.report(problem);
    }
}
