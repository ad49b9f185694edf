//! Nodes that are killed while they take in a snapshot: at each stage of it, as their files show it.

use std::fs;
use std::path::{Path, PathBuf};

use tokio::task::yield_now;
use tokio::time::Instant;

use crate::behind::{PROGRESS, SMALL_LOG, leave_behind};
use crate::harness::{Cluster, Node, PATIENCE, Settings, eventually};
use crate::history::History;
use crate::load;
use crate::load::Load;

/// The last stage is over within milliseconds: so many snapshots are taken in until one is caught at it.
const TRIES: usize = 200;

/// Names the generation of the state that is live.
const POINTER: &str = "POINTER";

/// How far a snapshot has come that a node takes in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Some of its bytes are there.
    Arriving,
    /// It is a generation of the state, and the one before it is live.
    Complete,
    /// It is live, and the one before it is still there.
    Live,
}

/// What is in the folder in which a node has its state.
#[derive(Debug)]
struct Found {
    folder: PathBuf,
    /// The number of the live generation.
    live: u64,
    /// Whatever is there besides it and the pointer.
    others: Vec<String>,
}

fn generation(name: &str) -> Option<u64> {
    name.strip_prefix("generation-")?.parse().ok()
}

/// Whether a file in a folder has any, if the folder is still there.
fn has_bytes(folder: &Path) -> bool {
    let is_filled = |file: fs::DirEntry| file.metadata().is_ok_and(|metadata| metadata.len() > 0);
    fs::read_dir(folder).is_ok_and(|files| files.flatten().any(is_filled))
}

impl Found {
    fn of(node: &Node) -> Self {
        let folder = node.data_dir.join("state");
        let entries = fs::read_dir(&folder).expect("the state of a node");
        let mut others: Vec<String> = entries
            .map(|entry| entry.expect("an entry").file_name().into_string().expect("a name in UTF-8"))
            .collect();
        let pointer = fs::read_to_string(folder.join(POINTER)).expect("a pointer");
        let live = generation(pointer.trim_end()).expect("it names a generation");
        others.retain(|name| name != POINTER && generation(name) != Some(live));
        Self { folder, live, others }
    }

    fn stage(&self) -> Option<Stage> {
        match self.others.iter().filter_map(|name| generation(name)).max() {
            Some(other) if other > self.live => Some(Stage::Complete),
            Some(_) => Some(Stage::Live),
            None => {
                let mut incoming = self.others.iter().filter(|name| name.starts_with("incoming-"));
                incoming.any(|name| has_bytes(&self.folder.join(name))).then_some(Stage::Arriving)
            }
        }
    }
}

/// Starts a node and kills it as soon as its files show this stage. False when they do not show it once the
/// node is dead, or never did: it was over too soon.
async fn is_killed_at(stage: Stage, node: &mut Node) -> bool {
    let before = Found::of(node);
    if !before.others.is_empty() {
        // It was killed with another snapshot on its way, whose files would be taken for those of the next.
        return false;
    }
    node.start();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let found = Found::of(node);
        if found.stage() == Some(stage) {
            break;
        }
        if found.live > before.live && found.others.is_empty() {
            return false;
        }
        assert!(Instant::now() < deadline, "no snapshot came within {PATIENCE:?}: {found:?}");
        // Without the pause there is elsewhere: that would be longer than a stage.
        yield_now().await;
    }
    node.kill();
    Found::of(node).stage() == Some(stage)
}

/// Has some node killed at this stage; returns its position.
async fn kill_one_at(stage: Stage, cluster: &mut Cluster, load: &Load) -> usize {
    for _ in 0..TRIES {
        let away = leave_behind(cluster, load, Node::kill).await;
        if is_killed_at(stage, &mut cluster.nodes[away]).await {
            return away;
        }
        if !cluster.nodes[away].is_up() {
            cluster.start_node(away);
        }
    }
    panic!("of {TRIES} snapshots none was caught while it was {stage:?}");
}

async fn comes_back_when_killed_at(stage: Stage, seed: u64) {
    let settings = Settings { raft: SMALL_LOG, ..Settings::default() };
    let mut cluster = Cluster::form(settings).await;
    let history = History::default();
    load::plant(&history, &cluster.client(0)).await;
    let load = Load::start(&cluster, &history, seed);
    let killed = kill_one_at(stage, &mut cluster, &load).await;
    cluster.start_node(killed);
    load.progress(PROGRESS).await;
    load.stop().await;
    let end = cluster.converge().await;
    history.check(&cluster.nodes[killed].client(), &end).await;
    for node in &cluster.nodes {
        // What is replaced goes with its last reader.
        eventually("nothing is left but the live state", async || {
            Found::of(node).others.is_empty().then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_while_a_snapshot_arrives_comes_back() {
    comes_back_when_killed_at(Stage::Arriving, 61).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_before_a_complete_snapshot_is_live_comes_back() {
    comes_back_when_killed_at(Stage::Complete, 62).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_killed_before_the_state_is_removed_that_a_snapshot_replaced_comes_back() {
    comes_back_when_killed_at(Stage::Live, 63).await;
}
