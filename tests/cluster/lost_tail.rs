//! One damaged disk while a third node lags: the damaged node and the lagging one are a quorum, and must not grant again
//! what was acknowledged.

use std::assert_matches;
use std::path::{Path, PathBuf};

use quorate::client::{ClientError, new_request_id, v1};
use rustix::fs::{CWD, FileType, Mode};

use crate::command_line::Shell;
use crate::harness::{Cluster, Directory, Node, Settings, eventually};
use crate::history::{History, create_scope, line, set_quota};
use crate::wal;
use crate::wal::{Harm, Image};

const REMEDIES: [&str; 4] =
    ["damaged", "this node must be replaced", "quorate recover", "quorate backup restore"];

fn sixteen() -> v1::ReserveRequest {
    v1::ReserveRequest { lines: vec![line("acme", "instances", 16)], ..Default::default() }
}

/// Three nodes that are down. Of a limit of 20, 16 were granted while one was down already.
struct Scene {
    cluster: Cluster,
    leader: usize,
    follower: usize,
    lagging: usize,
    hold_id: u64,
}

impl Scene {
    async fn new() -> Self {
        let mut cluster = Cluster::of_three().await;
        let history = History::default();
        history.granted(&cluster.client(0), create_scope("acme")).await;
        history.granted(&cluster.client(0), set_quota("acme", "instances", 20)).await;
        // Restarted, a node has its identity in a table: without its WAL it does not look new.
        for at in 0..3 {
            cluster.nodes[at].kill();
            cluster.start_node(at);
        }
        cluster.converge().await;
        let lagging = cluster.follower().await;
        cluster.nodes[lagging].kill();
        let (leader, follower) = (cluster.leader().await, cluster.follower().await);
        let hold_id =
            cluster.client(leader).reserve(new_request_id(), sixteen()).await.expect("room").hold_id;
        cluster.nodes[leader].kill();
        cluster.nodes[follower].kill();
        Self { cluster, leader, follower, lagging, hold_id }
    }

    /// Starts a node beside the lagging one. Returns why it refuses, or None when the two have lost nothing.
    async fn refusal(&mut self, at: usize, case: &str) -> Option<String> {
        let before = self.cluster.nodes[at].log().len();
        self.cluster.start_node(at);
        let node = &mut self.cluster.nodes[at];
        let ended = eventually(case, async || match node.ended() {
            Some(status) => Some(Some(status)),
            // One that refuses never logs this.
            None => node.log()[before..].contains("server: started").then_some(None),
        });
        if let Some(status) = ended.await {
            let said = node.log()[before..].to_owned();
            assert_eq!(status.code(), Some(1), "{case}: {said}");
            assert!(REMEDIES.iter().all(|words| said.contains(words)), "{case}: {said}");
            return Some(said);
        }
        self.cluster.leader().await;
        let client = self.cluster.client(at);
        let again = client.reserve(new_request_id(), sixteen()).await;
        assert_matches!(again, Err(ClientError::Rejected { rejection: Some(_), .. }), "{case}");
        client.get_hold(self.hold_id).await.expect("it was acknowledged");
        self.cluster.converge().await;
        self.cluster.nodes[at].kill();
        None
    }
}

/// What loses an acknowledged write, or the knowledge of it, with words of the refusal.
fn losses(data: &Path) -> Vec<(PathBuf, Harm, &'static str)> {
    const SHORT: &str = "may have acknowledged are missing";
    let (log, manifest) =
        (wal::newest(&data.join("log"), ".log"), wal::newest(&data.join("log"), "MANIFEST"));
    let state = wal::newest(&data.join("state"), "MANIFEST");
    let last = |path: &Path| *wal::records(path).last().expect("a record");
    let of_log = [
        Harm::Flip(last(&log) + wal::LENGTH + 1, 0x10),
        Harm::Flip(last(&log) + wal::LENGTH, 1),
        Harm::Flip(last(&log) + wal::TYPE, 4),
        Harm::Flip(last(&log) + wal::TYPE, 2),
        Harm::Flip(last(&log) + wal::HEADER + 20, 1),
        Harm::Flip(wal::LENGTH + 1, 0x40),
        Harm::Truncate(last(&log)),
        Harm::Truncate(last(&log) + 10),
        Harm::Truncate(0),
        Harm::Zero(last(&log)),
        Harm::Remove,
    ];
    let others = [
        (manifest.clone(), Harm::Truncate(last(&manifest)), "open the log"),
        (manifest.clone(), Harm::Flip(last(&manifest) + wal::TYPE, 4), "corrupt record"),
        (state.clone(), Harm::Flip(last(&state) + wal::TYPE, 4), "open the state"),
        (data.join("HIGH_WATER"), Harm::Remove, "HIGH_WATER, is missing"),
    ];
    of_log.into_iter().map(|harm| (log.clone(), harm, SHORT)).chain(others).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_what_it_acknowledged_forms_no_quorum_with_one_that_lags() {
    let mut scene = Scene::new().await;
    let (leader, follower, lagging) = (scene.leader, scene.follower, scene.lagging);
    let data = scene.cluster.nodes[follower].data_dir.clone();
    let image = Image::of(&data);
    scene.cluster.start_node(lagging);
    for (path, harm, words) in losses(&data) {
        let case = format!("{harm:?} of {}", path.display());
        harm.inflict(&path);
        let said = scene.refusal(follower, &case).await.unwrap_or_else(|| panic!("{case}: it starts"));
        assert!(said.contains(words), "{case}: {said}");
        image.restore();
    }

    // A write that was torn before it was acknowledged, with a header that is whole and a checksum that is wrong.
    Harm::Append(vec![1, 2, 3, 4, 2, 0, 1, 9, 9]).inflict(&wal::newest(&data.join("log"), ".log"));
    assert_eq!(scene.refusal(follower, "a torn write").await, None);

    assert_eq!(scene.refusal(leader, "the old leader").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_survivor_is_recovered_up_to_the_damage_once_the_loss_is_accepted() {
    let Scene { mut cluster, follower, .. } = Scene::new().await;
    let (shell, node) = (Shell::new(&cluster), &mut cluster.nodes[follower]);
    Harm::Truncate(0).inflict(&wal::newest(&node.data_dir.join("log"), ".log"));
    let recover = format!("recover --config {}", node.config.display());
    shell.failure(&recover, 2, &["its own log is damaged", "--yes"]).await;
    assert_eq!(node.fails().await.code, Some(1), "to look at the loss is not to accept it");
    assert_eq!(shell.run(&format!("{recover} --yes")).await.code, Some(0));
    node.start();
    shell.answer("quota get acme instances").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_state_went_back_behind_its_log_says_what_is_missing() {
    let raft = "snapshot_after_entries = 10\nkeep_entries = 1";
    let mut cluster = Cluster::form(Settings { nodes: 1, raft, ..Settings::default() }).await;
    assert!(cluster.nodes[0].stop("TERM").await.success());
    let early = Image::of(&cluster.nodes[0].data_dir.join("state"));
    cluster.start_node(0);
    let (history, client) = (History::default(), cluster.client(0));
    let mut scopes = 0..;
    eventually("the log is purged", async || {
        history.granted(&client, create_scope(&format!("scope{}", scopes.next()?))).await;
        cluster.nodes[0].status(false).await.filter(|status| status.purged_index > 20)
    })
    .await;
    assert!(cluster.nodes[0].stop("TERM").await.success());
    early.restore();
    let said = cluster.nodes[0].fails().await.stderr;
    assert!(said.contains("are missing from its state and purged from its log"), "{said}");
    assert!(REMEDIES.iter().all(|words| said.contains(words)), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_hangs_while_it_opens_its_data_ends_at_a_signal() {
    for signal in ["TERM", "INT"] {
        let directory = Directory::new();
        let mut node = Node::new(directory.path(), 1);
        node.write_config("test", &[node.member()], &Settings::default());
        // Reading a pipe without a writer takes for ever.
        std::fs::create_dir_all(&node.data_dir).expect("a folder");
        rustix::fs::mknodat(CWD, node.data_dir.join("FORMAT"), FileType::Fifo, Mode::RWXU, 0)
            .expect("a pipe");
        node.start();
        eventually("it opens its data", async || node.data_dir.join("LOCK").exists().then_some(())).await;
        assert_eq!(node.stop(signal).await.code(), Some(0), "{}", node.log());
    }
}
