//! A node whose disk fails while it serves.

#[path = "../../cluster/harness.rs"]
#[allow(dead_code)]
mod harness;

use std::time::Duration;

use quorate::client::new_request_id;
use quorate::client::v1;
use tokio::time::timeout;

use crate::harness::Cluster;
use crate::harness::Directory;
use crate::harness::Seat;
use crate::harness::Settings;
use crate::harness::eventually;

/// How long an answer is waited for that may never come, because the node has ended.
const SHORT: Duration = Duration::from_secs(3);

fn reserve_one() -> v1::ReserveRequest {
    let line = v1::Line {
        scope: "acme".to_owned(),
        resource: "instances".to_owned(),
        amount: "1".to_owned(),
        ..Default::default()
    };
    v1::ReserveRequest { lines: vec![line], ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_fails_stops_and_then_has_all_that_it_acknowledged() {
    let directory = Directory::new();
    // Cargo does not say where it builds examples.
    let test = std::env::current_exe().expect("the path of this test");
    let program = test.ancestors().map(|it| it.join("examples/quorate-power")).find(|it| it.exists());
    let program = program.expect("the example is built");
    let seat = Seat { program, ..Seat::here(directory.path()) };
    let settings = Settings { nodes: 1, ..Settings::default() };
    let mut cluster = Cluster::start_on(settings, vec![seat], Some(directory)).await.formed().await;
    let client = cluster.client(0);
    let scope = v1::CreateScopeRequest { path: "acme".to_owned(), ..Default::default() };
    client.create_scope(new_request_id(), scope).await.expect("a scope");
    let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount("1000000".to_owned())) };
    let quota = v1::SetQuotaRequest {
        scope: "acme".to_owned(),
        resource: "instances".to_owned(),
        policy: Some(v1::Policy { limit: Some(limit), ..Default::default() }),
        ..Default::default()
    };
    client.set_quota(new_request_id(), quota).await.expect("a quota");
    let mut granted = vec![client.reserve(new_request_id(), reserve_one()).await.expect("room").hold_id];

    cluster.nodes[0].signal("USR1");
    let ended = eventually("it ends because of its disk", async || {
        // Some may be granted before the signal arrives; the last is never answered.
        let answer = timeout(SHORT, client.reserve(new_request_id(), reserve_one())).await;
        granted.extend(answer.into_iter().flatten().map(|reserved| reserved.hold_id));
        cluster.nodes[0].ended()
    });
    let ended = ended.await;
    let log = cluster.nodes[0].log();
    assert_eq!(ended.code(), Some(1), "{log}");
    let error = log.lines().rfind(|line| line.starts_with("error: ")).unwrap_or_default();
    for words in ["the disk failed: check it, then start the node again", "stops rather than serve"] {
        assert!(error.contains(words), "{words:?} is not the reason in {log}");
    }

    cluster.start_node(0);
    for hold_id in granted {
        client.get_hold(hold_id).await.expect("it was acknowledged");
    }
    client.reserve(new_request_id(), reserve_one()).await.expect("it serves again");
}
