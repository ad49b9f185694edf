//! What a tenant reads of the past.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn whoever_gets_a_path_does_not_get_its_past() {
    let (_cluster, admin) = closed(HTTP).await;
    admin.batch(json!([{"create_scope": {"path": "org"}}, {"create_scope": {"path": "org/spare"}}])).await;
    let ways = [
        (
            "org/deleted",
            json!([{"delete_scope": {"path": "org/deleted"}}, {"create_scope": {"path": "org/deleted"}}]),
        ),
        (
            "org/moved",
            json!([{"move_scope": {"path": "org/moved", "to": "org/away"}}, {"move_scope": {"path": "org/spare", "to": "org/moved"}}]),
        ),
    ];
    for (path, replace) in ways {
        admin
            .batch(
                json!([{"create_scope": {"path": path}}, {"set_quota": set_quota(path, "memory_gb", 7_777)}]),
            )
            .await;
        let denied = admin.call("Reserve", json!({"lines": memory(path, 8_888), "job": "secret"})).await;
        assert_eq!(denied.code, Code::ResourceExhausted);
        let then = json!({"at_revision": admin.status().await["revision"]});
        admin.batch(replace).await;
        let set = admin.ok("SetQuota", set_quota(path, "memory_gb", 1_111)).await;
        let heir = admin.key(&path.replace('/', "-"), "admin", path).await;

        let reads = [
            ("ListEvents", json!({"page_size": 1_000}), "7777"),
            ("ListEvents", json!({"page_size": 1_000}), "secret"),
            ("GetQuota", json!({"scope": path, "resource": "memory_gb", "read": then}), "7777"),
            ("GetOverview", json!({"scope": path, "read": then}), "7777"),
            ("ListUtilization", json!({"scope": path, "read": then}), "7777"),
            ("GetDenials", json!({"scope": path}), "memory_gb"),
        ];
        for (rpc, request, earlier) in reads {
            // Quoted, so that no time or id has it by chance.
            let has_it = |answer: api::Answer| answer.body.to_string().contains(&format!("\"{earlier}\""));
            assert!(has_it(admin.call(rpc, request.clone()).await), "{rpc} has no {earlier} at {path}");
            assert!(!has_it(heir.call(rpc, request).await), "{rpc} shows {earlier} at {path}");
        }
        let own = json!({"scope": path, "resource": "memory_gb", "read": {"at_revision": set["revision"]}});
        assert!(heir.ok("GetQuota", own).await.to_string().contains("\"1111\""));
        assert!(heir.ok("ListEvents", json!({"page_size": 1_000})).await.to_string().contains("\"1111\""));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_the_rotation_and_the_revocation_of_its_keys() {
    let (_cluster, admin) = closed(HTTP).await;
    admin.batch(json!([{"create_scope": {"path": "one"}}, {"create_scope": {"path": "two"}}])).await;
    let (one, two) = (admin.key("one", "admin", "one").await, admin.key("two", "admin", "two").await);
    one.key("bot", "consumer", "one").await;
    for rpc in ["RotateApiKey", "RevokeApiKey"] {
        one.ok(rpc, json!({"name": "bot@one"})).await;
    }
    let events = one.ok("ListEvents", json!({})).await.to_string();
    assert!(events.contains("rotate_api_key") && events.contains("revoke_api_key"), "{events}");
    assert!(!two.ok("ListEvents", json!({})).await.to_string().contains("bot@one"));
}
