//! Scheduled backups that leave archived events to the archive.

use std::fs;

use super::archive::{configure, section};
use super::*;
use crate::disks::{plant, reserve_all};

#[tokio::test(flavor = "multi_thread")]
async fn a_thin_backup_restores_every_event_with_its_archive_and_the_state_without() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let (backups, archive, thin) = (file(&shell, "backups"), file(&shell, "archive"), file(&shell, "thin"));
    plant(&cluster.client(0)).await;
    shell.answer("quota set acme cost_usd 100").await;
    let charge = shell.json("consume acme:cost_usd=5").await["charge_id"].as_u64().expect("a charge");
    let schedule = format!("[backup]\ndestination = {backups:?}\ninterval_ms = 1000\nomit_archived = true\n");
    configure(&mut cluster, &(section(&archive) + &schedule)).await;
    // Three segments at least, so that one can be lost from the middle.
    for _ in 0..3 {
        let last = shell.json("consume acme:cost_usd=1").await["charge_id"].as_u64().expect("a charge");
        let is_archived =
            async || cluster.nodes[0].status(false).await.filter(|it| it.archived_revision >= Some(last));
        eventually("the event is archived", is_archived).await;
    }
    reserve_all(&cluster.client(0)).await;
    let last = cluster.nodes[0].told().await.revision;
    eventually("a backup omits the events", async || {
        fs::copy(files_in(&backups).into_iter().rfind(|file| file.ends_with(".backup"))?, &thin).ok()?;
        (shell.json(&format!("backup verify {thin}")).await["omitted_through"].as_u64() >= Some(last))
            .then_some(())
    })
    .await;
    let whole = shell.json(&format!("backup create -o {}", file(&shell, "whole"))).await;
    assert!(
        whole["omitted_through"].is_null()
            && whole["bytes"].as_u64() > fs::metadata(&thin).ok().map(|it| it.len())
    );
    let reads = [format!("charge get {charge}"), format!("quota get acme instances --at {}", last - 9)];
    let mut before = Vec::new();
    for read in &reads {
        before.push(shell.answer(read).await);
    }

    cluster.settings.sections = section(&archive).leak();
    drop(renew(&mut cluster, &[2]));
    let restore =
        |cluster: &Cluster| format!("backup restore {thin} --config {}", text(&cluster.nodes[0].config));
    fs::rename(&archive, file(&shell, "unmounted")).expect("moved");
    shell.failure(&restore(&cluster), 1, &["is its volume mounted", "remove [archive]"]).await;
    fs::rename(file(&shell, "unmounted"), &archive).expect("moved");
    let second =
        files_in(&archive).into_iter().filter(|file| file.ends_with(".zst")).nth(1).expect("a segment");
    fs::rename(&second, file(&shell, "lost")).expect("moved");
    shell.failure(&restore(&cluster), 1, &["lacks event"]).await;
    fs::rename(file(&shell, "lost"), &second).expect("moved");
    let restored = restore_all(&mut cluster, &shell, &thin).await;
    for (read, before) in reads.iter().zip(before) {
        assert_eq!(restored.answer(read).await, before);
    }
    restored.answer(&format!("refund --charge {charge}")).await;
    audit(&restored).await;

    cluster.settings.sections = "";
    drop(renew(&mut cluster, &[3]));
    assert!(shell.run(&restore(&cluster)).await.stderr.contains("count as compacted"));
    cluster.start_node(0);
    let bare = settled(&cluster).await;
    bare.failure(&reads[1], 1, &["OUT_OF_RANGE"]).await;
    assert_eq!(bare.json("quota get acme instances").await["quota"]["counters"]["held"], "500");
    let recorded =
        async || bare.answer("events list --kind events_compacted").await.find("removed the events");
    eventually("the ledger records the loss", recorded).await;
    bare.answer(&format!("backup create -o {}", file(&shell, "again"))).await;
}
