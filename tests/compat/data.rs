//! The released data directories, exports and backup, under today's program.

use std::fs;

use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::runtime::Runtime;

use crate::nodes::{Nodes, quorate, restore, text, unpack, with_nodes};
use crate::{FORMAT_12, FORMAT_13, FORMAT_14, FORMAT_15, FORMAT_16, RELEASES, Release};

/// 40 days: holds accrue meanwhile, and a monthly period turns.
const OUTAGE_MS: u64 = 40 * 24 * 3_600_000;

/// Every node gives the recorded answers, and its export extends the released checkpoint.
pub async fn check(nodes: &Nodes, release: &Release) {
    let answers = fs::read_to_string(release.file("answers.jsonl")).expect("the answers");
    let checkpoint = release.file("checkpoint.txt");
    let status = nodes.ask(0, &["cluster", "status", "--no-digest"]).await.remove(0);
    let members = status["nodes"].as_array().expect("nodes").iter();
    let keys = members.map(|node| node["verifier_key"].as_str().expect("a key"));
    let mut flags = vec!["--checkpoint", text(&checkpoint), "--key", release.verifier_key];
    flags.extend(keys.filter(|key| *key != release.verifier_key).flat_map(|key| ["--key", key]));
    for node in 0..nodes.count() {
        for line in answers.lines() {
            let mut recorded: Value = serde_json::from_str(line).expect("a recorded answer");
            let words: Vec<String> = serde_json::from_value(recorded["args"].take()).expect("arguments");
            let words: Vec<_> = words.iter().map(String::as_str).collect();
            let mut printed = Value::from(nodes.ask(node, &words).await);
            if matches!(words[0], "usage" | "cost") {
                // A projection answers as of now.
                assert!(printed[0]["revision"].as_u64() >= Some(release.revision), "{printed}");
                printed[0]["revision"] = release.revision.into();
            }
            assert_extends(&printed, &recorded["stdout"], &format!("node {}, {words:?}: ", node + 1));
        }
        nodes.verify_export(node, &flags).await;
    }
}

/// Equal, but for fields that were added.
#[track_caller]
pub fn assert_extends(now: &Value, then: &Value, at: &str) {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            for (name, then) in then {
                let now = now.get(name).unwrap_or_else(|| panic!("{at}.{name} is gone"));
                assert_extends(now, then, &format!("{at}.{name}"));
            }
        }
        (Value::Array(now), Value::Array(then)) => {
            assert_eq!(now.len(), then.len(), "{at} has another length");
            for (index, (now, then)) in now.iter().zip(then).enumerate() {
                assert_extends(now, then, &format!("{at}[{index}]"));
            }
        }
        _ => assert_eq!(now, then, "{at}"),
    }
}

fn state_digest(release: &Release) -> String {
    let checkpoint = fs::read_to_string(release.file("checkpoint.txt")).expect("the checkpoint");
    checkpoint.lines().find_map(|line| line.strip_prefix("state ")).expect("a digest").to_owned()
}

/// Also that of the backup.
fn checkpoint_revision(release: &Release) -> u64 {
    let checkpoint = fs::read_to_string(release.file("checkpoint.txt")).expect("the checkpoint");
    checkpoint.lines().nth(1).and_then(|line| line.parse().ok()).expect("a revision")
}

fn gives_the_recorded_answers(release: &Release, revision: u64, digest: &str) {
    let folder = unpack(&release.file("cluster.tar.gz"));
    with_nodes(folder.path(), release.stopped_ms, async |nodes| {
        check(nodes, release).await;
        let stored = json!({"revision": revision, "cluster_version": release.format, "digest": digest});
        for node in
            nodes.ask(0, &["cluster", "status", "--digest"]).await[0]["nodes"].as_array().expect("nodes")
        {
            assert_extends(node, &stored, "the status");
        }

        nodes.upgrade_from(release.format).await;
        check(nodes, release).await;
        nodes.assert_format(NEWEST);
        nodes.command("resource delete floating_ips", 0).await;
    });
    with_nodes(folder.path(), release.stopped_ms + OUTAGE_MS, async |nodes| {
        // Timers that are due fire before a command, so the export has their events.
        nodes.command("scope create later", 0).await;
        check(nodes, release).await;
        assert!(!nodes.ask(0, &["resource", "list"]).await[0].to_string().contains("floating_ips"));
    });
}

#[test]
fn data_of_format_12_gives_the_recorded_answers_before_and_after_the_upgrade() {
    gives_the_recorded_answers(&FORMAT_12, FORMAT_12.revision, &state_digest(&FORMAT_12));
}

#[test]
fn data_of_format_13_gives_the_recorded_answers_before_and_after_the_upgrade() {
    gives_the_recorded_answers(&FORMAT_13, FORMAT_13.revision, &state_digest(&FORMAT_13));
}

#[test]
fn data_of_format_14_gives_the_recorded_answers_before_and_after_the_upgrade() {
    // Its backup left an event after the checkpoint. The release reports this digest for that revision.
    let digest = "1078be39df3cc39cc4106602c7dbc8b3738edb56ebe990924c545f2344940d60";
    gives_the_recorded_answers(&FORMAT_14, 1_380, digest);
}

#[test]
fn data_of_format_15_gives_the_recorded_answers_before_and_after_the_upgrade() {
    // Its backup and its archive left events after the checkpoint. The release reports this digest for that revision.
    let digest = "1963f2b7ae87361e00c0ec58b4df404e47753556f51c8365246c69b475b1940c";
    gives_the_recorded_answers(&FORMAT_15, 1_489, digest);
}

#[test]
fn data_of_format_16_gives_the_recorded_answers_before_and_after_the_upgrade() {
    // Its backup and its archive left events after the checkpoint. The release reports this digest for that revision.
    let digest = "c9019389675edae5cb99233a58b3c0fac54d1701f32a6467f26c730a0545e59e";
    gives_the_recorded_answers(&FORMAT_16, 1_450, digest);
}

#[tokio::test]
async fn the_released_archives_verify() {
    for (release, last) in [(FORMAT_14, "1380"), (FORMAT_15, "1489"), (FORMAT_16, "1450")] {
        let folder = unpack(&release.file("cluster.tar.gz"));
        let (archive, checkpoint) = (folder.path().join("archive"), release.file("checkpoint.txt"));
        let report = quorate(&["verify", text(&archive), "--checkpoint", text(&checkpoint)]).await;
        assert!(report.contains(last), "{report}");
    }
}

#[test]
fn a_released_archive_goes_on_and_rolls_the_released_backup_forward() {
    archive_goes_on(&FORMAT_14);
    archive_goes_on(&FORMAT_15);
    archive_goes_on(&FORMAT_16);
}

fn archive_goes_on(release: &Release) {
    let folder = unpack(&release.file("cluster.tar.gz"));
    let [archive, config, empty] = ["archive", "node1.toml", "empty"].map(|name| folder.path().join(name));
    with_nodes(folder.path(), release.stopped_ms, async |nodes| {
        nodes.upgrade_from(release.format).await;
        let revision = nodes.command("scope create later", 0).await["revision"].as_u64();
        let is_archived = async {
            while nodes.ask(0, &["verify", text(&archive)]).await[0]["to_revision"].as_u64() < revision {}
        };
        tokio::time::timeout(std::time::Duration::from_secs(60), is_archived).await.expect("it is archived");
        let backup = release.file("ledger.backup");
        let places = ["--events", text(&archive), "--config", text(&config), "--data-dir", text(&empty)];
        let restored = nodes.ask(0, &[&["backup", "restore", text(&backup)], &places[..]].concat()).await;
        assert!(restored[0]["revision"].as_u64() >= revision && restored[0]["lineage"] == 0, "{restored:?}");
    });
}

#[test]
fn a_released_charge_is_replayed_under_its_key_after_the_upgrade() {
    let folder = unpack(&FORMAT_15.file("cluster.tar.gz"));
    with_nodes(folder.path(), FORMAT_15.stopped_ms + OUTAGE_MS, async |nodes| {
        nodes.upgrade_from(FORMAT_15.format).await;
        let again = nodes.command("consume shop/b:api_calls=1 --cost 0.5 --estimated --key once", 0).await;
        assert_extends(&again, &json!({"revision": 1471, "replayed": true}), "the retry");
    });
}

#[test]
fn a_released_api_key_and_idempotency_key_go_on_working() {
    keys_work(&FORMAT_13, 1348);
    keys_work(&FORMAT_14, 1327);
    keys_work(&FORMAT_15, 1405);
    keys_work(&FORMAT_16, 1358);
}

fn keys_work(release: &Release, hold_id: u64) {
    let folder = unpack(&release.file("cluster.tar.gz"));
    let token = fs::read_to_string(folder.path().join("token")).expect("the token");
    with_nodes(folder.path(), release.stopped_ms, async |nodes| {
        for version in [release.format, NEWEST] {
            if version == NEWEST {
                nodes.upgrade_from(release.format).await;
            }
            let caller = nodes.ask(1, &["--token", token.as_str(), "auth", "whoami"]).await.remove(0);
            assert_eq!(caller["principal"], "lead");
            if version < OLDEST_SERVED {
                continue;
            }
            nodes.command(&format!("--token {token} scope create gw/b/at-{version}"), 0).await;
            nodes.command(&format!("--token {token} resource delete floating_ips"), 6).await;
            let again = nodes.command("reserve gw/c:vcpus=7 --commit --key pod-1", 0).await;
            assert_extends(&again, &json!({"hold_id": hold_id, "replayed": true}), "the retry");
        }
    });
}

#[test]
fn a_released_backup_verifies_and_its_restore_gives_the_recorded_answers() {
    backup_restores(&FORMAT_13, 1350);
    backup_restores(&FORMAT_14, 1329);
    backup_restores(&FORMAT_15, 1408);
    backup_restores(&FORMAT_16, 1360);
}

fn backup_restores(release: &Release, accruing_hold: u64) {
    let backup = release.file("ledger.backup");
    Runtime::new().expect("a runtime").block_on(async {
        let report = quorate(&["backup", "verify", text(&backup), "--output", "json"]).await;
        let report: Value = serde_json::from_str(&report).expect("JSON");
        let (revision, digest) = (checkpoint_revision(release), state_digest(release));
        let stored = json!({"revision": revision, "cluster_version": release.format, "state_digest": digest});
        assert_extends(&report, &stored, "the backup");
    });
    let folder = restore(&backup);
    with_nodes(folder.path(), release.stopped_ms + OUTAGE_MS, async |nodes| {
        check(nodes, release).await;
        nodes.upgrade_from(release.format).await;
        nodes.command("release --hold-key pod-1", 0).await;
        assert!(!nodes.ask(0, &["events", "list", "--kind", "accrued"]).await.is_empty());
        nodes.command(&format!("release {accruing_hold}"), 0).await;
        check(nodes, release).await;
    });
}

#[tokio::test]
async fn the_released_exports_verify() {
    let folder = tempfile::tempdir().expect("a folder");
    let export = folder.path().join("events.jsonl");
    for release in RELEASES {
        let events = Command::new("gzip").arg("-dc").arg(release.file("events.jsonl.gz")).output().await;
        fs::write(&export, events.expect("gzip").stdout).expect("a file");
        let checkpoint = release.file("checkpoint.txt");
        let mut words = vec!["verify", text(&export), "--key", release.verifier_key];
        if checkpoint_revision(&release) <= release.revision {
            words.extend(["--checkpoint", text(&checkpoint)]);
        }
        let report = quorate(&words).await;
        assert!(report.contains(&release.revision.to_string()), "{report}");
    }
}
