//! `--realistic`, judged by the events that the nodes recorded.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};

use quorate::client::v1::Event;
use quorate::client::v1::event::Body;
use quorate::client::{Client, ClientOptions};
use serde_json::Value;

use super::{Directory, PATIENCE, Running, done, ended, measured, small_tree};

#[derive(Debug, PartialEq, Eq)]
struct Reservation {
    job: String,
    amount: u64,
}

/// Runs a benchmark, restarts its nodes from the data that they kept, and lists their events.
pub(super) async fn events(words: &str) -> (Value, Vec<Event>) {
    let directory = Directory::new();
    let words = format!("{words} --keep --duration 10m {} --output json", small_tree(words));
    let output = directory.command(&words).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", ended(&words, &output));
    let report: Value = serde_json::from_slice(&output.stdout).expect("one JSON object");
    assert!(report["problem"].is_null() && report["outcomes"]["denied"] == 0, "{report}");

    let cluster = fs::read_dir(&directory.0).expect("the directory").flatten().next().expect("kept data");
    let start = |folder: fs::DirEntry| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["start", "--config"]).arg(folder.path().join("node.toml")).env_clear();
        Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it runs"))
    };
    let _nodes: Vec<Running> =
        fs::read_dir(cluster.path()).expect("its nodes").flatten().map(start).collect();
    let address = report["nodes"][0]["address"].as_str().expect("an address").to_owned();
    let options = ClientOptions { timeout: PATIENCE, ..ClientOptions::default() };
    let client = Client::new(&[address], options).expect("a client");
    let page = client.list_events(0, 1_000).await.expect("the events");
    assert!(page.next_revision > page.revision, "the events fit one page");
    (report, page.events)
}

async fn recorded(words: &str) -> (Value, Vec<Reservation>) {
    let (report, events) = events(words).await;
    let reservations = events.into_iter().filter_map(|event| match event.body {
        Some(Body::Reserved(reserved)) => {
            let amount = reserved.lines[0].held.parse().expect("a whole amount");
            Some(Reservation { job: reserved.job, amount })
        }
        _ => None,
    });
    (report, reservations.collect())
}

fn workload(report: &Value) -> &str {
    report["facts"]["workload"].as_str().expect("a workload")
}

async fn assert_realistic(words: &str, at_least: usize) {
    let (report, reservations) = recorded(&format!("{words} --realistic")).await;
    assert!(workload(&report).starts_with("realistic"), "{report}");
    assert!(reservations.len() >= at_least, "{reservations:?}");
    let jobs: BTreeSet<&str> = reservations.iter().map(|reservation| &*reservation.job).collect();
    assert!(jobs.len() == reservations.len() && !jobs.contains(""), "{reservations:?}");
    let amounts: BTreeSet<u64> = reservations.iter().map(|reservation| reservation.amount).collect();
    assert!(amounts.len() > reservations.len() / 2, "{amounts:?}");
    assert!(amounts.iter().all(|amount| (1..=1_000).contains(amount)), "{amounts:?}");
}

#[tokio::test]
async fn batches_have_distinct_jobs_and_varied_amounts() {
    assert_realistic("batch --size 25 --clients 2 --count 4 --payload 70 --spawn 1", 100).await;
}

#[tokio::test]
async fn streams_have_distinct_jobs_and_varied_amounts() {
    assert_realistic("stream --window 4 --clients 3 --count 60 --spawn 1", 60).await;
}

#[tokio::test]
async fn unary_calls_have_distinct_jobs_and_varied_amounts() {
    assert_realistic("unary --clients 4 --count 60 --spawn 1", 60).await;
}

#[tokio::test]
async fn a_mixed_load_has_distinct_jobs_and_varied_amounts() {
    assert_realistic("mixed --clients 2 --count 120 --spawn 1", 40).await;
}

#[tokio::test]
async fn watched_reservations_have_distinct_jobs_and_varied_amounts() {
    assert_realistic("watch --watchers 1 --clients 2 --count 40 --spawn 1", 40).await;
}

#[tokio::test]
async fn the_history_before_a_restart_has_distinct_jobs_and_varied_amounts() {
    assert_realistic("recovery --events 100 --holds 20 --restarts 1 --spawn 3", 60).await;
}

#[tokio::test]
async fn the_seed_determines_jobs_and_amounts() {
    let words = |seed| format!("unary --realistic --clients 1 --count 10 --spawn 1 --seed {seed}");
    let first = recorded(&words(7)).await.1;
    assert_eq!(first, recorded(&words(7)).await.1);
    assert_ne!(first, recorded(&words(8)).await.1);
}

#[tokio::test]
async fn without_the_flag_every_reservation_is_one_unit_without_a_job() {
    let (report, reservations) = recorded("batch --size 10 --count 2 --spawn 1").await;
    assert!(workload(&report).starts_with("repeated"), "{report}");
    assert_eq!(reservations.len(), 20);
    assert!(reservations.iter().all(|reservation| reservation.job.is_empty() && reservation.amount == 1));
}

#[test]
fn the_rules_alone_grant_every_realistic_reservation() {
    let report = measured("in-process --realistic --size 100 --count 5");
    assert!(done(&report) == 500 && workload(&report).starts_with("realistic"), "{report}");
}

#[test]
fn a_mode_without_a_load_of_reservations_refuses_it() {
    let directory = Directory::new();
    for mode in ["read", "memory", "failover"] {
        let words = format!("{mode} --realistic --spawn 3");
        let output = directory.command(&words).output().expect("it runs");
        assert_eq!(output.status.code(), Some(2), "{}", ended(&words, &output));
        assert!(ended(&words, &output).contains("leave --realistic out"), "{}", ended(&words, &output));
    }
}
