//! Clients that learn the members.

use std::assert_matches;
use std::time::Duration;

use quorate::client::v1::MoveNodeRequest;
use quorate::client::{Client, ClientError, ClientOptions};

use crate::forwarder::Forwarder;
use crate::harness::{Cluster, Directory, Node, Settings, eventually};

fn hasty(address: &str) -> Client {
    let options = ClientOptions { timeout: Duration::from_millis(500), ..ClientOptions::default() };
    Client::new(&[address.to_owned()], options).expect("a client")
}

async fn advertise(cluster: &Cluster, node_id: u64, at: &Forwarder) {
    let request = MoveNodeRequest { node_id, client_address: at.address.clone(), ..Default::default() };
    cluster.client(0).without_discovery().move_node(request).await.expect("the move");
}

/// Waits until the client is answered by the node at one of these addresses.
async fn reaches(client: &Client, addresses: &[String]) {
    eventually(&format!("the client reaches one of {addresses:?}"), async || {
        client.list_resources(0, "").await.ok()?;
        addresses.iter().any(|address| address == client.endpoint()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_follows_the_members_and_returns_to_its_endpoint_unless_discovery_is_off() {
    let mut cluster = Cluster::of_three().await;
    let balancer = Forwarder::to(&cluster.nodes[0].client_address()).await;
    let (client, confined) = (hasty(&balancer.address), hasty(&balancer.address).without_discovery());
    for client in [&client, &confined] {
        reaches(client, std::slice::from_ref(&balancer.address)).await;
    }
    // Node 2 moves behind a forwarder, which shows when the client has checked the new address.
    let moved = Forwarder::to(&cluster.nodes[1].client_address()).await;
    advertise(&cluster, 2, &moved).await;
    eventually("the client checks the new address", async || (moved.closed() > 0).then_some(())).await;
    cluster.nodes[0].kill();
    reaches(&client, &[moved.address.clone(), cluster.nodes[2].client_address()]).await;
    cluster.nodes[2].kill();
    eventually("the last node is found", async || client.list_members(Default::default()).await.ok()).await;
    assert_eq!(client.endpoint(), moved.address);
    cluster.start_node(2);
    cluster.leader().await;
    assert_matches!(confined.list_resources(0, "").await, Err(ClientError::Unavailable { .. }));
    assert!(client.take_snapshot().await.is_err(), "what is meant for one node goes to no other");

    balancer.repoint(&cluster.nodes[1].client_address());
    reaches(&client, std::slice::from_ref(&balancer.address)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_advertised_address_that_leads_to_another_cluster_is_not_used() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    // From where the client is, the member's address is that of another ledger with the same name and node id.
    let directory = Directory::new();
    let mut other = Node::new(directory.path(), 1);
    other.write_config(&cluster.name, &[other.member()], &cluster.settings);
    other.start();
    other.form().await;
    let advertised = Forwarder::to(&other.client_address()).await;
    advertise(&cluster, 1, &advertised).await;

    let client = hasty(&cluster.nodes[0].client_address());
    reaches(&client, &[cluster.nodes[0].client_address()]).await;
    eventually("the address is checked twice", async || (advertised.closed() >= 2).then_some(())).await;
    cluster.nodes[0].kill();
    assert_matches!(client.list_resources(0, "").await, Err(ClientError::Unavailable { .. }));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_leaves_a_node_that_answers_in_vain_when_its_name_is_repointed() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let mut outsider = cluster.node(2);
    outsider.write_config(&cluster.name, &[], &cluster.settings);
    outsider.start();
    outsider.told().await;
    let name = Forwarder::to(&outsider.client_address()).await;
    let client = hasty(&name.address).without_discovery();
    client.status(false, true).await.expect("it is connected");
    name.repoint(&cluster.nodes[0].client_address());
    reaches(&client, std::slice::from_ref(&name.address)).await;
}
