//! Rules, autoscaling and alerts through the program.

use futures_util::future::join_all;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings, eventually};
use crate::http::client::Http;
use crate::over_time::{save, verify};

async fn with_acme(nodes: u64, sections: &'static str) -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes, sections, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    (cluster, shell)
}

async fn says(shell: &Shell, words: &str, parts: &[&str]) -> String {
    let answer = shell.answer(words).await;
    assert!(parts.iter().all(|part| answer.contains(part)), "{words}: {parts:?} is not in {answer}");
    answer
}

/// The policy of a scope's vCPUs.
async fn policy(shell: &Shell, scope: &str) -> Value {
    shell.json(&format!("quota get {scope} vcpus")).await["quota"]["policy"].take()
}

async fn limit(shell: &Shell, scope: &str) -> Value {
    policy(shell, scope).await["limit"]["amount"].take()
}

async fn items(shell: &Shell, words: &str, field: &str) -> Vec<Value> {
    shell.json(words).await[field].as_array().expect("a list").clone()
}

async fn firing(shell: &Shell) -> Vec<Value> {
    items(shell, "alert list --firing", "incidents").await
}

/// The bodies of the events of one kind.
async fn events(shell: &Shell, kind: &str) -> Vec<Value> {
    let lines = shell.answer(&format!("events list --kind {kind} --output json")).await;
    lines.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON")[kind].take()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_reach_old_new_and_relabelled_scopes_and_leave_what_was_set_by_hand() {
    let (_cluster, shell) = with_acme(1, "").await;
    shell.answer("scope create acme/old --kind user").await;
    let put = "rule put users --scope acme --kind user --template free";
    let preview =
        says(&shell, &format!("{put} --preview"), &["put rule users", "set acme/old:vcpus to 2"]).await;
    assert!(!preview.contains("checked"), "{preview}");
    says(&shell, "rule explain acme/old", &["no rule matches"]).await;
    shell.failure(&format!("{put} --selector =("), 2, &["--selector"]).await;
    shell.answer(put).await;
    shell.answer("rule put pro --scope acme --selector tier=pro --priority 5 --template developer").await;
    shell.answer("scope create acme/new --kind user").await;
    assert_eq!([limit(&shell, "acme/old").await, limit(&shell, "acme/new").await], ["2", "2"]);

    shell.answer("quota set acme/old vcpus 1 --burst none").await;
    for scope in ["acme/old", "acme/new"] {
        shell.answer(&format!("scope update {scope} --label tier=pro")).await;
    }
    assert_eq!([limit(&shell, "acme/old").await, limit(&shell, "acme/new").await], ["1", "8"]);
    says(&shell, "rule explain acme/old", &["by rule pro of acme", "loses", "set by hand"]).await;
    let drift = shell.run("template drift").await;
    assert!(drift.code == Some(5) && drift.stdout.contains("acme/old"), "{drift:?}");
    assert!(!drift.stdout.contains("acme/new"), "{drift:?}");

    shell.answer("template apply acme/old developer").await;
    says(&shell, "rule list acme", &["kind user", "labels tier=pro"]).await;
    shell.answer("rule delete pro").await;
    assert_eq!(limit(&shell, "acme/old").await, "2");
    for words in ["rule delete pro", "rule delete pro --scope acme"] {
        shell.failure(words, 1, &["there is no rule pro"]).await;
    }
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_default_template_changes_together_with_its_scope_or_not_at_all() {
    let (_cluster, shell) = with_acme(1, "").await;
    let update = "scope update acme --label region=eu --default-template";
    shell.failure(&format!("{update} platinum"), 1, &["platinum"]).await;
    says(&shell, &format!("{update} free --preview"), &["region=eu", "put rule default"]).await;
    assert_eq!(shell.json("scope get acme").await["scope"]["labels"], json!({}));
    shell.answer(&format!("{update} free --auto-create")).await;
    says(&shell, "scope get acme", &["region=eu"]).await;
    says(&shell, "rule list", &["default", "path *", "1000"]).await;
    shell.answer("scope update acme --no-default-template").await;
    shell.failure("reserve acme/ada:vcpus=1", 1, &["acme/ada"]).await;
    shell.failure("scope update acme --auto-create 5", 2, &["--default-template"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn racing_first_reserves_make_each_child_once_within_its_quota_and_the_cap() {
    let (cluster, shell) = with_acme(3, "").await;
    shell.answer("scope update acme --default-template free --auto-create 3").await;
    let reserve = async |number: u32| {
        // The template has room for one of these.
        Shell::new(&cluster)
            .run(&format!("reserve acme/user{}:instances=2 --timeout 1m", number / 2))
            .await
            .code
    };
    let mut codes = join_all((0..10).map(|number| Box::pin(reserve(number)))).await;
    codes.sort();
    assert_eq!(codes, [0, 0, 0, 3, 3, 3, 4, 4, 4, 4].map(Some));
    assert_eq!(shell.json("scope get acme").await["scope"]["children"], 3);
    let refused = shell.run("reserve acme/late:instances=1 --output json").await;
    assert!(refused.stdout.contains("AUTO_CREATE_LIMIT"), "{refused:?}");
    cluster.converge().await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_carries_rules_and_autoscaling_to_another_cluster() {
    let (_cluster, shell) = with_acme(1, "").await;
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/self-service.yaml");
    shell.answer(&format!("apply -f {example}")).await;
    shell.answer("reserve cloud/ada:vcpus=1").await;
    shell.answer("scope update cloud/ada --label tier=pro").await;
    says(&shell, "template get cloud_pro", &["autoscale 16..64 (up at 75%"]).await;
    says(&shell, &format!("diff -f {example}"), &["no difference"]).await;
    for export in ["export", "export --output json"] {
        let file = save(&shell, "plan", &says(&shell, export, &["paying", "autoscale"]).await);
        says(&shell, &format!("diff -f {file}"), &["no difference"]).await;
        let (_other, copy) = with_acme(1, "").await;
        copy.answer(&format!("apply -f {file}")).await;
        assert_eq!(copy.answer("rule list").await, shell.answer("rule list").await);
        assert_eq!(policy(&copy, "cloud/ada").await, policy(&shell, "cloud/ada").await);
    }
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_of_one_rule_is_one_change_and_its_mistakes_have_lines() {
    let (_cluster, shell) = with_acme(1, "").await;
    let text = "rules:\n- name: all\n  scope: acme\n  template: free\n  selector: a=b\n";
    for (right, wrong, code, place) in
        [("acme", "gone", 1, "plan:3"), ("free", "gold", 1, "plan:4"), ("a=b", "a in", 2, "plan:5")]
    {
        let file = save(&shell, "plan", &text.replace(right, wrong));
        shell.failure(&format!("apply -f {file}"), code, &[place]).await;
    }
    let file = save(&shell, "plan", text);
    let diff = shell.run(&format!("diff -f {file}")).await;
    assert!(diff.code == Some(5) && diff.stdout.starts_with("1 to change"), "{diff:?}");
    assert_eq!(diff.stdout.lines().count(), 2, "{diff:?}");
    says(&shell, &format!("apply -f {file}"), &["1 change"]).await;
    says(&shell, &format!("apply -f {file}"), &["nothing to change"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_follows_its_use_between_the_bounds_unless_in_shadow() {
    let (_cluster, shell) = with_acme(1, "").await;
    let fast = "--autoscale 10..12 --autoscale-step 5 --autoscale-for 100ms --autoscale-cooldown 100ms";
    shell.answer(&format!("quota set acme vcpus {fast} --autoscale-shadow")).await;
    let hold = shell.json("reserve acme:vcpus=10").await["hold_id"].take();
    let advice = eventually("it decides", async || events(&shell, "limit_scaled").await.pop()).await;
    assert_eq!((&advice["shadow"], &advice["limit"]), (&json!(true), &json!("12")));
    assert_eq!(limit(&shell, "acme").await, "10");

    shell.answer("quota set acme vcpus --autoscale-shadow=false").await;
    eventually("it rises", async || (limit(&shell, "acme").await == "12").then_some(())).await;
    shell.answer(&format!("release {hold}")).await;
    eventually("it falls", async || (limit(&shell, "acme").await == "10").then_some(())).await;
    says(&shell, "events list --kind limit_scaled --limit 1000", &["scaled acme:vcpus from 10 to 12"]).await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_patch_of_autoscaling_keeps_the_rest_and_can_be_repeated() {
    let (_cluster, shell) = with_acme(1, "").await;
    shell.answer("quota set acme vcpus 20 --enforcement warn").await;
    shell.failure("quota set acme vcpus --autoscale-up 70", 2, &["--autoscale MIN..MAX"]).await;
    shell.failure("quota set acme vcpus 99 --autoscale 8..64", 2, &["8..64"]).await;
    shell.answer("quota set acme vcpus --autoscale 8..64 --autoscale-step 4").await;
    shell.answer("quota set acme vcpus --autoscale-up 70%").await;
    shell.failure("quota set acme vcpus --autoscale-down 75", 2, &["--autoscale-down"]).await;
    assert_eq!(limit(&shell, "acme").await, "20");
    let id = quorate::client::new_request_id();
    for replayed in [false, true] {
        let narrow = format!("quota set acme vcpus --autoscale 8..16000m --request-id {id}");
        assert_eq!(shell.json(&narrow).await["replayed"], replayed);
    }
    says(&shell, "quota get acme vcpus", &["8..16 (up at 70%", "step 4", "warn"]).await;
    shell.answer("quota set acme vcpus --autoscale none").await;
    assert_eq!(policy(&shell, "acme").await["autoscale"], Value::Null);
    assert_eq!(limit(&shell, "acme").await, "16");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_changes_only_the_settings_of_autoscaling_that_it_gives() {
    let (_cluster, shell) = with_acme(1, "").await;
    for (cells, expected) in [
        ("none,", json!([null, null])),
        ("8..64,70%", json!(["64", 70])),
        (",", json!(["64", 70])),
        ("8..32,", json!(["32", 70])),
        (",60", json!(["32", 60])),
        ("none,", json!([null, null])),
    ] {
        let text = format!("scope,resource,limit,autoscale,autoscale up\nacme,vcpus,16,{cells}\n");
        let applied = shell.run(&format!("apply -f {}", save(&shell, "quotas.csv", &text))).await;
        assert_eq!(applied.code, Some(0), "{cells}: {applied:?}");
        let autoscale = policy(&shell, "acme").await["autoscale"].take();
        assert_eq!(json!([autoscale["max"], autoscale["up_percent"]]), expected, "{cells}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_for_a_new_scope_keeps_the_settings_of_its_tier() {
    let (_cluster, shell) = with_acme(1, "").await;
    let tiers = "
templates: [{name: monthly, quotas: [{resource: cost_usd, policy: {limit: 300, period: month, caps: [20/day]}}]}]
rules: [{scope: acme, name: users, pattern: 'u*', template: monthly}]";
    shell.answer(&format!("apply -f {}", save(&shell, "tiers.yaml", tiers))).await;
    // The second table is too large for one command.
    for (name, users) in [("ua", 1), ("ub", 5000)] {
        let rows: Vec<_> = (0..users).map(|n| format!("acme/{name}{n},cost_usd,500,\n")).collect();
        let others = format!("acme/{name}-free,cost_usd,500,none\nacme/no-{name},cost_usd,500,\n");
        let table = format!("scope,resource,limit,caps\n{others}{}", rows.concat());
        let file = save(&shell, "users.csv", &table);
        let applied = shell.run(&format!("apply -f {file}")).await;
        assert_eq!(applied.code, Some(0), "{applied:?}");
        for (scope, expected) in [
            (format!("{name}{}", users - 1), json!(["month", ["20/day"]])),
            (format!("{name}-free"), json!(["month", []])),
            (format!("no-{name}"), json!(["", []])),
        ] {
            let policy =
                shell.json(&format!("quota get acme/{scope} cost_usd")).await["quota"]["policy"].take();
            assert_eq!(policy["limit"]["amount"], "500", "{scope}");
            assert_eq!(json!([policy["period"], policy["caps"]]), expected, "{scope}");
        }
        assert!(shell.run(&format!("diff -f {file}")).await.stdout.contains("no difference"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crossing_fires_once_and_resolves_once_although_the_leader_dies() {
    let (mut cluster, shell) = with_acme(3, "").await;
    shell.answer("quota set acme vcpus 100").await;
    shell.answer("alert put full --scope acme --message {scope}:{used}/{limit}").await;
    let hold = shell.json("reserve acme:vcpus=85").await["hold_id"].take();
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    // Below the threshold and back, within the hysteresis.
    for amount in [78, 86] {
        shell.answer(&format!("resize {hold} acme:vcpus={amount} --timeout 1m")).await;
    }
    says(&shell, "alert list --firing", &["warning", "acme:85/100"]).await;
    shell.answer(&format!("release {hold}")).await;
    cluster.start_node(leader);
    cluster.converge().await;
    let (fired, resolved) = (events(&shell, "alert_fired").await, events(&shell, "alert_resolved").await);
    assert_eq!((fired.len(), resolved.len(), firing(&shell).await.len()), (1, 1, 0));
    assert_eq!(fired[0]["incident_id"], resolved[0]["incident_id"]);
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_follows_its_tier_and_an_alert_on_cost_names_its_cap() {
    let (_cluster, shell) = with_acme(1, "").await;
    let plan = "templates: [{name: monthly, quotas: [{resource: cost_usd, policy: {limit: 300, period: month, \
                caps: [20/year]}}]}]\n\
                rules: [{scope: acme, name: default, pattern: '*', template: monthly, auto_create: 10}]";
    shell.answer(&format!("apply -f {}", save(&shell, "tier.yaml", plan))).await;
    shell.answer("quota set acme cost_usd 100 --period month").await;
    shell.answer("alert put spend --scope acme --on cost").await;
    shell.answer("consume acme/u1:cost_usd=14").await;
    shell.answer("quota set acme cost_usd 5000").await;
    let quota = shell.json("quota get acme/u1 cost_usd").await;
    assert_eq!(quota["quota"]["policy"]["limit"]["amount"], "300");

    shell.answer("reserve acme/u1:cost_usd=4 --key call").await;
    assert!(firing(&shell).await.is_empty());
    shell.answer("commit --hold-key call --actual acme/u1:cost_usd=3").await;
    says(&shell, "alert list --firing", &["85% of the cap per year is spent (17 of 20)"]).await;
    assert_eq!(firing(&shell).await[0]["window"], "year");
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silenced_alert_fires_when_the_silence_ends() {
    let (_cluster, shell) = with_acme(1, "").await;
    shell.answer("scope create acme/ml").await;
    shell.answer("quota set acme vcpus 10").await;
    shell.failure("alert put full --scope acme --on grace --warning 50", 2, &["--warning"]).await;
    shell.answer("alert put full --scope acme --critical 90%").await;
    shell.answer("alert put full --scope acme/ml --on cost").await;
    says(&shell, "alert list", &["utilization (critical 90%)", "budget of cost_usd"]).await;
    shell.failure("alert silence full", 2, &["--scope", "acme, acme/ml"]).await;
    says(&shell, "alert test full --scope acme", &["no channel"]).await;
    shell.answer("alert delete full --scope acme/ml").await;
    shell.answer("alert silence full --for 2h").await;
    shell.answer("reserve acme:vcpus=10").await;
    assert!(firing(&shell).await.is_empty());
    shell.answer("alert silence full --for none").await;
    let incident = eventually("it fires", async || firing(&shell).await.pop()).await;
    assert_eq!(incident["severity"], "SEVERITY_CRITICAL");
    shell.answer("alert delete full").await;
    eventually("it resolves", async || firing(&shell).await.is_empty().then_some(())).await;
    shell.failure("alert delete full --scope acme", 1, &["no alert full"]).await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forecast_alert_fires_for_a_full_quota() {
    let (_cluster, shell) = with_acme(1, "").await;
    shell.answer("quota set acme vcpus 10").await;
    shell.answer("reserve acme:vcpus=10 --commit").await;
    shell.answer("alert put soon --scope acme --on forecast --within 1d").await;
    let incident = eventually("it fires", async || firing(&shell).await.pop()).await;
    assert_eq!([&incident["kind"], &incident["resource"]], ["ALERT_KIND_FORECAST", "vcpus"]);
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_manages_its_own_rules_and_alerts_and_sees_no_others() {
    let (_cluster, shell) = with_acme(1, "").await;
    for words in [
        "scope create acme/ml",
        "scope create acme/ml/ada",
        "scope create acme/secret",
        "template apply acme/ml free",
        "rule put secret --scope acme --path */* --template free",
        "alert put full --scope acme/secret",
        "quota set acme/secret vcpus 1",
        "reserve acme/secret:vcpus=1",
    ] {
        shell.answer(words).await;
    }
    let flag = |made: Value| format!("--token {}", made["token"].as_str().expect("a token"));
    let admin = flag(shell.json("auth init").await);
    let manager =
        flag(shell.json(&format!("{admin} auth key create lead --role manager --scope acme/ml")).await);
    let viewer =
        flag(shell.json(&format!("{admin} auth key create wall --role viewer --scope acme/ml")).await);
    for words in ["rule put own --template free --kind bot", "alert put full"] {
        shell.failure(&format!("{viewer} {words} --scope acme/ml"), 6, &[]).await;
        shell.failure(&format!("{manager} {words} --scope acme/secret"), 1, &[]).await;
        shell.answer(&format!("{manager} {words} --scope acme/ml")).await;
    }
    for words in ["rule list", "rule explain acme/ml/ada", "alert list", "alert list --firing", "export"] {
        says(&shell, &format!("{admin} {words}"), &["secret"]).await;
        let seen = shell.answer(&format!("{viewer} {words} --output json")).await;
        assert!(!seen.contains("secret"), "{words}: {seen}");
    }
    says(&shell, &format!("{viewer} rule explain acme/ml/ada"), &["template free, by a rule above"]).await;
    says(&shell, &format!("{manager} alert delete full"), &["of acme/ml"]).await;
    shell.failure(&format!("{manager} alert discard ops --through 1"), 6, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_autoscaling_and_alerts_are_managed_over_http() {
    let (cluster, shell) = with_acme(1, "[http]\nlisten = \"127.0.0.1:0\"\n").await;
    let http = Http::of(&cluster.nodes[0]);
    let rule = json!({"scope": "acme", "name": "all", "template": "free", "auto_create": 1});
    http.post("/api/v1/rules", json!({"rule": rule})).await.expect(200);
    let alert = json!({"scope": "acme", "name": "denied", "kind": "denials", "within": "1h"});
    http.post("/api/v1/alerts", json!({"alert": alert})).await.expect(200);
    shell.failure("reserve acme/ada:instances=4", 3, &[]).await;
    assert_eq!(http.get("/api/v1/rules/explain?scope=acme/ada").await["template"], "free");
    assert_eq!(http.get("/api/v1/alerts/incidents").await["incidents"][0]["scope"], "acme/ada");

    let scaled =
        json!({"limit": 8, "autoscale": {"min": 8, "max": 64, "step": 4, "for": "1h", "cooldown": "2h"}});
    let set = json!({"set_quota": {"scope": "acme", "resource": "vcpus", "policy": scaled}});
    http.post("/api/v1/batch", json!({"commands": [set]})).await.expect(200);
    says(&shell, "quota get acme vcpus", &["8..64", "for 1 h, step 4, cooldown 2 h"]).await;

    let named = json!({"scope": "acme", "name": "all"});
    http.post("/api/v1/alerts/delete", named.clone()).await.problem(404, "UNKNOWN_ALERT", "all");
    http.post("/api/v1/rules/delete", named).await.expect(200);
    assert_eq!(http.get("/api/v1/rules").await["rules"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_says_which_channel_took_it_and_the_backlog_of_the_other_is_discarded() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = hyper::service::service_fn(|request: hyper::Request<Incoming>| {
                let status: u16 = if request.uri().path() == "/up" { 200 } else { 503 };
                std::future::ready(hyper::Response::builder().status(status).body("ok".to_owned()))
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    let channel =
        |name| format!("[[channels]]\nname = '{name}'\nkind = 'slack'\nurl = 'http://{address}/{name}'\n");
    let (_cluster, shell) = with_acme(1, ["up", "down"].map(channel).concat().leak()).await;
    for name in ["up", "down"] {
        shell.answer(&format!("alert put {name} --scope acme --channel {name}")).await;
    }
    let stuck = shell.run("alert test down --wait 100ms").await;
    assert!(stuck.code == Some(1) && stuck.stdout.contains("down: not delivered"), "{stuck:?}");
    let tested = shell.json("alert test up --wait 1m").await;
    assert_eq!(tested["channels"], json!([{"name": "up", "delivered": true, "last_error": ""}]));
    says(&shell, "alert list --undelivered", &["test", "down"]).await;
    eventually("the error shows", async || shell.answer("alert channels").await.find("503")).await;
    shell.failure("alert discard sideways", 1, &["no channel sideways"]).await;
    shell.answer("alert discard down").await;
    assert!(items(&shell, "alert list --undelivered", "notifications").await.is_empty());
    verify(&shell).await;
}
