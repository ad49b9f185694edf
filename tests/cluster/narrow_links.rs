//! Transfers that take longer than any keepalive or attempt: they move bytes, so they complete.

use std::time::Duration;

use quorate::client::v1::batch_command::Command;
use quorate::client::{Client, ClientOptions, new_request_id, v1};
use sha2::{Digest as _, Sha256};

use crate::disks::plant;
use crate::forwarder::Forwarder;
use crate::harness::{Cluster, PATIENCE, Settings, eventually};
use crate::history::line;

const COMMANDS: u64 = 500;

/// Some 550 kB, which compress to about half.
fn batch() -> v1::BatchRequest {
    let label = |(tag, number): (u64, u64)| {
        let digest = Sha256::digest(format!("{tag} {number}"));
        (format!("k{number}"), digest[..31].iter().map(|byte| format!("{byte:02x}")).collect())
    };
    let reserve = |tag| {
        let (lines, labels) =
            (vec![line("acme", "instances", 1)], (0..16).map(|number| label((tag, number))).collect());
        let request = v1::ReserveRequest { lines, labels, ..Default::default() };
        v1::BatchCommand { tag, command: Some(Command::Reserve(request)) }
    };
    v1::BatchRequest { commands: (0..COMMANDS).map(reserve).collect(), ..Default::default() }
}

async fn is_granted_once(address: &str) {
    let options = ClientOptions { timeout: PATIENCE, try_timeout: PATIENCE, ..Default::default() };
    let client = Client::new(&[address.to_owned()], options).expect("a client").without_discovery();
    let results = client.batch(new_request_id(), batch()).await.expect("it is decided").results;
    let is_new = |result: &&v1::BatchResult| result.code == 0 && !result.replayed;
    assert_eq!(results.iter().filter(is_new).count() as u64, COMMANDS);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_behind_a_narrow_link_catches_up_and_commits() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let (client, address) = (cluster.client(0), cluster.nodes[0].client_address());
    plant(&client).await;
    is_granted_once(&address).await;

    let mut second = cluster.node(2);
    second.write_config(&cluster.name, &[], &cluster.settings);
    second.start();
    second.told().await;
    let link = Forwarder::narrow(&second.member().peer_address, 60_000).await;
    client
        .add_node(v1::Member { peer_address: link.address.clone(), ..second.member() })
        .await
        .expect("added");
    cluster.nodes.push(second);
    cluster.converge().await;
    eventually("it has a vote", async || client.promote_node(2).await.ok()).await;

    // The entry now needs the link, for longer than one attempt of the leader or of a forwarding follower.
    let before = cluster.nodes[0].told().await;
    is_granted_once(&cluster.nodes[1].client_address()).await;
    let after = cluster.nodes[0].told().await;
    assert!(
        after.term > before.term || after.last_log_index <= before.last_log_index + 2,
        "{before:?} {after:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_over_a_narrow_link_completes() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    plant(&cluster.client(0)).await;
    is_granted_once(&Forwarder::narrow(&cluster.nodes[0].client_address(), 150_000).await.address).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_backup_over_a_narrow_link_outlasts_the_keepalive_of_its_node() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    plant(&cluster.client(0)).await;
    is_granted_once(&cluster.nodes[0].client_address()).await;
    let link = Forwarder::narrow(&cluster.nodes[0].client_address(), 25_000).await;
    let options = ClientOptions { timeout: Duration::from_secs(300), ..Default::default() };
    let client =
        Client::new(std::slice::from_ref(&link.address), options).expect("a client").without_discovery();
    let (mut backup, mut bytes) = (client.create_backup(false).await.expect("it begins"), 0);
    while let Some(chunk) = backup.next().await.expect("it is not cut") {
        bytes += chunk.len();
    }
    assert!(bytes > 15 * 25_000, "{bytes} bytes are too few to tell");
}
