//! The cluster version on real processes: raising it, what waits for it, and a rolling upgrade from a release.

use quorate::proto::v1::quotas_client::QuotasClient;
use std::assert_matches;
use std::fs;
use std::path::PathBuf;

use quorate::client::{new_request_id, v1};
use quorate_codec::command::encode;
use quorate_ledger::command::{Action, UpgradeCluster};
use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};
use quorate_ledger::{Command, Name};

use crate::behind::{PROGRESS, SMALL_LOG, leave_behind};
use crate::command_line::Shell;
use crate::harness::{Cluster, Node, Settings, eventually};
use crate::history::{History, all_events, create_scope};
use crate::load::Load;
use crate::{load, released};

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
    Action::DeleteResource(Name::parse(name).expect("a name")).into()
}

fn batch(atomic: bool, commands: Vec<Command>) -> v1::BatchRequest {
    let commands = commands.iter().map(|command| v1::BatchCommand { tag: 0, command: Some(encode(command)) });
    v1::BatchRequest { atomic, commands: commands.collect(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_version_rises_only_when_every_member_agrees_and_is_never_lowered() {
    let mut cluster = Cluster::start(Settings::default()).await.formed_at(OLDEST_SERVED).await;
    let shell = Shell::new(&cluster);
    let client = cluster.client(cluster.follower().await);
    let sneaked = || vec![Action::UpgradeCluster(UpgradeCluster::to(NEWEST).expect("a version")).into()];
    let refused = client.batch(new_request_id(), batch(true, sneaked())).await.expect_err("it is malformed");
    let results = client.batch(new_request_id(), batch(false, sneaked())).await.expect("results").results;
    for message in [refused.to_string(), results[0].message.clone()] {
        assert!(message.contains("cannot raise the cluster version in a batch"), "{message}");
    }
    assert_version(&cluster, OLDEST_SERVED).await;
    assert!(shell.run("cluster status").await.stderr.contains("run: quorate cluster upgrade"));

    let away = cluster.follower().await;
    cluster.nodes[away].kill();
    let id = cluster.nodes[away].id;
    let leader = cluster.nodes[cluster.leader().await].client();
    let refused = leader.upgrade_cluster(0).await.expect_err("a member is away");
    assert!(refused.to_string().contains(&format!("node {id} does not answer")), "{refused}");
    cluster.start_node(away);
    eventually("the cluster is upgraded", async || client.upgrade_cluster(0).await.ok()).await;
    assert_version(&cluster, NEWEST).await;

    assert_eq!(
        shell.answer("cluster upgrade").await,
        format!("nothing to change: the cluster is at version {NEWEST}\n")
    );
    shell.failure(&format!("cluster upgrade --to {OLDEST_SERVED}"), 4, &["never lowered"]).await;
    shell.failure("cluster upgrade --to 99", 2, &[&format!("serves {OLDEST_SERVED} to {NEWEST}")]).await;
}

/// Sends a command without our client, which would check the cluster version first. It must not be refused.
async fn create_without_client(node: &Node, validate_only: bool) {
    let (request_id, path) = (new_request_id().to_string(), format!("raw-{}-{validate_only}", node.id));
    let request = v1::CreateScopeRequest { request_id, path, validate_only, ..Default::default() };
    eventually("the command is answered", async || {
        match QuotasClient::new(node.channel()).create_scope(request.clone()).await {
            Err(status) if status.code() == tonic::Code::Unavailable => None,
            answer => Some(answer.expect("the scope is created")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_arrive_before_a_cluster_is_formed_meet_its_version_on_every_node() {
    let cluster = Cluster::start(Settings::default()).await;
    let history = History::default();
    let early = cluster.nodes.iter().map(async |node| {
        let client = node.client();
        let (time, ..) = tokio::join!(
            client.get_time(v1::GetTimeRequest {}),
            history.granted(&client, create_scope(&format!("early-{}", node.id))),
            create_without_client(node, false),
            create_without_client(node, true),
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
    let (ours, released) = (PathBuf::from(env!("CARGO_BIN_EXE_quorate")), released::program());
    // A node that was away gets a snapshot, from either program.
    let cluster = released::start(Settings { raft: SMALL_LOG, ..Settings::default() }).await;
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
        replace(&mut cluster, &load, at, ours.clone()).await;
    }
    replace(&mut cluster, &load, 1, released.clone()).await;
    replace(&mut cluster, &load, 1, ours.clone()).await;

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
