//! The overdraft mode on a secured cluster: the command line, REST and the Rust client.

use std::assert_matches;

use quorate::client::v1;
use quorate::client::v1::rejection::Reason;

use super::billing::priced;
use super::*;

/// From $0.50 to $40, under a budget of $10.
const CALL: &str = "reserve acme/ada:gpu_hours=1..80 --overdraft --cost 0.5..40 --ttl 10m";

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_overdraws_by_one_call_and_its_call_id_finds_the_charge() {
    let (cluster, admin, gateway) = priced(1).await;
    let consumer = admin.key(&cluster, "consumer", "acme/ada").await;
    consumer.fails("reserve acme/ada:gpu_hours=1..80 --overdraft --ttl 10m", 6, "actuals").await;
    gateway.fails("reserve acme/ada:gpu_hours=80 --cost 1..2", 2, "--overdraft").await;
    gateway.sees(&format!("{CALL} --check"), &["it fits"]).await;

    let first = format!("{CALL} acme/ada:connections=1 --optional connections --job call-1 --key first");
    gateway.sees(&first, &["held: 40 cost_usd", "the quotas cover only 10 cost_usd"]).await;
    gateway.sees(&first, &["replayed", "the quotas cover only 10 cost_usd"]).await;
    gateway.sees("hold list acme/ada", &["call-1", "overdraft mode, 10 cost_usd covered"]).await;
    gateway.fails(CALL, 3, "cost_usd").await;
    let waiter = gateway.json(&format!("{CALL} --wait 10m --no-block --job call-2")).await;
    assert_eq!(waiter["outcome"], "OUTCOME_WAITING");

    // The reported cost would show the operator's margin.
    let auditor = admin.key(&cluster, "auditor", "acme/ada").await;
    let queued = &auditor.events("events?kinds=queued").await[0];
    assert_eq!(queued["queued"]["overdraft"]["minimums"], json!({"gpu_hours": "1"}));
    assert!(!queued.to_string().contains("\"0.5\""), "{queued}");
    assert_eq!(admin.events("events?kinds=queued").await[0]["queued"]["overdraft"]["minimum_cost"], "0.5");

    gateway.fails("commit --hold-key first", 4, "--actual").await;
    let commit =
        "commit --hold-key first --actual acme/ada:gpu_hours=3 acme/ada:tokens=9 --optional tokens --cost 4";
    let charge = gateway.json(commit).await["charge_id"].clone();
    let held = gateway.json(&format!("hold get {}", waiter["hold_id"])).await;
    assert_eq!(held["hold"]["overdraft"]["covered"], json!({"cost_usd": "6"}));
    let ends = auditor.events("events?ends_wait=true").await;
    assert_eq!(ends.iter().map(|it| &it["reserved"]["hold_id"]).collect::<Vec<_>>(), [&waiter["hold_id"]]);

    let accountant = admin.key(&cluster, "accountant", "acme").await;
    let found = accountant.json("charge list --job call-1").await;
    assert_eq!(found["charges"].as_array().unwrap().len(), 1);
    assert_eq!(found["charges"][0]["receipt"]["charge_id"], charge);
    assert_eq!(accountant.json("charge list --job call-2").await["charges"], json!([]));
    admin.json("scope create acme/bob").await;
    assert_eq!(admin.json("charge list acme/bob --job call-1").await["charges"], json!([]));
    let neighbour = admin.key(&cluster, "billing", "acme/bob").await;
    assert_eq!(neighbour.json("charge list --job call-1").await["charges"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_of_the_rust_client_learns_what_is_covered_or_that_the_budget_is_spent() {
    let (cluster, admin, gateway) = priced(3).await;
    // Two of the three nodes are followers, which get the terms of a grant from the leader.
    let clients = [0, 1].map(|at| cluster.nodes[at].client().with_token(&gateway.token).unwrap());
    let line = v1::Line {
        scope: "acme/ada".into(),
        resource: "gpu_hours".into(),
        amount: "80".into(),
        minimum: "1".into(),
        if_sequence: None,
    };
    let request = v1::ReserveRequest {
        mode: v1::Mode::Overdraft.into(),
        lines: vec![line],
        cost: "40".into(),
        minimum_cost: "0.5".into(),
        ttl_ms: Some(600_000),
        wait_ms: Some(600_000),
        ..Default::default()
    };
    let used = |cost: &str| v1::CommitRequest {
        lines: vec![v1::HoldAmount {
            scope: "acme/ada".into(),
            resource: "gpu_hours".into(),
            amount: "1".into(),
        }],
        actual: true,
        cost: cost.into(),
        ..Default::default()
    };
    let terms = |grant: &v1::ReserveResponse| {
        (grant.held_cost.clone(), grant.overdraft.as_ref().unwrap().covered["cost_usd"].clone())
    };
    let queued = async |count| {
        let has_all = async || (admin.events("events?kinds=queued").await.len() == count).then_some(());
        eventually("the call waits", has_all).await;
    };

    for client in &clients {
        let hold = client.hold(request.clone()).await.unwrap();
        assert_eq!(terms(hold.grant()), ("40".into(), "10".into()));
        hold.release().await.unwrap();
    }
    let client = &clients[0];
    let mut first = client.hold(request.clone()).await.unwrap();
    let (second, ()) = tokio::join!(client.hold(request.clone()), async {
        queued(1).await;
        first.commit(used("4")).await.unwrap();
    });
    let mut second = second.unwrap();
    assert_eq!(terms(second.grant()), ("40".into(), "6".into()));
    let (third, ()) = tokio::join!(client.hold(request), async {
        queued(2).await;
        second.commit(used("7")).await.unwrap();
    });
    assert_matches!(third.unwrap_err().reason(), Some(Reason::Denied(_)));
}
