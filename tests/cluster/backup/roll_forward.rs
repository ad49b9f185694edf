//! A restore keeps the archived events by default, finds its own backup, and reaches a target before all backups.

use std::fs;

use super::archive::{archived, segments};
use super::lineage::{archiving, restore};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_rolls_forward_and_prints_the_command_for_the_other_nodes() {
    let (mut cluster, shell, _, backup) = archiving().await;
    reserve(&shell, 2).await;
    let last = archived(&cluster).await;
    drop(renew(&mut cluster, &[2, 3]));
    let first = shell.json(&restore(&cluster.nodes[0], &backup)).await;
    assert_eq!(first["revision"], last);
    let command = first["command"].as_str().unwrap().replace("NODE.toml", text(&cluster.nodes[1].config));
    assert!(command.contains(&format!("--to-revision {last} --lineage 0")), "{command}");
    shell.answer(command.strip_prefix("quorate ").unwrap()).await;
    cluster.nodes.iter_mut().for_each(Node::start);
    assert_eq!(held(&settled(&cluster).await).await, "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_events_that_are_out_of_reach_are_given_up_only_on_request() {
    let (mut cluster, shell, folder, backup) = archiving().await;
    let before_gap = archived(&cluster).await;
    for _ in 0..2 {
        reserve(&shell, 2).await;
        archived(&cluster).await;
    }
    drop(renew(&mut cluster, &[2]));
    let lost =
        segments(&folder).into_iter().find(|name| name[..15].parse::<u64>().unwrap() > before_gap).unwrap();
    fs::remove_file(format!("{folder}/{lost}")).unwrap();
    shell.failure(&restore(&cluster.nodes[0], &backup), 1, &[&lost, "--to-revision"]).await;
    fs::rename(&folder, format!("{folder}.unmounted")).unwrap();
    shell.failure(&restore(&cluster.nodes[0], &backup), 1, &["mounted", "--no-roll-forward"]).await;
    cluster.settings.sections = "";
    drop(renew(&mut cluster, &[3]));
    shell
        .failure(&restore(&cluster.nodes[0], &format!("{backup} --roll-forward")), 1, &["had an archive"])
        .await;
    let restored = restore_all(&mut cluster, &shell, &backup).await;
    assert_eq!(held(&restored).await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_before_every_backup_is_reached_from_the_first_event() {
    let (mut cluster, shell, folder, backup) = archiving().await;
    let export = file(&shell, "events.jsonl");
    shell.answer(&format!("events export -o {export}")).await;
    // Before the reservation.
    let target = shell.json("hold list").await["holds"][0]["hold_id"].as_u64().unwrap() - 1;
    drop(renew(&mut cluster, &[2]));
    files_in(&folder)
        .iter()
        .filter(|name| name.ends_with(".backup"))
        .for_each(|name| fs::remove_file(name).unwrap());
    shell
        .failure(&restore(&cluster.nodes[0], &format!("{backup} --to-time 2001-01-01")), 1, &["first event"])
        .await;
    for (id, words) in [(3, backup.clone()), (4, format!("{backup} --events {export}"))] {
        drop(renew(&mut cluster, &[id]));
        let restored = restore_all(&mut cluster, &shell, &format!("{words} --to-revision {target}")).await;
        assert_eq!(held(&restored).await, "0");
        assert_eq!(restored.json("cost report acme --from 1d").await["total"], "1");
        reserve(&restored, 1).await;
        audit(&restored).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destination_is_listed_and_its_newest_intact_backup_is_restored() {
    let mut cluster = Cluster::form(alone()).await;
    let (shell, name) = (Shell::new(&cluster), cluster.name.clone());
    let folder = file(&shell, "backups");
    shell.failure(&format!("backup list {folder}"), 1, &["no such folder"]).await;
    fs::create_dir(&folder).unwrap();
    furnish(&shell).await;
    let path = |day| format!("{folder}/{name}-2026010{day}T120000Z.backup");
    for day in 1..=2 {
        reserve(&shell, 1).await;
        shell.answer(&format!("backup create -o {}", path(day))).await;
    }
    fs::write(path(3), "damaged").unwrap();
    fs::write(format!("{folder}/notes.txt"), "").unwrap();
    cluster.settings.sections = format!("[backup]\ndestination = {folder:?}\n").leak();
    drop(renew(&mut cluster, &[2]));
    let config = format!("--config {}", text(&cluster.nodes[0].config));
    let listed = shell.json(&format!("backup list {config}")).await["backups"].take();
    assert_eq!(
        listed.as_array().unwrap().iter().map(|it| it["path"].as_str().unwrap()).collect::<Vec<_>>(),
        [1, 2, 3].map(path)
    );
    assert_eq!(listed[0]["time"], "2026-01-01T12:00:00Z");

    let restored = shell.run(&format!("backup restore {config}")).await;
    assert!(
        restored.code == Some(0) && restored.stderr.contains(&format!("skipped {}", path(3))),
        "{restored:?}"
    );
    cluster.start_node(0);
    assert_eq!(held(&settled(&cluster).await).await, "2");

    // The restored cluster may be a drill, so its backups are not taken unasked.
    let node = &cluster.nodes[0];
    let lineage =
        eventually("it makes a backup", async || node.status(false).await.filter(|it| it.last_backup_ms > 0))
            .await
            .epoch_id;
    drop(renew(&mut cluster, &[3]));
    shell.failure(&restore(&cluster.nodes[0], &folder), 1, &["drill", "backup list"]).await;
    shell.answer(&restore(&cluster.nodes[0], &format!("{folder} --lineage {lineage}"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_printed_command_refuses_another_backup_of_the_same_name() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let [older, own, newer] = ["older", "own", "newer"].map(|name| file(&shell, name));
    for name in [&older, &own, &newer] {
        reserve(&shell, 1).await;
        shell.answer(&format!("backup create -o {name}")).await;
    }
    drop(renew(&mut cluster, &[2, 3]));
    let printed = shell.json(&restore(&cluster.nodes[0], &own)).await["command"].take();
    let command =
        printed.as_str().unwrap()["quorate ".len()..].replace("NODE.toml", text(&cluster.nodes[1].config));
    for other in [&older, &newer] {
        shell.failure(&command.replace(&own, other), 1, &["the very file"]).await;
    }
    shell.answer(&command).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_archive_a_target_is_reached_by_the_events_in_the_backup() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let target = reserve(&shell, 1).await;
    reserve(&shell, 2).await;
    let backup = file(&shell, "main.backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    drop(renew(&mut cluster, &[2, 3]));
    let restored = restore_all(&mut cluster, &shell, &format!("{backup} --to-revision {target}")).await;
    assert_eq!(held(&restored).await, "1");
    audit(&restored).await;
}
