//! Histories that share an archive, and the audits, restores and rebuilds that begin with its snapshots.

use std::fs;

use quorate::client::v1::OperationKind;
use quorate::client::v1::event::Body;

use super::archive::{archived, configure, section, segments};
use super::*;

/// A node with an archive and a backup, which have 1 of memory and 1 of money.
pub(super) async fn archiving() -> (Cluster, Shell, String, String) {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let (folder, backup) = (file(&shell, "archive"), file(&shell, "main.backup"));
    furnish(&shell).await;
    shell.answer("quota set acme cost_usd 100").await;
    shell.answer("consume acme:cost_usd=1").await;
    reserve(&shell, 1).await;
    configure(&mut cluster, &section(&folder)).await;
    // The configurations of restored nodes have it too.
    cluster.settings.sections = section(&folder).leak();
    archived(&cluster).await;
    shell.answer(&format!("backup create -o {backup}")).await;
    (cluster, shell, folder, backup)
}

pub(super) fn restore(node: &Node, words: &str) -> String {
    format!("backup restore {words} --config {}", text(&node.config))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drill_and_production_keep_their_own_histories() {
    let (mut cluster, shell, folder, backup) = archiving().await;
    reserve(&shell, 2).await;
    let last = archived(&cluster).await;

    let production = renew(&mut cluster, &[2]);
    let said = shell.run(&restore(&cluster.nodes[0], &format!("{backup} --no-roll-forward"))).await.stderr;
    assert!(said.contains(&format!("to {last} (until")) && said.contains("--no-roll-forward"), "{said}");
    cluster.start_node(0);
    let drill = settled(&cluster).await;
    reserve(&drill, 10).await;
    drill.answer(&format!("events compact --through {}", archived(&cluster).await)).await;
    archived(&cluster).await;
    audit(&drill).await;
    let lineage = cluster.nodes[0].told().await.epoch_id;

    drop(renew(&mut cluster, &[3]));
    let forward = format!("{backup} --roll-forward");
    shell.failure(&restore(&cluster.nodes[0], &forward), 1, &["--lineage", &lineage.to_string()]).await;

    let said = shell.run(&restore(&cluster.nodes[0], &format!("{folder} --lineage {lineage}"))).await.stderr;
    assert!(said.contains(&format!("lineage 0 has events up to {last}")), "{said}");

    cluster.nodes = production;
    reserve(&shell, 4).await;
    archived(&cluster).await;
    for (words, expected) in [(forward, "7"), (format!("{folder} --lineage {lineage}"), "11")] {
        drop(renew(&mut cluster, &[4 + expected.len() as u64]));
        let restored = restore_all(&mut cluster, &shell, &words).await;
        assert_eq!(held(&restored).await, expected);
        archived(&cluster).await;
        audit(&restored).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_restored_late_joins_the_others() {
    let (mut cluster, shell, _, backup) = archiving().await;
    reserve(&shell, 2).await;
    archived(&cluster).await;
    drop(renew(&mut cluster, &[2, 3, 4]));
    let (forward, mut late) = (format!("{backup} --roll-forward"), cluster.nodes.remove(2));
    let restored = restore_all(&mut cluster, &shell, &forward).await;
    reserve(&restored, 4).await;
    archived(&cluster).await;
    shell.json(&restore(&late, &forward)).await;
    late.start();
    cluster.nodes.push(late);
    assert_eq!(held(&settled(&cluster).await).await, "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_stands_in_for_expired_segments() {
    let (mut cluster, shell, folder, _) = archiving().await;
    shell.answer("consume acme:cost_usd=2").await;
    reserve(&shell, 2).await;
    shell.answer(&format!("events compact --through {}", archived(&cluster).await)).await;
    let oldest = &segments(&folder)[0];
    shell.answer(&format!("events expire --through {}", &oldest[16..31])).await;
    archived(&cluster).await;
    eventually("the events are removed", async || cluster.nodes[0].log().find("old events were removed"))
        .await;
    fs::remove_file(format!("{folder}/{oldest}")).expect("removed");
    assert!(shell.json(&format!("verify {folder}")).await["state_digest"].is_string());

    shell.answer("projection rebuild costs").await;
    eventually("the rebuild ends", async || cluster.nodes[0].log().find("rebuilt from the archive")).await;
    assert_eq!(shell.json("cost report acme --from 1d").await["total"], "3");

    drop(renew(&mut cluster, &[2]));
    let damaged = "000000000000099-000000000000001.backup";
    fs::write(format!("{folder}/{damaged}"), "cut").expect("written");
    shell.failure(&format!("verify {folder}"), 1, &[damaged]).await;
    assert!(shell.run(&restore(&cluster.nodes[0], &folder)).await.stderr.contains("skipped"));
    cluster.start_node(0);
    assert_eq!(held(&settled(&cluster).await).await, "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_leaves_out_archived_events_only_by_force() {
    let (mut cluster, shell, ..) = archiving().await;
    cluster.nodes[0].stop("TERM").await;
    let lagging = crate::wal::Image::of(&cluster.nodes[0].data_dir);
    cluster.start_node(0);
    reserve(&shell, 2).await;
    let loss = format!("to {}, which this node lacks", archived(&cluster).await);
    cluster.nodes[0].kill();
    lagging.restore();
    let recover = format!("recover --yes --config {}", text(&cluster.nodes[0].config));
    shell.failure(&recover, 1, &[&loss, "restore a backup"]).await;
    let forced = shell.run(&format!("{recover} --force")).await;
    assert!(forced.code == Some(0) && forced.stderr.contains(&loss), "{forced:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_declares_the_expiry_of_old_segments() {
    let (mut cluster, shell, folder, _) = archiving().await;
    shell.answer(&format!("events compact --through {}", archived(&cluster).await)).await;
    let oldest = &segments(&folder)[0];
    fs::File::open(format!("{folder}/{oldest}"))
        .and_then(|file| file.set_modified(std::time::UNIX_EPOCH))
        .expect("aged");
    let node = &mut cluster.nodes[0];
    node.stop("TERM").await;
    let config = fs::read_to_string(&node.config).expect("read") + "expire_after_ms = 86400000\n";
    fs::write(&node.config, &config).expect("written");
    assert!(node.fails().await.stderr.contains("events.max_age_ms"));
    fs::write(&node.config, config + "[events]\nmax_age_ms = 3600000\n").expect("written");
    node.start();
    let through = eventually("the expiry is declared", async || {
        node.client().list_events(0, 100).await.ok()?.events.into_iter().find_map(|event| {
            match event.body? {
                Body::OperationRecorded(it) if it.kind() == OperationKind::ExpireArchive => {
                    Some(it.backup_revision)
                }
                _ => None,
            }
        })
    });
    assert_eq!(Ok(through.await), oldest[16..31].parse());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_condition_of_a_lost_history_fails() {
    let (mut cluster, shell, _, backup) = archiving().await;
    let hold = shell.json("hold list").await["holds"][0]["hold_id"].take();
    let lost = shell.json(&format!("resize {hold} acme:memory_gb=2")).await["revision"].take();
    drop(renew(&mut cluster, &[2]));
    let shell = restore_all(&mut cluster, &shell, &format!("{backup} --no-roll-forward")).await;
    shell.failure(&format!("release {hold} --if-unchanged {lost}"), 4, &["lost history"]).await;
    let newer = shell.json("reserve acme:memory_gb=1 --commit --key vm").await["revision"].take();
    let inventory = crate::files::save(&shell, "inventory.yaml", format!("{{revision: {newer}, items: []}}"));
    let said = shell.run(&format!("reconcile acme -f {inventory} --apply --allow-mass-release")).await;
    assert!(held(&shell).await == "1" && format!("{said:?}").contains("give it epoch_id"), "{said:?}");
    assert_eq!(shell.json("quota get acme memory_gb").await["quota"]["counters"]["used"], "1");
    let read = shell.json(&format!("hold get {hold}")).await;
    let (revision, epoch) = (&read["revision"], &read["hold"]["epoch_id"]);
    shell.answer(&format!("release {hold} --if-unchanged {revision} --epoch-id {epoch}")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_warns_that_a_drill_would_notify_the_channels_of_production() {
    let (mut cluster, shell, _, backup) = archiving().await;
    let channel = "[[channels]]\nname = 'ops'\nkind = 'slack'\nurl = 'http://127.0.0.1:1/'\n";
    for (id, sections) in [(2, ""), (3, channel)] {
        cluster.settings.sections = sections;
        drop(renew(&mut cluster, &[id]));
        let restored = shell.run(&restore(&cluster.nodes[0], &format!("{backup} --no-roll-forward"))).await;
        assert_eq!((restored.code, restored.stderr.contains("remove [[channels]]")), (Some(0), id == 3));
    }
}
