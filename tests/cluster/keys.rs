//! Idempotency keys, hold keys and cluster settings, as users meet them.

use quorate::client::v1::batch_command::Command;
use quorate::client::{new_request_id, v1};
use quorate::proto::v1::ledger_client::LedgerClient;

use crate::command_line::Shell;
use crate::harness::{Cluster, Node, Settings};

async fn furnish(cluster: &Cluster) -> Shell {
    let shell = Shell::new(cluster);
    for words in ["scope create acme", "quota set acme vcpus 10000 --allow-transfer"] {
        shell.answer(words).await;
    }
    shell
}

async fn of_one() -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = furnish(&cluster).await;
    (cluster, shell)
}

/// Runs a verb whose key is remembered.
async fn assert_repeat(shell: &Shell, words: &str, first: &serde_json::Value) {
    let mut again = shell.json(words).await;
    assert_eq!(std::mem::replace(&mut again["replayed"], false.into()), true, "{words}");
    assert_eq!(&again, first, "{words}");
}

fn reserve(key: &str) -> v1::ReserveRequest {
    let line =
        v1::Line { scope: "acme".into(), resource: "vcpus".into(), amount: "1".into(), ..Default::default() };
    v1::ReserveRequest { lines: vec![line], key: key.into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_outlives_failover_compaction_and_restart_and_its_events_verify() {
    let mut cluster = Cluster::of_three().await;
    let shell = furnish(&cluster).await;
    let file = |name: &str, text: &str| {
        let path = shell.directory.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let line = r#"{"reserve": {"lines": [{"scope": "acme", "resource": "vcpus", "amount": 1}]}}"#;
    let (one, two) = (file("one.jsonl", line), file("two.jsonl", &[line, line].join("\n")));
    let plan = file("plan.yaml", "scopes: [{path: acme/a}, {path: acme/b}]");
    let verbs = [
        format!("apply -f {plan} --key plan"),
        "--key a quota set acme/a vcpus 100".to_owned(),
        "quota set acme/b vcpus 100 --key b".to_owned(),
        "quota transfer vcpus acme/a acme/b 5 --until +2h --key loan".to_owned(),
        "quota override acme/a vcpus 7 --from +3h --until +4h --key event".to_owned(),
        "quota set acme/b vcpus 50 --at +5h --key later".to_owned(),
        "reserve acme:vcpus=2 --key pod".to_owned(),
        "release --hold-key pod acme:vcpus=1 --key part".to_owned(),
        format!("batch -f {one} --atomic --key whole"),
        format!("batch -f {one} --key each"),
    ];
    let mut firsts = Vec::new();
    for words in &verbs {
        firsts.push(shell.json(words).await);
    }
    shell.answer(&format!("batch -f {two} --atomic --key both")).await;
    shell.failure("reserve acme:vcpus=20000 --key denied", 3, &["short by"]).await;
    shell.answer("quota set acme vcpus 30000").await;
    let export = shell.directory.path().join("events.jsonl").display().to_string();
    assert_eq!(shell.run(&format!("events export -o {export}")).await.code, Some(0));
    let verified = shell.run(&format!("verify {export}")).await;
    assert_eq!(verified.code, Some(0), "{verified:?}");

    let (revision, _) = cluster.converge().await;
    shell.answer(&format!("events compact --through {revision} --key compaction")).await;
    // One node recovers from its rows, the others from their events.
    cluster.nodes[0].client().take_snapshot().await.expect("a snapshot");
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    assert_repeat(&shell, &verbs[6], &firsts[6]).await;
    cluster.nodes.iter_mut().filter(|node| node.is_up()).for_each(Node::kill);
    (0..3).for_each(|at| cluster.start_node(at));
    cluster.leader().await;
    for (words, first) in verbs.iter().zip(&firsts).take(8) {
        assert_repeat(&shell, &format!("{words} --why again"), first).await;
    }
    for words in &verbs[8..] {
        assert_eq!(shell.json(words).await["replayed"], true, "{words}");
    }
    assert!(shell.answer(&verbs[3]).await.contains("until 2 h after the first attempt"));
    assert_eq!(shell.json("reserve acme:vcpus=20000 --key denied").await["replayed"], false);
    shell.failure(&verbs[3].replace("+2h", "+3h"), 4, &["was used for another command", "\"loan\""]).await;
    for other in [format!("batch -f {two} --key each"), format!("batch -f {one} --atomic --key each")] {
        shell.failure(&other, 4, &["was used for another command", "\"each\""]).await;
    }
    // Only the denied request was decided again.
    assert_eq!(cluster.converge().await.0, revision + 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_can_be_repeated_although_its_first_run_changes_its_plan() {
    let (_cluster, shell) = of_one().await;
    let file = |name: &str, text: &str| {
        let path = shell.directory.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let by_id = format!("apply -f {} --request-id {}", file("a.csv", "new/ml,vcpus,8\n"), new_request_id());
    assert_eq!(shell.json(&by_id).await["changed"], 3);
    assert_eq!(shell.json(&by_id).await["changed"], 0);

    let by_key = format!("apply -f {} --key sheet", file("b.csv", "other/ml,vcpus,8\n"));
    assert_eq!(shell.json(&by_key).await["changed"], 3);
    shell.answer("quota set other/ml vcpus 5").await;
    assert_eq!(shell.json(&by_key).await["replayed"], true);
    assert_eq!(shell.json("quota get other/ml vcpus").await["quota"]["policy"]["limit"]["amount"], "5");
    file("b.csv", "other/ml,vcpus,9\n");
    shell.failure(&by_key, 4, &["was used for another command"]).await;

    let line = r#"{"transfer_quota": {"resource": "vcpus", "from": "a/b", "to": "a/c", "amount": 1, "until_from_now_ms": 5}}"#;
    let refused = shell.run(&format!("batch -f {}", file("c.jsonl", line))).await;
    assert!(refused.code == Some(2) && refused.stderr.contains("until_ms is missing"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_verb_of_a_hold_takes_its_key_in_place_of_the_number() {
    let (_cluster, shell) = of_one().await;
    let reserved = shell.json("reserve acme:vcpus=2 --ttl 1h --key pod/1").await;
    for words in [
        "renew --hold-key pod/1 2h",
        "resize acme:vcpus=5 --hold-key=pod/1",
        "commit --hold-key pod/1 acme:vcpus=1 --keep-rest",
        "release --hold-key pod/1 --preview",
    ] {
        shell.answer(words).await;
    }
    let hold = &shell.json("hold get --hold-key pod/1").await["hold"];
    assert_eq!((&hold["hold_id"], &hold["key"]), (&reserved["hold_id"], &"pod/1".into()));
    assert_eq!((&hold["lines"][0]["held"], &hold["lines"][0]["used"]), (&"4".into(), &"1".into()));
    assert!(
        shell.answer("release --hold-key pod/1").await.starts_with("released: hold with the key \"pod/1\"")
    );
    let then = shell.answer(&format!("hold get --hold-key pod/1 --at {}", reserved["revision"])).await;
    assert!(then.contains("key pod/1"), "{then}");
    shell.failure("release --hold-key pod/1", 4, &["was released"]).await;
    for verb in ["release", "hold get"] {
        shell.failure(&format!("{verb} --hold-key pod/2"), 1, &["no live hold", "pod/2"]).await;
        shell.failure(&format!("{verb} 4 --hold-key pod/1"), 2, &[]).await;
    }
    shell.failure(&format!("scope create x --key {}", "k".repeat(256)), 2, &["--key", "256 bytes"]).await;
    shell.failure("--key k scope list", 2, &["--key is for commands that change the ledger"]).await;
    shell.failure("--key k scope create x --key l", 2, &["twice"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_warns_of_tables_that_the_settings_make_too_small() {
    let (cluster, shell) = of_one().await;
    assert_eq!(shell.json("cluster settings").await["settings"]["key_capacity"], 48_000_000);
    assert!(shell.answer("cluster status").await.contains("request ids: remembered for 1 h"));
    shell.failure("cluster settings --request-capacity 5", 2, &["--request-capacity", "1000"]).await;
    let client = cluster.client(0);
    let early = new_request_id();
    client.reserve(early, reserve("")).await.expect("granted");
    shell.answer("cluster settings --request-capacity 1000 --key-capacity 1").await;
    shell.answer("reserve acme:vcpus=1 --key first").await;
    shell.failure("reserve acme:vcpus=1 --key second", 1, &["is full", "retry in 2", "--key-capacity"]).await;

    let command = v1::BatchCommand { tag: 0, command: Some(Command::Reserve(reserve(""))) };
    let batch = v1::BatchRequest { commands: vec![command; 1_100], ..Default::default() };
    client.batch(new_request_id(), batch).await.expect("results");
    let status = shell.run("cluster status").await;
    for advice in ["--request-capacity N", "--key-capacity N"] {
        assert!(status.stderr.contains(advice), "{status:?}");
    }
    let told = cluster.nodes[0].told().await.idempotency.expect("it is told");
    assert_eq!((told.request_table_used, told.keys), (1_000, 1));
    assert!(told.request_window_ms < 600_000, "{told:?}");

    shell.answer("cluster settings --request-capacity 5000 --key-capacity 10 --key room").await;
    let late = client.reserve(early, reserve("")).await.expect_err("it stays forgotten");
    assert!(late.to_string().contains("too old"), "{late}");
    shell.answer("reserve acme:vcpus=1 --key second").await;
    shell.answer("cluster status").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_makes_the_ids_that_a_stream_lacks() {
    let cluster = Cluster::of_three().await;
    furnish(&cluster).await;
    let mut ledger = LedgerClient::new(cluster.nodes[cluster.follower().await].channel());
    let commands = ["", "", "k", "k"]
        .map(|key| v1::BatchCommand { tag: 0, command: Some(Command::Reserve(reserve(key))) });
    let mut results =
        ledger.submit(futures_util::stream::iter(commands)).await.expect("a stream").into_inner();
    let mut told = Vec::new();
    while let Some(result) = results.message().await.expect("a result") {
        told.push((result.code, result.revision, result.replayed));
    }
    assert_eq!(told, [(0, 4, false), (0, 5, false), (0, 6, false), (0, 6, true)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_verb_of_a_hold_takes_its_name_and_the_events_verify() {
    let (_cluster, shell) = of_one().await;
    let reserve = "reserve acme:vcpus=2 --ttl 1h --defer-cost --name zo\u{eb}";
    let named = "--scope acme --name zoe\u{308}";
    shell.answer(reserve).await;
    shell.failure(reserve, 4, &["has the name", "until it ends"]).await;
    assert_eq!(shell.json(&format!("hold get {named}")).await["hold"]["name"], "zo\u{eb}");
    for verb in
        ["renew 2h", "resize acme:vcpus=5", "hold start-cost", "hold extend --for 3h", "commit", "release"]
    {
        shell.answer(&format!("{verb} {named}")).await;
    }
    for verb in ["release", "hold get"] {
        shell.failure(&format!("{verb} {named}"), 1, &["no live hold at acme"]).await;
        shell.failure(&format!("{verb} --name ada"), 2, &["--scope"]).await;
        shell.failure(&format!("{verb} 4 {named}"), 2, &[]).await;
    }
    shell.answer(reserve).await;
    let export = shell.directory.path().join("events.jsonl").display().to_string();
    for words in [format!("events export -o {export}"), format!("verify {export}")] {
        assert_eq!(shell.run(&words).await.code, Some(0), "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_on_any_node_says_that_its_hold_has_ended() {
    let cluster = Cluster::of_three().await;
    let shell = furnish(&cluster).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let (leader, follower) = (cluster.nodes[leader].client(), cluster.nodes[follower].client());
    let hold_id = leader.reserve(new_request_id(), reserve("seat")).await.unwrap().hold_id;
    assert!(!follower.reserve(new_request_id(), reserve("seat")).await.unwrap().hold_ended);
    leader.release(new_request_id(), v1::ReleaseRequest { hold_id, ..Default::default() }).await.unwrap();
    let again = follower.reserve(new_request_id(), reserve("seat")).await.unwrap();
    assert_eq!((again.hold_id, again.replayed), (hold_id, true));
    assert!(again.hold_ended || again.notes.concat().contains("may have ended"), "{again:?}");
    cluster.converge().await;
    shell.failure("reserve acme:vcpus=1 --key seat", 3, &["has ended", "new key"]).await;

    let file = shell.directory.path().join("two.jsonl");
    let line = |name| {
        let lines = serde_json::json!([{"scope": "acme", "resource": "vcpus", "amount": 1}]);
        serde_json::json!({"reserve": {"name": name, "lines": lines}})
    };
    std::fs::write(&file, format!("{}\n{}", line("a"), line("b"))).unwrap();
    for flags in ["--key each", "--atomic --key whole"] {
        let batch = format!("batch -f {} {flags}", file.display());
        shell.answer(&batch).await;
        for (ended, name) in [(1, "a"), (2, "b")] {
            shell.answer(&format!("release --scope acme --name {name}")).await;
            cluster.converge().await;
            assert_eq!(shell.answer(&batch).await.matches("ended:").count(), ended, "{flags}");
        }
    }
}
