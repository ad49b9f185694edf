//! `cluster health`: the state of the cluster as an exit code.

use quorate_client::{Client, ClientError, v1};
use serde_json::json;

use super::cluster::problems;
use super::settings;
use crate::call::context::Context;
use crate::call::failure::{DIFFERS, ERROR, Failure};

/// A linearizable read, which any principal with a grant may make. It also turns the client to a node that serves.
pub(super) async fn confirm_quorum(client: &Client) -> Result<(), ClientError> {
    client.list_resources(1, "").await.map(drop)
}

pub(super) async fn run(context: &mut Context<'_>) -> Result<(), Failure> {
    let outage = match confirm_quorum(&context.client).await {
        Ok(()) => None,
        Err(error @ ClientError::Unavailable { .. }) => Some(error.to_string()),
        Err(error) => return Err(error.into()),
    };
    let nodes = match context.client.status(false, false).await {
        Ok(status) => status.nodes,
        Err(_) if outage.is_some() => Vec::new(),
        Err(error) => return Err(error.into()),
    };
    let mut found = Vec::new();
    for node in &nodes {
        let (id, problem) = (node.member.as_ref().map_or(0, |member| member.node_id), problems(node, &nodes));
        if !problem.is_empty() {
            found.push(format!("node {id}: {problem}"));
        }
    }
    let bounds = settings::newest(&nodes).into_iter().flat_map(|node| &node.bounds);
    found.extend(bounds.map(|bound| bound.warning.clone()).filter(|warning| !warning.is_empty()));
    let voters = nodes.iter().filter(|node| node.voter).count();
    if nodes.len() > 1 && (1..3).contains(&voters) {
        found.push(
            "the cluster has fewer than 3 voters, so it stops if one fails; add or promote a node".to_owned(),
        );
    }
    let answering = nodes.iter().filter(|node| node.role() != v1::Role::Unreachable).count();
    let (health, code, summary) = match outage {
        Some(cause) => ("unavailable", ERROR, cause),
        None => {
            let (health, code) = if found.is_empty() { ("healthy", 0) } else { ("degraded", DIFFERS) };
            let summary = match nodes.len() {
                1 => "the cluster's only node answers; nothing is replicated".to_owned(),
                all => format!("the cluster has a quorum, and {answering} of {all} nodes answer"),
            };
            (health, code, summary)
        }
    };
    if context.output.is_json() {
        context.output.line(&json!({"health": health, "summary": summary, "problems": found}).to_string())?;
    } else {
        context.output.line(&[vec![format!("{health}: {summary}")], found].concat().join("\n"))?;
    }
    if code == 0 { Ok(()) } else { Err(Failure::Answered(code)) }
}
