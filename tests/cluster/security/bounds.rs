//! Each bound that growth reaches warns before it refuses, names its setting, and has a gauge that ends at the refusal.

use super::*;

const LIMIT: u64 = 10;

async fn bound(admin: &Api, name: &str) -> Value {
    let status = admin.ok("Status", json!({})).await;
    let bounds = status["nodes"][0]["bounds"].as_array().expect("a list");
    bounds.iter().find(|bound| bound["name"] == name).cloned().unwrap_or_default()
}

/// Grows from `used` until the limit, where the gauges agree.
async fn fill(admin: &Api, (name, subject, setting): (&str, &str, &str), used: u64, grow: impl AsyncFn(u64)) {
    for used in used + 1..=LIMIT {
        grow(used).await;
        let is_counted = async || {
            Some(bound(admin, name).await).filter(|bound| bound["used"] == used && bound["limit"] == LIMIT)
        };
        let bound = eventually(&format!("{used} {name} are counted"), is_counted).await;
        assert!(text(&bound["subject"]).starts_with(subject), "{bound}");
        assert_eq!(bound["warning"].to_string().contains(setting), used >= 8, "{bound}");
    }
    let scrape = admin.scrape().await;
    let gauges =
        ["used", "limit"].map(|gauge| sample(&scrape, &format!("quorate_bound_{gauge}{{bound=\"{name}\"}}")));
    assert_eq!(gauges, [LIMIT; 2]);
}

async fn fill_until_refused(
    (admin, tenant): (&Api, &Api),
    (bound, used): ((&str, &str, &str), u64),
    (rpc, reason): (&str, &str),
    request: impl Fn(u64) -> Value,
) {
    fill(admin, bound, used, async |number| drop(tenant.ok(rpc, request(number)).await)).await;
    let refused = tenant.call(rpc, request(LIMIT + 1)).await;
    assert!(refused.body.to_string().contains(reason), "{reason}: {refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_warning_precedes_each_refusal_of_a_tenant() {
    let (cluster, admin) = closed(HTTP).await;
    let settings =
        async |settings| drop(admin.ok("UpdateClusterSettings", json!({"settings": settings})).await);
    settings(json!({"key_capacity": 2 * LIMIT, "hold_limit": LIMIT, "scope_limit": LIMIT})).await;
    admin.ok("CreateScope", json!({"path": "t"})).await;
    admin.ok("SetQuota", set_quota("t", "memory_gb", 20)).await;
    admin.ok("SetQuota", set_quota("t", "api_calls", 100)).await;
    let tenant = admin.key("lead", "admin", "t").await;
    let (callers, call) =
        ((&admin, &tenant), |scope: &str| json!([{"scope": scope, "resource": "api_calls", "amount": "1"}]));

    let keyed = |number| json!({"lines": call("t"), "key": format!("k{number}")});
    fill_until_refused(
        callers,
        (("keys", "lead", "--key-capacity"), 0),
        ("Consume", "KEY_TABLE_FULL"),
        keyed,
    )
    .await;
    let hold = |_| json!({"lines": memory("t", 1)});
    fill_until_refused(callers, (("holds", "t", "--hold-limit"), 0), ("Reserve", "TOO_MANY_HOLDS"), hold)
        .await;
    settings(json!({"hold_limit": 1_000, "waiter_limit": LIMIT})).await;
    let waiter = |_| json!({"lines": memory("t", 15), "wait_ms": 600_000});
    fill_until_refused(
        callers,
        (("waiters", "t", "--waiter-limit"), 0),
        ("Reserve", "TOO_MANY_WAITERS"),
        waiter,
    )
    .await;
    let scope = |number| json!({"path": format!("t/s{number}")});
    fill_until_refused(
        callers,
        (("scopes", "t", "--scope-limit"), 1),
        ("CreateScope", "TOO_MANY_SCOPES"),
        scope,
    )
    .await;

    admin
        .ok(
            "PutTemplate",
            json!({"name": "user", "quotas": [{"resource": "api_calls", "policy": {"limit": "1"}}]}),
        )
        .await;
    let rule =
        json!({"scope": "t/s2", "name": "all", "pattern": "*", "template": "user", "auto_create": LIMIT});
    admin.ok("PutRule", json!({"rule": rule})).await;
    let first_call = |number| json!({"lines": call(&format!("t/s2/u{number}"))});
    fill_until_refused(
        callers,
        (("auto_create", "t/s2", "auto_create"), 0),
        ("Consume", "AUTO_CREATE_LIMIT"),
        first_call,
    )
    .await;

    settings(json!({"cap_values": LIMIT})).await;
    let capped = json!({"limit": "20", "label_caps": ["5/month,session=*"]});
    admin.ok("SetQuota", json!({"scope": "t/s3", "resource": "api_calls", "policy": capped})).await;
    fill(&admin, ("label_values", "t/s3:api_calls", "--cap-values"), 0, async |number| {
        tenant.ok("Consume", json!({"lines": call("t/s3"), "labels": {"session": number.to_string()}})).await;
    })
    .await;

    let status = crate::command_line::Shell::new(&cluster)
        .run(&format!("cluster status --token {}", admin.token()))
        .await;
    for setting in ["--key-capacity", "--waiter-limit", "--scope-limit", "auto_create", "--cap-values"] {
        assert_eq!(status.stderr.matches(setting).count(), 1, "{setting}: {status:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_api_key_is_named_before_it_expires() {
    let (mut cluster, admin) = closed(HTTP).await;
    let now = number(&admin.ok("Status", json!({})).await["nodes"][0]["clock_ms"]);
    for (name, hours) in [("yearly", 8_760), ("brief", 240), ("ephemeral", 49)] {
        let key =
            json!({"name": name, "role": "viewer", "scope": "/", "expires_at_ms": now + hours * 3_600_000});
        admin.ok("CreateApiKey", key).await;
    }
    for (later, is_due) in [("+2 days", false), ("+9 days", true)] {
        let node = &mut cluster.nodes[0];
        node.kill();
        node.under = crate::clocks::fudged(later).map(str::to_owned).into();
        node.start();
        let status = async || {
            let status = crate::command_line::Shell::new(&cluster)
                .run(&format!("cluster status --token {}", admin.token()))
                .await;
            (status.code == Some(0)).then_some(status.stderr)
        };
        let warnings = eventually("the node answers", status).await;
        assert_eq!(
            (warnings.contains("auth key rotate"), warnings.contains("rotate brief")),
            (is_due, is_due),
            "{warnings}"
        );
    }
}
