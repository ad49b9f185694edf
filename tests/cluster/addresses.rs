//! Members whose addresses change, and copies of members that must not act as them.

use std::fs;

use quorate::client::v1;

use crate::command_line::Shell;
use crate::forwarder::Forwarder;
use crate::harness::{Cluster, Directory, Node, Settings, eventually};
use crate::history::{History, create_scope, line, reserve, set_quota};
use crate::load;
use crate::load::Load;

fn members(cluster: &Cluster) -> Vec<v1::Member> {
    cluster.nodes.iter().map(Node::member).collect()
}

/// Restarts one node on other ports. Its configuration alone has them, unless it lists no members.
async fn restart_elsewhere(cluster: &mut Cluster, at: usize, lists_members: bool) {
    if cluster.nodes[at].is_up() {
        assert!(cluster.nodes[at].stop("TERM").await.success());
    }
    cluster.nodes[at].change_ports();
    let members = if lists_members { members(cluster) } else { Vec::new() };
    cluster.nodes[at].write_config(&cluster.name, &members, &cluster.settings);
    cluster.start_node(at);
}

/// Waits until every running node has exactly these addresses in its membership.
async fn recorded(cluster: &Cluster, members: &[v1::Member]) {
    for node in cluster.nodes.iter().filter(|node| node.is_up()) {
        eventually("the membership has the addresses", async || {
            let listed = node.client().list_members(v1::ListMembersRequest {}).await.ok()?.members;
            let listed =
                listed.into_iter().map(|member| v1::Member { verifier_key: String::new(), ..member });
            listed.eq(members.iter().cloned()).then_some(())
        })
        .await;
    }
}

/// Waits until both `cluster status` and the log of a node say all of this.
async fn says(cluster: &Cluster, at: usize, words: &[&str]) {
    let shell = Shell::new(cluster);
    eventually(&format!("the status and the log say {words:?}"), async || {
        let texts = [shell.run("cluster status").await.stdout, cluster.nodes[at].log()];
        texts.iter().all(|text| words.iter().all(|word| text.contains(word))).then_some(())
    })
    .await;
}

async fn planted() -> (Cluster, History) {
    let (cluster, history) = (Cluster::of_three().await, History::default());
    load::plant(&history, &cluster.client(0)).await;
    (cluster, history)
}

async fn still_serves(cluster: &Cluster, history: &History) {
    let lines = vec![line("afterwards", load::RESOURCE, 1)];
    for command in [create_scope("afterwards"), set_quota("afterwards", load::RESOURCE, 1), reserve(lines)] {
        history.granted(&cluster.client(0), command).await;
    }
    let end = cluster.converge().await;
    history.check(&cluster.client(0), &end).await;
}

/// The same member on other ports, with a copy of its data as it is now.
fn copy_of(cluster: &Cluster, at: usize, directory: &Directory) -> Node {
    let copy = Node::new(directory.path(), cluster.nodes[at].id);
    let copied = std::process::Command::new("cp")
        .arg("-R")
        .args([&cluster.nodes[at].data_dir, &copy.data_dir])
        .status();
    assert!(copied.expect("run cp").success());
    let mut members = members(cluster);
    members[at] = copy.member();
    copy.write_config(&cluster.name, &members, &cluster.settings);
    copy
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_restarted_on_other_ports_form_again_with_their_data() {
    let (mut cluster, history) = planted().await;
    let before = cluster.converge().await;
    for node in &mut cluster.nodes {
        node.kill();
        node.change_ports();
    }
    let members = members(&cluster);
    for node in &cluster.nodes {
        node.write_config(&cluster.name, &members, &cluster.settings);
    }
    // A majority is enough, and the third finds it later.
    (0..2).for_each(|at| cluster.start_node(at));
    assert_eq!(cluster.converge().await, before);
    cluster.start_node(2);
    recorded(&cluster, &members).await;
    let shell = Shell::new(&cluster);
    let (status, listed) = (shell.answer("cluster status").await, shell.answer("cluster members").await);
    for member in &members {
        assert!(status.contains(&member.client_address), "{status}");
        assert!(listed.contains(&member.peer_address), "{listed}");
    }
    still_serves(&cluster, &history).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_moves_under_load_and_stale_configurations_do_not_move_it_back() {
    let (mut cluster, history) = planted().await;
    let load = Load::start(&cluster, &history, 41);
    let moving = cluster.leader().await;
    restart_elsewhere(&mut cluster, moving, true).await;
    load.progress(30).await;
    let members = members(&cluster);
    recorded(&cluster, &members).await;
    for stale in (0..3).filter(|at| *at != moving) {
        // Without it nothing is decided unless the moved node takes part.
        cluster.nodes[stale].kill();
        load.progress(30).await;
        cluster.start_node(stale);
        cluster.nodes[stale].told().await;
    }
    load.stop().await;
    still_serves(&cluster, &history).await;
    recorded(&cluster, &members).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_members_is_moved_by_the_verb() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let (history, client) = (History::default(), cluster.client(0));
    cluster.nodes.push(cluster.node(2));
    cluster.nodes[1].write_config(&cluster.name, &[], &cluster.settings);
    cluster.start_node(1);
    eventually("it is added", async || client.add_node(cluster.nodes[1].member()).await.ok()).await;
    eventually("it is promoted", async || client.promote_node(2).await.ok()).await;
    cluster.converge().await;

    // Of two voters each is needed, so the verb finds no leader.
    let old = cluster.nodes[1].member().peer_address;
    restart_elsewhere(&mut cluster, 1, false).await;
    says(&cluster, 0, &[&old, "Connection refused"]).await;
    eventually("it says what to do", async || {
        cluster.nodes[1].log().contains("cluster move 2").then_some(())
    })
    .await;

    let shell = Shell::new(&cluster);
    let v1::Member { client_address, peer_address, .. } = cluster.nodes[1].member();
    let taken = cluster.nodes[0].member().peer_address;
    for (words, code, said) in [
        ("2".to_owned(), 2, "--peer-address"),
        ("2 --peer-address nowhere".to_owned(), 2, "host:port"),
        ("2 --client-address 0.0.0.0:7101".to_owned(), 2, "others cannot connect"),
        (format!("2 --peer-address {taken}"), 2, "another node has this address"),
        (format!("2 --peer-address {old}"), 4, "does not answer"),
        (format!("7 --peer-address {peer_address}"), 4, "not a member"),
    ] {
        shell.failure(&format!("cluster move {words}"), code, &[said]).await;
    }
    for _repeated in 0..2 {
        let line = format!("cluster move 2 --client-address {client_address} --peer-address {peer_address}");
        assert!(shell.answer(&line).await.contains(&peer_address));
    }
    recorded(&cluster, &members(&cluster)).await;
    cluster.nodes[1].kill();
    cluster.start_node(1);
    still_serves(&cluster, &history).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_never_acts_beside_the_member_nor_the_original_after_its_successor() {
    let (mut cluster, history) = planted().await;
    let (at, directory) = (cluster.follower().await, Directory::new());
    cluster.nodes[at].kill();
    let mut copy = copy_of(&cluster, at, &directory);
    cluster.start_node(at);
    cluster.converge().await;
    let said = copy.fails().await;
    assert!(said.code == Some(1) && said.stderr.contains("already runs at"), "{said:?}");
    recorded(&cluster, &members(&cluster)).await;

    cluster.nodes[at].kill();
    fs::remove_dir_all(&copy.data_dir).expect("remove the stale copy");
    let successor = copy_of(&cluster, at, &directory);
    let mut original = std::mem::replace(&mut cluster.nodes[at], successor);
    cluster.start_node(at);
    recorded(&cluster, &members(&cluster)).await;
    let said = original.fails().await;
    assert!(said.code == Some(1) && said.stderr.contains("already runs at"), "{said:?}");
    cluster.nodes[at].kill();
    let said = original.fails().await;
    assert!(said.code == Some(1) && said.stderr.contains("has moved to"), "{said:?}");
    // It cannot know that it is not the only directory.
    let advice = format!("start it at {}", cluster.nodes[at].member().peer_address);
    assert!(said.stderr.contains(&advice) && !said.stderr.contains("delete"), "{said:?}");
    cluster.start_node(at);
    still_serves(&cluster, &history).await;
    recorded(&cluster, &members(&cluster)).await;
}

/// Nodes 1 and 3 move and grant 16 of 20 while node 2 is down. Then node 3's old directory is started, and node 2.
async fn a_stale_directory_meets_a_node_that_missed_the_move(is_first_up: bool, knows_addresses: bool) {
    let (mut cluster, history) = (Cluster::of_three().await, History::default());
    for command in [create_scope("acme"), set_quota("acme", "memory_gb", 20)] {
        history.granted(&cluster.client(0), command).await;
    }
    cluster.converge().await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    let directory = Directory::new();
    let successor = copy_of(&cluster, 2, &directory);
    let mut stale = std::mem::replace(&mut cluster.nodes[2], successor);
    cluster.nodes[0].change_ports();
    let members = members(&cluster);
    for at in (0..3).filter(|at| *at != 1 || knows_addresses) {
        cluster.nodes[at].write_config(&cluster.name, &members, &cluster.settings);
    }
    [0, 2].into_iter().for_each(|at| cluster.start_node(at));
    recorded(&cluster, &members).await;
    history.granted(&cluster.client(0), reserve(vec![line("acme", "memory_gb", 16)])).await;
    let granted = cluster.converge().await;

    stale.start();
    stale.told().await;
    if !is_first_up {
        cluster.nodes[0].kill();
    }
    cluster.start_node(1);
    let ended = eventually("one of the two stops", async || {
        assert!(cluster.nodes[2].ended().is_none(), "the member stopped: {}", cluster.nodes[2].log());
        stale.ended()
    })
    .await;
    assert!(ended.code() == Some(1) && stale.log().contains(&members[2].peer_address), "{}", stale.log());
    assert_eq!(cluster.converge().await, granted);
    recorded(&cluster, &members).await;
    still_serves(&cluster, &history).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_directory_stops_when_only_its_successor_knows_of_the_move() {
    a_stale_directory_meets_a_node_that_missed_the_move(false, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_directory_stops_when_a_returning_node_hears_of_the_move() {
    a_stale_directory_meets_a_node_that_missed_the_move(true, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_grpc_server_at_the_old_peer_address_is_not_taken_for_the_member() {
    for nodes in [1, 3] {
        let (mut cluster, history) =
            (Cluster::form(Settings { nodes, ..Settings::default() }).await, History::default());
        cluster.converge().await;
        // All at once, so that each also has to search past the others' old addresses.
        for node in &mut cluster.nodes {
            node.kill();
            node.shift_ports();
        }
        let members = members(&cluster);
        for node in &mut cluster.nodes {
            node.write_config(&cluster.name, &members, &cluster.settings);
            node.start();
        }
        recorded(&cluster, &members).await;
        still_serves(&cluster, &history).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_node_gives_no_quorum_while_its_old_process_could_have_one() {
    let (mut cluster, history) = planted().await;
    cluster.converge().await;
    // For all that node 1 can tell, node 2 and the old node 3 go on behind a partition.
    (1..3).for_each(|at| cluster.nodes[at].kill());
    restart_elsewhere(&mut cluster, 2, true).await;
    says(&cluster, 2, &["waits for more voters", "missing: node 2)"]).await;
    let shell = Shell::new(&cluster);
    shell.failure("quota get acme memory_gb --timeout 2s", 1, &[]).await;

    let v1::Member { client_address, peer_address, .. } = cluster.nodes[2].member();
    let line = format!("cluster move 3 --client-address {client_address} --peer-address {peer_address}");
    shell.failure(&format!("{line} --timeout 2s"), 1, &["missing: node 2)"]).await;
    shell.answer(&format!("{line} --force")).await;
    cluster.start_node(1);
    recorded(&cluster, &members(&cluster)).await;
    still_serves(&cluster, &history).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_is_shown_and_a_repointed_name_is_resolved_anew() {
    let (mut cluster, history) = planted().await;
    let name = Forwarder::to(&cluster.nodes[2].member().peer_address).await;
    // A running node gets a name, and its configuration goes stale.
    Shell::new(&cluster).answer(&format!("cluster move 3 --peer-address {}", name.address)).await;

    // Its address goes to a node of another cluster, which keeps the connections open.
    cluster.nodes[2].kill();
    let directory = Directory::new();
    let mut stranger = Node::new(directory.path(), 3);
    stranger.write_config("other", &[], &cluster.settings);
    stranger.start();
    name.repoint(&stranger.member().peer_address);
    says(&cluster, 0, &[&name.address, "belongs to cluster \"other\""]).await;

    let stale = members(&cluster);
    cluster.nodes[2].change_ports();
    cluster.nodes[2].write_config(&cluster.name, &stale, &cluster.settings);
    cluster.start_node(2);
    name.repoint(&cluster.nodes[2].member().peer_address);
    still_serves(&cluster, &history).await;
    says(&cluster, 2, &[&format!("node 3 stays at {}", name.address)]).await;
}
