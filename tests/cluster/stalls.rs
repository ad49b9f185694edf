//! Disks that hang: the node at fault goes out of service and says why, and no other does.

use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};
use std::fs;
use std::process::Command;

use quorate::client::v1::{NodeStatus, Role};
use serde_json::json;

use crate::command_line::Shell;
use crate::disks::plant;
use crate::harness::{Cluster, Directory, Node, Settings, eventually};
use crate::history::History;
use crate::http::client::Http;
use crate::load::{self, Load};
use crate::security::api::Api;
use crate::security::{HTTP, sample};

/// Nodes with `hang_syncs.c`. The library's directory must outlive them.
async fn start(nodes: u64) -> (Directory, Cluster) {
    let directory = Directory::new();
    let (library, source) = (directory.path().join("hang.so"), "tests/cluster/hang_syncs.c");
    let flags = ["-shared", "-fPIC", "-Wall", "-Wextra", "-Werror", source, "-o"];
    assert!(Command::new("cc").args(flags).arg(&library).status().expect("a C compiler").success());
    let mut cluster = Cluster::start(Settings { nodes, sections: HTTP, ..Settings::default() }).await;
    for node in &mut cluster.nodes {
        node.stop("TERM").await;
        let switch = node.config.with_extension("hang");
        node.under = vec![
            "env".into(),
            format!("LD_PRELOAD={}", library.display()),
            format!("HANG_SYNCS={}", switch.display()),
        ];
        node.start();
        node.told().await;
    }
    (directory, cluster)
}

/// The syncs of the paths that contain `part`.
fn hang(node: &Node, part: &str) {
    fs::write(node.config.with_extension("hang"), part).expect("written");
}

fn resume(node: &Node) {
    fs::remove_file(node.config.with_extension("hang")).expect("removed");
}

async fn reports(node: &Node, problem: &str) -> NodeStatus {
    eventually(problem, async || {
        node.status(false).await.filter(|it| it.stalled && it.problem.contains(problem))
    })
    .await
}

async fn is_ready(node: &Node, expected: bool) {
    let http = Http::of(node);
    let matches = async || ((http.send("GET", "/ready", "").await.status == 200) == expected).then_some(());
    eventually("the readiness follows", matches).await;
}

/// Checks that the node is named on every door, and that another one leads.
async fn is_replaced(cluster: &Cluster, at: usize, symptom: &str) {
    let node = &cluster.nodes[at];
    assert!(reports(node, "out of service").await.problem.contains(symptom));
    is_ready(node, false).await;
    assert_eq!(sample(Http::of(node).send("GET", "/metrics", "").await.text(), "quorate_stalled"), 1);
    let other = &cluster.nodes[(at + 1) % 3];
    eventually("another node leads", async || {
        other.status(false).await.filter(|it| ![0, node.id].contains(&it.leader_id))
    })
    .await;
    is_ready(other, true).await;
    let status = Shell::new(cluster).run("cluster status").await.stdout;
    assert_eq!(status.matches("stalled").count(), 1, "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_hangs_hands_over_and_returns_with_its_disk() {
    let (_library, cluster) = start(3).await;
    let (cluster, history) = (cluster.formed().await, History::default());
    load::plant(&history, &cluster.client(0)).await;
    let (load, leader) = (Load::start(&cluster, &history, 5), cluster.leader().await);
    hang(&cluster.nodes[leader], "/");
    is_replaced(&cluster, leader, "its disk has completed no sync").await;
    load.progress(20).await;
    resume(&cluster.nodes[leader]);
    is_ready(&cluster.nodes[leader], true).await;
    load.stop().await;
    history.check(&cluster.client(0), &cluster.converge().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_apply_hangs_hands_over() {
    let (_library, cluster) = start(3).await;
    let cluster = cluster.formed_at(OLDEST_SERVED).await;
    let leader = cluster.leader().await;
    // An upgrade syncs this file while it is applied, under the lock of the state.
    hang(&cluster.nodes[leader], "FORMAT");
    let client = cluster.nodes[(leader + 1) % 3].client();
    let replaced = async {
        is_replaced(&cluster, leader, "applied no committed log entry").await;
        plant(&cluster.client(leader)).await;
        resume(&cluster.nodes[leader]);
    };
    let (_, ()) = tokio::join!(client.upgrade_cluster(NEWEST), replaced);
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_node_whose_apply_hangs_answers_a_known_scraper() {
    let (_library, cluster) = start(1).await;
    let cluster = cluster.formed_at(OLDEST_SERVED).await;
    let (node, open) = (&cluster.nodes[0], Api::of(&cluster.nodes[0]));
    let admin = open.with(open.ok("InitAuth", json!({})).await["token"].as_str().expect("a token"));
    let unknown = admin.key("late", "viewer", "/").await;
    admin.scrape().await;
    hang(node, "FORMAT");
    let observed = async {
        let is_logged = async || node.log().contains("is stalled").then_some(());
        eventually("the stall is logged", is_logged).await;
        assert_eq!(sample(&admin.scrape().await, "quorate_stalled"), 1);
        assert!(unknown.call("Status", json!({})).await.body.to_string().contains("is stalled"));
        resume(node);
    };
    tokio::join!(admin.call("UpgradeCluster", json!({"version": NEWEST})), observed);
}

#[tokio::test(flavor = "multi_thread")]
async fn when_all_disks_hang_each_says_so_and_none_gives_up() {
    let (_library, cluster) = start(3).await;
    let cluster = cluster.formed().await;
    let (leader, history) = (&cluster.nodes[cluster.leader().await], History::default());
    load::plant(&history, &cluster.client(0)).await;
    cluster.converge().await;
    cluster.nodes.iter().for_each(|node| hang(node, "/"));
    let load = Load::start(&cluster, &history, 6);
    for node in &cluster.nodes {
        let late = async || {
            let problem = reports(node, "no sync for ").await.problem;
            let seconds = problem.split_once("no sync for ")?.1.split(' ').next()?.parse::<u64>().ok()?;
            (seconds >= 7).then_some(problem)
        };
        assert!(!eventually("the stall is well overdue", late).await.contains("out of service"));
    }
    assert_eq!(leader.told().await.role(), Role::Leader);
    cluster.nodes.iter().for_each(resume);
    load.progress(20).await;
    load.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_waits_for_the_syncs_of_a_snapshot_or_a_backup() {
    let (_library, cluster) = start(1).await;
    let cluster = cluster.formed().await;
    let (node, shell) = (&cluster.nodes[0], Shell::new(&cluster));
    for (number, part) in ["/state/", "/snapshots/"].into_iter().enumerate() {
        shell.answer(&format!("scope create before{number}")).await;
        hang(node, part);
        shell.failure("cluster snapshot --timeout 1s", 1, &["not done in time"]).await;
        shell.answer(&format!("scope create during{number}")).await;
        shell.answer(&format!("backup create -o {}", crate::backup::file(&shell, "backup"))).await;
        resume(node);
        shell.answer("cluster snapshot").await;
    }
}
