//! `lifecycle`, judged by the events that the nodes recorded.

use std::collections::{BTreeMap, BTreeSet};

use quorate::client::v1::event::Body;
use serde_json::Value;

use super::realistic::events;
use super::{Directory, done, ended, measured};

pub(super) fn figure(report: &Value, name: &str) -> f64 {
    report["figures"][name].as_f64().unwrap_or_else(|| panic!("no {name} in {report}"))
}

/// For two clients that send 600 commands, 6 at a time each.
async fn assert_steady_lifecycles(words: &str) {
    let (report, events) = events(&format!("lifecycle {words} --holds 51 --clients 2 --spawn 1")).await;
    let (mut is_committed, mut jobs, mut labels) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
    let (mut commands, mut released) = (0, 0);
    for event in events {
        match event.body {
            Some(Body::Reserved(hold)) => {
                assert_eq!(!event.key.is_empty(), words.contains("--idempotency-keys"));
                assert_eq!(hold.labels.len(), 2);
                is_committed.insert(hold.hold_id, false);
                assert!(jobs.insert(hold.job) && labels.insert(hold.labels), "no two holds are alike");
            }
            Some(Body::Committed(hold)) => assert_eq!(is_committed.insert(hold.hold_id, true), Some(false)),
            Some(Body::Released(hold)) => {
                assert_eq!(is_committed.remove(&hold.hold_id), Some(true));
                assert!((51..=51 + 24).contains(&is_committed.len()), "{} are live", is_committed.len());
                released += 1;
            }
            _ => continue,
        }
        commands += 1;
    }
    assert_eq!((done(&report), commands), (600, 600 + 2 * 51), "the first holds are not counted");
    assert!(released > 170, "{released}");
    assert_eq!(figure(&report, "live_holds_at_the_end") as usize, is_committed.len());
}

#[tokio::test]
async fn batches_take_holds_through_their_life_and_keep_their_number() {
    assert_steady_lifecycles("--size 6 --count 100").await;
}

#[tokio::test]
async fn streams_do_so_too_and_give_keys_when_told_to() {
    assert_steady_lifecycles("--window 6 --count 600 --idempotency-keys").await;
}

#[test]
fn reads_are_timed_beside_the_load_on_nodes_with_tls_and_a_key() {
    let report = measured("lifecycle --size 6 --holds 50 --reads 50 --duration 2s --secure --spawn 3");
    assert_eq!(report["facts"]["security"], "TLS and an API key");
    assert!((99.0..=101.0).contains(&figure(&report, "reads_under_load")), "{report}");
    let ratio = figure(&report, "read_p99_under_load_ms") / figure(&report, "read_p99_idle_ms");
    assert!((figure(&report, "read_p99_load_against_idle") - ratio).abs() < 0.001 + ratio / 50.0, "{report}");
}

#[test]
#[ignore = "slow"]
fn a_live_hold_takes_at_least_the_memory_of_its_job_and_labels() {
    let report = measured("lifecycle --holds 50000 --count 1 --memory --spawn 1");
    assert!((52.0..2_000.0).contains(&figure(&report, "memory_per_live_hold_b")), "{report}");
    assert!(report["notes"].to_string().contains("unreliable"), "{report}");
}

#[test]
fn options_that_contradict_a_lifecycle_are_refused() {
    for options in ["--ttl 1s", "--payload 8", "--count 1 --reads 5", "--size 5 --window 5", "--holds 0"] {
        let words = format!("lifecycle {options} --spawn 1");
        let output = Directory::new().command(&words).output().expect("it runs");
        assert_eq!(output.status.code(), Some(2), "{}", ended(&words, &output));
    }
}
