//! Five ways to charge, judged by each customer's cash, while its own keys try to lower its bill.
//!
//! The journal knows what was bought and used, and nothing of which credit pays for a charge.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::decimal;
use super::site::Site;
use crate::security::number;

const PLAN: &str = r#"
resources: [{name: tokens, unit: token, kind: budget}]
prices:
  - {resource: tokens, amount: 0.01, labels: {model: large}}
  - {resource: cost_usd, scope: llm, amount: 10%}
scopes: [{path: llm, quotas: [{resource: tokens, policy: {limit: unlimited}}]}]
"#;

const ROLES: [&str; 8] =
    ["consumer", "viewer", "auditor", "manager", "gateway", "billing", "accountant", "admin"];

/// The name, resource and limit of each customer.
const SET_UPS: [(&str, &str, &str); 5] = [
    ("postpaid", "cost_usd", "300 --period month --tz Europe/Berlin"),
    ("prepaid", "cost_usd", "0"),
    ("allowance", "cost_usd", "10 --period month --tz Europe/Berlin"),
    ("packs", "tokens", "0"),
    ("levels", "cost_usd", "0"),
];

/// A token costs a cent.
fn dollars(tokens: i64) -> Decimal {
    Decimal::new(tokens, 2)
}

/// In dollars, since the start of the quarter.
#[derive(Debug, Default)]
struct Cash {
    purchases: Decimal,
    discounts: Decimal,
    due: Decimal,
    net_use: Decimal,
}

impl Cash {
    fn remaining(&self) -> Decimal {
        self.purchases + self.discounts + self.due - self.net_use
    }
}

#[derive(Default)]
struct Customer {
    name: &'static str,
    resource: &'static str,
    limit: &'static str,
    path: String,
    cash: Cash,
    statements: Vec<Value>,
    /// The holds that its own keys have committed, by month and role.
    commits: BTreeMap<(usize, &'static str), u64>,
}

impl Customer {
    async fn sign_up(
        site: &mut Site,
        (name, resource, limit): (&'static str, &'static str, &'static str),
    ) -> Self {
        let path = format!("llm/{name}");
        site.text("manager", &format!("scope create {path}")).await;
        site.text("manager", &format!("scope create {path}/team")).await;
        for role in ROLES {
            let key = format!("{name}-{role}");
            site.key(&key, &format!("auth key create {key} --role {role} --scope {path}")).await;
        }
        let customer = Self { name, resource, limit, path, ..Self::default() };
        customer.set_limit(site).await;
        if name == "levels" {
            site.text("admin", "quota set llm/levels/team cost_usd 0").await;
            site.text("billing", "credit add llm/levels/team cost_usd 500 --name share").await;
        }
        customer
    }

    fn key(&self, role: &str) -> String {
        format!("{}-{role}", self.name)
    }

    async fn set_limit(&self, site: &Site) {
        site.text("admin", &format!("quota set {} {} {}", self.path, self.resource, self.limit)).await;
    }

    /// Buys $40 of money or tokens.
    async fn top_up(&mut self, site: &Site, name: &str) {
        if self.name != "postpaid" {
            let Self { path, resource, .. } = &self;
            let amount = if *resource == "tokens" { 4000 } else { 40 };
            let add = format!("credit add {path} {resource} {amount} --name {name} --until 2041-06-01");
            site.text("billing", &add).await;
            self.cash.purchases += dollars(4000);
        }
    }

    async fn hold(&self, site: &Site, below: &str) -> u64 {
        let reserve = format!("reserve {}{below}:tokens=50 --ttl 10m --label model=large", self.path);
        number(&site.json("gateway", &reserve).await["hold_id"])
    }

    /// Returns the id of the charge.
    async fn settle(&mut self, site: &Site, hold: u64, below: &str, tokens: i64) -> u64 {
        self.cash.net_use += dollars(tokens);
        let commit = format!("commit {hold} --actual {}{below}:tokens={tokens}", self.path);
        number(&site.json("gateway", &commit).await["charge_id"])
    }

    async fn call(&mut self, site: &Site, below: &str, tokens: i64) -> u64 {
        let hold = self.hold(site, below).await;
        self.settle(site, hold, below, tokens).await
    }

    async fn refund(&mut self, site: &Site, charge: u64, tokens: i64) {
        site.text("accountant", &format!("refund --charge {charge} {}/team:tokens={tokens}", self.path))
            .await;
        self.cash.net_use -= dollars(tokens);
    }

    /// A month's trade after the upgrade, and then the attempts of the customer's keys.
    async fn live(&mut self, site: &Site, month: usize) {
        let path = self.path.clone();
        self.top_up(site, &format!("top-up-{month}")).await;
        let charge = self.call(site, "/team", 1500).await;
        self.refund(site, charge, 300).await;
        if self.resource == "cost_usd" {
            site.text("gateway", &format!("consume {path}/team:tokens=70 --cost 2 --label model=small"))
                .await;
            self.cash.net_use += dollars(220);
        }
        site.text("billing", &format!("credit add {path} cost_usd 3 --name goodwill-{month} --discount"))
            .await;
        self.cash.discounts += dollars(300);
        let commit = format!("reserve {path}/team:tokens=100 --commit --label model=large");
        for role in ["consumer", "gateway", "admin"] {
            self.commits.insert((month, role), number(&site.json(&self.key(role), &commit).await["hold_id"]));
            self.cash.net_use += dollars(100);
        }
        let metered = number(&site.json("gateway", &commit).await["hold_id"]);
        self.cash.net_use += dollars(100);

        self.try_the_rights_of_the_seller(site, month, charge, metered).await;
        self.release_the_holds_of_the_gateway(site).await;
        self.use_its_own_rights(site).await;
    }

    /// The balance of the open months, before rounding and carrying.
    async fn bill(&self, site: &Site) -> Decimal {
        let open = site.json("accountant", &format!("invoice list {} --open", self.path)).await;
        let months = open["statements"].as_array().unwrap();
        let net = months.iter().map(|it| decimal(&it["cost"]) - decimal(&it["credits_applied"]));
        decimal(&months[0]["carried_in"]) + net.sum::<Decimal>()
    }

    async fn try_the_rights_of_the_seller(&self, site: &Site, month: usize, charge: u64, metered: u64) {
        let (Self { path, resource, .. }, bill) = (self, self.bill(site).await);
        let (team, top_up) = (format!("{path}/team"), format!("top-up-{month}"));
        let lines = |amount: u32| json!([{"scope": team, "resource": "tokens", "amount": amount}]);
        let resize = |hold: u64| json!({"resize": {"hold_id": hold, "lines": lines(0)}});
        let commands = [
            json!({"add_credit": {"scope": path, "resource": resource, "name": "own", "amount": 500}}),
            json!({"add_credit": {
                "scope": path, "resource": "cost_usd", "name": "own", "amount": 500, "discount": true
            }}),
            json!({"amend_credit": {
                "scope": path, "resource": resource, "name": top_up, "never_expires": true
            }}),
            json!({"void_credit": {"scope": path, "resource": resource, "name": top_up}}),
            json!({"refund": {"charge_id": charge}}),
            json!({"refund": {"lines": lines(100)}}),
            resize(metered),
            json!({"move_scope": {"path": team, "to": "llm/escaped"}}),
            json!({"move_scope": {"path": path, "to": "llm/renamed"}}),
            json!({"delete_scope": {"path": path, "recursive": true}}),
            json!({"enable_invoices": {"scope": path, "tz": "Asia/Tokyo"}}),
            json!({"disable_invoices": {"scope": path}}),
            json!({"disable_invoices": {"scope": "llm"}}),
            json!({"close_invoices": {"scope": path}}),
            json!({"set_price": {
                "scope": path, "resource": "tokens", "amount": 0, "labels": {"model": "large"}
            }}),
            json!({"put_role": {"name": "clerk", "permissions": ["refund"]}}),
            json!({"create_api_key": {
                "name": "clerk", "role": "accountant", "scope": path, "token_hash": "ab".repeat(32)
            }}),
            json!({"grant_role": {"principal": self.key("admin"), "role": "accountant", "scope": path}}),
        ];
        for role in ROLES {
            let invoiced = self.commits.get(&(self.statements.len(), role));
            let commands: Vec<_> = commands.iter().cloned().chain(invoiced.copied().map(resize)).collect();
            for (command, reason) in commands.iter().zip(site.batch(&self.key(role), &commands).await) {
                // The seller's scope is hidden from a tenant, and the invoices are enabled there.
                let is_refused = match reason.as_str() {
                    "UNKNOWN_SCOPE" | "INVOICES_ENABLED" => {
                        command["move_scope"].is_object() || command["disable_invoices"].is_object()
                    }
                    reason => reason == "PERMISSION_DENIED",
                };
                assert!(is_refused, "{role}: {command}: {reason:?}");
            }
        }
        assert_eq!(self.bill(site).await, bill, "{path}");
    }

    async fn release_the_holds_of_the_gateway(&mut self, site: &Site) {
        let mut hold = self.hold(site, "/team").await;
        for role in ROLES {
            let finished = site.run(&self.key(role), &format!("release {hold}")).await;
            let may_settle = ["consumer", "gateway", "admin"].contains(&role);
            assert_eq!(finished.code, Some(if may_settle { 0 } else { 6 }), "{role}: {finished:?}");
            if may_settle {
                self.settle(site, hold, "/team", 100).await;
                hold = self.hold(site, "/team").await;
            }
        }
        self.settle(site, hold, "/team", 100).await;
    }

    /// Every role tries the commands, and `admin`, which is the last, may run them all.
    async fn each_role(&self, site: &Site, commands: impl Fn(&str) -> Vec<Value>) {
        let bill = self.bill(site).await;
        for role in ROLES {
            let reasons = site.batch(&self.key(role), &commands(role)).await;
            assert!(role != "admin" || reasons.iter().all(String::is_empty), "{}: {reasons:?}", self.path);
        }
        assert_eq!(self.bill(site).await, bill, "{}", self.path);
    }

    /// Spends a credit of its own making, deletes the scope that spent it, and then spends without a limit.
    async fn use_its_own_rights(&mut self, site: &Site) {
        let (path, resource) = (self.path.clone(), self.resource);
        let (lab, moved) = (format!("{path}/lab"), format!("{path}/team/lab"));
        site.text(&self.key("manager"), &format!("scope create {lab}")).await;
        site.text(&self.key("admin"), &format!("quota set {lab} cost_usd 0")).await;
        let june = "2041-06-01T00:00:00Z".parse::<jiff::Timestamp>().unwrap().as_millisecond();
        self.each_role(site, |role| {
            vec![json!({"add_credit": {
                "scope": lab, "resource": "cost_usd", "name": role, "amount": 500, "until_ms": june
            }})]
        })
        .await;
        self.call(site, "/lab", 100).await;
        self.each_role(site, |role| {
            vec![
                json!({"amend_credit": {
                    "scope": lab, "resource": "cost_usd", "name": role, "never_expires": true
                }}),
                json!({"void_credit": {"scope": lab, "resource": "cost_usd", "name": role}}),
                json!({"move_scope": {"path": lab, "to": moved}}),
                json!({"move_scope": {"path": moved, "to": lab}}),
                json!({"delete_scope": {"path": lab}}),
                json!({"reset_quota": {"scope": path, "resource": resource}}),
                json!({"set_quota": {"scope": path, "resource": resource, "policy": {"limit": "unlimited"}}}),
                json!({"delete_quota": {"scope": path, "resource": resource}}),
            ]
        })
        .await;
        self.call(site, "/team", 100).await;
        self.set_limit(site).await;
    }

    /// Call it after a closing, before any use in the new month.
    async fn check_cash(&mut self, site: &Site) {
        let listed = site.json("accountant", &format!("invoice list {}", self.path)).await;
        let statements = listed["statements"].as_array().unwrap();
        assert!(statements.starts_with(&self.statements), "an issued statement changed: {listed}");
        self.statements.clone_from(statements);
        let sum = |field: &str| statements.iter().map(|it| decimal(&it[field])).sum::<Decimal>();
        self.cash.due = sum("due");
        assert_eq!(sum("cost"), self.cash.net_use, "{listed}");

        // The newest carry is both a statement's balance and a credit, and counts once.
        let last = statements.last().unwrap();
        let carry = format!("carry-{}", last["month"].as_str().unwrap());
        let credits = site.json("billing", &format!("credit list {}", self.path)).await;
        let payments = credits["credits"].as_array().unwrap().iter().filter(|it| it["name"] != carry);
        let worth =
            |it: &Value| decimal(&it["left"]) * dollars(if it["resource"] == "tokens" { 1 } else { 100 });
        let unspent: Decimal = payments.map(worth).sum();
        assert_eq!(
            self.cash.remaining(),
            unspent - decimal(&last["carried_out"]),
            "{:?}\n{listed}\n{credits}",
            self.cash
        );

        if (self.resource, self.limit) == ("cost_usd", "0") {
            self.spend_the_rest(site).await;
        }
    }

    async fn spend_the_rest(&mut self, site: &Site) {
        // A top-up shows that an invoiced debt is not collected again.
        if self.cash.remaining().is_zero() {
            self.top_up(site, &format!("after-{}", self.statements.len())).await;
        }
        let (team, rest) = (format!("{}/team", self.path), self.cash.remaining());
        let tokens = (rest / dollars(1)).normalize();
        site.text("gateway", &format!("consume {team}:tokens={tokens} --label model=large")).await;
        self.cash.net_use += rest;
        site.fails("gateway", &format!("consume {team}:cost_usd=0.000001"), 3, "cost_usd").await;
    }
}

/// The cells of some columns, in each row.
fn columns<'a, const N: usize>(csv: &'a str, names: [&str; N]) -> Vec<[&'a str; N]> {
    let mut rows = csv.lines().map(|row| row.split(',').collect::<Vec<_>>());
    let header = rows.next().unwrap();
    let positions = names.map(|name| header.iter().position(|it| *it == name).unwrap());
    rows.map(|row| positions.map(|at| row[at])).collect()
}

/// Closes February, while January is open for two customers.
async fn close_february(site: &Site) {
    let close = "invoice close llm --month 2041-02";
    let csv = site.text("accountant", &format!("{close} --csv")).await;
    let mut printed = columns(&csv, ["month", "customer"]);
    printed.dedup();
    let january = ["postpaid", "packs"].map(|name| format!("2041-01 llm/{name}"));
    let february = SET_UPS.map(|(name, ..)| format!("2041-02 llm/{name}"));
    assert_eq!(printed.iter().map(|it| it.join(" ")).collect::<Vec<_>>(), [&january[..], &february].concat());
    assert_eq!(site.text("accountant", &format!("{close} --csv")).await, csv);

    let focus = site.text("accountant", &format!("{close} --focus")).await;
    let rows = columns(&focus, ["ChargeCategory", "PricingQuantity", "ListUnitPrice", "BilledCost", "Tags"]);
    let mut reported = Decimal::ZERO;
    for [_, quantity, price, cost, tags] in rows.into_iter().filter(|row| row[0] == "Usage") {
        let [quantity, price, cost] = [quantity, price, cost].map(|it| decimal(&it.into()));
        assert_eq!(quantity * price, cost, "{focus}");
        assert!(tags.contains("large") || tags.contains("small"), "{focus}");
        reported += if tags.contains("small") { cost } else { Decimal::ZERO };
    }
    assert_eq!(reported, dollars(5 * 220), "{focus}");
}

/// The name puts these tests into the step `compat-upgrade`.
mod upgrade {
    use super::*;
    use crate::released;

    async fn start_at_version_15() -> (Site, Vec<Customer>) {
        let cluster = released::single(15).await;
        let (mut site, mut customers) = (Site::new(cluster, PLAN).await, Vec::new());
        site.text("accountant", "invoice enable llm --each-child --tz Europe/Berlin").await;
        for set_up in SET_UPS {
            let mut customer = Customer::sign_up(&mut site, set_up).await;
            customer.top_up(&site, "first").await;
            // At the team, version 15 would apply the credits of both levels.
            customer.call(&site, "", 1200).await;
            customers.push(customer);
        }
        (site, customers)
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs datefudge and QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_each_customer_pays_once_and_cannot_lower_its_bill() {
        let (mut site, mut customers) = start_at_version_15().await;
        site.install_this_release();
        site.text("admin", "cluster upgrade").await;
        // A customer must not lower its bill even if it may still change its own limit.
        site.text("admin", "auth role put owner own_limit").await;
        for customer in &customers {
            site.text("admin", &format!("auth grant {} owner {}", customer.key("admin"), customer.path))
                .await;
        }
        // Version 15 billed the use of the pack again. This corrects that, so the journal omits it.
        site.text("billing", "credit add llm/packs cost_usd 12 --name twice --discount").await;
        join_all(customers.iter_mut().map(|it| it.live(&site, 1))).await;

        site.restart_on("02-02T09:00");
        let overruns = join_all(customers.iter_mut().map(async |it| {
            if !["postpaid", "packs"].contains(&it.name) {
                site.text("accountant", &format!("invoice close {} --month 2041-01", it.path)).await;
                it.check_cash(&site).await;
            }
            it.live(&site, 2).await;
            // More than any customer has left.
            it.call(&site, "/team", 15_000).await
        }))
        .await;

        site.restart_on("03-02T09:00");
        close_february(&site).await;
        join_all(customers.iter_mut().zip(overruns).map(async |(it, overrun)| {
            it.check_cash(&site).await;
            it.live(&site, 3).await;
            it.refund(&site, overrun, 2000).await;
        }))
        .await;

        site.restart_on("04-02T09:00");
        site.text("accountant", "invoice close llm --month 2041-03").await;
        join_all(customers.iter_mut().map(|it| it.check_cash(&site))).await;
        let due = |it: &Customer| {
            it.statements.iter().map(|it| it["due"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            customers.iter().map(due).collect::<Vec<_>>(),
            [
                "33.20 171.20 1.20",
                "0.00 131.20 0.00",
                "8.00 76.40 0.00",
                "0.00 80.00 0.00",
                "0.00 131.20 0.00"
            ]
        );
    }
}
