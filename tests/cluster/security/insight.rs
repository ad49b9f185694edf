//! Advice tells a tenant nothing of its neighbours, of the limits above it, or of its path's past.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_advised_from_its_own_figures_alone() {
    let (_cluster, admin) = closed(HTTP).await;
    for (path, limit) in [("org", 4_321), ("org/team", 3_777)] {
        admin
            .batch(
                json!([{"create_scope": {"path": path}}, {"set_quota": set_quota(path, "memory_gb", limit)}]),
            )
            .await;
    }
    let hold = admin.ok("Reserve", json!({"lines": memory("org/team", 3_777)})).await;
    assert_eq!(
        admin.call("Reserve", json!({"lines": memory("org/team", 1)})).await.code,
        Code::ResourceExhausted
    );
    admin.ok("Release", json!({"hold_id": hold["hold_id"]})).await;
    admin
        .batch(json!([
            {"move_scope": {"path": "org/team", "to": "org/neighbour"}},
            {"create_scope": {"path": "org/team"}},
            {"set_quota": set_quota("org/team", "memory_gb", 4_000)},
        ]))
        .await;
    admin.ok("Reserve", json!({"lines": memory("org/team", 3_680)})).await;
    let tenant = admin.key("team", "viewer", "org/team").await;

    let team = json!({"scope": "org/team"});
    let (all, own) = (admin.ok("GetAnalytics", team.clone()).await, tenant.ok("GetAnalytics", team).await);
    assert!(text(&all["recommendations"][0]["summary"]).ends_with("from 4000 to 4321"), "{all}");
    assert!(text(&own["recommendations"][0]["summary"]).ends_with("from 4000 to 4600"), "{own}");
    assert!(
        all.to_string().contains("requests denied: 1") && own.to_string().contains("requests denied: 0"),
        "{own}"
    );
    assert_eq!(own["usage"][0]["peak"], 3_680.0);

    for rpc in ["GetForecast", "GetAnomalies", "GetTrends", "GetRecommendations", "GetAnalytics"] {
        let answer = tenant.ok(rpc, json!({})).await.to_string();
        for secret in ["neighbour", "\"org\"", " 4321", "\"4321\"", " 3777"] {
            assert!(!answer.contains(secret), "{rpc} shows {secret}: {answer}");
        }
        for scope in ["org", "org/neighbour"] {
            assert_eq!(
                tenant.call(rpc, json!({"scope": scope})).await.code,
                Code::NotFound,
                "{rpc} at {scope}"
            );
        }
    }
}
