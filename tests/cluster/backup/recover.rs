//! A survivor becomes a cluster.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_keeps_all_that_it_received_and_the_old_members_are_refused() {
    let mut cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let leader = cluster.leader().await;
    let (survivor, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    let recover = format!("recover --config {}", text(&cluster.nodes[survivor].config));
    shell.failure(&format!("{recover} --yes"), 1, &["another process is using"]).await;
    cluster.converge().await;
    cluster.nodes[survivor].kill();
    shell.failure(&format!("{recover} --yes"), 1, &["are a quorum"]).await;
    cluster.start_node(survivor);
    cluster.converge().await;

    // The survivor is the only follower that has the grant, and is killed before its disk knows it to be committed.
    cluster.nodes[lagging].kill();
    let hold = reserve(&shell, 16).await;
    cluster.nodes[survivor].kill();
    cluster.nodes[leader].kill();
    cluster.start_node(survivor);
    cluster.nodes[survivor].told().await;
    let worse = format!("recover --yes --config {}", text(&cluster.nodes[lagging].config));
    shell.failure(&worse, 1, &["recover that one"]).await;
    cluster.nodes[survivor].kill();
    shell.failure(&recover, 2, &["may be lost", "does not answer", "not recovered", "--yes"]).await;
    let recovered = shell.run(&format!("{recover} --yes")).await;
    assert!(recovered.stdout.contains("at revision 4") && recovered.code == Some(0), "{recovered:?}");
    cluster.start_node(survivor);
    settled(&cluster).await;
    shell.failure("reserve acme:memory_gb=16", 3, &["held 16"]).await;
    assert!(shell.answer("events list --kind epoch_started").await.contains("by a recovery"));

    cluster.start_node(lagging);
    eventually("the old member is told why it is refused", async || {
        let nodes = cluster.nodes[lagging].client().status(false, false).await.ok()?.nodes;
        nodes[survivor].problem.contains("left over from before a restore").then_some(())
    })
    .await;
    let old = cluster.nodes[lagging].member();
    let refused = cluster.nodes[survivor].client().add_node(old).await.expect_err("it is of the old epoch");
    assert!(refused.to_string().contains("empty data directory"), "{refused}");
    cluster.nodes[lagging].kill();
    shell.answer(&format!("release {hold}")).await;
    audit(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_are_left_out_are_shown_and_recorded_for_the_auditor() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    reserve(&shell, 1).await;
    let index = stop_with_an_unapplied_reservation(&mut cluster, 2).await;
    let recover = format!("recover --config {} --before-entry", text(&cluster.nodes[0].config));
    shell.failure(&format!("{recover} 1 --yes"), 1, &["already applied"]).await;
    shell.failure(&format!("{recover} 99999 --yes"), 1, &["beyond the end"]).await;
    shell
        .failure(&format!("{recover} {index} --yes"), 1, &["nothing needs to be left out\nentry", "--force"])
        .await;
    let asked = ["left out: entry", "Reserve by \"alice\"", "nothing needs to be left out", "--yes"];
    shell.failure(&format!("{recover} {index} --force"), 2, &asked).await;

    let recovered = shell.run(&format!("{recover} {index} --force --yes --output json")).await;
    assert_eq!(recovered.code, Some(0), "{recovered:?}");
    let shown: serde_json::Value = serde_json::from_str(&recovered.stdout).expect("JSON");
    let entries = shown["left_out"].as_array().expect("entries");
    assert_eq!(entries[0]["index"], index);
    let command = entries.iter().find_map(|entry| entry["commands"].get(0)).expect("a command");
    assert_eq!(command["command"]["reserve"]["lines"][0]["amount"], "2", "{shown}");
    let saved =
        std::fs::read(cluster.nodes[0].data_dir.join(format!("left-out-0-{index}.json"))).expect("a copy");
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&saved).expect("JSON"), shown["left_out"]);

    cluster.start_node(0);
    settled(&cluster).await;
    reserve(&shell, 4).await;
    assert_eq!(held(&shell).await, "5");
    let events = shell.answer("events list --kind epoch_started").await;
    assert!(events.contains(&format!("left out log entries {index} to")), "{events}");
    audit(&shell).await;
    let export = std::fs::read_to_string(file(&shell, "audit.jsonl")).expect("the export");
    assert!(export.contains(command["request_id"].as_str().expect("an id")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_a_release_left_stuck_is_recovered_with_its_whole_log() {
    let directory = crate::harness::Directory::new();
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/compat/stuck-13.tar.gz");
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["-xzf", archive]).current_dir(directory.path()).status().expect("tar").success());
    let [config, data] = ["node1.toml", "node1"].map(|name| directory.path().join(name));
    let words = ["recover", "--yes", "--config", text(&config), "--data-dir", text(&data)];
    let recovered = crate::harness::run(&directory, &words).await;
    assert!(recovered.code == Some(0) && recovered.stderr.contains("all of it is kept"), "{recovered:?}");
    assert_eq!(std::fs::read_to_string(data.join("FORMAT")).expect("a format"), "quorate data 13\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_that_has_no_leader_yet_is_not_gone() {
    let mut cluster = Cluster::of_three().await;
    cluster.converge().await;
    cluster.nodes.iter_mut().for_each(Node::kill);
    let members: Vec<_> = cluster.nodes.iter().map(Node::member).collect();
    let raft = "election_timeout_min_ms = 50000\nelection_timeout_max_ms = 60000";
    for node in &mut cluster.nodes[1..] {
        node.write_config(&cluster.name, &members, &Settings { raft, ..Settings::default() });
        node.start();
        node.told().await;
    }
    let recover = format!("recover --yes --config {}", text(&cluster.nodes[0].config));
    Shell::new(&cluster).failure(&recover, 1, &["are a quorum"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn there_is_nothing_to_recover_where_no_member_has_been() {
    let mut cluster = Cluster::start(alone()).await;
    let shell = Shell::new(&cluster);
    let recover = |node: &Node| format!("recover --yes --config {}", text(&node.config));
    cluster.nodes[0].stop("TERM").await;
    shell.failure(&recover(&cluster.nodes[0]), 1, &["never belonged to a cluster"]).await;
    drop(renew(&mut cluster, &[2]));
    shell.failure(&recover(&cluster.nodes[0]), 1, &["holds no node's data"]).await;
    assert!(!cluster.nodes[0].data_dir.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_starts_on_an_interrupted_restore() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let (backup, pipe) = (file(&shell, "backup"), file(&shell, "pipe"));
    shell.answer(&format!("backup create -o {backup}")).await;
    drop(renew(&mut cluster, &[2]));
    let node = &mut cluster.nodes[0];
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().expect("mkfifo").success());
    let said = shell.directory.path().join("said");
    let line = [text(node.program()), "backup", "restore", &pipe, "--config", text(&node.config)];
    let restoring = crate::harness::Process::start(&line, &said, &said);
    // The header and a frame of 16 MiB: once a pipe has taken more than it holds, the restore is reading.
    let whole = std::fs::read(&backup).expect("the backup");
    let frames = whole.strip_prefix(b"quorate-backup-1\n").expect("the first line");
    let header_bytes = 4 + u32::from_be_bytes(*frames.first_chunk().expect("a length")) as usize + 32;
    let begun =
        [&whole[..whole.len() - frames.len() + header_bytes], &[1, 0, 0, 0], &vec![0; 2 << 20]].concat();
    let mut writer = std::fs::File::options().write(true).open(&pipe).expect("the pipe");
    std::io::Write::write_all(&mut writer, &begun).expect("it is read");
    drop(restoring);
    let failed = node.fails().await;
    assert!(failed.stderr.contains("`quorate backup restore` was interrupted"), "{failed:?}");
    shell
        .failure(&format!("recover --yes --config {}", text(&node.config)), 1, &["interrupted restore"])
        .await;
}
