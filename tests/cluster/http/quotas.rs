//! Quotas by id.

use super::*;

const QUOTAS: &str = "/api/v1/quotas";

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_is_created_read_changed_and_deleted_under_its_version() {
    let (_cluster, http) = of(1, ON).await;
    let body = json!({"entity_id": "acme", "entity_type": "organization", "resource_type": "memory",
        "limit": 20, "soft": "16", "grace": "1h", "burst": 24.5});
    let created = http.post(QUOTAS, body.clone()).await;
    let quota = created.expect(201);
    assert_has(
        &quota,
        json!({"scope": "acme", "resource": "memory_gb", "kind": "organization", "unit": "GB",
        "limit": "20", "soft": "16", "grace_ms": 3_600_000, "burst": "24.5", "max_burst_ms": 300_000, "status": "active"}),
    );
    let path = created.header("location");
    assert_eq!(path, format!("{QUOTAS}/{}", quota["id"].as_str().unwrap()));

    let read = http.send("GET", path, "").await;
    let first = http.with("if-match", read.header("etag"));
    assert_eq!((read.expect(200), read.header("etag")), (quota.clone(), created.header("etag")));
    http.post(QUOTAS, body).await.problem(409, "QUOTA_EXISTS", "acme:memory_gb");
    let preview = first.send("PATCH", path, json!({"limit": 22, "validate_only": true})).await.expect(200);
    assert_has(&preview, json!({"limit": "22", "would_write/0/quota_set/previous/limit": "20"}));
    let patched = first.send("PATCH", path, json!({"limit": "21GB", "soft": null})).await.expect(200);
    assert_has(&patched, json!({"limit": "21", "soft": null, "grace_ms": null, "burst": "24.5"}));
    for method in ["PATCH", "PUT", "DELETE"] {
        let body = if method == "DELETE" { "" } else { r#"{"limit": 23}"# };
        first.send(method, path, body).await.problem(412, "VERSION_MISMATCH", "");
    }
    assert_has(&http.send("PUT", path, &quota).await.expect(200), json!({"limit": "20", "soft": "16"}));
    let replaced = http.send("PUT", path, json!({"limit": "unlimited"})).await.expect(200);
    assert_has(&replaced, json!({"limit": "unlimited", "soft": null, "burst": null, "available": null}));

    for (body, words) in [
        (json!({}), "changes nothing"),
        (json!({"limit": "lots"}), "malformed: limit"),
        (json!({"used": 1}), "no field"),
        (json!({"scope": "other", "limit": 1}), "cannot be changed"),
    ] {
        http.send("PATCH", path, body).await.problem(400, "MALFORMED", words);
    }
    let history = http.get(&format!("{path}/history?newest_first=true")).await;
    assert_has(
        &history,
        json!({"events/0/quota_set/policy/limit": "unlimited", "events/3/quota_set/policy/limit": "20"}),
    );
    http.send("DELETE", path, "").await.expect(200);
    for (method, body) in
        [("GET", ""), ("DELETE", ""), ("PATCH", r#"{"limit": 1}"#), ("PUT", r#"{"limit": 1}"#)]
    {
        http.send(method, path, body).await.problem(404, "UNKNOWN_QUOTA", "acme");
        http.send(method, "/api/v1/quotas/nonsense", body).await.problem(404, "UNKNOWN_QUOTA", "no id");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scope_is_made_only_with_its_quota_and_a_retry_gets_the_first_outcome() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 20).await;
    let body = |scope: &str, limit: u32| json!({"scope": scope, "resource": "memory_gb", "limit": limit, "level": "team"});
    http.post(QUOTAS, body("acme/a/b", 1)).await.problem(404, "UNKNOWN_SCOPE", "acme/a");
    http.post(QUOTAS, body("acme/large", 21)).await.problem(409, "LIMIT_CONFLICT", "acme/large");
    http.post(QUOTAS, body("acme", 1)).await.problem(409, "SCOPE_EXISTS", "not team");
    let preview = http.post("/api/v1/quotas?validate_only=true", body("acme/dry", 1)).await.expect(200);
    assert_has(&preview, json!({"limit": "1", "would_write/0/scope_created/path": "acme/dry"}));

    let keyed = http.with("idempotency-key", "\"order-1\"");
    let first = keyed.post(QUOTAS, body("acme/ml", 8)).await.expect(201);
    let again = http.with("idempotency-key", "order-1").post(QUOTAS, body("acme/ml", 8)).await.expect(201);
    assert_has(&again, json!({"id": first["id"], "version": first["version"], "replayed": true}));
    keyed.post(QUOTAS, body("acme/other", 8)).await.problem(422, "KEY_REUSED", "order-1");
    assert_eq!(column(&http.get("/api/v1/scopes").await["scopes"], "path"), json!(["acme", "acme/ml"]));

    let path = format!("{QUOTAS}/{}", first["id"].as_str().unwrap());
    let keyed = http.with("idempotency-key", "burst").with("if-match", &format!("\"{}\"", first["version"]));
    let patched = keyed.send("PATCH", &path, json!({"burst": 9})).await.expect(200);
    http.send("PATCH", &path, json!({"limit": 7, "max_burst": "10m"})).await.expect(200);
    assert_eq!(http.send("PATCH", &path, json!({"burst": 10})).await.expect(200)["max_burst_ms"], 600_000);
    let repeat = json!({"limit": "8", "burst": "9", "max_burst_ms": 300_000, "version": patched["version"], "replayed": true});
    assert_has(&keyed.send("PATCH", &path, json!({"burst": 9})).await.expect(200), repeat.clone());
    http.send("DELETE", &path, "").await.expect(200);
    assert_has(&keyed.send("PATCH", &path, json!({"burst": 9})).await.expect(200), repeat);
    http.send("GET", &path, "").await.problem(404, "UNKNOWN_QUOTA", "no quota of its own");

    let at_once = ["vcpus", "instances", "volumes", "backups"].map(async |resource| {
        let body = json!({"scope": "acme/new", "resource": resource, "limit": 1});
        http.with("idempotency-key", resource).post(QUOTAS, body).await.expect(201)
    });
    futures_util::future::join_all(at_once).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_name_is_the_built_in_resource_until_it_is_registered() {
    let (_cluster, http) = of(1, ON).await;
    let create = async |resource: &str| {
        http.post(QUOTAS, json!({"scope": "acme", "resource": resource, "limit": 1})).await.expect(201)["resource"].clone()
    };
    for (short, name) in [("cpu", "vcpus"), ("storage", "storage_gb"), ("gpu", "concurrent_gpus")] {
        assert_eq!(create(short).await, name);
    }
    http.send("DELETE", "/api/v1/resources/memory", "").await.problem(404, "UNKNOWN_RESOURCE", "memory");
    let gpu = json!({"resource": {"name": "gpu", "unit": "card", "kind": "capacity"}});
    http.post("/api/v1/resources", gpu).await.expect(200);
    assert_eq!(create("gpu").await, "gpu");
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_over_time_comes_as_json_and_as_csv_without_formulas() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "=cmd", 20).await;
    let path = quota(&http, "=cmd/ml", 20).await;
    http.post("/api/v1/allocations", memory("=cmd/ml", 5)).await.expect(201);
    let usage = json!({"limit": "20", "used": "5", "held": "0", "available": "15", "utilization": 25.0});
    assert_has(&http.get(&format!("{path}/usage")).await, usage);

    let history = http.get("/api/v1/quotas/usage/=cmd/ml/history?resource=memory&start=&end=").await;
    assert_has(
        history["points"].as_array().unwrap().last().unwrap(),
        json!({"resource": "memory_gb", "last": "5"}),
    );
    assert_eq!(history["period"], "minute");
    let target = "/api/v1/quotas/usage/%3Dcmd%2Fml/history";
    for csv in [
        http.with("accept", "text/csv").send("GET", target, "").await,
        http.send("GET", &format!("{target}?format=csv"), "").await,
    ] {
        assert!(csv.text().starts_with("start,scope,resource,last,peak,average\r\n"), "{}", csv.text());
        assert!(csv.text().lines().last().unwrap().contains("Z,'=cmd/ml,memory_gb,5,5,"), "{}", csv.text());
    }
    let backwards = format!("{target}?start=2026-02-01T00:00:00Z&end=2026-01-01T00:00:00Z");
    http.send("GET", &backwards, "").await.problem(400, "MALFORMED", "before start");
}
