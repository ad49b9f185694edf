//! A million live holds. It prints how long backup and restore take; docs/internals/node.md has the figures.

use quorate::client::{new_request_id, v1};
use tokio::time::Instant;

use super::*;
use crate::harness::Process;
use crate::history::line;

const HOLDS: usize = 1_000_000;
const BATCH: usize = 5_000;

/// Far less than the state of a million holds, which takes some 300 MB.
const EXTRA_KB: u64 = 200_000;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_million_holds_are_backed_up_while_grants_go_on_and_restored_in_bounded_memory() {
    let mut cluster = Cluster::form(alone()).await;
    let (shell, client) = (Shell::new(&cluster), cluster.client(0));
    shell.answer("scope create acme").await;
    shell.answer("quota set acme memory_gb unlimited").await;
    let one = || v1::ReserveRequest { lines: vec![line("acme", "memory_gb", 1)], ..Default::default() };
    for _ in 0..HOLDS / BATCH {
        let command = |_| {
            let request = v1::ReserveRequest { request_id: new_request_id().to_string(), ..one() };
            v1::BatchCommand {
                command: Some(v1::batch_command::Command::Reserve(request)),
                ..Default::default()
            }
        };
        let batch = v1::BatchRequest { commands: (0..BATCH).map(command).collect(), ..Default::default() };
        client.batch(new_request_id(), batch).await.expect("granted");
    }
    assert_eq!(held(&shell).await, HOLDS.to_string());
    shell.answer("events checkpoint --timeout 60s").await;

    let (node, backup) = (&cluster.nodes[0], file(&shell, "backup"));
    let said = shell.directory.path().join("said");
    let (before_kb, begin) = (node.process().resident_kb(), Instant::now());
    let create =
        [text(node.program()), "--endpoints", &node.client_address(), "backup", "create", "-o", &backup];
    let mut creating = Process::start(&create, &said, &said);
    let (mut grants, mut slowest, mut node_kb) = (0, std::time::Duration::ZERO, before_kb);
    let part = format!("{backup}.part");
    while creating.ended().is_none() {
        let size = || std::fs::metadata(&part).map_or(0, |metadata| metadata.len());
        let (asked, size_before) = (Instant::now(), size());
        client.reserve(new_request_id(), one()).await.expect("granted");
        // Only while the file grows.
        grants += usize::from(size_before > 0 && size() > size_before);
        slowest = slowest.max(asked.elapsed());
        node_kb = node_kb.max(node.process().resident_kb());
    }
    let (backed_up_in, extra_kb) = (begin.elapsed(), node_kb - before_kb);
    assert!(grants > 0 && extra_kb < EXTRA_KB, "{grants} grants, {extra_kb} kB more");
    let verified = shell.json(&format!("backup verify {backup}")).await;

    drop(renew(&mut cluster, &[2]));
    let node = &mut cluster.nodes[0];
    let begin = Instant::now();
    let restore = [text(node.program()), "backup", "restore", &backup, "--config", text(&node.config)];
    let (mut restoring, mut restore_kb) = (Process::start(&restore, &said, &said), 0);
    let ended = eventually("it is restored", async || {
        restore_kb = restoring.anonymous_peak_kb_if_alive().unwrap_or(restore_kb);
        restoring.ended()
    });
    assert!(ended.await.success());
    assert!((1..EXTRA_KB).contains(&restore_kb), "the restore took {restore_kb} kB");
    let restored_in = begin.elapsed();
    node.start();
    let new = settled(&cluster).await;
    // All events but the first three are grants.
    assert_eq!(held(&new).await, (verified["revision"].as_u64().expect("a revision") - 3).to_string());
    println!(
        "backup: {} bytes in {backed_up_in:.1?}, {extra_kb} kB above {before_kb} kB, slowest grant {slowest:.1?}; \
         restore: {restored_in:.1?}, {restore_kb} kB, serving after {:.1?}",
        verified["bytes"],
        begin.elapsed()
    );
}
