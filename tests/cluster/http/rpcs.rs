//! The routes that are one RPC each, where they are more than a message in and a message out.

use super::client::Lines;
use super::*;
use crate::command_line::Shell;

#[tokio::test(flavor = "multi_thread")]
async fn holds_templates_and_batches_work_through_their_routes() {
    let (_cluster, http) = of(1, ON).await;
    let template = json!({"quotas": [{"resource": "memory", "policy": {"limit": 8}}]});
    http.send("PUT", "/api/v1/quotas/templates/small", template).await.expect(200);
    let batch = json!({"commands": [{"create_scope": {"path": "acme"}}, {"tag": 7, "create_scope": {"path": "acme"}}]});
    let results = http.post("/api/v1/batch", batch).await.expect(200);
    assert_has(
        &results,
        json!({"results/0/code": 0, "results/1/tag": 7, "results/1/reason": "SCOPE_EXISTS"}),
    );
    let applied = http.post("/api/v1/quotas/templates/small/apply", json!({"scope": "acme"})).await;
    assert_eq!(applied.expect(200)["changed"], 1);
    http.post("/api/v1/quotas/templates/none/apply", json!({"scope": "acme"})).await.problem(
        404,
        "UNKNOWN_TEMPLATE",
        "none",
    );

    let held =
        http.post("/api/v1/holds", json!({"lines": [memory("acme", 8)], "key": "a/b"})).await.expect(200);
    let commit = format!("/api/v1/holds/{}/commit", held["hold_id"]);
    http.post(&commit, json!({"hold_id": 1})).await.problem(400, "MALFORMED", "differs from the path");
    http.send("POST", &commit, "").await.expect(200);
    http.post("/api/v1/hold-keys/a%2Fb/release", json!({"lines": [memory("acme", 3)]})).await.expect(200);
    assert_eq!(http.get("/api/v1/scopes/acme/quotas/memory_gb").await["quota"]["counters"]["used"], "5");

    for (body, labels) in [
        (json!({"labels": {"tier": "pro"}}), json!({"tier": "pro"})),
        (json!({"labels": {"region": "eu"}}), json!({"tier": "pro", "region": "eu"})),
        (json!({"labels": {"region": "us"}, "patch": false}), json!({"region": "us"})),
    ] {
        http.send("PATCH", "/api/v1/scopes/acme", body).await.expect(200);
        assert_eq!(http.get("/api/v1/scopes/acme").await["scope"]["labels"], labels);
    }

    http.send("GET", "/api/v1/scopes/acme/ml", "").await.problem(404, "NO_ROUTE", "%2F");
    let wrong = http.send("PUT", "/api/v1/allocations", "").await;
    assert_eq!(
        (&wrong.problem(405, "METHOD_NOT_ALLOWED", "PUT")["title"], wrong.header("allow")),
        (&json!("Method not allowed"), "POST")
    );
    http.post("/api/v1/events/compact", json!({"through_revision": 2})).await.expect(200);
    let gone = http.send("GET", "/api/v1/events?from_revision=1", "").await;
    assert_eq!(gone.problem(410, "EVENTS_COMPACTED", "")["resume_from"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_a_plan_and_a_backup_are_streamed() {
    let (cluster, http) = of(1, ON).await;
    let mut watch = Lines::of(&http, "/api/v1/events/watch?kinds=quota_set").await;
    assert!(watch.next().await.contains("\"caught_up\""));
    quota(&http, "acme", 20).await;
    while !watch.next().await.contains("\"quota_set\":{") {}

    let plan = |path: &str| json!({"plan": {"scopes": [{"path": path}]}, "diff": true});
    let prepared = http.post("/api/v1/plans/prepare", plan("acme/ml")).await;
    assert_has(
        &serde_json::from_str(prepared.text().lines().last().unwrap()).unwrap(),
        json!({"would_write/0/scope_created/path": "acme/ml"}),
    );
    http.post("/api/v1/plans/prepare", plan("no/parent")).await.problem(404, "UNKNOWN_SCOPE", "no");

    let shell = Shell::new(&cluster);
    let file = shell.directory.path().join("backup");
    std::fs::write(&file, http.send("POST", "/api/v1/cluster/backups", "").await.bytes).unwrap();
    assert_eq!(shell.run(&format!("backup verify {}", file.display())).await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_load_generator_compares_http_with_grpc() {
    let (cluster, http) = of(1, ON).await;
    let shell = Shell::new(&cluster);
    let words =
        format!("bench --protocol http --http-endpoints {} --scopes 10 --clients 2 --count 5", http.address);
    let report = shell.run(&words).await;
    assert!(
        report.code == Some(0)
            && report.stdout.contains("HTTP against gRPC")
            && report.stdout.contains("scrape"),
        "{report:?}"
    );
    let holds = http.get("/api/v1/holds").await;
    assert_eq!(column(&holds["holds"], "state"), json!([["held"; 5], ["committed"; 5]].concat()));
    shell.failure("bench", 2, &["give a mode"]).await;
    shell.failure("bench batch --protocol http --spawn 1", 2, &["unary and read"]).await;
}
