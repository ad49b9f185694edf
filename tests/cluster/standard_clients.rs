//! Clients that are not ours: Python's grpcio, with the cases in `standard_clients.py`, and grpcurl.

use quorate::client::new_request_id;
use serde_json::{Value, json};

use crate::harness::{Cluster, Node, Settings, eventually};
use crate::tools;

/// Runs a case against a node. It may send signals to the nodes in `signalled`.
async fn python(case: &str, node: &Node, signalled: &[&Node]) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/standard_clients.py");
    let mut arguments = vec![script.to_owned(), case.to_owned(), node.client_address()];
    arguments.extend(signalled.iter().map(|node| node.process().id().to_string()));
    let (passed, said) = tools::run("python", &arguments).await;
    assert!(passed, "{case}: {said}");
}

async fn of_one() -> Cluster {
    Cluster::form(Settings { nodes: 1, ..Settings::default() }).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcio; scripts/check.sh cluster runs it"]
async fn with_tools_python_finds_every_service_and_error_type_by_reflection() {
    python("reflection", &of_one().await.nodes[0], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcio; scripts/check.sh cluster runs it"]
async fn with_tools_python_reads_the_details_of_every_refusal() {
    python("statuses", &of_one().await.nodes[0], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcio; scripts/check.sh cluster runs it"]
async fn with_tools_python_sends_gzip() {
    python("gzip", &of_one().await.nodes[0], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcio; scripts/check.sh cluster runs it"]
async fn with_tools_a_watch_outlives_the_calls_that_time_out_while_its_node_is_paused() {
    let cluster = of_one().await;
    python("pause", &cluster.nodes[0], &[&cluster.nodes[0]]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcio; scripts/check.sh cluster runs it"]
async fn with_tools_health_follows_the_quorum_and_the_shutdown() {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let [leader, one, other] = [0, 1, 2].map(|step| &cluster.nodes[(leader + step) % 3]);
    python("quorum", leader, &[one, other]).await;
    python("shutdown", one, &[one]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs grpcurl; scripts/check.sh cluster runs it"]
async fn with_tools_grpcurl_needs_no_proto_files() {
    let cluster = of_one().await;
    let address = cluster.nodes[0].client_address();
    let call = async |method: &str, request: Value| {
        let words = ["-plaintext", "-format-error", "-d", &request.to_string(), &address, method];
        let (passed, said) = tools::run("grpcurl", &words.map(str::to_owned)).await;
        (passed, serde_json::from_str::<Value>(&said).unwrap_or_else(|_| panic!("{method}: {said}")))
    };
    eventually("the node serves", async || {
        (call("grpc.health.v1.Health/Check", json!({})).await.1["status"] == "SERVING").then_some(())
    })
    .await;
    let id = || new_request_id().to_string();
    assert!(call("quorate.v1.Quotas/CreateScope", json!({"path": "acme"})).await.0, "it needs no id");
    for replayed in [Value::Null, true.into()] {
        let (passed, answer) =
            call("quorate.v1.Quotas/CreateScope", json!({"key": "k", "path": "other"})).await;
        assert!(passed && answer["replayed"] == replayed, "{answer}");
    }
    let policy = json!({"limit": {"amount": "4"}});
    let quota = json!({"request_id": id(), "scope": "acme", "resource": "vcpus", "policy": policy});
    assert!(call("quorate.v1.Quotas/SetQuota", quota).await.0);
    let lines = json!([{"scope": "acme", "resource": "vcpus", "amount": "5"}]);
    let (passed, status) =
        call("quorate.v1.Ledger/Reserve", json!({"request_id": id(), "lines": lines})).await;
    assert!(!passed && status["message"].as_str().is_some_and(|text| text.starts_with("denied")), "{status}");
    let details = status["details"].as_array().expect("details");
    assert!(details.iter().any(|detail| detail["reason"] == "DENIED"), "{status}");
    assert!(details.iter().any(|detail| detail["denied"]["blocking"][0]["shortfall"] == "1"), "{status}");
    let words = ["-plaintext", &address, "describe", "google.rpc.Status"];
    let (passed, said) = tools::run("grpcurl", &words.map(str::to_owned)).await;
    assert!(passed && said.contains("repeated .google.protobuf.Any details"), "{said}");
}
