//! `cluster replace`: swaps a new node in for a member. Each step is skipped if it is done, so it can be repeated.

use std::time::Duration;

use clap::Args;
use quorate_client::{Client, v1};
use serde_json::json;

use super::health::confirm_quorum;
use crate::call::context::Context;
use crate::call::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
#[command(after_help = "\
Write the new node's files with `quorate cluster new-node`, and start it first.
If this is interrupted, run it again with both addresses.")]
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
        if old_id == node_id {
            return Err(Failure::Usage(
                "the new node needs an id that this cluster has never used".to_owned(),
            ));
        }
        let nodes = statuses(client).await?;
        let mut old = find(&nodes, *old_id);
        match find(&nodes, *node_id) {
            None => {
                let new = self.new_member(old)?;
                // No two members share an address. Otherwise the old one stays until the new one has caught up.
                if let Some(holder) =
                    old.take_if(|old| old.member.as_ref().is_some_and(|old| shares_address(old, &new)))
                {
                    self.check_stopped(holder)?;
                    client.remove_node(*old_id).await?;
                    context.output.note(&format!(
                        "removed node {old_id}; if the next step fails, continue with: {}",
                        command(*old_id, &new)
                    ));
                }
                client.add_node(new).await?;
            }
            // After an interruption there is one node too many. Otherwise this is a mistaken id.
            Some(new) if new.voter && old.is_some() && nodes.len() % 2 == 1 => {
                return Err(Failure::Usage(format!(
                    "node {node_id} is a voter already; to shrink the cluster, run: quorate cluster remove {old_id}"
                )));
            }
            Some(_) => {}
        }
        let applied = nodes.iter().map(|node| node.applied_index).max().unwrap_or(0);
        if !self.catch_up(client, applied).await?.voter {
            client.promote_node(*node_id).await?;
        }
        if old.is_some() {
            client.remove_node(*old_id).await?;
        }
        Ok(context.output.line(&if context.output.is_json() {
            json!({"removed": old_id, "added": node_id}).to_string()
        } else {
            format!("replaced: node {node_id} has a vote, and node {old_id} is no member; stop node {old_id} if it still runs")
        })?)
    }

    fn new_member(&self, old: Option<&v1::NodeStatus>) -> Result<v1::Member, Failure> {
        let given = self.client_address.clone().zip(self.peer_address.clone());
        let inherited =
            old.and_then(|old| old.member.clone()).map(|old| (old.client_address, old.peer_address));
        let (client_address, peer_address) = given.or(inherited).ok_or_else(|| {
            let problem = "is no member; if it was removed already, give --client-address and --peer-address";
            Failure::Usage(format!("node {} {problem}", self.old_id))
        })?;
        Ok(v1::Member { node_id: self.node_id, client_address, peer_address, ..Default::default() })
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
    async fn catch_up(&self, client: &Client, index: u64) -> Result<v1::NodeStatus, Failure> {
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
                Some(new) if new.applied_index >= index => return Ok(new.clone()),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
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
