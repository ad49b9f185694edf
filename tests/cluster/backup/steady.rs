//! Disk and memory under steady traffic with retention and an archive.

use std::process::Command;

use quorate::client::{new_request_id, v1};

use super::*;

const USERS: u64 = 1_000;
const BATCH: u64 = 100;
const DENIED: u64 = 8;
const PER_SECOND: u64 = 2_000;
/// Two windows must fill the memtables and caches, whose sizes are fixed.
const WINDOW_SECONDS: u64 = 300;

fn kibibytes(path: &Path) -> u64 {
    let output = Command::new("du").arg("-sk").arg(path).output().expect("du runs").stdout;
    String::from_utf8_lossy(&output)
        .split_whitespace()
        .next()
        .and_then(|size| size.parse().ok())
        .expect("a size")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark of fifty minutes"]
async fn on_demand_ten_retention_windows_take_about_as_much_as_two() {
    // The log, and the tables of keys and request ids, are scaled down with the window.
    let mut cluster =
        Cluster::form(Settings { raft: "snapshot_after_entries = 400\nkeep_entries = 200", ..alone() }).await;
    let shell = Shell::new(&cluster);
    let folder = file(&shell, "archive");
    archive::configure(&mut cluster, &format!("[archive]\ndestination = {folder:?}\ninterval_ms = 10000\n[events]\nmax_age_ms = {WINDOW_SECONDS}000")).await;
    let users: String = (0..USERS).map(|user| format!("acme/u{user},api_calls,1000000\n")).collect();
    shell.answer("scope create acme").await;
    crate::files::apply(
        &shell,
        &crate::files::save(&shell, "users.csv", format!("scope,resource,limit\n{users}")),
    )
    .await;
    shell.answer("price set api_calls 0.002").await;
    shell.answer(&format!("cluster settings --key-window {WINDOW_SECONDS}s --request-capacity 50000")).await;
    let (client, node) = (cluster.client(0), &cluster.nodes[0]);
    let spend = |tag: u64| {
        let line = v1::HoldAmount {
            scope: format!("acme/u{}", tag * 7_919 % USERS),
            resource: "api_calls".into(),
            amount: if tag % BATCH < DENIED { 2_000_000 } else { 1 + tag % 97 }.to_string(),
        };
        let request =
            v1::ConsumeRequest { lines: vec![line], key: new_request_id().to_string(), ..Default::default() };
        v1::BatchCommand { tag, command: Some(v1::batch_command::Command::Consume(request)) }
    };
    let (mut tags, mut pace) =
        (0.., tokio::time::interval(std::time::Duration::from_millis(1_000 * BATCH / PER_SECOND)));
    let mut peaks = Vec::new();
    for window in 1..=10 {
        let (mut disk, mut memory) = (0, 0);
        for _ in 0..WINDOW_SECONDS {
            for _ in 0..PER_SECOND / BATCH {
                pace.tick().await;
                let commands = tags.by_ref().take(BATCH as usize).map(spend).collect();
                let answer = client
                    .batch(new_request_id(), v1::BatchRequest { commands, ..Default::default() })
                    .await
                    .expect("a batch");
                let denied = answer.results.iter().filter(|result| !result.reason.is_empty());
                assert_eq!(denied.count() as u64, DENIED, "{answer:?}");
            }
            (disk, memory) = (kibibytes(&node.data_dir).max(disk), node.process().anonymous_kb().max(memory));
        }
        let [state, archive] = [&node.data_dir.join("state"), Path::new(&folder)].map(kibibytes);
        println!(
            "window {window}: peak disk {disk} KiB, peak memory {memory} KiB; state {state} KiB, archive {archive} KiB"
        );
        peaks.push([disk, memory]);
    }
    let backup = file(&shell, "backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    println!("backup {} KiB", kibibytes(Path::new(&backup)));
    assert!(peaks[9].iter().zip(peaks[1]).all(|(ten, two)| ten * 10 <= two * 13), "{peaks:?}");
}
