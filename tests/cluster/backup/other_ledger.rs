//! A cluster that is formed anew over the backups and the archive of a lost one.

use std::fs;

use super::archive::{configure, section};
use super::*;

const RELEASED_BACKUP: &str = "tests/compat/format-15/ledger.backup";

fn contents(files: &[String]) -> Vec<Vec<u8>> {
    files.iter().map(|file| fs::read(file).unwrap_or_else(|error| panic!("{file}: {error}"))).collect()
}

/// Waits until a prune has followed more backups than are kept, and the archive has all events so far.
async fn stores_all(node: &Node) {
    let before = node.told().await;
    eventually("backups and segments are stored", async || {
        let status = node.status(false).await?;
        (status.last_backup_ms > before.clock_ms + 3_000 && status.archived_revision >= Some(before.revision))
            .then_some(())
    })
    .await;
}

fn newest_backup(folder: &str) -> String {
    let is_own = |file: &String| file.starts_with(&format!("{folder}/test-")) && file.ends_with(".backup");
    files_in(folder).into_iter().rfind(is_own).expect("a backup")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ledger_leaves_the_files_of_a_lost_one_alone_and_both_restore() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let (backups, archive) = (file(&shell, "backups"), file(&shell, "archive"));
    let sections =
        format!("{}[backup]\ndestination = {backups:?}\ninterval_ms = 1000\nkeep = 2\n", section(&archive));
    configure(&mut cluster, &sections).await;
    cluster.settings.sections = sections.leak();
    furnish(&shell).await;
    reserve(&shell, 7).await;
    stores_all(&cluster.nodes[0]).await;
    assert_eq!(cluster.nodes[0].told().await.problem, "");
    cluster.nodes[0].stop("TERM").await;
    let (lost, lost_backup) = ([files_in(&backups), files_in(&archive)].concat(), newest_backup(&backups));
    let before = contents(&lost);

    drop(renew(&mut cluster, &[2]));
    cluster.start_node(0);
    cluster.nodes[0].form().await;
    let second = Shell::new(&cluster);
    furnish(&second).await;
    reserve(&second, 3).await;
    stores_all(&cluster.nodes[0]).await;
    let status = cluster.nodes[0].told().await;
    for words in [format!("restore {lost_backup} --config"), format!("restore {archive} --lineage 0")] {
        assert!(status.problem.contains(&words) && !status.archive_failing, "{status:?}");
    }
    cluster.nodes[0].stop("TERM").await;
    assert!(contents(&lost) == before);
    let new: Vec<_> = [files_in(&backups), files_in(&archive)]
        .concat()
        .into_iter()
        .filter(|it| !lost.contains(it))
        .collect();
    assert!(new.iter().all(|file| file.contains("/ledger-")), "{new:?}");
    let (own_backups, _) = new[0].rsplit_once('/').expect("a folder");
    assert!(files_in(own_backups).len() <= 3, "its own are pruned: {new:?}");

    shell.failure(&format!("verify {archive}"), 1, &["several ledgers", "/ledger-", "--lineage"]).await;
    shell.answer(&format!("verify {archive} --lineage 0")).await;
    shell.answer(&format!("verify {}", own_backups.replace(&backups, &archive))).await;
    for (id, backup, expected) in [(3, newest_backup(own_backups), "3"), (4, lost_backup, "7")] {
        drop(renew(&mut cluster, &[id]));
        let restored = restore_all(&mut cluster, &shell, &format!("{backup} --roll-forward")).await;
        assert_eq!(held(&restored).await, expected);
        stores_all(&cluster.nodes[0]).await;
        assert_eq!(cluster.nodes[0].told().await.problem.contains("another ledger"), id == 3);
        audit(&restored).await;
    }

    // Only the ledger in a folder is left, and it is lost too.
    drop(renew(&mut cluster, &[5]));
    for file in
        [files_in(&backups), files_in(&archive)].concat().iter().filter(|file| !file.contains("/ledger-"))
    {
        fs::remove_file(file).expect("removed");
    }
    cluster.nodes[0].under = crate::clocks::fudged("+1 minute").map(str::to_owned).into();
    cluster.start_node(0);
    cluster.nodes[0].form().await;
    let advice = format!("restore {own_backups}/lineage-");
    let is_named = async || cluster.nodes[0].status(false).await.filter(|it| it.problem.contains(&advice));
    let problem = eventually("its newest lineage is named", is_named).await.problem;
    let first = format!("Choose production's: quorate backup restore {own_backups}/test-");
    assert!(problem.contains(&first), "{problem}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_backup_of_another_ledger_is_not_pruned_from_a_mixed_folder() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let backups = file(&shell, "backups");
    fs::create_dir(&backups).expect("made");
    let foreign = format!("{backups}/test-20200101T000000Z.backup");
    fs::copy(RELEASED_BACKUP, &foreign).expect("copied");
    let own = format!("{backups}/test-20210101T000000Z.backup");
    shell.answer(&format!("backup create -o {own}")).await;
    configure(&mut cluster, &format!("[backup]\ndestination = {backups:?}\ninterval_ms = 1000\nkeep = 1\n"))
        .await;
    eventually("its own old backup is pruned", async || (!Path::new(&own).exists()).then_some(())).await;
    let pruned = cluster.nodes[0].told().await.clock_ms;
    eventually("the round ends", async || {
        cluster.nodes[0].status(false).await.filter(|it| it.last_backup_ms > pruned)
    })
    .await;
    assert!(Path::new(&foreign).exists() && !files_in(&backups).iter().any(|file| file.contains("/ledger-")));
}
