//! The cluster version on real processes: raising it, what waits for it, and a rolling upgrade from a release.

use std::assert_matches;
use std::fs;
use std::path::PathBuf;

use quorate::client::{new_request_id, v1};
use quorate_codec::command::encode;
use quorate_ledger::command::UpgradeCluster;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Command, Name};

use crate::behind::{PROGRESS, SMALL_LOG, leave_behind};
use crate::command_line::Shell;
use crate::harness::{Cluster, Directory, Node, Seat, Settings, eventually};
use crate::history::{History, all_events, create_scope};
use crate::load;
use crate::load::Load;

fn format_of(node: &Node) -> String {
    fs::read_to_string(node.data_dir.join("FORMAT")).expect("a data directory")
}

async fn assert_version(cluster: &Cluster, version: u32) {
    cluster.converge().await;
    for node in &cluster.nodes {
        let status = node.told().await;
        assert_eq!((status.cluster_version, status.max_cluster_version), (version, NEWEST));
        assert_eq!(format_of(node), format!("quorate data {version}\n"));
    }
}

fn delete_resource(name: &str) -> Command {
    Command::DeleteResource(Name::parse(name).expect("a name"))
}

fn batch(atomic: bool, commands: Vec<Command>) -> v1::BatchRequest {
    let commands = commands.iter().map(|command| v1::BatchCommand { tag: 0, command: Some(encode(command)) });
    v1::BatchRequest { atomic, commands: commands.collect(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_version_13_reaches_the_log_until_every_member_agrees_to_upgrade() {
    let mut cluster = Cluster::start(Settings::default()).await.formed_at(12).await;
    let shell = Shell::new(&cluster);
    let client = cluster.client(cluster.follower().await);
    cluster.converge().await;
    let log = cluster.nodes[0].told().await.last_log_index;
    for words in [
        "resource delete backups",
        "resource delete backups --preview",
        "consume a:api_calls=1",
        "refund a:api_calls=1",
        "quota reset a api_calls",
        "quota set a api_calls 1 --period day",
        "price set api_calls 1",
        "booking create a:vcpus=1 --until +1h",
        "booking cancel 1",
        "rule put all --scope a --template free",
        "rule delete all --scope a",
        "scope update a --default-template free",
        "scope update a --label a=b --default-template free",
        "quota set a vcpus 1 --autoscale 1..2",
        "alert put full --scope a",
        "alert delete full --scope a",
        "alert silence full --scope a",
        "alert discard ops --through 1",
        "commit 1 --close",
    ] {
        shell.failure(words, 4, &["needs cluster version 13", "quorate cluster upgrade"]).await;
    }
    let atomic = batch(true, vec![create_scope("acme"), delete_resource("backups")]);
    let refused = client.batch(new_request_id(), atomic).await.expect_err("it is refused as a whole");
    assert!(refused.to_string().contains("needs cluster version 13"), "{refused}");
    let sneaked = || vec![Command::UpgradeCluster(UpgradeCluster::to(13).expect("a version"))];
    let refused = client.batch(new_request_id(), batch(true, sneaked())).await.expect_err("it is malformed");
    let results = client.batch(new_request_id(), batch(false, sneaked())).await.expect("results").results;
    for message in [refused.to_string(), results[0].message.clone()] {
        assert!(message.contains("cannot raise the cluster version in a batch"), "{message}");
    }
    cluster.converge().await;
    // An election adds an entry of its own, so the terms are counted too.
    let status = cluster.nodes[0].told().await;
    assert!(status.last_log_index - log < status.term && status.revision == 0, "{log}, {status:?}");

    let each = batch(false, vec![create_scope("acme"), delete_resource("backups"), create_scope("other")]);
    let results = client.batch(new_request_id(), each).await.expect("results").results;
    let reasons: Vec<_> = results.iter().map(|result| result.reason.as_str()).collect();
    assert_eq!(reasons, ["", "UPGRADE_REQUIRED", ""]);
    assert!(shell.run("cluster status").await.stderr.contains("run: quorate cluster upgrade"));
    assert!(cluster.nodes.iter().all(|node| format_of(node) == "quorate data 12\n"));

    let away = cluster.follower().await;
    cluster.nodes[away].kill();
    let id = cluster.nodes[away].id;
    let leader = cluster.nodes[cluster.leader().await].client();
    let refused = leader.upgrade_cluster(0).await.expect_err("a member is away");
    assert!(refused.to_string().contains(&format!("node {id} does not answer")), "{refused}");
    cluster.start_node(away);
    eventually("the cluster is upgraded", async || client.upgrade_cluster(13).await.ok()).await;

    assert_eq!(
        shell.answer("cluster upgrade --to 13").await,
        "nothing to change: the cluster is at version 13\n"
    );
    shell.failure("cluster upgrade --to 12", 4, &["never lowered"]).await;
    shell.failure("cluster upgrade --to 99", 2, &[&format!("supports 12 to {NEWEST}")]).await;
    assert_eq!(shell.answer("resource delete backups").await, "deleted: resource backups at revision 4\n");
    assert_version(&cluster, 13).await;
    eventually("it is upgraded again", async || client.upgrade_cluster(0).await.ok()).await;
    assert_version(&cluster, NEWEST).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_arrive_before_a_cluster_is_formed_meet_its_version_on_every_node() {
    let cluster = Cluster::start(Settings::default()).await;
    let history = History::default();
    let early = cluster.nodes.iter().map(async |node| {
        let client = node.client();
        let (time, _) = tokio::join!(
            client.get_time(v1::GetTimeRequest {}),
            history.granted(&client, create_scope(&format!("early-{}", node.id))),
        );
        assert_eq!(time.expect("the time").cluster_version, NEWEST);
    });
    for node in &cluster.nodes {
        node.told().await;
    }
    tokio::join!(futures_util::future::join_all(early), cluster.nodes[0].form());
    let first = all_events(&cluster.client(0)).await.remove(0);
    assert_matches!(first.body, Some(v1::event::Body::ClusterUpgraded(_)), "{first:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_resource_is_gone_from_every_listing_and_its_name_is_free() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    for words in ["resource register seats --unit seat", "scope create acme", "quota set acme seats 5"] {
        shell.answer(words).await;
    }
    let hold = shell.json("reserve acme:seats=2").await["hold_id"].clone();
    let held = format!("hold {hold} has a line of seats");
    shell.failure("resource delete seats", 4, &["acme has a quota on seats", &held]).await;
    shell.answer(&format!("release {hold}")).await;
    shell.answer("quota delete acme seats").await;
    assert!(shell.answer("resource delete seats --preview").await.contains("deleted resource seats"));
    let deleted = shell.json("resource delete seats").await["revision"].as_u64().expect("a revision");
    for words in ["resource list", "export", "usage tree acme", "quota list"] {
        let listed = shell.answer(words).await;
        assert!(!listed.contains("seats"), "{words}: {listed}");
    }
    assert!(shell.answer(&format!("resource list --at {}", deleted - 1)).await.contains("seats"));
    let events = shell.json("events list --kind resource_deleted --resource seats").await;
    assert_eq!(events["revision"], deleted);
    shell.failure("resource delete seats", 1, &["there is no resource seats"]).await;

    shell.answer("resource register seats --unit chair --decimals 1").await;
    assert_eq!(shell.json("quota set acme seats 2.5").await["version"], 3);
    assert_eq!(shell.json("history quota acme seats").await["revision"], deleted + 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_joins_by_snapshot_learns_the_version_from_it() {
    let mut cluster = Cluster::form(Settings { raft: SMALL_LOG, ..Settings::default() }).await;
    let history = History::default();
    let client = cluster.client(0);
    load::plant(&history, &client).await;
    history.granted(&client, delete_resource("backups")).await;
    let load = Load::start(&cluster, &history, 41);
    let away = leave_behind(&mut cluster, &load, Node::kill).await;
    load.stop().await;
    let mut new = cluster.node(4);
    new.write_config(&cluster.name, &[], &cluster.settings);
    new.start();
    assert_eq!(new.told().await.cluster_version, 12);
    client.add_node(new.member()).await.expect("it is added");
    cluster.nodes.push(new);
    cluster.start_node(away);
    let end = cluster.converge().await;
    assert_version(&cluster, NEWEST).await;
    history.check(&client, &end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_program_and_the_status_name_the_release_and_its_commit() {
    let git = std::process::Command::new("git").args(["rev-parse", "--short=8", "HEAD"]).output();
    let head = git.map(|git| String::from_utf8_lossy(&git.stdout).trim().to_owned()).unwrap_or_default();
    let commit = option_env!("QUORATE_COMMIT").unwrap_or(&head);
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let node = cluster.nodes[0].told().await;
    // Not compared with HEAD, which may have moved since the build.
    assert_eq!((node.version.as_str(), node.commit.len()), (env!("CARGO_PKG_VERSION"), commit.len()));
    assert!(shell.answer("cluster status").await.contains(&node.commit));
    let version = shell.answer("--version").await;
    assert!(version.starts_with(&format!("quorate {} ({}", node.version, node.commit)), "{version}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_refuses_a_newer_field_in_a_stream_and_sends_the_other_commands() {
    let cluster = Cluster::start(Settings { nodes: 1, ..Settings::default() }).await.formed_at(13).await;
    let delete = v1::DeleteScopeRequest { path: "a".into(), if_idle: true, ..Default::default() };
    let mut commands = batch(false, vec![create_scope("a"), create_scope("a/b")]).commands;
    commands.insert(
        1,
        v1::BatchCommand { tag: 7, command: Some(v1::batch_command::Command::DeleteScope(delete)) },
    );
    quorate::client::number_commands(new_request_id(), 0, &mut commands);
    let mut stream = cluster.client(0).submit(futures_util::stream::iter(commands)).await.expect("a stream");
    let mut results = Vec::new();
    while let Some(result) = stream.next().await.expect("a result") {
        results.push(result);
    }
    let outcomes: Vec<_> = results.iter().map(|result| (result.code, result.reason.as_str())).collect();
    assert_eq!(outcomes, [(0, ""), (9, "UPGRADE_REQUIRED"), (0, "")]);
    assert_eq!(results[1].tag, 7);
    // The node's own refusal does not name the field.
    assert!(results[1].message.starts_with("DeleteScopeRequest.if_idle needs"), "{results:?}");
}

/// Restarts a node as another program, and waits until it has caught up and the cluster has gone on.
async fn replace(cluster: &mut Cluster, load: &Load, at: usize, program: PathBuf) {
    assert!(cluster.nodes[at].stop("TERM").await.success());
    load.progress(PROGRESS).await;
    cluster.nodes[at].run_as(program);
    cluster.start_node(at);
    let goal = cluster.nodes[cluster.leader().await].told().await.applied_index;
    let node = &cluster.nodes[at];
    eventually("it catches up", async || node.status(false).await.filter(|it| it.applied_index >= goal))
        .await;
    // Each program leads the other at some time.
    eventually("it leads", async || cluster.client(at).transfer_leadership(node.id).await.ok()).await;
    load.progress(PROGRESS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a released program in QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
async fn on_demand_released_nodes_are_replaced_one_by_one_under_load_and_nothing_is_lost() {
    let released = PathBuf::from(std::env::var_os("QUORATE_RELEASED_BIN").expect("QUORATE_RELEASED_BIN"));
    let directory = Directory::new();
    let ours = Seat::here(directory.path());
    let seats = vec![Seat { program: released.clone(), ..ours.clone() }];
    // A node that was away gets a snapshot, from either program.
    let settings = Settings { raft: SMALL_LOG, ..Settings::default() };
    let cluster = Cluster::start_on(settings, seats, Some(directory)).await;
    let previous = cluster.nodes[0].told().await.max_cluster_version;
    let mut cluster = cluster.formed_at(previous).await;
    let history = History::default();
    let client = cluster.client(0);
    load::plant(&history, &client).await;
    // Its workers fail the test when a command gets no outcome.
    let load = Load::start(&cluster, &history, 42);

    for at in 0..3 {
        let refused = cluster.nodes[0].client().upgrade_cluster(NEWEST).await.expect_err("a node is too old");
        let why = match at {
            0 => format!("this node supports 12 to {previous}"),
            _ => format!("node 3 supports up to {previous}"),
        };
        assert!(refused.to_string().contains(&why), "{refused}");
        replace(&mut cluster, &load, at, ours.program.clone()).await;
    }
    replace(&mut cluster, &load, 1, released.clone()).await;
    replace(&mut cluster, &load, 1, ours.program.clone()).await;

    let upgraded = eventually("the version is raised", async || client.upgrade_cluster(0).await.ok()).await;
    assert_eq!(upgraded.version, NEWEST);
    history.granted(&client, delete_resource("backups")).await;
    load.progress(PROGRESS).await;
    load.stop().await;
    let end = cluster.converge().await;
    history.check(&client, &end).await;
    let events = all_events(&client).await;
    assert!(events.iter().any(|event| match &event.body {
        Some(v1::event::Body::ClusterUpgraded(body)) => (body.previous, body.version) == (previous, NEWEST),
        _ => false,
    }));

    // There is no way back: the release refuses the data, and the cluster refuses the release.
    cluster.nodes[2].kill();
    cluster.nodes[2].run_as(released);
    assert!(cluster.nodes[2].fails().await.stderr.contains(&format!("quorate data {NEWEST}")));
    let mut old = cluster.node(4);
    old.write_config(&cluster.name, &[], &cluster.settings);
    old.start();
    old.told().await;
    let refused = cluster.nodes[cluster.leader().await].client().add_node(old.member()).await;
    let why = format!("cluster version {NEWEST}");
    assert!(refused.as_ref().is_err_and(|error| error.to_string().contains(&why)), "{refused:?}");
}
