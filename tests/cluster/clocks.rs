//! Nodes and clients whose clocks are wrong: real processes under Debian's `datefudge`.

use std::assert_matches;

use quorate::client::v1::event::Body;
use quorate::client::v1::rejection::Reason;
use quorate::client::{Client, ClientError, new_request_id, request_time_ms, v1};
use quorate_ledger::RequestId;
use uuid::Uuid;

use crate::harness::{Cluster, Directory, Finished, Settings, eventually, run_under};
use crate::history::{History, all_events, create_scope, line, release, reserve, reserve_for};
use crate::load;
use crate::relay::Relay;

const HOUR_MS: u64 = 3_600_000;

/// What runs a program with its clock so far off: "+8 hours". Processes start without an environment.
pub fn fudged(error: &str) -> [&str; 4] {
    ["env", "PATH=/usr/local/bin:/usr/bin:/bin", "datefudge", error]
}

/// Kills some nodes and starts them with clocks so far off, or right.
async fn restart(cluster: &mut Cluster, nodes: &[usize], error: Option<&str>) {
    for node in nodes.iter().copied().filter(|at| cluster.nodes[*at].is_up()).collect::<Vec<_>>() {
        cluster.nodes[node].kill();
    }
    for at in nodes {
        cluster.nodes[*at].under = error.into_iter().flat_map(fudged).map(str::to_owned).collect();
        cluster.start_node(*at);
    }
    cluster.leader().await;
}

/// The leader's status, once it says that log time is ahead.
async fn slewing(cluster: &Cluster) -> v1::NodeStatus {
    eventually("log time is said to be ahead", async || {
        let status = cluster.nodes[cluster.leader().await].status(false).await?;
        (status.log_time_ahead_ms > 7 * HOUR_MS && !status.clock_refused).then_some(status)
    })
    .await
}

async fn time(client: &Client) -> v1::GetTimeResponse {
    client.get_time(v1::GetTimeRequest {}).await.expect("the time")
}

fn id_at(time_ms: u64) -> Uuid {
    Uuid::from_bytes(RequestId::made_at(time_ms, new_request_id().as_u128()).to_bytes())
}

fn now_ms() -> u64 {
    request_time_ms(new_request_id())
}

async fn create(client: &Client, id: Uuid, path: &str) -> Result<bool, ClientError> {
    let message = v1::CreateScopeRequest { path: path.into(), kind: "team".into(), ..Default::default() };
    Ok(client.create_scope(id, message).await?.replayed)
}

fn is_expired(result: &Result<bool, ClientError>) -> bool {
    matches!(result, Err(ClientError::Rejected { rejection: Some(rejection), .. })
        if matches!(rejection.reason, Some(Reason::RequestIdExpired(_))))
}

async fn quorate(cluster: &Cluster, error: &str, line: &str) -> Finished {
    let address = cluster.nodes[0].client_address();
    let words: Vec<&str> = ["--endpoints", &address].into_iter().chain(line.split(' ')).collect();
    run_under(&Directory::new(), &fudged(error), &words).await
}

/// A majority starts 8 hours ahead, and then with the right time.
async fn survives_a_wrong_start(nodes: u64, majority: &[usize]) {
    let mut cluster = Cluster::form(Settings { nodes, ..Settings::default() }).await;
    let (history, client) = (History::default(), cluster.client(0));
    load::plant(&history, &client).await;
    let one = || vec![line("acme/ml", load::RESOURCE, 1)];
    let brief = history.held(&client, reserve_for(HOUR_MS, one())).await;
    let lasting = history.held(&client, reserve(one())).await;
    let before = new_request_id();
    history.repeat(&client, before, create_scope("before")).await.expect("decided");

    // A leader that stays would go on with the time that it has.
    (0..cluster.nodes.len()).for_each(|at| cluster.nodes[at].kill());
    restart(&mut cluster, majority, Some("+8 hours")).await;
    let future = id_at(time(&client).await.request_time_ms);
    assert!(request_time_ms(future) > now_ms() + 7 * HOUR_MS);
    history.repeat(&client, future, create_scope("future")).await.expect("decided");
    (majority.len()..cluster.nodes.len()).for_each(|at| cluster.start_node(at));
    restart(&mut cluster, majority, None).await;

    history.granted(&client, release(lasting)).await;
    slewing(&cluster).await;
    let shown = quorate(&cluster, "now", "cluster status").await.stdout;
    assert!(shown.contains("ahead of the clocks, and runs slowly") && !shown.contains("refused"), "{shown}");
    assert!(is_expired(&create(&client, before, "before").await));
    let after = new_request_id();
    for (id, path) in [(after, "after"), (future, "future"), (after, "after")] {
        history.repeat(&client, id, create_scope(path)).await.expect("the first outcome");
    }
    let told = time(&client).await;
    assert!(told.request_time_ms <= now_ms() && told.log_time_ms > now_ms() + 7 * HOUR_MS, "{told:?}");

    let short = history.held(&client, reserve_for(100, one())).await;
    let expired = |events: &[v1::Event], hold| {
        events.iter().any(|event| matches!(&event.body, Some(Body::Expired(end)) if end.hold_id == hold))
    };
    eventually("holds still expire", async || expired(&all_events(&client).await, short).then_some(())).await;
    let events = history.check(&client, &cluster.converge().await).await;
    assert!(expired(&events, brief));
    assert!(events.is_sorted_by_key(|event| event.log_time_ms));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_a_single_node_that_once_started_hours_ahead_serves_right_clocks() {
    survives_a_wrong_start(1, &[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_a_majority_that_once_started_hours_ahead_serves_right_clocks() {
    survives_a_wrong_start(3, &[0, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_a_restart_after_a_long_pause_needs_no_operator() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    restart(&mut cluster, &[0], Some("+30 days")).await;
    let made = quorate(&cluster, "+30 days", "scope create later --kind team").await;
    assert_eq!(made.code, Some(0), "{made:?}");
    let status = cluster.nodes[0].told().await;
    assert!(status.problem.is_empty() && status.log_time_ms > now_ms() + 29 * 24 * HOUR_MS, "{status:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_the_command_line_works_whatever_its_own_clock_says() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let (client, directory) = (cluster.client(0), Directory::new());
    let file = directory.path().join("batch");
    for (number, error) in ["+90 seconds", "+5 hours", "5 hours ago"].into_iter().enumerate() {
        let scope = format!("s{number}");
        let command = format!(r#"{{"create_scope": {{"path": "{scope}/a", "kind": "team"}}}}"#);
        std::fs::write(&file, command).expect("a file");
        let begin = now_ms();
        for line in [
            format!("scope create {scope} --kind team"),
            format!("batch -f {}", file.display()),
            format!("quota set {scope} vcpus 1"),
            format!("quota override {scope} vcpus 2 --until +1h"),
        ] {
            let done = quorate(&cluster, error, &line).await;
            assert_eq!(done.code, Some(0), "{error}: {line}: {done:?}");
        }
        let last = all_events(&client).await.pop().and_then(|event| event.command?.command);
        let Some(v1::batch_command::Command::OverrideQuota(asked)) = last else { panic!("{last:?}") };
        assert!((begin..=now_ms()).contains(&(asked.end_ms - HOUR_MS)), "{error}: {asked:?}");
    }
    let asked = all_events(&client).await.iter().filter(|event| event.command.is_some()).count();
    assert_eq!(asked, 1 + 12, "the forming and each command are decided once");

    let given = format!("--request-id {} scope create given --kind team", id_at(now_ms() + HOUR_MS));
    let refused = quorate(&cluster, "now", &given).await;
    assert!(refused.code == Some(2) && refused.stderr.contains("ahead of the ledger"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_the_client_replaces_a_refused_id_once_and_never_one_of_unknown_outcome() {
    let mut cluster = Cluster::start(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.nodes[0].kill();
    cluster.nodes[0].under = fudged("5 hours ago").map(str::to_owned).into();
    cluster.start_node(0);
    let cluster = cluster.formed().await;
    let client = cluster.client(0);
    for (path, tries) in [("first", 2), ("second", 1)] {
        let mut ids = Vec::new();
        let send = |id| {
            ids.push(id);
            create(&client, id, path)
        };
        assert!(!client.with_new_id(send).await.expect("made"));
        assert_eq!(ids.len(), tries, "{path}");
    }
    let other = cluster.client(0);
    create(&other, other.new_request_id().await.expect("an id"), "third").await.expect("made");

    // The answer to the first attempt is lost, and the node refuses the id at the second attempt.
    let relay = Relay::losing_answers_after(b"fourth", cluster.nodes[0].client_address()).await;
    let endpoints = [relay.address, cluster.nodes[0].client_address()];
    let client = Client::new(&endpoints, Default::default()).expect("a client");
    let mut ids = Vec::new();
    let send = |id| {
        ids.push(id);
        create(&client, id, "fourth")
    };
    let result = client.with_new_id(send).await;
    assert_matches!(result, Err(ClientError::Unknown { request_id: Some(id), .. }) if ids == [id]);
}

/// The name puts these tests into the step `compat-upgrade`.
mod upgrade {
    use quorate::proto::v1::quotas_client::QuotasClient;
    use tonic_types::StatusExt as _;

    use super::*;
    use crate::released;

    /// Our client sends no command to such a cluster.
    async fn create_at_version_12(cluster: &Cluster, id: Uuid, path: &str) -> Result<(), tonic::Status> {
        let (request_id, path, kind) = (id.to_string(), path.into(), "team".into());
        let message = v1::CreateScopeRequest { request_id, path, kind, ..Default::default() };
        QuotasClient::new(cluster.nodes[0].channel()).create_scope(message).await.map(drop)
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs datefudge and QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_an_upgrade_rescues_a_cluster_that_is_locked_out_at_version_12() {
        let mut cluster = released::single(12).await;
        // Forgotten by the time of the upgrade, and later than the log time of its decision.
        let before = id_at(now_ms() + 1_000);
        create_at_version_12(&cluster, before, "before").await.expect("made");
        restart(&mut cluster, &[0], Some("+8 hours")).await;
        let future = id_at(now_ms() + 8 * HOUR_MS);
        create_at_version_12(&cluster, future, "future").await.expect("made");
        restart(&mut cluster, &[0], None).await;
        let refused =
            create_at_version_12(&cluster, new_request_id(), "after").await.expect_err("locked out");
        assert_eq!(refused.get_details_error_info().expect("a reason").reason, "REQUEST_ID_EXPIRED");

        released::replace_all(&mut cluster).await;
        let client = cluster.client(0);
        assert!(slewing(&cluster).await.problem.contains("quorate cluster upgrade"));
        let upgraded = quorate(&cluster, "now", "cluster upgrade").await;
        assert!(
            upgraded.stdout.contains("version 12 to ") && upgraded.stdout.contains("reopened"),
            "{upgraded:?}"
        );
        restart(&mut cluster, &[0], None).await;
        let next = id_at(request_time_ms(before) + 1);
        assert!(!create(&client, next, "next").await.expect("above all that was forgotten"));
        assert!(!client.with_new_id(|id| create(&client, id, "after")).await.expect("made"));
        assert!(is_expired(&create(&client, before, "before").await));
        assert!(create(&client, future, "future").await.expect("remembered"));
        assert!(quorate(&cluster, "now", "cluster upgrade").await.stdout.contains("nothing to change"));

        let refused = quorate(&cluster, "now", "quota set next vcpus 1 --at +2h").await;
        assert!(refused.code == Some(2) && refused.stderr.contains("ambiguous"), "{refused:?}");
        let directory = Directory::new();
        let export = directory.path().join("export").display().to_string();
        for line in [format!("events export -o {export}"), format!("replay --from {export}")] {
            let done = quorate(&cluster, "now", &line).await;
            assert_eq!(done.code, Some(0), "{done:?}");
        }
    }
}
