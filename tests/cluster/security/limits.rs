//! What one principal may take of a node, and what a stranger leaves behind.

use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, stream};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_of_keyed_rejections_refuses_only_its_tenant() {
    let (_cluster, admin) = closed(HTTP).await;
    let scopes = ["one", "two"].map(|path| {
        [json!({"create_scope": {"path": path}}), json!({"set_quota": set_quota(path, "memory_gb", 1)})]
    });
    admin.batch(json!(scopes.concat())).await;
    admin.ok("UpdateClusterSettings", json!({"settings": {"key_capacity": 30}})).await;
    let (one, two) = (admin.key("one", "consumer", "one").await, admin.key("two", "consumer", "two").await);
    let keyed = |scope: &str, amount: &str, key: u32| json!({"key": key.to_string(), "lines": [{"scope": scope, "resource": "memory_gb", "amount": amount}]});
    for key in 0..30 {
        let denial = one.call("Reserve", keyed("one", "2", key)).await;
        assert!(denial.body.to_string().contains("short by 1"), "a denial takes no key: {denial:?}");
    }
    for key in 0..30 {
        let answer = one.call("Reserve", keyed("one/missing", "1", key)).await;
        assert_eq!(answer.body.to_string().contains("has used its share"), key >= 5, "{key}: {answer:?}");
    }
    two.ok("Reserve", keyed("two", "1", 0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_and_scopes_are_limited_for_each_principal() {
    let (_cluster, admin) = closed("[http]\nlisten = \"127.0.0.1:0\"\n[auth]\nmax_watches = 2\n").await;
    admin.batch(json!([{"create_scope": {"path": "one"}}, {"create_scope": {"path": "two"}}])).await;
    let (one, two) = (admin.key("one", "manager", "one").await, admin.key("two", "manager", "two").await);

    let now = || json!({"now": true});
    let watch = one.stream("Watch", now()).await.unwrap();
    let live = one.open("get", "/api/v1/quotas/live", json!({})).await;
    assert_eq!(live.status(), 200);
    let refused = one.call("Watch", now()).await;
    assert!(refused.body.to_string().contains("auth.max_watches"), "{refused:?}");
    two.ok("Watch", now()).await;
    drop(watch);
    eventually("a watch gives its place back", async || one.stream("Watch", now()).await.ok()).await;

    admin.ok("UpdateClusterSettings", json!({"settings": {"scope_limit": 3}})).await;
    for path in ["one/a", "one/b"] {
        one.ok("CreateScope", json!({"path": path})).await;
    }
    let refused = one.call("CreateScope", json!({"path": "one/c"})).await;
    assert!(refused.body.to_string().contains("TOO_MANY_SCOPES"), "{refused:?}");
    two.ok("CreateScope", json!({"path": "two/a"})).await;
    admin.ok("CreateScope", json!({"path": "one/c"})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_principal_that_calls_too_often_slows_only_itself() {
    let (_cluster, admin) =
        closed("[http]\nlisten = \"127.0.0.1:0\"\n[auth]\nmax_calls_per_second = 5\n").await;
    let (one, two) = (admin.key("one", "viewer", "/").await, admin.key("two", "viewer", "/").await);
    let refused = eventually("a call is refused", async || {
        let calls = [(); 20].map(|()| one.call("GetTime", json!({})));
        futures_util::future::join_all(calls).await.into_iter().find(|answer| answer.code != Code::Ok)
    })
    .await;
    assert!(refused.body.to_string().contains("auth.max_calls_per_second"), "{refused:?}");
    two.ok("GetTime", json!({})).await;
    eventually("its bucket fills again", async || {
        (one.call("GetTime", json!({})).await.code == Code::Ok).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_sign_ins_are_counted_and_their_tokens_are_repeated_nowhere() {
    let (cluster, admin) = closed(HTTP).await;
    let token = format!("qrt_{}", "5ec2e7".repeat(11).split_at(64).0);
    let (nobody, stranger) = (Api::of(&cluster.nodes[0]), admin.with(&token));
    let mut said = String::new();
    for caller in [&nobody, &stranger, &stranger, &admin.with(&token[..30])] {
        said += &caller.call("CreateScope", json!({"path": "acme"})).await.body.to_string();
        said += &caller.open("get", "/api/v1/scopes", json!({})).await.text().await.unwrap();
    }
    let scrape = admin.scrape().await;
    let failures = |kind| sample(&scrape, &format!("quorate_auth_failures_total{{token=\"{kind}\"}}"));
    assert_eq!((failures("missing"), failures("invalid")), (2, 6));
    let everything = said + &scrape + &cluster.nodes[0].log();
    assert!(!everything.contains("5ec2e7"), "{everything}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_whose_plans_never_end_blocks_no_other() {
    let (_cluster, admin) = closed(HTTP).await;
    admin.batch(json!([{"create_scope": {"path": "one"}}, {"create_scope": {"path": "two"}}])).await;
    let (one, two) = (admin.key("one", "manager", "one").await, admin.key("two", "manager", "two").await);
    let plan = |path: &str| json!({"plan": {"scopes": [{"path": path}]}});
    let endless = [(); 4].map(|()| one.stream_and("PreparePlan", plan("one/a"), stream::pending()));
    let mut endless: FuturesUnordered<_> = endless.into_iter().collect();
    for _ in 0..3 {
        let refused = endless.next().await.unwrap().err().unwrap();
        assert!(refused.body.to_string().contains("another large plan of one"), "{refused:?}");
    }
    two.ok("PreparePlan", plan("two/a")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn holds_with_only_spent_budget_do_not_use_up_the_hold_limit() {
    let (_cluster, admin) = closed(HTTP).await;
    admin.ok("CreateScope", json!({"path": "one"})).await;
    admin.ok("SetQuota", set_quota("one", "memory_gb", 9)).await;
    admin.ok("SetQuota", set_quota("one", "api_calls", 100)).await;
    admin.ok("UpdateClusterSettings", json!({"settings": {"hold_limit": 8}})).await;
    let service = admin.key("service", "consumer", "one").await;
    let call = json!([{"scope": "one", "resource": "api_calls", "amount": "1"}]);
    admin.ok("CreateScope", json!({"path": "two"})).await;
    admin.ok("SetQuota", set_quota("two", "api_calls", 1)).await;
    let other = json!([{"scope": "two", "resource": "api_calls", "amount": "1"}]);
    admin.ok("Reserve", json!({"job": "other tree", "lines": other, "commit": true})).await;
    service.ok("Reserve", json!({"job": "capacity", "lines": memory("one", 1), "commit": true})).await;
    service.ok("Reserve", json!({"job": "held", "lines": call})).await;
    service.ok("Reserve", json!({"job": "named", "lines": call, "commit": true, "name": "order-1"})).await;
    for job in ["1", "2", "3", "4", "5"] {
        service.ok("Reserve", json!({"job": job, "lines": call, "commit": true})).await;
    }

    let jobs = eventually("the oldest spent hold is released", async || {
        let listed = admin.ok("ListHolds", json!({})).await;
        let jobs: Vec<_> =
            listed["holds"].as_array()?.iter().map(|hold| text(&hold["job"]).to_owned()).collect();
        (jobs.len() < 9).then_some(jobs)
    })
    .await;
    assert_eq!(jobs, ["other tree", "capacity", "held", "named", "2", "3", "4", "5"]);
    let quota = admin.ok("GetQuota", json!({"scope": "one", "resource": "api_calls"})).await;
    assert_eq!(quota["quota"]["counters"]["used"], "6");
    service.ok("Reserve", json!({"lines": call, "commit": true})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_of_a_tenant_share_its_limits_and_go_with_it() {
    let (_cluster, admin) = closed("[http]\nlisten = \"127.0.0.1:0\"\n[auth]\nmax_watches = 1\n").await;
    admin
        .batch(json!([{"create_scope": {"path": "one"}}, {"set_quota": set_quota("one", "memory_gb", 9)}]))
        .await;
    assert_eq!(admin.ok("GetClusterSettings", json!({})).await["settings"]["hold_limit"], 100_000);
    admin.ok("UpdateClusterSettings", json!({"settings": {"hold_limit": 1}})).await;
    let lead = admin.key("lead", "admin", "one").await;
    let bot = lead.key("deputy", "admin", "one").await.key("bot", "admin", "one").await;
    let listed = &lead.ok("ListApiKeys", json!({})).await["keys"][0];
    assert_eq!(
        ["name", "created_by", "tenant"].map(|field| text(&listed[field])),
        ["bot@one", "deputy@one", "lead"]
    );

    let _watch = lead.stream("Watch", json!({"now": true})).await.unwrap();
    let refused = bot.call("Watch", json!({"now": true})).await;
    assert!(refused.body.to_string().contains("lead has 1 watches"), "{refused:?}");

    // Idempotency keys stay those of each key.
    let reserve = || json!({"lines": memory("one", 1), "key": "job"});
    bot.ok("Reserve", reserve()).await;
    assert_eq!(bot.ok("Reserve", reserve()).await["replayed"], true);
    bot.ok("GetHold", json!({"hold_key": "job"})).await;
    let refused = lead.call("Reserve", reserve()).await;
    assert!(refused.body.to_string().contains("TOO_MANY_HOLDS"), "{refused:?}");

    admin.ok("GrantRole", json!({"principal": "group:tenant:lead", "role": "viewer", "scope": "/"})).await;
    assert_eq!(bot.call("Status", json!({})).await.code, Code::PermissionDenied);

    admin.ok("RevokeApiKey", json!({"name": "lead", "cascade": true})).await;
    assert_eq!(bot.call("GetTime", json!({})).await.code, Code::Unauthenticated);
}
