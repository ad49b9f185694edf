//! `gateway` and `pool`, which check their own totals and exit with 1 if those are wrong.

use std::collections::BTreeSet;
use std::process::Command;

use quorate::client::v1::event::Body;

use super::lifecycle::figure;
use super::realistic::events;
use super::{Directory, done, ended, measured};

#[tokio::test]
async fn every_gateway_call_is_a_labelled_hold_and_its_commit() {
    let (report, events) = events("gateway --size 10 --count 35 --prime 1 --open --spawn 1").await;
    let (mut holds, mut models, mut open) = (0, BTreeSet::new(), BTreeSet::new());
    for event in events {
        match event.body {
            Some(Body::Reserved(hold)) => {
                assert_eq!(event.key, "");
                holds += 1;
                models.insert(hold.labels["model"].clone());
                open.insert(hold.hold_id);
            }
            Some(Body::Consumed(hold)) => assert!(open.remove(&hold.hold_id)),
            _ => {}
        }
    }
    assert_eq!((done(&report), holds, open.len()), (40, 40 + 20, 0), "priming is not counted");
    assert!(models.len() > 10, "{models:?}");
    assert!(
        figure(&report, "stored_per_operation_b") > 16.0,
        "at least its request ids were flushed: {report}"
    );
}

#[test]
fn single_calls_with_a_reported_cost_run_on_a_restored_and_closed_cluster() {
    let directory = Directory::new();
    let backup = directory.0.join("aged");
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/aged-ledger.sh"));
    script.arg(&backup).args(["1", "10"]).env("QUORATE_BIN", env!("CARGO_BIN_EXE_quorate"));
    let output = script.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    let words =
        "gateway --reported-cost --label-cap --statements --clients 4 --connections 2 --count 30 --spawn 3";
    let report = measured(&format!("{words} --restore {}", backup.display()));
    assert_eq!(done(&report), 30);
    assert_eq!(report["facts"]["security"], "TLS and an API key");
}

#[test]
fn single_jobs_wait_for_the_pool_and_those_of_a_batch_are_denied() {
    let report = measured("pool --count 64 --spawn 1");
    assert_eq!(done(&report), 64);
    assert!(figure(&report, "share_of_jobs_that_waited") > 0.0, "{report}");

    let report = measured("pool --size 20 --count 100 --spawn 1");
    assert!(done(&report) < 100 && report["outcomes"]["denied"] == 100 - done(&report), "{report}");
    assert!((17.0..=64.0).contains(&figure(&report, "most_gpus_in_use")), "{report}");
    let [granted, tried] =
        ["granted_job", "operation"].map(|of| figure(&report, &format!("node_cpu_per_{of}_us")));
    assert!((granted * done(&report) as f64 - tried * 100.0).abs() < 1.0, "{report}");
}

#[test]
fn renewals_and_releases_are_measured_beside_each_backlog() {
    let report = measured("pool --load backlog --count 100 --duration 1ms --spawn 1");
    assert!(done(&report) >= 4 * 20 && figure(&report, "waiters_started_by_releases") > 0.0, "{report}");
    for operation in ["renewal", "release"] {
        let [alone, beside, ratio] = ["0_waiters_us", "100_waiters_us", "100_against_none"]
            .map(|name| figure(&report, &format!("{operation}_beside_{name}")));
        assert!(alone > 0.0 && (beside / alone - ratio).abs() < 0.01, "{report}");
    }
    assert!(report["figures"]["renewal_beside_1000_waiters_us"].is_null(), "{report}");
}

#[test]
fn every_job_of_kueues_load_finishes() {
    // The first large jobs are among these, and each fills its queue's quota.
    let report = measured("pool --load kueue --count 450 --spawn 1");
    assert_eq!(done(&report), 450);
    for name in ["utilization_with_a_backlog", "useful_utilization"] {
        assert!((0.001..=100.0).contains(&figure(&report, name)), "{report}");
    }
    for class in ["small", "medium", "large"] {
        let [mean, longest] =
            ["mean", "longest"].map(|it| figure(&report, &format!("{it}_wait_of_{class}_jobs_s")));
        assert!(0.0 < mean && mean <= longest, "{report}");
    }
}

#[test]
fn options_that_a_guide_cannot_honour_are_refused() {
    for (words, code, problem) in [
        ("gateway --scopes 5 --spawn 1", 2, "leave --scopes"),
        ("gateway --to all --spawn 1", 2, "leave --to out"),
        ("pool --connections 2 --spawn 1", 2, "leave --connections out"),
        ("pool --skew hot --spawn 1", 2, "leave --skew"),
        ("pool --load kueue --size 10 --spawn 1", 2, "its own pace"),
        ("pool --restore missing.backup --spawn 1", 1, "was not restored"),
        ("pool --restore tests/compat/format-14/ledger.backup --spawn 1", 2, "of an open cluster"),
    ] {
        let directory = Directory::new();
        let output = directory.command(words).output().expect("it runs");
        let said = ended(words, &output);
        assert!(output.status.code() == Some(code) && said.contains(problem), "{said}");
        assert_eq!(directory.entries(), 0);
    }
}

#[test]
fn the_help_of_a_guide_omits_the_options_that_it_refuses() {
    for (mode, listed) in [("unary", [true, true]), ("gateway", [false, true]), ("pool", [false, false])] {
        let output = Directory::new().command(&format!("{mode} --help")).output().expect("it runs");
        let help = ended(mode, &output);
        assert!(output.status.success(), "{help}");
        assert_eq!(["--scopes <", "--skew <"].map(|option| help.contains(option)), listed, "{help}");
    }
}
