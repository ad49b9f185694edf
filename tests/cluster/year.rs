//! A year of light traffic, shortened. Each day is a burst of calls, and after each month the nodes are killed and start
//! with their clocks 30 days later.

use quorate::client::v1::batch_command::Command;
use quorate::client::{Client, new_request_id, v1};
use quorate_ledger::RequestId;
use uuid::Uuid;

use crate::backup::files_in;
use crate::clocks::fudged;
use crate::harness::{Cluster, Node, Settings, eventually};
use crate::history::{History, create_scope, line, set_quota};

const CALLS_PER_DAY: u64 = 40;

/// A day has a flush, three days have a snapshot, and small files are merged every 1.2 s.
const SHORTENED: &str = "checkpoint_interval_ms = 10\nflush_after_events = 40\nsnapshot_after_entries = 6\nkeep_entries = 3\nkeyframe_after_events = 1000";

/// Each space of the state may have so many tables in level 0, and a short run of small ones below it.
const MOST_TABLES: usize = 120;

fn tables(node: &Node) -> usize {
    files_in(node.data_dir.join("state")).iter().filter(|name| name.ends_with(".sst")).count()
}

async fn submit(client: &Client, commands: impl Iterator<Item = Command>) -> Vec<v1::BatchResult> {
    let commands =
        commands.zip(0..).map(|(command, tag)| v1::BatchCommand { tag, command: Some(command) }).collect();
    let now = client.get_time(v1::GetTimeRequest {}).await.expect("the cluster's time").request_time_ms;
    let id = Uuid::from_bytes(RequestId::made_at(now, new_request_id().as_u128()).to_bytes());
    client.batch(id, v1::BatchRequest { commands, ..Default::default() }).await.expect("an answer").results
}

async fn live(client: &Client, days: u32) {
    for _ in 0..days {
        let reserve = || {
            Command::Reserve(v1::ReserveRequest {
                lines: vec![line("acme", "instances", 1)],
                ..Default::default()
            })
        };
        let granted = submit(client, (0..CALLS_PER_DAY / 2).map(|_| reserve())).await;
        let releases = granted.into_iter().map(|result| match result.result {
            Some(v1::batch_result::Result::Reserve(hold)) => {
                Command::Release(v1::ReleaseRequest { hold_id: hold.hold_id, ..Default::default() })
            }
            other => panic!("{other:?}"),
        });
        submit(client, releases).await;
    }
}

async fn with_quota(settings: Settings) -> Cluster {
    let cluster = Cluster::form(settings).await;
    for command in [create_scope("acme"), set_quota("acme", "instances", 1_000)] {
        History::default().granted(&cluster.client(0), command).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn light_traffic_makes_no_files_as_time_passes() {
    let cluster =
        with_quota(Settings { nodes: 1, raft: "checkpoint_interval_ms = 1", ..Settings::default() }).await;
    let before = tables(&cluster.nodes[0]);
    live(&cluster.client(0), 100).await;
    assert_eq!(tables(&cluster.nodes[0]), before);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn after_a_year_files_memory_and_replay_follow_the_retained_data() {
    const TWO_MONTHS: &str = "[events]\nmax_age_ms = 5184000000\n";
    // Without retention, only merging keeps the files of the events few.
    for sections in ["", TWO_MONTHS] {
        let mut cluster = with_quota(Settings { raft: SHORTENED, sections, ..Settings::default() }).await;
        let mut memory_kb = Vec::new();
        for month in 1..=12 {
            live(&cluster.client(0), 30).await;
            cluster.converge().await;
            for node in &cluster.nodes {
                let status = node.told().await;
                let replay = status.applied_index - status.snapshot_index;
                assert!(replay < 30, "in month {month}, a restart may replay {replay} entries");
            }
            cluster.nodes.iter_mut().for_each(Node::kill);
            for node in &mut cluster.nodes {
                node.under = fudged(&format!("+{} days", 30 * month)).map(str::to_owned).into();
                node.start();
            }
            cluster.converge().await;
            memory_kb.push(cluster.nodes[0].process().allocated_kb());
        }
        assert!(memory_kb[11] < memory_kb[2] * 3 / 2, "{memory_kb:?}");
        for node in &cluster.nodes {
            eventually("the small files are merged", async || (tables(node) <= MOST_TABLES).then_some(()))
                .await;
        }
        let has_first_event = async || cluster.client(0).list_events(1, 1).await.is_ok();
        eventually("retention is as configured", async || {
            (has_first_event().await == sections.is_empty()).then_some(())
        })
        .await;
    }
}
