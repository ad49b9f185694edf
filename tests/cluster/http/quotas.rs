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
    http.send("PUT", path, &quota).await.problem(409, "VERSION_MISMATCH", "");
    assert_eq!(http.get(path).await["limit"], "21");
    let current = http.with("if-match", &format!("\"{}\"", patched["version"]));
    assert_has(&current.send("PUT", path, &quota).await.expect(200), json!({"limit": "20", "soft": "16"}));
    let replaced = http.send("PUT", path, json!({"limit": "unlimited"})).await.expect(200);
    assert_has(&replaced, json!({"limit": "unlimited", "soft": null, "burst": null, "available": null}));

    for (body, words) in [
        (json!({}), "changes nothing"),
        (json!({"limit": "lots"}), "limit "),
        (json!({"used": 1}), "unknown field"),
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
        http.send(method, "/api/v1/quotas/nonsense", body).await.problem(404, "UNKNOWN_QUOTA", "not an id");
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

#[tokio::test(flavor = "multi_thread")]
async fn a_patch_merges_autoscaling_and_its_retry_is_replayed() {
    let (_cluster, http) = of(1, ON).await;
    let path = quota(&http, "acme", 8).await;
    let patch = async |http: &Http, autoscale: Value| {
        http.send("PATCH", &path, json!({"autoscale": autoscale})).await.expect(200)
    };
    patch(&http, json!({"min": 4, "max": 16, "step": 2, "shadow": true, "for": "1m"})).await;
    let keyed = http.with("idempotency-key", "raise");
    let raised = json!({"min": "4", "max": "32", "step": "2", "shadow": true, "for_ms": 60_000});
    assert_has(&patch(&keyed, json!({"max": 32})).await["autoscale"], raised);
    tokio::join!(patch(&http, json!({"shadow": false})), patch(&http, json!({"step": null})));
    assert_has(&patch(&keyed, json!({"max": 32})).await, json!({"replayed": true}));
    keyed.send("PATCH", &path, json!({"autoscale": {"max": 33}})).await.problem(422, "KEY_REUSED", "");
    assert_has(&http.get(&path).await["autoscale"], json!({"max": "32", "step": "25%", "shadow": false}));
    assert_has(&patch(&http, Value::Null).await, json!({"autoscale": null}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quota_that_was_read_is_put_back_under_either_id() {
    let (_cluster, http) = of(1, ON).await;
    let other = quota(&http, "acme", 8).await;
    let body = json!({"scope": "acme/ml", "resource": "api_calls", "limit": 9, "period": "month",
        "anchor": "2026-01-31", "tz": "Asia/Tokyo", "rollover": 2, "rate": "5/s"});
    let created = http.post(QUOTAS, body).await;
    for path in [created.header("location"), "/api/v1/quotas/acme%2Fml:api_calls"] {
        let read = http.get(path).await;
        let put = http.send("PUT", path, &read).await.expect(200);
        for field in ["id", "limit", "period", "anchor", "tz", "rollover", "rate", "rate_burst"] {
            assert_eq!(put[field], read[field]);
        }
        http.send("PUT", &other, &read).await.problem(400, "MALFORMED", "differs");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_template_with_a_level_creates_its_scope() {
    let (_cluster, http) = of(1, ON).await;
    let (path, body) =
        ("/api/v1/quotas/templates/startup/apply", json!({"entity_id": "tenant-1", "level": "tenant"}));
    let preview = http.post(&format!("{path}?validate_only=true"), body.clone()).await.expect(200);
    http.post(&path.replace("startup", "typo"), body.clone()).await.problem(404, "UNKNOWN_TEMPLATE", "");
    http.post(path, json!({"entity_id": "tenant-1"})).await.problem(404, "UNKNOWN_SCOPE", "");
    for replayed in [false, true] {
        assert_has(
            &http.with("idempotency-key", "k").post(path, body.clone()).await.expect(200),
            json!({"replayed": replayed, "changed": preview["changed"], "template_version": preview["template_version"]}),
        );
    }
    assert_has(&http.get("/api/v1/quotas/tenant-1:vcpus").await, json!({"kind": "tenant"}));
    http.post(path, json!({"entity_id": "tenant-1", "level": "team"})).await.problem(409, "SCOPE_EXISTS", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_version_in_a_body_is_refused_on_every_route_that_replaces() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 20).await;
    let template = "/api/v1/quotas/templates/small";
    let quotas = json!([{"resource": "memory_gb", "policy": {"limit": 8}}]);
    http.send("PUT", template, json!({"quotas": quotas})).await.expect(200);
    let mut read = http.get(template).await["template"].take();
    read["description"] = "first".into();
    http.send("PUT", template, &read).await.expect(200);
    read["description"] = "second".into();
    http.send("PUT", template, &read).await.problem(409, "TEMPLATE_VERSION_MISMATCH", "small");

    let path = "/api/v1/scopes/acme/quotas/memory_gb";
    let version = http.get(path).await["quota"]["version"].take();
    let body = json!({"policy": {"limit": 10}, "version": version});
    http.send("PUT", path, &body).await.expect(200);
    http.send("PUT", path, &body).await.problem(409, "VERSION_MISMATCH", "");
    http.with("if-match", "*").send("PUT", path, &body).await.expect(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_patch_changes_single_caps_or_replaces_their_list() {
    let (_cluster, http) = of(1, ON).await;
    let body = json!({"scope": "acme", "resource": "cost_usd", "limit": 300, "caps": ["20/day", "100/week"]});
    let created = http.post(QUOTAS, body).await;
    let patch = async |body: Value| http.send("PATCH", created.header("location"), body).await;
    let merged =
        patch(json!({"cap_changes": ["1k/Monthly", "none/week", "5/day,model=large"]})).await.expect(200);
    assert_has(&merged, json!({"caps": ["20/day", "1000/month"], "label_caps": ["5/day,model=large"]}));
    assert_eq!(patch(json!({"caps": ["9/hour"]})).await.expect(200)["caps"], json!(["9/hour"]));
    patch(json!({"caps": [], "cap_changes": ["1/day"]})).await.problem(400, "MALFORMED", "as a whole");
    let whole = json!({"limit": 1, "cap_changes": ["1/day"]});
    http.send("PUT", created.header("location"), whole).await.problem(400, "MALFORMED", "only for a patch");
}
