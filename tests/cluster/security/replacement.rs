//! Replacing a node of a secured cluster, and the health of the cluster meanwhile.

use quorate::client::{Client, ClientError, ClientOptions};

use super::provisioned::Provisioned;
use super::*;
use crate::harness::Node;

async fn health_becomes(site: &Provisioned, code: i32, words: &str) {
    eventually(words, async || {
        let finished = site.run(&[], "cluster health --timeout 2s").await;
        (finished.code == Some(code) && finished.stdout.contains(words)).then_some(())
    })
    .await;
}

/// Writes the files of `node` from those of node 3, and starts it.
async fn start_new(site: &Provisioned, mut node: Node, flags: &str) -> Node {
    let (like, out) = (site.file("node3/quorate.toml"), site.file(&format!("node{}", node.id)));
    let files = format!("--like {} --ca {} -o {}", like.display(), site.file("").display(), out.display());
    site.answer(&format!("cluster new-node --node-id {} {files}{flags}", node.id)).await;
    (node.config, node.data_dir) = (out.join("quorate.toml"), out.join("data"));
    // The ports that follow a free one may be taken.
    super::provisioned::edit(&node.config, |text| {
        let mut file: toml::Table = text.parse().unwrap();
        file["peer"]["listen"] = node.member().peer_address.into();
        file["http"]["listen"] = "127.0.0.1:0".into();
        file.to_string()
    });
    node.start();
    eventually("the node starts", async || node.log().find("started")).await;
    node
}

async fn members(site: &Provisioned) -> Vec<(u64, bool)> {
    let status = site.client(0, &site.credentials(&site.token)).status(false, false).await.unwrap();
    status.nodes.iter().map(|node| (node.member.as_ref().unwrap().node_id, node.voter)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_commands_replace_a_lost_node_on_its_address_while_clients_are_served() {
    let mut site = Provisioned::write(3).await;
    site.start().await;
    site.init().await;
    health_becomes(&site, 0, "healthy").await;
    site.failure("cluster replace 3 --node-id 4", "still runs").await;
    site.failure("cluster replace 3 --node-id 2", "voter already").await;
    site.failure("cluster replace 9 --node-id 4", "not a member").await;

    let mut lost = site.cluster.nodes.pop().unwrap();
    lost.kill();
    health_becomes(&site, 5, "node 3").await;
    site.failure("cluster replace 3 --node-id 4", "start it first").await;
    let same_client = format!("cluster replace 3 --node-id 4 --client-address {}", lost.client_address());
    site.failure(&format!("{same_client} --peer-address localhost"), "host:port is needed").await;
    let taken = site.cluster.nodes[0].member().peer_address;
    site.failure(&format!("{same_client} --peer-address {taken}"), "node 1 has one of").await;
    assert_eq!(members(&site).await, [(1, true), (2, true), (3, true)]);
    let new = start_new(&site, lost.successor(4), "").await;
    // Even the first token, whose hash it has: that may have been revoked.
    let options = ClientOptions { timeout: std::time::Duration::from_secs(2), ..ClientOptions::default() };
    let alone =
        Client::with_credentials(&[new.client_address()], options, &site.credentials(&site.token)).unwrap();
    let refused = alone.status(false, true).await;
    assert!(matches!(refused, Err(ClientError::Unavailable { .. })), "{refused:?}");
    let endpoints = format!("{},{}", new.client_address(), site.cluster.nodes[0].client_address());
    site.answer(&format!("scope create acme --endpoints {endpoints}")).await;

    site.answer(&format!("cluster replace 3 --node-id 4 --endpoints {endpoints}")).await;
    site.failure("cluster replace 33 --node-id 5 --client-address a:1 --peer-address a:2", "not a member")
        .await;
    site.failure("cluster add --node-id 3 --client-address a:1 --peer-address a:2", "was removed").await;
    health_becomes(&site, 0, "3 of 3").await;
    assert_eq!(members(&site).await, [(1, true), (2, true), (4, true)]);

    site.answer("cluster settings --hold-limit 1").await;
    site.answer("quota set acme vcpus 1").await;
    site.answer("auth key create tenant --role consumer --scope acme").await;
    site.answer("reserve acme:vcpus=1 --key job").await;
    health_becomes(&site, 5, "acme has 1 of 1 holds").await;
    site.answer("release --hold-key job").await;
    site.answer("cluster remove 4").await;
    health_becomes(&site, 5, "fewer than 3 voters").await;

    site.cluster.nodes.iter_mut().for_each(Node::kill);
    health_becomes(&site, 1, "unavailable").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_node_that_still_runs_is_refused_by_its_peers() {
    let mut site = Provisioned::write(3).await;
    site.start().await;
    site.init().await;
    let new = site.cluster.node(4);
    let (client, peer) = (new.client_address(), new.member().peer_address);
    let _new = start_new(&site, new, &format!(" --host {client}")).await;
    site.answer("cluster transfer 1").await;
    // It now has open connections to the others.
    let old = site.client(2, &site.credentials(&site.token));
    old.status(false, false).await.unwrap();
    site.answer(&format!("cluster replace 3 --node-id 4 --client-address {client} --peer-address {peer}"))
        .await;

    for has_restarted in [false, true] {
        if has_restarted {
            site.cluster.nodes[0].kill();
            site.cluster.start_node(0);
        }
        eventually("node 1 refuses the removed node", async || {
            let nodes = old.status(false, false).await.ok()?.nodes;
            nodes[0].problem.contains("node 3 was removed").then_some(())
        })
        .await;
    }
    health_becomes(&site, 0, "3 of 3").await;

    // A leader knows of its own removal, and so sends clients on to the members.
    site.answer("cluster transfer 1").await;
    site.answer("cluster remove 1").await;
    let alone = format!("cluster status --timeout 1s --endpoints {}", site.cluster.nodes[0].client_address());
    site.failure(&alone, "node 1 was removed").await;
}
