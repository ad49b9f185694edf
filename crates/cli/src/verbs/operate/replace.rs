//! `cluster replace`: swaps a new node in for a member.

use std::time::Duration;

use clap::Args;
use quorate_client::{Client, ClientError, v1};
use quorate_describe::ADDRESS_TAKEN;
use serde_json::json;

use super::health::confirm_quorum;
use crate::call::context::Context;
use crate::call::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(after_help = "\
Write the new node's files with `quorate cluster new-node`, and start it first.
If this is interrupted, run it again: it continues, or names the step that is left.")]
pub struct ReplaceArgs {
    /// The id of the member that goes
    #[arg(value_name = "NODE")]
    old_id: u64,
    /// The id of the new node, never used in this cluster before
    #[arg(long, value_name = "N")]
    node_id: u64,
    /// host:port of the new node for clients [default: that of the member]
    #[arg(long, value_name = "HOST:PORT", requires = "peer_address")]
    client_address: Option<String>,
    /// host:port of the new node for the other nodes [default: that of the member]
    #[arg(long, value_name = "HOST:PORT", requires = "client_address")]
    peer_address: Option<String>,
}

fn find(nodes: &[v1::NodeStatus], id: u64) -> Option<&v1::NodeStatus> {
    nodes.iter().find(|node| node.member.as_ref().is_some_and(|member| member.node_id == id))
}

/// As a node that has a quorum sees them.
async fn statuses(client: &Client) -> Result<Vec<v1::NodeStatus>, Failure> {
    confirm_quorum(client).await?;
    Ok(client.status(false, false).await?.nodes)
}

impl ReplaceArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (client, Self { old_id, node_id, .. }) = (&context.client, &self);
        let nodes = statuses(client).await?;
        let new = find(&nodes, *node_id);
        // A mistaken id must neither add a voter nor remove one, so only a learner shows an interrupted run.
        let Some(old) = find(&nodes, *old_id) else {
            let is_learner = new.is_some_and(|new| !new.voter);
            let advice = is_learner
                .then(|| format!("; to give node {node_id} a vote, run: quorate cluster promote {node_id}"));
            return Err(Failure::Usage(format!(
                "node {old_id} is not a member{}",
                advice.unwrap_or_default()
            )));
        };
        if old_id == node_id {
            return Err(Failure::Usage(
                "the new node needs an id that this cluster has never used".to_owned(),
            ));
        }
        if new.is_some_and(|new| new.voter) {
            return Err(Failure::Usage(format!(
                "node {node_id} is a voter already; to remove node {old_id}, run: quorate cluster remove {old_id}"
            )));
        }
        let (old_member, mut is_removed) = (old.member.clone().unwrap_or_default(), false);
        if new.is_none() {
            let new = self.new_member(&old_member);
            let mut others =
                nodes.iter().filter_map(|node| node.member.as_ref()).filter(|it| it.node_id != *old_id);
            if let Some(other) = others.find(|other| shares_address(other, &new)) {
                return Err(Failure::Usage(format!(
                    "node {} has one of the new node's addresses",
                    other.node_id
                )));
            }
            // No two members share an address. Otherwise the old one stays until the new one has caught up.
            if shares_address(&old_member, &new) {
                self.check_stopped(old)?;
                check_only_address_is_taken(client, &new).await?;
                client.remove_node(*old_id).await?;
                is_removed = true;
                context.output.note(&format!(
                    "removed node {old_id}; if a later step fails, run: {}",
                    join_commands(&new)
                ));
            }
            client.add_node(new).await?;
        }
        let applied = nodes.iter().map(|node| node.applied_index).max().unwrap_or(0);
        self.catch_up(client, applied).await?;
        client.promote_node(*node_id).await?;
        if !is_removed {
            client.remove_node(*old_id).await?;
        }
        Ok(context.output.line(&if context.output.is_json() {
            json!({"removed": old_id, "added": node_id}).to_string()
        } else {
            format!("replaced: node {old_id} by node {node_id}\n\
                 If node {old_id} still runs, stop it. If the address has changed, update the endpoints of clients and contexts.")
        })?)
    }

    fn new_member(&self, old: &v1::Member) -> v1::Member {
        v1::Member {
            node_id: self.node_id,
            client_address: self.client_address.as_ref().unwrap_or(&old.client_address).clone(),
            peer_address: self.peer_address.as_ref().unwrap_or(&old.peer_address).clone(),
            ..Default::default()
        }
    }

    fn check_stopped(&self, old: &v1::NodeStatus) -> Result<(), Failure> {
        if old.role() == v1::Role::Unreachable {
            return Ok(());
        }
        Err(Failure::Usage(format!(
            "node {} still runs at that address; stop it and start node {} there, or give the new node's addresses",
            self.old_id, self.node_id
        )))
    }

    /// Waits for as long as the new node answers, since a large snapshot takes long.
    async fn catch_up(&self, client: &Client, index: u64) -> Result<(), Failure> {
        loop {
            // The node that is asked may learn of the new member a moment after the leader.
            match find(&statuses(client).await?, self.node_id) {
                Some(new) if new.role() == v1::Role::Unreachable => {
                    let problem = format!(
                        "node {} does not answer ({}); repeat this once it runs",
                        self.node_id, new.problem
                    );
                    return Err(Failure::File(problem));
                }
                Some(new) if new.applied_index >= index => return Ok(()),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
}

/// A removal cannot be undone, so the new node must be ready before it. The leader checks the shared address last.
async fn check_only_address_is_taken(client: &Client, new: &v1::Member) -> Result<(), ClientError> {
    match client.add_node(new.clone()).await {
        Err(ClientError::Rejected { status, .. }) if status.message().contains(ADDRESS_TAKEN) => Ok(()),
        answer => answer.map(drop),
    }
}

fn shares_address(old: &v1::Member, new: &v1::Member) -> bool {
    old.client_address == new.client_address || old.peer_address == new.peer_address
}

pub(super) fn command(old_id: u64, new: &v1::Member) -> String {
    let v1::Member { node_id, client_address, peer_address, .. } = new;
    format!(
        "quorate cluster replace {old_id} --node-id {node_id} --client-address {client_address} --peer-address {peer_address}"
    )
}

/// The commands that make a running node a voter.
pub(super) fn join_commands(new: &v1::Member) -> String {
    let v1::Member { node_id, client_address, peer_address, .. } = new;
    format!(
        "quorate cluster add --node-id {node_id} --client-address {client_address} --peer-address {peer_address} && \
         quorate cluster promote {node_id}"
    )
}
