//! Actual use, caps and credits on a closed cluster, under the roles `gateway` and `billing`.

use super::*;
use crate::command_line::Shell;
use crate::http::client::{Http, Lines};

const QUOTA: &str = "/api/v1/quotas/acme%2Fada:cost_usd";

pub(super) struct User {
    pub(super) token: String,
    shell: Shell,
    pub(super) http: Http,
}

impl User {
    fn of(cluster: &Cluster, key: &Value) -> Self {
        let token = text(&key["token"]).to_owned();
        let http = Http::of(&cluster.nodes[0]).with("authorization", &format!("Bearer {token}"));
        Self { token, shell: Shell::new(cluster), http }
    }

    pub(super) async fn key(&self, cluster: &Cluster, role: &str, scope: &str) -> Self {
        Self::of(
            cluster,
            &self.json(&format!("auth key create our-{role} --role {role} --scope {scope}")).await,
        )
    }

    pub(super) async fn json(&self, words: &str) -> Value {
        self.shell.json(&format!("--token {} {words}", self.token)).await
    }

    /// Compares without the padding of tables.
    pub(super) async fn sees(&self, words: &str, parts: &[&str]) {
        let answer = self.shell.answer(&format!("--token {} {words}", self.token)).await;
        let unpadded = answer.split_whitespace().collect::<Vec<_>>().join(" ");
        parts.iter().for_each(|part| assert!(unpadded.contains(part), "{words}: no {part:?} in {answer}"));
    }

    pub(super) async fn fails(&self, words: &str, code: i32, part: &str) {
        self.shell.failure(&format!("--token {} {words}", self.token), code, &[part]).await;
    }

    pub(super) async fn hold(&self, words: &str) -> u64 {
        number(&self.json(&format!("reserve {words} --label model=small")).await["hold_id"])
    }

    pub(super) async fn events(&self, query: &str) -> Vec<Value> {
        self.http.get(&format!("/api/v1/{query}")).await["events"].as_array().unwrap().clone()
    }
}

/// A call costs 1 with the small model and 2 with the large one. Returns an administrator and the gateway of `acme/ada`.
pub(super) async fn priced(nodes: u64) -> (Cluster, User, User) {
    let cluster = Cluster::form(Settings { nodes, sections: HTTP, ..Settings::default() }).await;
    let admin = User::of(&cluster, &Shell::new(&cluster).json("auth init").await);
    for words in [
        "scope create acme",
        "scope create acme/ada",
        "quota set acme api_calls unlimited",
        "quota set acme gpu_hours unlimited",
        "quota set acme/ada cost_usd 10",
        "price set api_calls 1 --label model=small",
        "price set api_calls 2 --label model=large",
        "price require api_calls",
    ] {
        admin.json(words).await;
    }
    let gateway = admin.key(&cluster, "gateway", "acme/ada").await;
    (cluster, admin, gateway)
}

fn calls(amount: u32) -> Value {
    json!({"lines": [{"scope": "acme/ada", "resource": "api_calls", "amount": amount}], "labels": {"model": "small"}})
}

fn column(items: &[Value], field: &str) -> Value {
    items.iter().map(|item| item[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn actual_use_is_charged_once_above_the_limit_and_after_the_expiry() {
    let (_cluster, admin, gateway) = priced(1).await;
    gateway.fails("reserve acme/ada:api_calls=1 --label model=new", 4, "price").await;
    let zero = gateway.hold("acme/ada:api_calls=2 acme/ada:gpu_hours=1").await;
    gateway
        .sees(&format!("commit {zero} acme/ada:api_calls=1 acme/ada:gpu_hours=0"), &["charge: 1 cost_usd"])
        .await;
    let late = gateway.hold("acme/ada:api_calls=1 --ttl 1ms").await;
    let hold = gateway.hold("acme/ada:api_calls=2").await;
    let commit = format!("commit {hold} acme/ada:api_calls=8");
    gateway.fails(&format!("{commit} --force"), 6, "force").await;
    gateway.fails(&format!("{commit} --label model=large"), 2, "--actual").await;
    gateway
        .sees(&format!("{commit} --actual --label model=large"), &["charge: 16 cost_usd", "over by 7"])
        .await;

    let expired =
        eventually("the hold expires", async || admin.events("events?kinds=expired").await.pop()).await;
    gateway.fails(&format!("commit {late}"), 4, "--actual").await;
    let commit = format!("commit {late} acme/ada:api_calls=3 --actual --label model=new");
    let done = gateway.json(&commit).await;
    assert_eq!(done["charged"], "3");
    assert_eq!(
        done["notes"],
        json!(["acme/ada was charged for api_calls at the price of the hold, since model=new has none"])
    );
    gateway.fails(&commit, 4, "was committed").await;
    assert_eq!(gateway.http.get(QUOTA).await["used"], "20");

    let history = format!("history?hold_id={late}");
    assert_eq!(
        column(&admin.events(&history).await, "revision"),
        json!([late, expired["revision"], done["revision"]])
    );
    let newest = admin.events(&format!("{history}&newest_first=true&page_size=2")).await;
    assert_eq!(column(&newest, "revision"), json!([done["revision"], expired["revision"]]));
    let lines = [
        &format!("committed the actual use of expired hold {late}"),
        "set the price of api_calls model=large to 2 cost_usd",
        "made a price of api_calls required",
    ];
    admin.sees("events list", &lines).await;
    assert!(admin.events("events?kinds=set").await.iter().all(|event| event["quota_set"].is_object()));
    let finding =
        format!("the actual use of hold {hold} was forced over the limit 10 of acme/ada:cost_usd by 7");
    admin.sees("report compliance acme --from 1d --output json", &[&finding]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_repeats_the_charge_until_its_event_is_compacted() {
    let (cluster, admin, gateway) = priced(3).await;
    let keyed = |amount: u32| {
        let mut spend = calls(amount);
        spend["key"] = amount.to_string().into();
        spend
    };
    let each = json!({"commands": [{"consume": keyed(2)}, {"consume": keyed(1)}]});
    let atomic =
        json!({"atomic": true, "key": "both", "commands": [{"consume": calls(3)}, {"consume": calls(4)}]});
    for (at, node) in cluster.nodes.iter().enumerate() {
        let http = Http::of(node).with("authorization", &format!("Bearer {}", gateway.token));
        // A linearizable read: the node has the earlier events.
        http.get(QUOTA).await;
        let done = http.post("/api/v1/consume", keyed(1)).await.expect(200);
        assert_eq!(json!([done["charged"], done["replayed"]]), json!(["1", at > 0]));
        for (batch, expected) in [(&each, ["2", "1"]), (&atomic, ["3", "4"])] {
            let done = http.post("/api/v1/batch", batch.clone()).await.expect(200);
            assert_eq!([0, 1].map(|part| text(&done["results"][part]["consume"]["charged"])), expected);
        }
    }
    let last = admin.json("scope create other").await["revision"].take();
    admin.http.post("/api/v1/events/compact", json!({"through_revision": last})).await.expect(200);
    let done = eventually("the event is removed", async || {
        Some(gateway.http.post("/api/v1/consume", keyed(1)).await.expect(200))
            .filter(|done| done["charged"] == "")
    })
    .await;
    assert!(text(&done["notes"][0]).starts_with("the charge is unknown"), "{done}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denial_names_the_window_of_a_cap_unless_it_is_hidden() {
    let (_cluster, admin, gateway) = priced(1).await;
    admin.fails("quota set acme/ada cost_usd 300 --cap 20", 2, "--cap 20 is \"20\", not a cap").await;
    admin.fails("quota set acme/ada cost_usd 300 --cap 20/1M", 2, "minutes or months").await;
    admin.json("quota set acme/ada cost_usd 300 --period month --cap 2e1/7001d --cap 1k/Daily").await;
    gateway.http.post("/api/v1/consume", calls(15)).await.expect(200);
    let quota = gateway.http.get(QUOTA).await;
    assert_eq!(quota["caps"], json!(["1000/day", "20/7001d"]));
    gateway
        .sees("quota get acme/ada cost_usd", &["obtainable 5 ", "7001d: used 15, available 5, ends"])
        .await;

    gateway.fails("consume acme/ada:api_calls=6 --label model=small", 3, "cap 20/7001d, used 15").await;
    let denied = gateway.http.post("/api/v1/consume", calls(6)).await;
    let rejection = denied.problem(429, "DENIED", "cap 20/7001d")["rejection"].take();
    let blocking = &rejection["denied"]["blocking"][0];
    assert_eq!(
        json!([blocking["rule"], blocking["window"], blocking["period_ends_at"]]),
        json!(["cap", "7001d", quota["cap_windows"][1]["end"]])
    );
    assert_ne!(denied.header("retry-after"), "");
    for atomic in [false, true] {
        let batch = json!({"atomic": atomic, "commands": [{"consume": calls(6)}]});
        assert_eq!(
            gateway.http.post("/api/v1/batch", batch).await.expect(200)["results"][0]["rejection"],
            rejection
        );
    }

    assert_eq!(admin.http.send("PUT", QUOTA, &quota).await.expect(200)["caps"], quota["caps"]);
    assert_eq!(admin.http.send("PATCH", QUOTA, json!({"caps": null})).await.expect(200)["caps"], json!([]));
    // Unlike periods do not nest.
    admin.json("quota set acme cost_usd 100 --period day --cap 7/7001d").await;
    gateway.http.post("/api/v1/consume", calls(6)).await.expect(200);
    let denied = gateway.http.post("/api/v1/consume", calls(6)).await;
    let hidden = &denied.expect(429)["rejection"]["denied"]["blocking"][0];
    assert_eq!(json!([hidden["rule"], hidden["window"], hidden["limit"]]), json!(["hidden", "", ""]));
    assert_ne!(denied.header("retry-after"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rate_refund_returns_unused_tokens_and_ends_with_its_rate() {
    let (_cluster, admin, gateway) = priced(1).await;
    admin.json("quota set acme/ada gpu_hours unlimited --rate 10/300d --rate-refund").await;
    for _ in 0..3 {
        let hold = gateway.hold("acme/ada:gpu_hours=8").await;
        gateway.json(&format!("commit {hold} acme/ada:gpu_hours=1 --actual")).await;
    }
    gateway.fails("reserve acme/ada:gpu_hours=8", 3, "rate burst").await;
    let cleared =
        admin.http.send("PATCH", "/api/v1/quotas/acme%2Fada:gpu_hours", json!({"rate": null})).await;
    assert_eq!(cleared.expect(200)["rate_refund"], false);
}

#[tokio::test(flavor = "multi_thread")]
async fn credits_are_issued_from_above_spent_once_and_shown_everywhere() {
    let (cluster, admin, gateway) = priced(1).await;
    let billing = admin.key(&cluster, "billing", "acme").await;
    admin.sees("auth role list", &["gateway", "billing"]).await;
    admin.fails("alert put low --scope acme --below 5", 2, "--on balance").await;
    admin.json("alert put low --scope acme --on balance --below 5").await;
    let mut live = Lines::of(&gateway.http, "/api/v1/quotas/live").await;

    let add = "credit add acme/ada cost_usd 0.02k --name payment-1";
    gateway.fails(add, 6, "credits").await;
    billing.fails("credit add acme cost_usd 1 --name own", 6, "credits").await;
    billing.sees(&format!("{add} --preview"), &["added credit payment-1 of acme/ada:cost_usd=20"]).await;
    billing.sees(add, &["added: credit payment-1"]).await;
    billing.sees(&format!("{add} --until +9d"), &["nothing to change", "keeps the terms"]).await;
    while !live.next().await.contains(r#""change":"credit_added""#) {}
    billing.fails("credit add acme/ada cost_usd 21 --name payment-1", 4, "already has the credit").await;
    billing.fails("credit add acme/ada api_calls 1 --name calls", 4, "has none of api_calls").await;
    billing
        .fails("credit add acme/ada cost_usd 1 --name old --until 2020-01-01", 2, "--until is in the past")
        .await;
    billing.fails("credit void acme/ada cost_usd --name none", 1, "has no credit").await;
    for replayed in [false, true] {
        let trial = billing
            .json("credit add acme/ada cost_usd 3 --name trial --priority 1 --until +30d --key t")
            .await;
        assert_eq!(trial["replayed"], replayed);
    }

    gateway.http.post("/api/v1/consume", calls(15)).await.expect(200);
    gateway.hold("acme/ada:api_calls=4").await;
    gateway
        .sees("credit list acme/ada", &["payment-1 active 50 20 2 4 14 0 0", "trial active 1 3 3 0 0 0 0"])
        .await;
    gateway.sees("quota get acme/ada cost_usd", &["credit balance 18 paid by credits 5"]).await;
    assert_eq!(
        gateway.http.get(QUOTA).await["credits"],
        json!({"balance": "18", "paid": "5", "debt": "0", "paid_before": ""})
    );
    let scrape = admin.http.send("GET", "/metrics", "").await;
    let balances = scrape.text().lines().filter(|line| line.starts_with("quota_credit_balance"));
    assert_eq!(Vec::from_iter(balances.filter_map(|line| line.rsplit(' ').next())), ["18"]);
    let pages = "/api/v1/scopes/acme%2Fada/credits?page_size=1";
    let first = billing.http.get(pages).await;
    let last = billing.http.get(&format!("{pages}&page_token={}", text(&first["next_page_token"]))).await;
    assert_eq!(json!([last["credits"][0]["name"], last["next_page_token"]]), json!(["trial", ""]));

    assert_eq!(admin.events("events?kinds=alert_fired").await.len(), 0);
    billing.json("credit void acme/ada cost_usd --name payment-1").await;
    billing.sees("credit list acme/ada cost_usd", &["payment-1 voided 50 20 2 4 0 0 14"]).await;
    admin.sees("alert list --firing", &["its credit balance is 4"]).await;

    eventually("a credit is added before it expires", async || {
        let words =
            format!("--token {} credit add acme/ada cost_usd 1 --name brief --until +1s", billing.token);
        (billing.shell.run(&words).await.code == Some(0)).then_some(())
    })
    .await;
    eventually("it lapses", async || admin.events("events?kinds=lapsed").await.pop()).await;
    assert_eq!(admin.events("events?kinds=expired").await.len(), 0);
    admin
        .sees(
            "report compliance acme --from 1d --output json",
            &["credit trial of 3 from", "credit payment-1 was voided"],
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_neither_the_credits_above_it_nor_the_items_beside_it() {
    let (cluster, admin, _) = priced(1).await;
    let tenant = admin.key(&cluster, "auditor", "acme/ada").await;
    for words in [
        "scope create acme/bob",
        "quota set acme cost_usd 0 --period month",
        "credit add acme cost_usd 50 --name secret",
        "consume acme/ada:api_calls=2 acme/bob:api_calls=7 --label model=small",
        "consume acme/ada:cost_usd=1",
    ] {
        admin.json(words).await;
    }
    admin.sees("events list", &["credits of acme:cost_usd paid 9", "credits of acme:cost_usd paid 1"]).await;
    let events = tenant.events("events?kinds=consumed&kinds=credit_added&kinds=price_listed").await;
    let [priced, direct] = &events[..] else { panic!("{events:?}") };
    assert_eq!(column(priced["itemization"]["items"].as_array().unwrap(), "quantity"), json!(["2"]));
    assert_eq!(
        json!([priced["itemization"]["payments"], direct["itemization"]["payments"]]),
        json!([[], []])
    );
    for event in &events {
        assert_eq!(
            column(event["itemization"]["receipt"]["lines"].as_array().unwrap(), "postings"),
            json!([[]])
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_request_that_creates_a_scope_is_told_of_its_clamp() {
    let (cluster, admin, _) = priced(1).await;
    let consumer = admin.key(&cluster, "consumer", "acme").await;
    // The existing child takes 2 of them.
    admin.json("quota set acme vcpus 3").await;
    admin.json("scope update acme --child-policy sum-within-parent").await;
    admin.json("scope update acme --default-template free --auto-create 5").await;
    consumer.sees("reserve acme/new:vcpus=1", &["note: acme/new vcpus was clamped to 1"]).await;
    let batch = json!({"atomic": true, "commands": [{"create_scope": {"path": "acme/next"}}]});
    let done = admin.http.post("/api/v1/batch", batch).await.expect(200);
    assert!(text(&done["results"][0]["scope"]["notes"][0]).starts_with("acme/next vcpus was clamped to 0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reported_cost_is_charged_with_a_markup_that_tenants_do_not_see() {
    let (cluster, admin, gateway) = priced(1).await;
    let viewer = admin.key(&cluster, "admin", "acme").await;
    assert_eq!(
        gateway.json("reserve acme/ada:api_calls=1 --cost 7 --label model=small --ttl 1ms").await["held_cost"],
        ""
    );
    admin.json("price markup 12.5% --scope acme").await;
    for _ in 0..2 {
        assert_eq!(
            gateway.json("reserve acme/ada:api_calls=900 --cost 4 --key call").await["held_cost"],
            "4.5"
        );
    }
    let commit = "commit --hold-key call --actual acme/ada:api_calls=3";
    gateway.fails(commit, 4, "--cost").await;
    gateway.sees(&format!("{commit} --cost 1.6e-3"), &["charge: 0.0018 cost_usd"]).await;
    viewer.sees("cost report acme", &["acme/ada 0.0018"]).await;
    for words in ["cost report acme", "cost report acme --by day --by resource"] {
        assert_eq!(admin.json(words).await["reported_cost"], "0.0016");
        assert!(!viewer.json(words).await.to_string().contains("\"0.0016\""));
    }
    admin.sees("export", &["12.5%"]).await;
    for (user, sees) in [(&admin, true), (&viewer, false)] {
        let events = json!(user.events("events?scope=acme").await).to_string();
        let prices = user.json("price list --scope acme").await.to_string();
        assert_eq!(
            [events.contains("\"0.0016\""), events.contains("\"12.5"), prices.contains("12.5%")],
            [sees; 3]
        );
    }
    admin.json("price markup inherit --scope acme").await;
    assert_eq!(gateway.json("consume acme/ada:api_calls=1 --cost 1").await["charged"], "1");
    gateway.fails("consume acme/ada:api_calls=1", 4, "requires a price").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn label_caps_are_named_in_denials_and_stay_until_they_are_cleared() {
    let (_cluster, admin, gateway) = priced(1).await;
    let set = "quota set acme/ada cost_usd 10 --cap 3/7001d,model=large --cap 3/7001d,model=small --cap 2/7001d,session=*";
    admin.json(set).await;
    gateway.hold("acme/ada:api_calls=2 --label session=one").await;
    gateway
        .fails("consume acme/ada:api_calls=1 --label model=large --label session=one", 3, "2/7001d,session=*")
        .await;
    gateway.fails("consume acme/ada:api_calls=2 --label model=small", 3, "3/7001d,model=small").await;
    gateway.sees("quota get acme/ada cost_usd", &["session=* (most: one): used 0, available 0"]).await;
    let check =
        json!({"scope": "acme/ada", "resource": "cost_usd", "amount": "0.5", "labels": {"model": "small"}});
    assert_eq!(
        gateway.http.send("POST", "/api/v1/allocations/check", check).await.expect(200)["available"],
        "1"
    );
    let count = async || admin.http.get(QUOTA).await["label_caps"].as_array().unwrap().len();
    admin.json("quota set acme/ada cost_usd 20 --cap 9/day").await;
    admin.http.send("PUT", QUOTA, json!({"limit": 30})).await.expect(200);
    assert_eq!(count().await, 3);
    admin.http.send("PUT", QUOTA, json!({"limit": 30, "label_caps": []})).await.expect(200);
    assert_eq!(count().await, 0);
    for clearing in ["--cap none", "10 --cap none", "--cap none --cap 9/day"] {
        admin.json(set).await;
        admin.json(&format!("quota set acme/ada cost_usd {clearing}")).await;
        assert_eq!(count().await, 0);
    }
}
