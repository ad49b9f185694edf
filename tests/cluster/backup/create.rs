//! Making a backup, and what `verify` and `restore` say of one that is not whole.

use std::fs;

use super::*;
use crate::harness::Process;
use crate::history::History;
use crate::load;
use crate::load::Load;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_from_any_node_under_load_is_the_ledger_at_one_revision() {
    let cluster = Cluster::of_three().await;
    let (shell, history) = (Shell::new(&cluster), History::default());
    load::plant(&history, &cluster.client(0)).await;
    let load = Load::start(&cluster, &history, 43);
    let mut checkpoints = String::new();
    for node in &cluster.nodes {
        load.progress(30).await;
        let acknowledged = history.known();
        let (backup, note) = (file(&shell, "streamed"), file(&shell, &format!("note{}", node.id)));
        drop(fs::remove_file(&backup));
        let line =
            [text(node.program()), "--endpoints", &node.client_address(), "backup", "create", "-o", "-"];
        let ended =
            Process::start(&line, Path::new(&backup), &shell.directory.path().join("said")).end().await;
        assert!(ended.success());
        let verified =
            shell.json(&format!("backup verify {backup} --key {}", node.told().await.verifier_key)).await;
        assert!(verified["revision"].as_u64() >= Some(acknowledged), "{verified} lacks {acknowledged}");
        fs::write(&note, verified["checkpoint"].as_str().expect("a note")).expect("written");
        checkpoints
            .push_str(&format!(" --checkpoint {note} --key {}", verified["verifier_key"].as_str().unwrap()));
    }
    load.stop().await;
    // The replay of all events comes to the state of each backup at its revision.
    let export = file(&shell, "events");
    shell.answer(&format!("events export -o {export}")).await;
    let report = shell.json(&format!("verify {export}{checkpoints}")).await;
    assert_eq!(report["older_checkpoints"].as_array().map(Vec::len), Some(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_or_altered_backup_is_refused_and_changes_nothing() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let (backup, bad) = (file(&shell, "backup"), file(&shell, "bad"));
    assert_eq!(shell.json(&format!("backup create -o {backup}")).await["revision"], 3);
    let whole = fs::read(&backup).expect("the backup");
    shell
        .failure(&format!("backup create -o {}", text(shell.directory.path())), 2, &["not a regular file"])
        .await;
    drop(renew(&mut cluster, &[2]));
    let node = &cluster.nodes[0];
    let flipped = |at: usize| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat();
    let (middle, end) = (whole.len() / 2, whole.len());
    let cases = [
        (Vec::new(), "does not begin like a backup"),
        (whole[..middle].to_vec(), "it was cut"),
        (whole[..end - 1].to_vec(), "it was cut"),
        (flipped(middle), "altered"),
        (flipped(end - 1), "altered"),
        ([&whole[..], b"\n"].concat(), "follows its end"),
    ];
    for (number, (bytes, says)) in cases.into_iter().enumerate() {
        fs::write(&bad, bytes).expect("written");
        // A directory that was there stays, and one that was not is not left behind.
        let is_there = number >= 3;
        if is_there {
            fs::create_dir_all(&node.data_dir).expect("made");
        }
        shell.failure(&format!("backup verify {bad}"), 1, &[says]).await;
        shell.failure(&format!("backup restore {bad} --config {}", text(&node.config)), 1, &[says]).await;
        assert_eq!(fs::read_dir(&node.data_dir).ok().map(Iterator::count), is_there.then_some(0), "{says}");
    }
    let restore = format!("backup restore {backup} --config {}", text(&node.config));
    let stranger =
        quorate_codec::proof::signed_note::NoteSigner::new("quorate/test/1".to_owned(), &[7; 32]).verifier();
    shell.failure(&format!("{restore} --key {stranger}"), 1, &["does not verify"]).await;
    shell.answer(&restore).await;
    shell.failure(&restore, 1, &["is not empty"]).await;
    // A backup that fails leaves the one before it.
    shell.failure(&format!("backup create -o {backup} --timeout 200ms"), 1, &["no node"]).await;
    assert_eq!(fs::read(&backup).expect("the backup"), whole);
    assert!(!Path::new(&format!("{backup}.part")).exists());
}
