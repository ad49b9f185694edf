//! Scheduled backups on a volume that fills up.

use std::fs;

use super::*;
use crate::disks::SmallDisk;

#[tokio::test(flavor = "multi_thread")]
async fn a_full_volume_gives_up_its_oldest_backups_but_never_the_two_newest_that_verify() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let (node, volume) = (&mut cluster.nodes[0], file(&shell, "volume"));
    let Some(disk) = SmallDisk::at(Path::new(&volume), 4) else {
        eprintln!("skipped: this user cannot make a namespace");
        return;
    };
    let folder = disk.ballast().with_file_name("backups");
    let backups =
        || -> Vec<_> { files_in(&folder).into_iter().filter(|name| name.ends_with(".backup")).collect() };
    let reports = async |node: &Node, words: &str| {
        eventually(words, async || node.status(false).await.filter(|status| status.problem.contains(words)))
            .await
    };
    node.stop("TERM").await;
    let section = format!("[backup]\ndestination = '{volume}/backups'\ninterval_ms = 1000\nkeep = 1000\n");
    fs::write(&node.config, fs::read_to_string(&node.config).unwrap() + &section).unwrap();
    node.under = disk.enter();
    node.start();
    eventually("there are some backups", async || (backups().len() >= 6).then_some(())).await;
    let oldest = backups().remove(0);
    disk.fill(0);
    let before = reports(node, "of 1000 backups").await.last_backup_ms;
    eventually("backups go on", async || {
        node.status(false).await.filter(|it| it.last_backup_ms > before + 1_000)
    })
    .await;
    assert!(!backups().contains(&oldest));

    node.stop("TERM").await;
    disk.fill(0);
    let kept = backups();
    for name in &kept[2..] {
        let mut damaged = fs::read(name).unwrap();
        *damaged.last_mut().unwrap() ^= 1;
        fs::write(name, damaged).unwrap();
    }
    node.start();
    reports(node, "two newest that verify").await;
    assert_eq!(backups(), kept);
}
