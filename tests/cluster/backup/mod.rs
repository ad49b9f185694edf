//! Backups, restores and recoveries, by the verbs of an operator.

mod archive;
mod create;
mod full_volume;
mod large;
mod lineage;
mod other_ledger;
mod recover;
mod restore;
mod roll_forward;
mod runbook;
mod schedule;
mod thin;

use std::path::Path;

use crate::command_line::Shell;
use crate::harness::{Cluster, Node, Settings, eventually};

fn alone() -> Settings {
    Settings { nodes: 1, ..Settings::default() }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

pub fn file(shell: &Shell, name: &str) -> String {
    text(&shell.directory.path().join(name)).to_owned()
}

/// The paths of the files in a folder and below it, in order.
pub fn files_in(folder: impl AsRef<Path>) -> Vec<String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<_> = entries
        .flat_map(|path| if path.is_dir() { files_in(path) } else { vec![text(&path).to_owned()] })
        .collect();
    files.sort();
    files
}

/// Three events with the one that formed the cluster.
async fn furnish(shell: &Shell) {
    shell.answer("scope create acme").await;
    shell.answer("quota set acme memory_gb 20").await;
}

async fn reserve(shell: &Shell, amount: u32) -> u64 {
    let granted = shell.json(&format!("reserve acme:memory_gb={amount}")).await;
    granted["hold_id"].as_u64().unwrap_or_else(|| panic!("no hold in {granted}"))
}

async fn held(shell: &Shell) -> String {
    let quota = shell.json("quota get acme memory_gb").await;
    quota["quota"]["counters"]["held"]
        .as_str()
        .unwrap_or_else(|| panic!("nothing is held in {quota}"))
        .to_owned()
}

/// Replaces the nodes by as many configured ones as there are ids, on other addresses. Returns the old ones as they are.
pub fn renew(cluster: &mut Cluster, ids: &[u64]) -> Vec<Node> {
    let nodes: Vec<_> = ids.iter().map(|id| cluster.node(*id)).collect();
    let members: Vec<_> = nodes.iter().map(Node::member).collect();
    nodes.iter().for_each(|node| node.write_config(&cluster.name, &members, &cluster.settings));
    std::mem::replace(&mut cluster.nodes, nodes)
}

/// Restores and starts all nodes, and returns when the epoch has begun and their keys are recorded.
pub async fn restore_all(cluster: &mut Cluster, shell: &Shell, words: &str) -> Shell {
    for node in &mut cluster.nodes {
        shell.json(&format!("backup restore {words} --config {}", text(&node.config))).await;
        node.start();
    }
    settled(cluster).await
}

async fn settled(cluster: &Cluster) -> Shell {
    for node in cluster.nodes.iter().filter(|node| node.is_up()) {
        eventually("the epoch begins, and the member's key is recorded", async || {
            let status = node.status(false).await?;
            (status.epoch > 0 && status.member?.verifier_key == status.verifier_key).then_some(())
        })
        .await;
        assert!(!node.log().contains("other data") && !node.log().contains("has moved"), "{}", node.log());
    }
    Shell::new(cluster)
}

/// Reserves on a single node, and stops it with that entry in its log and not in its state, as a panic in `apply`
/// would. Returns an index from which the log has no other command.
async fn stop_with_an_unapplied_reservation(cluster: &mut Cluster, amount: u32) -> u64 {
    let shell = Shell::new(cluster);
    let (state, copy) = (cluster.nodes[0].data_dir.join("state"), file(&shell, "state"));
    let copy_folder = |from: &str, to: &str| {
        assert!(std::process::Command::new("cp").args(["-R", from, to]).status().expect("cp").success());
    };
    cluster.nodes[0].stop("TERM").await;
    copy_folder(text(&state), &copy);
    cluster.start_node(0);
    cluster.leader().await;
    let index = cluster.nodes[0].told().await.last_log_index + 1;
    reserve(&shell, amount).await;
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(&state).expect("removed");
    copy_folder(&copy, text(&state));
    index
}

/// Exports all events, and has each decided again.
pub async fn audit(shell: &Shell) {
    let export = file(shell, "audit.jsonl");
    shell.answer(&format!("events export -o {export}")).await;
    assert!(shell.json(&format!("verify {export}")).await["state_digest"].is_string());
}
