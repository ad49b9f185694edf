//! Restoring: the new cluster, its epoch, and rolling forward.

use std::fs;

use quorate::client::v1;
use quorate::client::v1::watch_request::Start;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_the_lost_future_is_taken_for_something_of_the_new_epoch() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let kept = reserve(&shell, 1).await;
    let backup = file(&shell, "backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    let lost = [reserve(&shell, 2).await, reserve(&shell, 3).await];
    drop(renew(&mut cluster, &[11, 12, 13]));
    let new = restore_all(&mut cluster, &shell, &backup).await;

    let started = new.json("events list --kind epoch_started").await;
    assert_eq!(
        (&started["revision"], &started["epoch_started"]["epoch"]),
        (&5.into(), &1.into()),
        "{started}"
    );
    let holds = [reserve(&new, 4).await, reserve(&new, 5).await];
    for hold in lost {
        new.failure(&format!("release {hold}"), 1, &["no hold"]).await;
        let history = new.run(&format!("history hold {hold}")).await;
        assert!(history.code == Some(0) && !history.stdout.contains("reserved"), "{history:?}");
    }
    assert_eq!(held(&new).await, "10");
    for hold in [kept, holds[0]] {
        new.answer(&format!("release {hold}")).await;
        let history = new.answer(&format!("history hold {hold}")).await;
        assert!(history.contains("reserved") && history.contains("released"), "{history}");
    }

    let tail = "events tail --until-caught-up --from";
    let id = cluster.nodes[0].told().await.epoch_id;
    new.failure(&format!("{tail} 7"), 1, &["restored or recovered", &id.to_string()]).await;
    new.failure(&format!("{tail} 7 --epoch-id 0"), 1, &["are lost", "resume from 5"]).await;
    new.failure(&format!("{tail} 700 --epoch-id 0"), 1, &["are lost"]).await;
    assert!(new.answer(&format!("{tail} 5 --epoch-id 0")).await.contains("began epoch 1"));
    assert!(new.answer(&format!("{tail} 7 --epoch-id {id}")).await.contains(&holds[1].to_string()));
    let page = v1::ListEventsRequest { from_revision: 7, epoch_id: Some(0), ..Default::default() };
    assert!(
        cluster.client(0).find_events(page).await.is_err_and(|error| error.to_string().contains("are lost"))
    );

    // A watch of a new hold from its creation needs no epoch id. Revision 6 made the first one.
    let cases = [(holds[0], 7, true), (holds[0], 8, false), (kept, 7, false), (lost[1], 7, false)];
    for (hold_id, from, is_open) in cases {
        let filter = Some(v1::EventFilter { hold_id, ..Default::default() });
        let request =
            v1::WatchRequest { start: Some(Start::FromRevision(from)), filter, ..Default::default() };
        assert_eq!(cluster.client(0).watch(request).next().await.is_ok(), is_open, "{hold_id} from {from}");
    }

    // A watch of the new epoch goes on when its node dies, and everything is there after a restart.
    let request = v1::WatchRequest { start: Some(Start::FromRevision(1)), ..Default::default() };
    let mut watcher = cluster.client(0).watch(request);
    while watcher.next().await.expect("events").epoch_id != id {}
    cluster.nodes[0].kill();
    reserve(&new, 1).await;
    let (revision, _) = cluster.converge().await;
    while watcher.next().await.expect("it resumes").revision < revision {}
    cluster.start_node(0);
    cluster.converge().await;
    audit(&new).await;

    // The same backup once more: the first restore is a lost future too.
    drop(renew(&mut cluster, &[21]));
    let again = restore_all(&mut cluster, &shell, &backup).await;
    assert!(reserve(&again, 4).await > holds[1]);
    again.failure(&format!("release {}", holds[0]), 1, &["no hold"]).await;
    again.failure(&format!("{tail} 7 --epoch-id {id}"), 1, &["are lost"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_keys_and_hold_keys_survive_a_restore() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let first = shell.json("reserve acme:memory_gb=2 --key pod").await;
    shell.answer("quota adjust acme memory_gb 5 --key raise").await;
    let backup = file(&shell, "backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    drop(renew(&mut cluster, &[11]));
    let new = restore_all(&mut cluster, &shell, &backup).await;

    let again = new.json("reserve acme:memory_gb=2 --key pod").await;
    assert_eq!((&again["hold_id"], &again["replayed"]), (&first["hold_id"], &true.into()));
    assert_eq!(new.json("quota adjust acme memory_gb 5 --key raise").await["replayed"], true);
    new.failure("reserve acme:memory_gb=3 --key pod", 4, &["was used for another command"]).await;
    new.answer("release --hold-key pod").await;
    assert_eq!(held(&new).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_of_another_restore_and_one_that_is_restored_again_are_refused() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let [older, backup] = ["older", "backup"].map(|name| file(&shell, name));
    shell.answer(&format!("backup create -o {older}")).await;
    reserve(&shell, 1).await;
    shell.answer("events compact --through 2").await;
    shell.answer(&format!("backup create -o {backup}")).await;
    drop(renew(&mut cluster, &[11, 12, 13]));
    let restore = async |node: &Node, backup: &str| {
        drop(fs::remove_dir_all(&node.data_dir));
        shell.answer(&format!("backup restore {backup} --config {}", text(&node.config))).await
    };
    for (node, backup) in cluster.nodes.iter_mut().zip([&backup, &backup, &older]) {
        restore(node, backup).await;
        node.start();
    }
    eventually("the status says why the third is out", async || {
        let nodes = cluster.client(0).status(false, false).await.ok()?.nodes;
        (nodes[0].epoch == 1 && nodes[2].problem.contains("different restores")).then_some(())
    })
    .await;
    cluster.nodes[2].kill();
    restore(&cluster.nodes[2], &backup).await;
    cluster.start_node(2);
    let new = settled(&cluster).await;
    reserve(&new, 2).await;
    assert_eq!(held(&new).await, "3");
    cluster.converge().await;

    // Now it has acknowledged entries, and a restore would take them back.
    cluster.nodes[2].kill();
    restore(&cluster.nodes[2], &backup).await;
    let failed = cluster.nodes[2].fails().await;
    // By its key or by its short log, whichever call comes first.
    let is_told = ["with other data", "must be replaced"].iter().any(|why| failed.stderr.contains(why));
    assert!(failed.code == Some(1) && is_told, "{failed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_rolls_forward_to_a_revision_or_a_time() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let [backup, all, late, batch, other] =
        ["backup", "all", "late", "batch", "other"].map(|name| file(&shell, name));
    shell.answer(&format!("backup create -o {backup}")).await;
    reserve(&shell, 1).await;
    let digest = cluster.converge().await.1;
    let line = r#"{"reserve": {"lines": [{"scope": "acme", "resource": "memory_gb", "amount": "2"}]}}"#;
    fs::write(&batch, format!("{line}\n{line}\n")).expect("written");
    shell.answer(&format!("batch -f {batch} --atomic")).await;
    reserve(&shell, 8).await;
    let listed = shell.answer("events list --from 7 --limit 9").await;
    let time = listed.split_whitespace().find(|word| word.ends_with('Z')).expect("a time").to_owned();
    shell.answer(&format!("events export -o {all}")).await;
    shell.answer(&format!("events export --from 6 --form protobuf -o {late}")).await;
    shell.answer(&format!("events export --to 5 -o {other}")).await;

    drop(renew(&mut cluster, &[11]));
    let restore = format!("backup restore {backup} --config {}", text(&cluster.nodes[0].config));
    for (words, says) in [
        (format!("{all} --to-revision 6"), "the last revision before it is 5"),
        (format!("{late} --to-revision 2"), "needs it from 1"),
        (format!("{all} --to-time 2020-01-01T00:00:00Z"), "before the ledger's first event"),
        (format!("{all} --to-revision 9"), "ends at event 8"),
        (late.clone(), "needs it from 4"),
        (format!("{other} --to-time {time}"), "say --to-revision 5"),
        (backup.clone(), "not an export of events"),
    ] {
        shell.failure(&format!("{restore} --events {words}"), 1, &[says]).await;
        assert!(!cluster.nodes[0].data_dir.exists(), "{words}");
    }
    shell.answer(&format!("{restore} --events {all} --to-revision 5")).await;
    cluster.start_node(0);
    let new = settled(&cluster).await;
    assert_eq!(held(&new).await, "1");
    reserve(&new, 3).await;
    new.answer(&format!("events export -o {other}")).await;
    assert_eq!(new.json(&format!("replay --from {other} --to-revision 5")).await["state_digest"], digest);
    new.answer(&format!("backup create -o {late}")).await;

    // To a time, to the end, and through the beginning of an epoch.
    for (id, words, expected) in
        [(12, format!("{all} --to-time {time}"), "5"), (13, all.clone(), "13"), (14, other, "4")]
    {
        drop(renew(&mut cluster, &[id]));
        let new = restore_all(&mut cluster, &shell, &format!("{backup} --events {words}")).await;
        assert_eq!(held(&new).await, expected, "{words}");
        audit(&new).await;
    }
    assert_eq!(cluster.nodes[0].told().await.epoch, 2);
    drop(renew(&mut cluster, &[15]));
    let config = text(&cluster.nodes[0].config);
    shell
        .failure(&format!("backup restore {late} --events {all} --config {config}"), 1, &["another history"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_of_a_closed_cluster_warns_of_revoked_keys() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let (made, backup) = (shell.json("auth init").await, file(&shell, "closed.backup"));
    shell
        .answer(&format!("backup create -o {backup} --token {}", made["token"].as_str().expect("a token")))
        .await;
    drop(renew(&mut cluster, &[2]));
    let restored =
        shell.run(&format!("backup restore {backup} --config {}", text(&cluster.nodes[0].config))).await;
    assert!(
        restored.code == Some(0) && restored.stderr.contains("revoked or rotated since work again"),
        "{restored:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_read_after_a_restore_is_of_the_new_epoch() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let backup = file(&shell, "backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    for id in 11..15 {
        drop(renew(&mut cluster, &[id]));
        shell.json(&format!("backup restore {backup} --config {}", cluster.nodes[0].config.display())).await;
        cluster.nodes[0].start();
        let client = cluster.client(0);
        let first =
            eventually("the node answers", async || client.list_holds(Default::default()).await.ok()).await;
        assert_ne!(first.epoch_id, 0);
    }
}
