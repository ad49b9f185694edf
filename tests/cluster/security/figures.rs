//! A figure is the same over gRPC, over REST, on the command line and in the metrics, for each caller.

use quorate_base::values::quota_id;

use super::provisioned::Provisioned;
use super::*;
use crate::command_line::Shell;

struct Reader {
    api: Api,
    shell: Shell,
    token: String,
}

impl Reader {
    async fn with_key(cluster: &Cluster, admin: &Api, role: &str, scope: &str) -> Self {
        let key = admin
            .ok("CreateApiKey", json!({"name": format!("our-{role}"), "role": role, "scope": scope}))
            .await;
        let token = text(&key["token"]).to_owned();
        Self { api: admin.with(&token), shell: Shell::new(cluster), token }
    }

    async fn run(&self, words: &str) -> String {
        self.shell.answer(&format!("--token {} {words}", self.token)).await
    }

    async fn get(&self, path: &str, query: Value) -> Value {
        let body = self.api.open("get", &format!("/api/v1/{path}"), query).await.text().await.unwrap();
        serde_json::from_str(&body).unwrap()
    }

    /// Every view of the only quota at and below a scope, and of the only child of its parent.
    async fn views(&self, scope: &str, resource: &str) -> Vec<Value> {
        let (id, within) = (quota_id::of(scope, resource), json!({"scope": scope}));
        let mut views = vec![
            self.get(&format!("quotas/{id}"), json!({})).await,
            self.get(&format!("quotas/{id}/usage"), json!({})).await,
            self.get("quotas", within.clone()).await["quotas"][0].take(),
        ];
        for (rpc, request, pointer) in [
            ("GetQuota", &json!({"scope": scope, "resource": resource}), "/quota/counters"),
            ("ListQuotas", &within, "/quotas/0/counters"),
            ("GetUsage", &json!({"scope": scope, "resource": resource}), "/usages/0"),
            ("GetOverview", &within, "/fullest/0"),
            ("ListUtilization", &within, "/quotas/0"),
            ("ListTree", &json!({"scope": scope.rsplit_once('/').unwrap().0}), "/entries/0/quotas/0"),
        ] {
            views.push(self.api.ok(rpc, request.clone()).await.pointer(pointer).expect(rpc).clone());
        }
        views
    }

    async fn assert_obtainable(&self, amount: u32, is_hidden: bool) {
        let amount = amount.to_string();
        let mut views = self.views(LEAF, "memory_gb").await;
        let mut dry_run = set_quota(LEAF, "memory_gb", 16);
        dry_run["validate_only"] = true.into();
        views.push(self.api.ok("SetQuota", dry_run).await["quota"]["counters"].take());
        for view in views {
            let figures = (text(&view["obtainable"]), view["hidden_limit"] == true, text(&view["available"]));
            assert_eq!(figures, (&*amount, is_hidden, "16"), "{view}");
        }
        let consumer = self.api.ok("GetConsumerView", json!({"scope": LEAF})).await;
        let check = self.api.ok("CheckAllocation", json!({"lines": memory(LEAF, 1)})).await;
        assert_eq!([text(&consumer["quotas"][0]["available"]), text(&check["available"])], [&*amount; 2]);

        let shown = self.run(&format!("quota get {LEAF} memory_gb")).await;
        let word = shown.split_whitespace().skip_while(|word| *word != "obtainable").nth(1);
        assert_eq!(word, Some(&*format!("{}{amount}", if is_hidden { "≤" } else { "" })), "{shown}");
    }

    async fn obtainable_in_snapshot(&self) -> Value {
        let mut watch =
            self.api.stream("Watch", json!({"snapshot": true, "filter": {"scope": LEAF}})).await.unwrap();
        loop {
            let message = watch.next().await.unwrap().unwrap();
            let mut quotas = message["snapshot"]["quotas"].as_array().into_iter().flatten();
            if let Some(quota) = quotas.find(|quota| quota["scope"] == LEAF) {
                break quota["counters"]["obtainable"].clone();
            }
        }
    }
}

const LEAF: &str = "org/team/job";

async fn organization() -> (Cluster, Reader) {
    let (cluster, api) = closed(HTTP).await;
    api.batch(["org", "org/team", LEAF].map(|path| json!({"create_scope": {"path": path}})).to_vec().into())
        .await;
    let admin = Reader::with_key(&cluster, &api, "admin", "/").await;
    (cluster, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn obtainable_is_what_a_reservation_gets_and_hidden_limits_never_change_it() {
    let (cluster, admin) = organization().await;
    for (scope, limit) in [("org", 40), ("org/team", 20), (LEAF, 16)] {
        admin.api.ok("SetQuota", set_quota(scope, "memory_gb", limit)).await;
    }
    let tenant = Reader::with_key(&cluster, &admin.api, "manager", "org/team").await;
    for (change, whole, known) in [
        ("reserve org/team:memory_gb=8", 12, 12),
        ("reserve org:memory_gb=27", 5, 12),
        ("quota set org memory_gb 40 --burst 42 --max-burst 1h", 7, 12),
        ("quota set org memory_gb 40 --replace --enforcement warn", 12, 12),
        ("quota lock org memory_gb --reason audit", 0, 12),
    ] {
        admin.run(change).await;
        admin.assert_obtainable(whole, false).await;
        if !change.ends_with("warn") {
            tenant.assert_obtainable(known, true).await;
        }
        for amount in whole.max(1)..=whole + 1 {
            let check = admin.api.ok("CheckAllocation", json!({"lines": memory(LEAF, amount)})).await;
            assert_eq!(check["allowed"] == true, amount == whole, "{change}: {check}");
        }
    }
    assert_eq!(
        [admin.obtainable_in_snapshot().await, tenant.obtainable_in_snapshot().await],
        [json!("0"), Value::Null]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn accruing_cost_counts_in_every_utilization() {
    let (_cluster, admin) = organization().await;
    for words in [
        "quota set org concurrent_gpus 64",
        "quota set org/team/job cost_usd 0.001",
        "price set concurrent_gpus 2.5 --per hour",
        "reserve org/team/job:concurrent_gpus=64 --commit",
    ] {
        admin.run(words).await;
    }
    let views = eventually("the budget is exceeded", async || {
        Some(admin.views(LEAF, "cost_usd").await).filter(|views| views[0]["status"] == "exceeded")
    })
    .await;
    // They were read one after the other, while the cost grew.
    let mut shares = vec![100.0];
    shares.extend(views.iter().filter_map(|view| view["utilization"].as_f64()));
    let scrape = admin.api.scrape().await;
    let metric =
        scrape.lines().find(|line| line.starts_with("quota_utilization") && line.contains("cost_usd"));
    shares.push(metric.unwrap().rsplit(' ').next().unwrap().parse().unwrap());
    assert!(shares.len() == 8 && shares.is_sorted(), "{shares:?}");
    assert!(admin.run("cost report org").await.contains("live holds: 160 per hour"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_states_nothing_that_it_does_not_know() {
    let (_cluster, admin) = organization().await;
    admin.run("quota set org memory_gb 8").await;
    let hold = admin.api.ok("Reserve", json!({"lines": memory(LEAF, 1)})).await["hold_id"].take();
    admin.run(&format!("release {hold}")).await;
    assert!(!admin.run(&format!("hold get {hold}")).await.contains("1970"));
    for (resource, is_inherited) in [("memory_gb", true), ("vcpus", false)] {
        let said =
            admin.shell.run(&format!("--token {} quota get {LEAF} {resource}", admin.token)).await.stderr;
        assert!(
            said.contains("no quota of its own") && said.contains("a quota above") == is_inherited,
            "{said}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_born_closed_passes_its_compliance_report() {
    let mut site = Provisioned::write(1).await;
    site.start().await;
    site.init().await;
    let report = site.json("report compliance /").await;
    assert!(report["checks"].as_array().unwrap().iter().all(|check| check["verdict"] == "pass"), "{report}");
}
