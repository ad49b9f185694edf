//! Allocations, and checks of them.

use super::*;

const ALLOCATIONS: &str = "/api/v1/allocations";
const CHECK: &str = "/api/v1/allocations/check";

#[tokio::test(flavor = "multi_thread")]
async fn an_allocation_is_checked_granted_denied_and_released_once() {
    let (_cluster, http) = of(1, ON).await;
    let root = quota(&http, "acme", 20).await;
    quota(&http, "acme/ml", 18).await;
    let fits = http.post(CHECK, memory("acme/ml", 16)).await.expect(200);
    assert_has(&fits, json!({"allowed": true, "available": "18", "explanation": "fits"}));

    let keyed = http.with("idempotency-key", "pod-1").with("quorate-actor", "Ablaufsteuerung-Süd");
    let body = json!({"entity_id": "acme", "resource": "memory", "amount": 16, "job_id": "train-1"});
    let created = keyed.post(ALLOCATIONS, body.clone()).await;
    let (first, path) = (created.expect(201), created.header("location"));
    assert_has(
        &first,
        json!({"state": "committed", "job": "train-1", "expires_at": null, "replayed": false}),
    );
    assert_has(
        &keyed.post(ALLOCATIONS, body).await.expect(201),
        json!({"id": first["id"], "replayed": true}),
    );
    keyed.post(ALLOCATIONS, memory("acme", 1)).await.problem(422, "KEY_REUSED", "pod-1");
    assert_has(&http.get(path).await, json!({"state": "committed", "lines/0/used": "16"}));
    assert_eq!(http.get("/api/v1/hold-keys/pod-1").await["hold"]["actor"], "Ablaufsteuerung-Süd");

    let short = http.post(CHECK, memory("acme/ml", "16GB")).await.expect(200);
    assert_has(
        &short,
        json!({"allowed": false, "available": "4", "rejection/denied/blocking/0/scope": "acme"}),
    );
    assert!(short["explanation"].as_str().unwrap().contains("short by 12"), "{short}");
    let both =
        http.post(CHECK, json!({"lines": [memory("acme/ml", 1), memory("acme", 2)]})).await.expect(200);
    assert_has(
        &both,
        json!({"allowed": true, "available": null, "lines/0/available": "4", "lines/1/available": "4"}),
    );
    let denied = http.post(ALLOCATIONS, memory("acme/ml", 16)).await;
    assert_has(
        &denied.problem(429, "DENIED", "short by 12"),
        json!({"rejection/denied/blocking/0/shortfall": "12"}),
    );
    assert_eq!(denied.header("retry-after"), "");

    http.send("DELETE", path, "").await.expect(200);
    http.send("DELETE", path, "").await.problem(409, "HOLD_CLOSED", "released");
    for id in ["999", "x", "0"] {
        http.send("DELETE", &format!("{ALLOCATIONS}/{id}"), "").await.problem(404, "UNKNOWN_HOLD", id);
    }

    let held = http.post(ALLOCATIONS, json!({"lines": [memory("acme", 16)], "ttl": "1h"})).await.expect(201);
    assert!(
        held["state"] == "held" && held["expires_at"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok()
    );
    // A renewal would move the expiry of that hold.
    let behind = http.post(ALLOCATIONS, memory("acme", 16)).await;
    behind.problem(429, "DENIED", "waiting can help");
    assert_eq!(behind.header("retry-after"), "");

    http.post("/api/v1/scopes/acme/quotas/memory_gb/lock", json!({"reason": "audit"})).await.expect(200);
    http.post(ALLOCATIONS, memory("acme/ml", 1)).await.problem(423, "LOCKED", "audit");
    assert_has(
        &http.post(CHECK, memory("acme/ml", 1)).await.expect(200),
        json!({"allowed": false, "available": "0"}),
    );
    assert_has(&http.get(&root).await, json!({"status": "locked", "held": "16", "lock/reason": "audit"}));

    for target in [ALLOCATIONS, CHECK] {
        http.post(target, memory("nowhere", 1)).await.problem(404, "UNKNOWN_SCOPE", "nowhere");
        http.post(target, json!({"scope": "acme"})).await.problem(400, "MALFORMED", "resource");
        for amount in [json!(-1), json!(0), json!("1e-10"), json!("many")] {
            let problem = http.post(target, memory("acme", amount)).await.problem(400, "MALFORMED", "");
            assert_eq!(problem["rejection"]["malformed"]["field"], "amount");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_a_node_lives_is_not_ready_and_answers_what_may_be_stale() {
    let (mut cluster, _) = of(3, ON).await;
    let follower = cluster.follower().await;
    let http = Http::of(&cluster.nodes[follower]);
    let path = quota(&http, "acme", 20).await;
    let revision = http.post(ALLOCATIONS, memory("acme", 5)).await.expect(201)["revision"].as_u64().unwrap();
    assert_eq!(http.get(&path).await["used"], "5");
    http.send("GET", &format!("{path}?at_least={}", revision + 9), "").await.problem(
        409,
        "NOT_YET",
        "no revision",
    );
    let ready = async |status| (http.send("GET", "/ready", "").await.status == status).then_some(());
    crate::harness::eventually("it is ready", async || ready(200).await).await;

    (0..3).filter(|at| *at != follower).for_each(|at| cluster.nodes[at].kill());
    crate::harness::eventually("it is not ready", async || ready(503).await).await;
    assert!(http.send("GET", "/metrics", "").await.text().contains("\nquorate_ready 0\n"));
    assert_eq!(http.get("/health").await["status"], "ok");
    let stale = http
        .post(
            &format!("{CHECK}?max_lag=1h"),
            json!({"scope": "acme", "resource": "memory", "amount": "16GB"}),
        )
        .await;
    assert_has(&stale.expect(200), json!({"allowed": false, "available": "15"}));
    assert_eq!(http.get(&format!("{path}?at_least={revision}")).await["used"], "5");

    let hasty = http.with("quorate-timeout", "100ms");
    let refused = hasty.post(&format!("{CHECK}?max_lag=1ms"), memory("acme", 1)).await;
    refused.problem(503, "UNAVAILABLE", "at most 1 ms");
    assert_eq!(refused.header("retry-after"), "1");
    hasty.send("GET", &path, "").await.problem(503, "UNAVAILABLE", "");
    hasty.send("PATCH", &path, json!({"limit": 1})).await.problem(503, "NOT_TRIED", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_leaves_its_key_free_and_a_replay_promises_no_hold_that_has_ended() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 1).await;
    let [ada, bob] = ["ada", "bob"].map(|key| http.with("idempotency-key", key));
    let seat = json!({"lines": [memory("acme", 1)], "ttl": "1h", "name": "a/b"});
    ada.post(ALLOCATIONS, seat.clone()).await.expect(201);
    http.post(ALLOCATIONS, seat.clone()).await.problem(409, "HOLD_NAME_TAKEN", "a/b");
    bob.post(ALLOCATIONS, memory("acme", 1)).await.expect(429);
    let release = "/api/v1/hold-names/acme/a%2Fb/release";
    http.post(release, json!({})).await.expect(200);
    http.post(release, json!({})).await.problem(404, "UNKNOWN_HOLD_NAME", "a/b");

    ada.post(ALLOCATIONS, seat.clone()).await.problem(409, "HOLD_CLOSED", "has ended");
    let carol = http.with("idempotency-key", "carol");
    carol.post("/api/v1/holds", seat.clone()).await.expect(200);
    http.post(release, json!({})).await.expect(200);
    carol.post("/api/v1/holds", seat).await.problem(409, "HOLD_CLOSED", "has ended");
    for is_replayed in [false, true] {
        let again = bob.post(ALLOCATIONS, memory("acme", 1)).await.expect(201);
        assert_has(&again, json!({"replayed": is_replayed}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_the_end_of_a_run_time_and_not_of_a_heartbeat() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 1).await;
    let job = json!({"lines": [memory("acme", 1)], "ttl": "10m", "run": "2h"});
    http.post("/api/v1/holds", job).await.expect(200);
    let wait: u32 = http.post(ALLOCATIONS, memory("acme", 1)).await.header("retry-after").parse().unwrap();
    assert!((3_600..=7_200).contains(&wait), "{wait}");

    let request_id = quorate::client::new_request_id().to_string();
    let request = json!({"lines": [memory("acme", 1)], "request_id": request_id});
    http.post("/api/v1/holds", request.clone()).await.expect(429);
    let again = http.post("/api/v1/holds", request).await;
    let detail = again.problem(429, "DENIED", "replayed")["detail"].to_string();
    assert!(!detail.contains("fits at") && !detail.contains("waiting"), "{detail}");
    assert_eq!(again.header("retry-after"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_problem_gives_times_as_dates() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 1).await;
    let (mut body, past) = (memory("acme", 1), "2020-01-01T00:00:00.000Z");
    body["end_time"] = past.into();
    let problem = http.post("/api/v1/quotas/reservations", body).await.problem(
        400,
        "MALFORMED",
        "end_time is in the past (the time is now 20",
    );
    assert!(!problem.to_string().contains("1577836800000"), "{problem}");
}
