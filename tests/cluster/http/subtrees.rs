//! Lists, the overview, the fullest quotas, and the tree.

use super::*;

/// One field of the items of all pages.
async fn all(http: &Http, target: &str, list: &str, field: &str) -> Value {
    let (mut found, mut token) = (Vec::new(), String::new());
    loop {
        let query: String = form_urlencoded::byte_serialize(token.as_bytes()).collect();
        let page = http.get(&format!("{target}&page_token={query}")).await;
        found.extend(page[list].as_array().unwrap().iter().map(|item| item.pointer(field).unwrap().clone()));
        token = page["next_page_token"].as_str().unwrap().to_owned();
        if token.is_empty() {
            return found.into();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_are_filtered_ranked_and_summed_over_pages() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 100).await;
    quota(&http, "other", 10).await;
    for (team, taken) in [("a", 1), ("b", 9), ("c", 5), ("d", 5)] {
        let scope = format!("acme/{team}");
        let body = json!({"scope": scope, "resource": "memory_gb", "limit": 10, "kind": "team"});
        http.post("/api/v1/quotas", body).await.expect(201);
        http.post("/api/v1/allocations", memory(&scope, taken)).await.expect(201);
    }
    http.post("/api/v1/quotas", json!({"scope": "acme/a", "resource": "cpu", "limit": "unlimited"}))
        .await
        .expect(201);
    http.send("PATCH", "/api/v1/quotas/acme%2Fb:memory_gb", json!({"limit": 6})).await.expect(200);
    http.post("/api/v1/scopes/acme%2Fc/quotas/memory_gb/lock", json!({"reason": "x"})).await.expect(200);

    for (filter, scopes) in [
        ("", json!(["acme", "acme/a", "acme/a", "acme/b", "acme/c", "acme/d", "other"])),
        ("resource=cpu", json!(["acme/a"])),
        ("status=exceeded", json!(["acme/b"])),
        ("status=locked", json!(["acme/c"])),
        ("status=active&entity_type=team&resource=memory_gb&entity_id=acme", json!(["acme/a", "acme/d"])),
    ] {
        assert_eq!(
            all(&http, &format!("/api/v1/quotas?page_size=2&{filter}"), "quotas", "/scope").await,
            scopes,
            "{filter}"
        );
    }
    let fullest = json!(["acme/b", "acme/c", "acme/d", "acme", "acme/a"]);
    assert_eq!(
        all(&http, "/api/v1/quotas/utilization?scope=acme&page_size=2", "quotas", "/scope").await,
        fullest
    );
    let teams = http.get("/api/v1/quotas/utilization?level=team&page_size=1").await;
    assert_has(&teams, json!({"total": 4, "quotas/0/utilization": 150.0, "quotas/0/status": "exceeded"}));

    let overview = http.get("/api/v1/quotas/overview?scope=acme").await;
    assert_has(&overview, json!({"scopes": 5, "quotas": 6, "active": 4, "locked": 1, "exceeded": 1}));
    assert_eq!(column(&overview["fullest"], "scope"), fullest);
    assert_has(
        &overview["resources"][0],
        json!({"resource": "memory_gb", "used": "20", "limit": "100", "utilization": 20.0, "quotas": 5}),
    );
    assert_has(
        &http.get("/api/v1/quotas/overview").await,
        json!({"scopes": 6, "resources/0/limit": "110", "resources/1/limit": null}),
    );
    http.send("GET", "/api/v1/quotas/overview?scope=nowhere", "").await.problem(
        404,
        "UNKNOWN_SCOPE",
        "nowhere",
    );

    for (query, paths) in [
        ("", json!(["acme", "other"])),
        ("scope=acme", json!(["acme/a", "acme/b", "acme/c", "acme/d"])),
        ("search=E/B", json!(["acme/b"])),
    ] {
        assert_eq!(
            all(&http, &format!("/api/v1/tree?page_size=1&{query}"), "entries", "/scope/path").await,
            paths
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subtree_that_takes_several_steps_is_counted_once() {
    let (_cluster, http) = of(1, ON).await;
    quota(&http, "acme", 100).await;
    for part in 0..3 {
        let scopes: Vec<_> =
            (0..7_000).map(|number| json!({"path": format!("acme/{part}-{number}")})).collect();
        http.with("quorate-timeout", "1m")
            .post("/api/v1/plans/apply", json!({"plan": {"scopes": scopes}}))
            .await
            .expect(200);
    }
    quota(&http, "acme/last", 1).await;
    http.post("/api/v1/allocations", memory("acme/last", 1)).await.expect(201);
    let overview = http.get("/api/v1/quotas/overview").await;
    assert_has(&overview, json!({"scopes": 21_002, "quotas": 2, "fullest/0/scope": "acme/last"}));
}
