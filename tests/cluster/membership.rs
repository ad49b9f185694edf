//! Who belongs to the cluster, and who leads it.

use std::collections::BTreeMap;

use openraft::storage::{RaftLogReader as _, RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::{EntryPayload, Membership};
use quorate::client::v1::OperationKind::{AddNode, PromoteNode, RemoveNode};
use quorate::client::v1::event::Body;
use quorate::client::{Client, ClientError};
use quorate_engine::raft::Log;
use quorate_engine::raft::types::{Entry, LogId, Vote};
use quorate_engine::raft::wire::decode_member;
use quorate_store::Store as _;
use quorate_store::rocks::RocksStore;
use tonic::Code;

use crate::harness::{Cluster, Node, Settings, eventually};
use crate::history::{History, create_scope};
use crate::load;
use crate::load::Load;

const PROGRESS: usize = 100;

/// What the cluster said to a change that it must refuse.
fn refusal<T: std::fmt::Debug>(result: Result<T, ClientError>) -> String {
    match result {
        Err(ClientError::Rejected { status, .. }) if status.code() == Code::FailedPrecondition => {
            status.message().to_owned()
        }
        other => panic!("not refused: {other:?}"),
    }
}

async fn wait_for_vote(client: &Client, id: u64, votes: bool) {
    eventually("the members change", async || {
        let status = client.status(false, false).await.ok()?;
        let voters = status.nodes.iter().filter(|node| node.voter);
        let found = voters.filter_map(|node| node.member.as_ref()).any(|member| member.node_id == id);
        (found == votes).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fourth_node_is_added_promoted_made_leader_and_removed_under_load() {
    let mut cluster = Cluster::of_three().await;
    let history = History::default();
    let client = cluster.client(0);
    load::plant(&history, &client).await;
    let load = Load::start(&cluster, &history, 31);

    let mut fourth = cluster.node(4);
    fourth.write_config(&cluster.name, &[], &cluster.settings);
    fourth.start();
    let member = fourth.member();
    cluster.nodes.push(fourth);
    cluster.nodes[3].told().await;

    let unknown = refusal(client.promote_node(4).await);
    assert!(unknown.contains("node 4 is not a member"), "{unknown}");
    client.add_node(member.clone()).await.expect("add");
    let again = refusal(client.add_node(member.clone()).await);
    assert!(again.contains("node 4 is a member already"), "{again}");
    let learner = refusal(client.transfer_leadership(4).await);
    assert!(learner.contains("node 4 has no vote"), "{learner}");
    load.progress(PROGRESS).await;
    eventually("the fourth node is promoted", async || client.promote_node(4).await.ok()).await;
    wait_for_vote(&client, 4, true).await;
    load.progress(PROGRESS).await;

    client.transfer_leadership(4).await.expect("transfer");
    assert_eq!(cluster.leader().await, 3);
    load.progress(PROGRESS).await;

    // The leader itself goes: another one takes over.
    client.remove_node(4).await.expect("remove");
    let mut removed = cluster.nodes.pop().expect("four nodes");
    wait_for_vote(&client, 4, false).await;
    cluster.leader().await;
    load.progress(PROGRESS).await;
    removed.kill();
    load.progress(PROGRESS).await;
    load.stop().await;
    let end = cluster.converge().await;
    let events = history.check(&client, &end).await;
    let audited = events.iter().filter_map(|event| match &event.body {
        Some(Body::OperationRecorded(operation)) => Some((operation.kind(), operation.node_id)),
        _ => None,
    });
    let mut audited: Vec<_> = audited.collect();
    // An attempt with an unknown outcome is recorded too.
    audited.dedup();
    assert_eq!(audited, [(AddNode, 4), (PromoteNode, 4), (RemoveNode, 4)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_goes_round_under_load() {
    let cluster = Cluster::of_three().await;
    let history = History::default();
    let client = cluster.client(0);
    load::plant(&history, &client).await;
    let load = Load::start(&cluster, &history, 32);
    for to in [1, 2, 3, 1, 1] {
        client.transfer_leadership(to).await.expect("transfer");
        load.progress(PROGRESS).await;
    }
    load.stop().await;
    let end = cluster.converge().await;
    history.check(&client, &end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_told_to_stop_hands_over_first() {
    let mut cluster = Cluster::of_three().await;
    let history = History::default();
    load::plant(&history, &cluster.client(0)).await;
    let load = Load::start(&cluster, &history, 32);
    for _ in 0..2 {
        load.progress(PROGRESS).await;
        let leader = cluster.leader().await;
        assert!(cluster.nodes[leader].stop("TERM").await.success());
        let said = cluster.nodes[leader].log();
        assert!(said.contains("another node leads: this one stops"), "{said}");
        load.progress(PROGRESS).await;
        cluster.start_node(leader);
        cluster.leader().await;
    }
    load.stop().await;
    let end = cluster.converge().await;
    history.check(&cluster.client(0), &end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_the_quorum_needs_is_not_removed() {
    let mut cluster = Cluster::of_three().await;
    let client = cluster.client(0);
    eventually("node 1 leads", async || client.transfer_leadership(1).await.ok()).await;
    cluster.nodes[2].kill();
    for live in [1, 2] {
        let message = refusal(client.remove_node(live).await);
        assert!(message.contains("no quorum") && message.contains("node 3"), "{message}");
    }
    eventually("the dead node is removed", async || client.remove_node(3).await.ok()).await;
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_does_not_answer_gets_no_vote() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let client = cluster.client(0);
    let mut nobody = cluster.node(2);
    let message = refusal(client.add_node(nobody.member()).await);
    assert!(message.contains("node 2 does not answer"), "{message}");
    nobody.write_config(&cluster.name, &[], &cluster.settings);
    nobody.start();
    eventually("the node is added", async || client.add_node(nobody.member()).await.ok()).await;
    nobody.kill();
    // With its vote nothing could ever be decided again, not even to take it back.
    let message = refusal(client.promote_node(2).await);
    assert!(message.contains("node 2 does not answer"), "{message}");
    let history = History::default();
    load::plant(&history, &client).await;
    client.remove_node(2).await.expect("remove");
    let alone = async || client.status(false, false).await.ok().filter(|status| status.nodes.len() == 1);
    eventually("it is alone", alone).await;
    history.granted(&client, create_scope("late")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_the_events_of_another_ledger_is_not_added() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let client = cluster.client(0);
    let mut other = cluster.node(2);
    other.write_config(&cluster.name, &[other.member()], &cluster.settings);
    other.start();
    eventually("it forms a cluster of its own", async || other.client().initialize().await.ok()).await;
    for (client, scopes) in [(&client, ["here", "too"]), (&other.client(), ["there", "too"])] {
        for scope in scopes {
            History::default().granted(client, create_scope(scope)).await;
        }
        // It is made of the event tree, which is written by then.
        client.checkpoint().await.expect("a checkpoint");
    }
    let message = refusal(client.add_node(other.member()).await);
    assert!(message.contains("node 2 belongs to another ledger"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_formed_once() {
    let cluster = Cluster::of_three().await;
    for node in &cluster.nodes {
        let message = refusal(node.client().initialize().await);
        assert!(message.contains("formed already"), "{message}");
    }
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_not_formed_while_a_member_is_down() {
    let mut cluster = Cluster::start(Settings::default()).await;
    cluster.nodes[2].kill();
    let client = cluster.nodes[0].client();
    let message = refusal(client.initialize().await);
    assert!(
        message.contains("node 3 does not answer") && message.contains("start every member"),
        "{message}"
    );
    let status = cluster.nodes[0].told().await;
    assert_eq!((status.term, status.last_log_index), (0, 0), "nothing was begun");
    cluster.start_node(2);
    cluster.nodes[2].told().await;
    cluster.nodes[0].form().await;
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_change_of_members_whose_leader_dies_in_the_middle_can_be_finished() {
    let mut cluster = Cluster::of_three().await;
    let history = History::default();
    let client = cluster.client(0);
    load::plant(&history, &client).await;
    let load = Load::start(&cluster, &history, 34);
    let mut fourth = cluster.node(4);
    fourth.write_config(&cluster.name, &[], &cluster.settings);
    fourth.start();
    let member = fourth.member();
    cluster.nodes.push(fourth);
    cluster.nodes[3].told().await;
    client.add_node(member).await.expect("add");
    for votes in [true, false] {
        let leader = cluster.leader_of(3).await;
        let change = tokio::spawn({
            let client = cluster.nodes[leader].client();
            async move { if votes { client.promote_node(4).await } else { client.remove_node(4).await } }
        });
        // Whatever of the change has happened by then.
        load.progress(1).await;
        cluster.nodes[leader].kill();
        drop(change.await.expect("no panic"));
        cluster.start_node(leader);
        cluster.leader_of(3).await;
        finish(&cluster, votes).await;
        load.progress(PROGRESS).await;
    }
    cluster.nodes[3].kill();
    load.progress(PROGRESS).await;
    load.stop().await;
    let end = cluster.converge().await;
    history.check(&client, &end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joint_consensus_that_an_older_release_abandoned_is_left() {
    let mut cluster = Cluster::of_three().await;
    let client = cluster.client(0);
    eventually("node 1 leads", async || client.transfer_leadership(1).await.ok()).await;
    let members = client.status(false, false).await.unwrap().nodes.into_iter();
    let members: BTreeMap<_, _> = members.map(|node| decode_member(node.member.unwrap())).collect();
    cluster.converge().await;
    cluster.nodes.iter_mut().rev().for_each(Node::kill);
    {
        // The first step of removing node 3, by the leader of the next term.
        let mut log =
            Log::open(RocksStore::new(cluster.nodes[0].data_dir.clone()).open().unwrap().log).unwrap();
        let vote = Vote::new(log.read_vote().await.unwrap().unwrap().leader_id.term + 1, 1);
        let log_id = LogId::new(vote.leader_id, log.last_index().unwrap() + 1);
        let joint = Membership::new(vec![[1, 2, 3].into(), [1, 2].into()], members).unwrap();
        log.save_vote(&vote).await.unwrap();
        log.blocking_append([Entry { log_id, payload: EntryPayload::Membership(joint) }]).await.unwrap();
    }
    (0..2).for_each(|node| cluster.start_node(node));
    eventually("the third node is gone", async || {
        let nodes = client.status(false, false).await.ok()?.nodes;
        (nodes.len() == 2).then_some(())
    })
    .await;
    cluster.converge().await;
}

/// Repeats a change until it is done, which the one who began it can no longer tell.
async fn finish(cluster: &Cluster, votes: bool) {
    let client = cluster.client(0);
    eventually("the change is finished", async || {
        let change = if votes { client.promote_node(4).await } else { client.remove_node(4).await };
        match change {
            Ok(_) => Some(()),
            Err(error) if error.to_string().contains("is not a member") && !votes => Some(()),
            Err(error) => {
                eprintln!("not yet: {error}");
                None
            }
        }
    })
    .await;
    wait_for_vote(&client, 4, votes).await;
}
