//! Member discovery: a background task that keeps the client's list of fallback nodes current.
//!
//! An advertised address may be unreachable from here, as behind a load balancer, or lead to another cluster, as
//! `127.0.0.1:7101` does beside a port-forward. So it is used only after the node there has shown the member's key.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::v1;
use quorate_proto::v1::cluster_client::ClusterClient;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::bearer::{Bearer, authorized};
use super::nodes::Nodes;
use super::{Client, Inner};

/// Between two refreshes, unless a node fails meanwhile…
const PERIOD: Duration = Duration::from_secs(3);
/// … and at least.
const SHORTEST_PERIOD: Duration = Duration::from_millis(200);

const ANSWER: Duration = Duration::from_secs(1);

/// An address that keeps failing is tried after 1, 2, 4… refreshes, and then after each so many.
const LONGEST_BACKOFF: u64 = 16;

impl Client {
    /// The same client, confined to the endpoints that it was given.
    ///
    /// By default a client from [`Client::new`] learns the cluster's members in the background, and falls back on
    /// them when the given endpoints fail. Call this before the first request, and it contacts no other address.
    #[must_use]
    pub fn without_discovery(&self) -> Self {
        Self { discovers: false, ..self.clone() }
    }

    /// The number of the node to ask. The first call starts discovery, which needs a runtime.
    pub(super) fn node_to_ask(&self) -> usize {
        let nodes = &self.inner.nodes;
        if !self.discovers {
            return nodes.current_given();
        }
        self.inner
            .discovery
            .call_once(|| drop(tokio::spawn(run(Arc::downgrade(&self.inner), self.bearer.clone()))));
        nodes.current()
    }
}

/// Until the client and its clones are dropped.
async fn run(client: Weak<Inner>, bearer: Option<Bearer>) {
    let mut refreshes = BTreeMap::new();
    while let Some(inner) = client.upgrade() {
        if let Some(listed) = ask(&inner.nodes, bearer.as_ref()).await {
            adopt(&inner.nodes, bearer.as_ref(), &listed, &mut refreshes).await;
        }
        let failed = inner.nodes.failures();
        drop(inner);
        sleep(SHORTEST_PERIOD).await;
        // Either is the time for the next refresh.
        let _ = timeout(PERIOD, failed.notified()).await;
    }
}

async fn list(channel: Channel, bearer: Option<&Bearer>) -> Option<v1::ListMembersResponse> {
    let asked = async {
        ClusterClient::new(channel).list_members(authorized(v1::ListMembersRequest {}, bearer)).await
    };
    Some(timeout(ANSWER, asked).await.ok()?.ok()?.into_inner())
}

/// The members according to the first node that knows a leader, or else the first that answers.
async fn ask(nodes: &Nodes, bearer: Option<&Bearer>) -> Option<v1::ListMembersResponse> {
    let mut leaderless = None;
    for (number, key) in nodes.in_order() {
        let Some(listed) = list(nodes.channel(number), bearer).await else { continue };
        if key.is_some_and(|key| key != listed.verifier_key) {
            nodes.forget(number);
        } else if listed.leader_id != 0
            && listed.members.iter().any(|it| it.verifier_key == listed.verifier_key)
        {
            nodes.prefer_if_given(number);
            return Some(listed);
        } else {
            leaderless.get_or_insert(v1::ListMembersResponse { leader_id: 0, ..listed });
        }
    }
    leaderless
}

/// `refreshes` counts for how many an address has been listed without being verified.
async fn adopt(
    nodes: &Nodes,
    bearer: Option<&Bearer>,
    listed: &v1::ListMembersResponse,
    refreshes: &mut BTreeMap<String, u64>,
) {
    let is_listed = |address: &str| listed.members.iter().any(|member| member.client_address == address);
    // A node without a leader may have been removed long ago.
    if listed.leader_id != 0 {
        nodes.retain(is_listed);
    }
    refreshes.retain(|address, _| is_listed(address) && !nodes.knows(address));
    let mut due = Vec::new();
    for member in listed.members.iter().filter(|member| !nodes.knows(&member.client_address)) {
        let count = refreshes.entry(member.client_address.clone()).or_default();
        *count += 1;
        if count.is_power_of_two() || count.is_multiple_of(LONGEST_BACKOFF) {
            due.push(member);
        }
    }
    // On a connection of its own that ends at once: a fallback that is never needed costs the node nothing.
    let verify = due.into_iter().map(async |member| {
        let answer = list(nodes.channel_to(&member.client_address)?, bearer).await?;
        (answer.verifier_key == member.verifier_key)
            .then(|| nodes.learn(&member.client_address, answer.verifier_key))
    });
    join_all(verify).await;
}
