//! Membership changes: forming the cluster, and adding, promoting and removing nodes.

use quorate_engine::raft::peers::old_release;
use quorate_ledger::value::version::OLDEST_SERVED;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::wire::{decode_member, encode_member};
use quorate_engine::raft::{Member, NodeId};
use quorate_proto::v1;
use tokio::time::{Instant, timeout_at};

use super::relayed;
use super::status::ClusterStatus;
use crate::context::Context;
use crate::deadline::timed;
use crate::read::event_tree::EventTree;
use crate::{Error, ErrorKind};

/// Changes the members. A follower relays each change to the leader, which runs its `_as_leader` half.
pub(crate) struct MemberChanges {
    context: Arc<Context>,
    status: Arc<ClusterStatus>,
    tree: Arc<EventTree>,
}

impl MemberChanges {
    pub(crate) fn new(context: Arc<Context>, status: Arc<ClusterStatus>, tree: Arc<EventTree>) -> Self {
        Self { context, status, tree }
    }

    /// Forms the cluster from the configured members.
    pub(crate) async fn initialize(&self) -> Result<Vec<v1::Member>, Error> {
        let mut members: BTreeMap<NodeId, Member> = self.context.configured_members.iter().cloned().collect();
        if !members.contains_key(&self.context.id) {
            return Err(Error::refused(
                "the configuration of this node names no members to form a cluster with",
            ));
        }
        self.meet(&mut members).await?;
        self.context
            .raft
            .initialize(members.clone())
            .await
            .map_err(|error| Error::refused(format!("the cluster cannot be formed here: {error}")))?;
        Ok(members.iter().map(|(id, member)| encode_member(*id, member)).collect())
    }

    /// Asks all for their keys. A node whose data was lost must not form a second cluster beside the first.
    async fn meet(&self, members: &mut BTreeMap<NodeId, Member>) -> Result<(), Error> {
        let nodes = join_all(members.iter().map(|(id, member)| self.status.of(*id, member, false))).await;
        for node in nodes {
            let id = node.member.as_ref().map_or(0, |member| member.node_id);
            if node.term > 0 || node.last_log_index > 0 {
                return Err(Error::refused(format!(
                    "the cluster is formed already: node {id} is in term {}",
                    node.term
                )));
            }
            if node.role() == v1::Role::Unreachable {
                let problem = node.problem;
                return Err(Error::refused(format!(
                    "node {id} does not answer ({problem}); start every member before the cluster is formed"
                )));
            }
            if let Some(member) = members.get_mut(&id) {
                member.verifier_key = node.verifier_key;
            }
        }
        Ok(())
    }

    /// Adds a node that does not vote.
    pub(crate) async fn add_node(&self, request: v1::AddNodeRequest, deadline: Instant) -> Result<(), Error> {
        if self.context.raft.is_leader() {
            return self.add_node_as_leader(request, deadline).await;
        }
        let mut client = self.context.leader_client()?;
        relayed(client.add_node(timed(request, deadline)).await)
    }

    pub(crate) async fn add_node_as_leader(
        &self,
        request: v1::AddNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        let member = request.member.ok_or_else(|| Error::new(ErrorKind::Invalid, "member is missing"))?;
        let (id, mut member) = decode_member(member);
        member.verifier_key.clear();
        if id == 0 {
            return Err(Error::new(ErrorKind::Invalid, "member.node_id is 0; node ids begin at 1"));
        }
        if self.context.member(id).is_some() {
            return Err(Error::refused(format!("node {id} is a member already")));
        }
        if self.context.replica.shared_version().removed_nodes.contains(id) {
            return Err(Error::refused(format!(
                "node {id} was removed; give the new node an id that was never used"
            )));
        }
        check_address_form(&member, "member.")?;
        let node = self.status.of(id, &member, false).await;
        if node.role() == v1::Role::Unreachable {
            let problem = node.problem;
            return Err(Error::refused(format!("node {id} does not answer ({problem}); start it first")));
        }
        if node.max_cluster_version < OLDEST_SERVED {
            return Err(Error::refused(old_release(&id.to_string())));
        }
        // One that leads belongs to others, whether it has events or not.
        if node.role() == v1::Role::Leader || !self.tree.shares_events_with(id, &member, deadline).await? {
            return Err(Error::refused(format!(
                "node {id} belongs to another ledger, and would go on with its events; start it with an empty data \
                 directory"
            )));
        }
        // Last, so that `cluster replace` learns of every other obstacle before it frees the address.
        check_addresses(&self.context, id, &member, "member.")?;
        // From now on it is this node alone: one without its data has another key.
        member.verifier_key = node.verifier_key;
        self.changed(self.context.raft.add_learner(id, member, false), deadline).await
    }

    /// Gives a node a vote.
    pub(crate) async fn promote_node(
        &self,
        request: v1::PromoteNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        if self.context.raft.is_leader() {
            return self.promote_node_as_leader(request, deadline).await;
        }
        let mut client = self.context.leader_client()?;
        relayed(client.promote_node(timed(request, deadline)).await)
    }

    pub(crate) async fn promote_node_as_leader(
        &self,
        request: v1::PromoteNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        self.status.check_caught_up(request.node_id).await?;
        let change = ChangeMembers::AddVoterIds(BTreeSet::from([request.node_id]));
        self.changed(self.context.raft.change_membership(change, true), deadline).await
    }

    /// Takes a node out.
    pub(crate) async fn remove_node(
        &self,
        request: v1::RemoveNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        if self.context.raft.is_leader() {
            return self.remove_node_as_leader(request, deadline).await;
        }
        let mut client = self.context.leader_client()?;
        relayed(client.remove_node(timed(request, deadline)).await)
    }

    pub(crate) async fn remove_node_as_leader(
        &self,
        request: v1::RemoveNodeRequest,
        deadline: Instant,
    ) -> Result<(), Error> {
        let id = request.node_id;
        self.context.known(id)?;
        let voters = self.context.voters();
        if voters.len() == 1 && voters.contains(&id) {
            return Err(Error::refused(format!(
                "node {id} is the only voter: without it there is no cluster"
            )));
        }
        let set = BTreeSet::from([id]);
        let change = if voters.contains(&id) {
            self.check_quorum_without(id).await?;
            ChangeMembers::RemoveVoters(set)
        } else {
            ChangeMembers::RemoveNodes(set)
        };
        self.changed(self.context.raft.change_membership(change, false), deadline).await
    }

    /// A removal takes effect when it is appended. Without a quorum of the remaining voters, nothing could undo it.
    async fn check_quorum_without(&self, id: NodeId) -> Result<(), Error> {
        let others = self.status.of_other_voters().await;
        let is_up =
            |voter: &NodeId| *voter == self.context.id || others.iter().any(|(other, _)| other == voter);
        let (up, down): (Vec<_>, Vec<_>) =
            self.context.voters().into_iter().filter(|voter| *voter != id).partition(is_up);
        if up.len() > down.len() {
            return Ok(());
        }
        let down: Vec<_> = down.iter().map(|voter| format!("node {voter}")).collect();
        Err(Error::refused(format!(
            "without node {id} there is no quorum; first start or remove the voters that do not answer: {}",
            down.join(", ")
        )))
    }

    /// Waits until a change of the members is made and shows in the metrics, which are a step behind: whoever
    /// asks next is told of it.
    async fn changed(
        &self,
        change: impl Future<Output = Result<Change, ChangeError>>,
        deadline: Instant,
    ) -> Result<(), Error> {
        let shown = async {
            let made = Some(change.await.map_err(change_error)?.log_id);
            let mut metrics = self.context.raft.metrics();
            while *metrics.borrow_watched().membership_config.log_id() < made {
                metrics.changed().await.map_err(Error::stopping)?;
            }
            Ok(())
        };
        timeout_at(deadline, shown).await.unwrap_or_else(|_| {
            let problem = "the members were not changed in time, and may be yet; see `cluster status`";
            Err(Error::unavailable(problem))
        })
    }
}

/// The new addresses of a node are complete, and nobody else's. `prefix` stands before the fields' names.
pub(super) fn check_addresses(
    context: &Context,
    id: NodeId,
    member: &Member,
    prefix: &str,
) -> Result<(), Error> {
    let taken: BTreeSet<String> = {
        let metrics = context.raft.metrics();
        let metrics = metrics.borrow_watched();
        let others = metrics.membership_config.nodes().filter(|(other, _)| **other != id);
        others.flat_map(|(_, other)| [other.client_address.clone(), other.peer_address.clone()]).collect()
    };
    check_address_form(member, prefix)?;
    check_each_address(member, prefix, quorate_describe::ADDRESS_TAKEN, |address| !taken.contains(address))
}

fn check_address_form(member: &Member, prefix: &str) -> Result<(), Error> {
    check_each_address(member, prefix, "host:port is needed, with a port from 1 to 65535", |address| {
        address
            .rsplit_once(':')
            .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port != 0))
    })
}

fn check_each_address(
    member: &Member,
    prefix: &str,
    problem: &str,
    is_valid: impl Fn(&str) -> bool,
) -> Result<(), Error> {
    let addresses = [("client_address", &member.client_address), ("peer_address", &member.peer_address)];
    addresses.into_iter().find(|(_, address)| !is_valid(address)).map_or(Ok(()), |(field, address)| {
        Err(Error::new(ErrorKind::Invalid, format!("{prefix}{field} is {address:?}; {problem}")))
    })
}

type Change = openraft::raft::ClientWriteResponse<quorate_engine::raft::TypeConfig>;

type ChangeError = openraft::errors::RaftError<
    quorate_engine::raft::TypeConfig,
    openraft::errors::ClientWriteError<quorate_engine::raft::TypeConfig>,
>;

fn change_error(error: ChangeError) -> Error {
    use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
    match error {
        // Transient: a new leader has to commit an entry of its own term first.
        RaftError::APIError(ClientWriteError::ChangeMembershipError(
            ChangeMembershipError::UncommittedLeaderLog(error),
        )) => Error::unavailable(error.to_string()),
        RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => Error::refused(error),
        error @ RaftError::APIError(_) => {
            Error::not_leading(error.forward_to_leader().and_then(|forward| forward.leader_id))
        }
        RaftError::Fatal(error) => Error::stopping(error),
    }
}
