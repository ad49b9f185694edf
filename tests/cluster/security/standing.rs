//! The standing of a scope under the least roles, its links, and a rotation with an overlap.

use super::api::Way;
use super::*;
use crate::command_line::Shell;

/// A closed cluster, with the token of its administrator.
struct Site {
    cluster: Cluster,
    shell: Shell,
    admin: String,
}

impl Site {
    async fn new(nodes: u64, verbs: &[&str]) -> Self {
        let cluster = Cluster::form(Settings { nodes, sections: HTTP, ..Settings::default() }).await;
        let shell = Shell::new(&cluster);
        let admin = text(&shell.json("auth init").await["token"]).to_owned();
        let site = Self { cluster, shell, admin };
        for words in ["scope create org", "scope create org/ada", "scope create org/bob"].iter().chain(verbs)
        {
            site.administer(words).await;
        }
        site
    }

    async fn json(&self, token: &str, words: &str) -> Value {
        self.shell.json(&format!("--token {token} {words}")).await
    }

    async fn administer(&self, words: &str) -> Value {
        self.json(&self.admin, words).await
    }

    async fn fails(&self, token: &str, words: &str, code: i32, said: &[&str]) {
        self.shell.failure(&format!("--token {token} {words}"), code, said).await;
    }

    async fn token(&self, token: &str, words: &str) -> String {
        text(&self.json(token, words).await["token"]).to_owned()
    }

    async fn key(&self, role: &str, scope: &str) -> String {
        self.token(&self.admin, &format!("auth key create {role} --role {role} --scope {scope}")).await
    }

    async fn quota(&self, token: &str, words: &str) -> Value {
        self.json(token, &format!("usage view --resource {words}")).await["quotas"][0].take()
    }
}

#[track_caller]
fn assert_has(value: &Value, fields: Value) {
    for (path, expected) in fields.as_object().unwrap() {
        assert_eq!(value.pointer(&format!("/{path}")).unwrap_or(&Value::Null), expected, "{path} in {value}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_learns_to_borrow_or_to_reclaim_and_nothing_of_its_neighbour() {
    let pool = [
        "quota set org concurrent_gpus 8",
        "quota set org/ada concurrent_gpus inherit --guarantee 4",
        "quota set org/bob concurrent_gpus inherit --guarantee 4 --notice 1h",
    ];
    let site = Site::new(1, &pool).await;
    let ada = site.key("consumer", "org/ada").await;
    site.fails(&ada, "reserve org/ada:concurrent_gpus=6", 3, &["to borrow: add --preemptible"]).await;
    site.json(&ada, "reserve org/ada:concurrent_gpus=1 --job mine").await;

    let before = site.quota(&ada, "concurrent_gpus").await;
    site.administer("reserve org/bob:concurrent_gpus=5 --preemptible").await;
    assert_eq!(site.quota(&ada, "concurrent_gpus").await, before);
    site.administer("reserve org/bob:concurrent_gpus=2 --preemptible").await;
    site.fails(
        &ada,
        "reserve org/ada:concurrent_gpus=2",
        3,
        &["to reclaim your guarantee from borrowers: add --wait"],
    )
    .await;
    site.json(&ada, "reserve org/ada:concurrent_gpus=2 --wait 2h --no-block").await;
    for _ in 0..6 {
        site.fails(&site.admin, "reserve org/bob:concurrent_gpus=1", 3, &[]).await;
    }

    let standing = site.json(&ada, "usage view").await;
    let expected = json!({"blocked": true, "available": null, "guaranteed": "4", "remedies": ["REMEDY_WAIT"],
        "binding/0/kind": "CONSTRAINT_KIND_POOL", "binding/0/limit": null, "lifts_at_ms": 0, "constraints": []});
    assert_has(&standing["quotas"][0], expected);
    assert_has(
        &standing,
        json!({"running/0/job": "mine", "running/1": null, "waiting/0/lines/0/amount": "2"}),
    );
    let standing = complete(&site, &ada).await;
    assert_has(
        &standing,
        json!({"denials/0/lines/0/amount": "2", "denials/1/lines/0/amount": "6", "denials/2": null}),
    );
    assert!(!standing.to_string().contains("bob"), "{standing}");

    site.administer("auth role put checker check").await;
    let standing = site.json(&site.key("checker", "org/ada").await, "usage view").await;
    assert_has(&standing, json!({"quotas/0/used": "1", "running": [], "denials": [], "spend": null}));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_limit_is_proposed_that_a_hidden_obstacle_makes_useless() {
    let pool = [
        "quota set org concurrent_gpus 8",
        "quota set org/ada concurrent_gpus 6 --guarantee 4",
        "quota set org/bob concurrent_gpus 6 --guarantee 4",
        "reserve org/ada:concurrent_gpus=3",
        "quota set org cost_usd 100",
        "quota set org/ada cost_usd 30",
        "consume org/bob:cost_usd=93",
    ];
    let site = Site::new(1, &pool).await;
    let ada = site.key("consumer", "org/ada").await;
    let gpus = site.quota(&ada, "concurrent_gpus").await;
    let expected = json!({"available": "3", "blocked": false,
        "remedies": ["REMEDY_WAIT", "REMEDY_BORROW", "REMEDY_ASK"],
        "binding/0/rule": "RULE_GUARANTEED", "binding/0/limit": null, "binding/1": null,
        "asks/0/guarantee": true, "asks/0/amount": "6", "asks/1": null});
    assert_has(&gpus, expected);
    assert!(text(&gpus["advice"]).starts_with("You can take less than 3 "), "{gpus}");
    let expected = json!({"available": "30", "binding/0/kind": "CONSTRAINT_KIND_HIDDEN", "asks": []});
    assert_has(&site.quota(&ada, "cost_usd").await, expected);

    // Without the right to a dry run, a hidden limit changes nothing.
    let link = site.token(&site.admin, "usage link org/ada").await;
    site.administer("auth role put reader view").await;
    for token in [link, site.key("reader", "org/ada").await] {
        let expected = json!({"binding/0/scope": "org/ada", "binding/1": null});
        assert_has(&site.quota(&token, "cost_usd").await, expected);
    }

    // Where both bind, the limit alone would not help.
    site.administer("quota set org/ada concurrent_gpus 4 --guarantee 4").await;
    let expected = json!({"asks/0/guarantee": false, "asks/0/amount": "5", "asks/1/guarantee": true});
    assert_has(&site.quota(&ada, "concurrent_gpus").await, expected);

    site.administer("quota set org concurrent_gpus 16").await;
    let expected = json!({"binding/0/scope": "org/ada", "binding/1": null,
        "asks/0/guarantee": false, "asks/0/amount": "5", "asks/1": null});
    assert_has(&site.quota(&ada, "concurrent_gpus").await, expected);
}

async fn complete(site: &Site, token: &str) -> Value {
    let read = async || Some(site.json(token, "usage view").await).filter(|it| it["incomplete"] == false);
    eventually("the projections have caught up", read).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_available_amount_is_the_most_that_is_granted_whatever_binds() {
    let site = Site::new(1, &["quota set org/ada api_calls unlimited", "price set api_calls 0.3"]).await;
    let ada = site.key("consumer", "org/ada").await;
    for (change, available, kind, remedies) in [
        ("quota set org/ada cost_usd 30", 100, "LIMIT", json!(["REMEDY_ASK"])),
        (
            "credit add org/ada cost_usd 3 --name trial",
            110,
            "BALANCE",
            json!(["REMEDY_TOP_UP", "REMEDY_ASK"]),
        ),
        ("quota set org/ada cost_usd 30 --cap 10/month", 33, "CAP", json!(["REMEDY_ASK"])),
        ("quota set org/ada api_calls unlimited --rate 1/1h --rate-burst 20", 20, "RATE", json!([])),
    ] {
        site.administer(change).await;
        let expected = json!({"available": available.to_string(), "blocked": false, "remedies": remedies,
            "binding/0/kind": format!("CONSTRAINT_KIND_{kind}"), "binding/1": null});
        assert_has(&site.quota(&ada, "api_calls").await, expected);
        site.json(&ada, &format!("reserve org/ada:api_calls={available} --check")).await;
        site.fails(&ada, &format!("consume org/ada:api_calls={}", available + 1), 3, &["denied: org/ada"])
            .await;
    }
    site.json(&ada, "consume org/ada:api_calls=20").await;
    assert_eq!(
        site.quota(&ada, "cost_usd --amount 400").await["remedies"],
        json!(["REMEDY_TOP_UP", "REMEDY_ASK"])
    );
    let cost = site.quota(&ada, "cost_usd").await;
    let end = number(&cost["binding"][0]["resets_at_ms"]);
    assert_has(
        &cost,
        json!({"available": "4", "binding/0/window": "month", "lifts_at_ms": end, "credit_balance": "3"}),
    );
    assert_has(&site.quota(&ada, "api_calls").await, json!({"blocked": true, "remedies": ["REMEDY_WAIT"]}));
    assert_eq!(complete(&site, &ada).await["spend"]["spent"], "6");

    site.administer("quota lock org/ada cost_usd --reason unpaid").await;
    assert_has(
        &site.quota(&ada, "api_calls").await,
        json!({"binding/0/kind": "CONSTRAINT_KIND_LOCK", "remedies": []}),
    );
    site.fails(&ada, "usage view --resource api_calls --amount 0.5", 2, &["amount"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_shows_one_customer_on_every_node_until_it_ends() {
    let quotas =
        ["quota set org cost_usd 100", "quota set org/ada cost_usd 30", "consume org/bob:cost_usd=93"];
    let site = Site::new(3, &quotas).await;
    let gateway = site.key("gateway", "org").await;
    let seen = site.json(&gateway, "usage view org/ada").await;
    assert_eq!(seen["quotas"][0]["available"], "7");
    let link = site.token(&gateway, "usage link org/ada").await;
    for node in &site.cluster.nodes {
        for way in [Way::Grpc("GetStanding".into()), Way::Http("get", "/api/v1/standing".into())] {
            let expected = json!({"scope": "org/ada", "revision": seen["revision"], "quotas/0/available": "30",
                "quotas/0/hidden_limit": true, "quotas/0/binding/1": null, "quotas/0/constraints/1": null});
            assert_has(&Api::of(node).with(&link).send(&way, json!({})).await.body, expected);
        }
    }
    for words in ["usage view org", "usage view org/bob", "usage view --resource cost_usd --amount 8"] {
        site.fails(&link, words, 6, &["a link reads only"]).await;
    }
    site.fails(&link[..link.len() - 8], "usage view", 6, &["not valid"]).await;
    site.fails(&gateway, "usage link org/ada --ttl 25h", 2, &["24 hours"]).await;
    let brief = site.token(&gateway, "usage link org/ada --ttl 1ms").await;
    let view = format!("--token {brief} usage view");
    eventually("the link expires", async || {
        site.shell.run(&view).await.stderr.contains("expired").then_some(())
    })
    .await;

    site.administer("scope create org/eve").await;
    let of_deleted = site.token(&gateway, "usage link org/eve").await;
    site.administer("scope delete org/eve").await;
    site.administer("scope create org/eve").await;
    site.fails(&of_deleted, "usage view", 6, &["not valid"]).await;
    site.administer("auth key rotate gateway --overlap 1h").await;
    site.json(&link, "usage view").await;
    site.administer("auth key rotate gateway").await;
    site.fails(&link, "usage view", 6, &["not valid"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_tokens_of_an_overlap_work_and_the_new_one_settles_the_holds_of_the_old() {
    let site = Site::new(1, &["quota set org/ada vcpus 8"]).await;
    let old = site.key("consumer", "org/ada").await;
    let new = site.token(&site.admin, "auth key rotate consumer --overlap 1h").await;
    site.json(&old, "reserve org/ada:vcpus=8 --key vm-1").await;
    let key = &site.administer("auth key list").await["keys"][1];
    assert_eq!(number(&key["previous_expires_at_ms"]), number(&key["created_at_ms"]) + 3_600_000);
    Api::of(&site.cluster.nodes[0]).with(&new).ok("Release", json!({"hold_key": "vm-1"})).await;
    assert_eq!(site.quota(&old, "vcpus").await["available"], "8");

    site.administer("auth key rotate consumer --overlap 1ms").await;
    site.fails(&old, "usage view", 6, &["rotated"]).await;
    let view = format!("--token {new} usage view");
    eventually("the overlap ends", async || {
        site.shell.run(&view).await.stderr.contains("expired").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overview_advises_on_the_latest_denial_while_it_would_be_repeated() {
    let caps = "quota set org/ada cost_usd unlimited --cap 20/month --cap 5/month,model=large";
    let site = Site::new(1, &[caps, "consume org/ada:cost_usd=5 --label model=large"]).await;
    let ada = site.key("consumer", "org/ada").await;
    let ask =
        |amount, selector| json!({"available": "15", "asks/0/amount": amount, "asks/0/selector": selector});
    assert_has(&site.quota(&ada, "cost_usd").await, ask("21", ""));
    site.fails(&ada, "consume org/ada:cost_usd=2 --label model=large", 3, &[]).await;
    assert_has(&site.quota(&ada, "cost_usd").await, ask("7", "model=large"));
    site.fails(&ada, "consume org/ada:cost_usd=18 --label model=small", 3, &[]).await;
    assert_has(&site.quota(&ada, "cost_usd").await, ask("23", ""));
    site.administer("quota set org/ada cost_usd --cap 30/month").await;
    assert!(text(&site.quota(&ada, "cost_usd").await["advice"]).starts_with("You can take up to 25"));
}
