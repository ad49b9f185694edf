//! The archive of events: nothing is removed before it is there, and audits and restores work from it.

use std::fs;

use quorate::client::v1;
use quorate::client::v1::get_proof_request::Of;

use super::*;
use crate::disks::{plant, reserve_all};

pub(super) async fn configure(cluster: &mut Cluster, sections: &str) {
    for node in &mut cluster.nodes {
        node.stop("TERM").await;
        fs::write(
            &node.config,
            fs::read_to_string(&node.config).expect("the configuration") + "\n" + sections,
        )
        .expect("written");
        node.start();
    }
    cluster.leader().await;
}

pub(super) fn section(folder: &str) -> String {
    format!("[archive]\ndestination = {folder:?}\ninterval_ms = 1000\n")
}

/// Returns the last revision, once that is the ledger's record of all others, and every node has seen it in the archive.
pub(super) async fn archived(cluster: &Cluster) -> u64 {
    let revision = eventually("the archive is recorded", async || {
        let (revision, _) = cluster.converge().await;
        let last = cluster.client(0).list_events(revision, 1).await.ok()?.events.pop()?.body?;
        let v1::event::Body::OperationRecorded(record) = last else { return None };
        (record.kind() == v1::OperationKind::Archive && record.backup_revision + 1 == revision)
            .then_some(revision)
    })
    .await;
    for node in &cluster.nodes {
        eventually("all events are archived", async || {
            node.status(false)
                .await
                .filter(|it| it.archived_revision >= Some(revision) && !it.archive_failing)
        })
        .await;
    }
    revision
}

async fn reports(node: &Node, cause: &str) {
    eventually(cause, async || {
        node.status(false).await.filter(|it| it.archive_failing && it.problem.contains(cause))
    })
    .await;
}

async fn removed_through(node: &Node, shell: &Shell) -> u64 {
    let (address, out) = (node.client_address(), file(shell, "probe.backup"));
    let made = crate::harness::run(
        &shell.directory,
        &["backup", "create", "--endpoints", &address, "-o", &out, "--output", "json"],
    )
    .await;
    serde_json::from_str::<serde_json::Value>(&made.stdout).expect("JSON")["removed_through"]
        .as_u64()
        .unwrap_or_else(|| panic!("{made:?}"))
}

pub(super) fn segments(folder: &str) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(folder)
        .expect("the folder")
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("UTF-8"))
        .filter(|name| name.ends_with(".events.zst"))
        .collect();
    names.sort();
    names
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_events_are_exported_proven_and_restored_from_the_archive() {
    let mut cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    let (folder, backup) = (file(&shell, "archive"), file(&shell, "early.backup"));
    configure(&mut cluster, &section(&folder)).await;
    plant(&cluster.client(0)).await;
    shell.answer(&format!("backup create -o {backup}")).await;
    let mut ends = Vec::new();
    for _ in 0..3 {
        reserve_all(&cluster.client(0)).await;
        ends.push(archived(&cluster).await);
    }
    let request = v1::GetProofRequest { of: Some(Of::OldSize(300)), size: 1_100 };
    let proof = cluster.client(0).proof(request).await.expect("a proof");
    shell.answer(&format!("events compact --through {}", ends[2])).await;
    for node in &cluster.nodes {
        eventually("the tree is pruned", async || node.log().find("old leaves of the event tree")).await;
        assert_eq!(removed_through(node, &shell).await, ends[2]);
        assert_eq!(node.client().proof(request).await.expect("a proof"), proof);
    }
    let last = archived(&cluster).await;
    audit(&shell).await;
    assert!(shell.answer("events prove 510").await.contains("proven"));
    let part = file(&shell, "part.jsonl");
    shell.answer(&format!("events export --from 400 --to 700 -o {part}")).await;
    assert_eq!(shell.json(&format!("verify {part} --part")).await["from_revision"], 400);
    let verified = shell.json(&format!("verify {folder}")).await;
    assert!(verified["to_revision"] == last && verified["state_digest"].is_string(), "{verified}");
    let report =
        async |source: &str| shell.run(&format!("report compliance acme --output json{source}")).await;
    for source in [String::new(), format!(" --export {folder}")] {
        let report = report(&source).await;
        assert!(
            report.stdout.contains("\"retention\"") && !report.stdout.contains("\"unknown\""),
            "{report:?}"
        );
    }

    let name = &segments(&folder)[1];
    let (path, verify) = (format!("{folder}/{name}"), format!("verify {folder}"));
    let whole = fs::read(&path).expect("a segment");
    let mut altered = whole.clone();
    altered[whole.len() / 2] ^= 1;
    fs::write(&path, altered).expect("written");
    shell.failure(&verify, 1, &[name, "altered"]).await;
    let export = ["events", "export", "--endpoints", &cluster.nodes[0].client_address()];
    eventually("a reader makes the node report the damage", async || {
        crate::harness::run(&shell.directory, &export).await;
        cluster.nodes[0].status(false).await.filter(|it| it.archive_failing && it.problem.contains("altered"))
    })
    .await;
    fs::remove_file(&path).expect("removed");
    shell.failure(&verify, 1, &[name, "is missing"]).await;
    reports(&cluster.nodes[0], name).await;
    fs::write(&path, whole).expect("written");

    let expired: Vec<_> = segments(&folder)
        .into_iter()
        .filter(|name| name[16..31].parse::<u64>().expect("a revision") <= ends[0])
        .collect();
    let places = |name: &String| (format!("{folder}/{name}"), file(&shell, name));
    expired.iter().map(places).for_each(|(inside, outside)| fs::rename(inside, outside).expect("moved"));
    let remedy = format!("events expire --through {}", ends[0]);
    reports(&cluster.nodes[0], &remedy).await;
    shell.failure(&verify, 1, &["missing"]).await;
    shell.answer(&remedy).await;
    archived(&cluster).await;
    shell.answer(&verify).await;
    eventually("the rest is exported", async || {
        shell.run(&format!("events export -o {part}")).await;
        (shell.json(&format!("verify {part} --part")).await["from_revision"] == ends[0] + 1).then_some(())
    })
    .await;
    expired.iter().map(places).for_each(|(inside, outside)| fs::rename(outside, inside).expect("moved"));
    let (inside, outside) = places(name);
    fs::rename(&inside, &outside).expect("moved");
    shell.answer(&verify).await;
    fs::rename(outside, inside).expect("moved");

    drop(renew(&mut cluster, &[4]));
    let restored =
        restore_all(&mut cluster, &shell, &format!("{backup} --events {folder} --to-revision {}", ends[1]))
            .await;
    assert_eq!(restored.json("quota get acme instances").await["quota"]["counters"]["held"], "1000");
    configure(&mut cluster, &section(&folder)).await;
    let (last, lineage) = (archived(&cluster).await, cluster.nodes[0].told().await.epoch_id);
    shell.failure(&verify, 1, &["--lineage"]).await;
    assert_eq!(shell.json(&format!("{verify} --lineage {lineage}")).await["to_revision"], last);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_stay_until_their_segment_is_read_back() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let folder = file(&shell, "archive");
    fs::write(&folder, "a file is in the way").expect("written");
    configure(&mut cluster, &section(&folder)).await;
    let node = &cluster.nodes[0];
    reports(node, "is failing").await;
    furnish(&shell).await;
    fs::remove_file(&folder).expect("removed");
    let mut ends = Vec::new();
    for _ in 0..3 {
        reserve(&shell, 1).await;
        ends.push(archived(&cluster).await);
    }
    let name =
        segments(&folder).into_iter().find(|name| name[..15].parse() == Ok(ends[0] + 1)).expect("a segment");
    fs::write(format!("{folder}/{name}"), "damaged").expect("written");
    shell.answer(&format!("events compact --through {}", ends[2])).await;
    reports(node, &name).await;
    let beyond = async |revision| {
        eventually("events are removed", async || {
            Some(removed_through(node, &shell).await).filter(|it| *it > revision)
        })
        .await
    };
    assert_eq!(beyond(0).await, ends[0]);
    fs::remove_file(format!("{folder}/{name}")).expect("removed");
    beyond(ends[1]).await;
    audit(&shell).await;
    // A segment in flight would create the folder again, and the loss would show as a gap.
    archived(&cluster).await;
    fs::rename(&folder, file(&shell, "elsewhere")).expect("moved");
    reports(node, "has lost all events").await;
    shell.failure("events export --timeout 2s", 1, &["has lost all events"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pruned_tree_without_an_archive_proves_whole_tiles() {
    let cluster = Cluster::form(Settings { sections: "[proofs]\nprune = true\n", ..alone() }).await;
    let (client, shell) = (cluster.client(0), Shell::new(&cluster));
    plant(&client).await;
    reserve_all(&client).await;
    reserve_all(&client).await;
    let prove =
        async |old| client.proof(v1::GetProofRequest { of: Some(Of::OldSize(old)), size: 1_000 }).await;
    let before = prove(512).await.expect("a proof");
    shell.answer("events compact --through 1003").await;
    let refusal = eventually("the tree is pruned", async || prove(300).await.err()).await;
    assert!(refusal.to_string().contains("257 to 512 were pruned"), "{refusal}");
    assert_eq!(prove(512).await.expect("a proof"), before);
    assert_eq!(removed_through(&cluster.nodes[0], &shell).await, 1_003);
}
