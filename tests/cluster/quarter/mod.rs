//! A quarter of an LLM gateway under the least roles: each statement equals a journal.

mod cash;
mod journal;
mod site;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rust_decimal::Decimal;
use serde_json::Value;

use self::journal::{Charge, Fund, Journal};
use self::site::Site;
use crate::harness::Cluster;
use crate::security::number;

const PLAN: &str = r#"
resources: [{name: tokens, unit: token, kind: budget}]
prices: [{resource: tokens, amount: required}]
templates:
  - {name: monthly, quotas: [{resource: cost_usd, policy: {limit: 300, period: month, tz: Europe/Berlin}}]}
  - {name: hobby, quotas: [{resource: cost_usd, policy: {limit: 1, period: month, tz: Europe/Berlin}}]}
  - {name: prepaid, quotas: [{resource: cost_usd, policy: {limit: 0}}]}
scopes: [{path: llm, quotas: [{resource: tokens, policy: {limit: unlimited}}]}]
rules:
  - {scope: llm, name: default, pattern: "*", template: monthly, auto_create: 50}
  - {scope: llm, name: hobby, pattern: "*", selector: tier=hobby, template: hobby}
  - {scope: llm, name: prepaid, pattern: "*", selector: tier=prepaid, template: prepaid}
"#;

/// A spreadsheet would take the second for a formula.
const MODELS: [&str; 2] = ["large", "x;=1+1"];

struct User {
    path: String,
    /// The position of the user that is billed.
    customer: usize,
    allowance: u32,
    is_deleted: bool,
}

struct Quarter {
    site: Site,
    journal: Journal,
    random: StdRng,
    users: Vec<User>,
    prices: [Decimal; 2],
    statements: Vec<Value>,
}

fn decimal(value: &Value) -> Decimal {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{value} is no decimal"))
}

impl Quarter {
    fn allow(&mut self, customer: usize) {
        let (left, last_month) = (self.users[customer].allowance.into(), self.journal.month);
        self.journal.funds.push(Fund { customer, priority: 0, left, last_month });
    }

    fn next_month(&mut self, date: &str) {
        self.site.restart_on(date);
        self.journal.month += 1;
        (0..self.users.len()).for_each(|user| self.allow(user));
    }

    /// The first call creates a user of the default tier.
    async fn sign_up(&mut self, name: &str, tier: Option<(&str, u32)>) -> usize {
        let (path, user) = (format!("llm/{name}"), self.users.len());
        if let Some((tier, _)) = tier {
            self.site.json("manager", &format!("scope create {path} --label tier={tier}")).await;
        }
        self.users.push(User {
            path,
            customer: user,
            allowance: tier.map_or(300, |it| it.1),
            is_deleted: false,
        });
        self.allow(user);
        if tier.is_none() {
            self.call(user).await;
        }
        user
    }

    async fn set_price(&mut self, model: usize, cents_per_million: i64) {
        let (amount, name) = (Decimal::new(cents_per_million, 2), MODELS[model]);
        self.site
            .json("admin", &format!("price set tokens {amount} --per million --label model={name}"))
            .await;
        self.prices[model] = Decimal::new(cents_per_million, 8);
    }

    /// A promotion pays first, and expires with the month.
    async fn top_up(&mut self, customer: usize, amount: u32, is_promotion: bool) {
        let (priority, last_month) = if is_promotion { (1, self.journal.month) } else { (50, 8) };
        let (path, name) = (&self.users[customer].path, self.journal.funds.len());
        let terms = format!("--priority {priority} --until 2041-0{}-01T00:00:00+01:00", last_month + 1);
        self.site
            .json("billing", &format!("credit add {path} cost_usd {amount} --name p{name} {terms}"))
            .await;
        self.journal.funds.push(Fund { customer, priority, left: amount.into(), last_month });
    }

    fn note(&mut self, id: u64, user: usize, month: u8, tokens: u32, price: Decimal) {
        let customer = self.users[user].customer;
        self.journal.spend(Charge { id, user, customer, month, tokens, price, payments: Vec::new() });
    }

    async fn call(&mut self, user: usize) {
        let (model, tokens) = (self.random.random_range(0..2), self.random.random_range(2..400) * 1_000);
        let (User { path, customer, .. }, price) = (&self.users[user], self.prices[model]);
        let reserve = format!("reserve {path}:tokens=400000 --ttl 10m --label model={}", MODELS[model]);
        if self.journal.balance(*customer, true) < price * Decimal::from(400_000) {
            return self.site.fails("gateway", &reserve, 3, "cost_usd").await;
        }
        let hold = self.site.json("gateway", &reserve).await["hold_id"].take();
        let done = self.site.json("gateway", &format!("commit {hold} --actual {path}:tokens={tokens}")).await;
        self.note(number(&done["charge_id"]), user, self.journal.month, tokens, price);
    }

    async fn refund(&mut self, at: usize) {
        let charge = self.journal.charges.remove(at);
        let (refund, user) = (format!("refund --charge {}", charge.id), &self.users[charge.user]);
        if self.random.random() && !user.is_deleted {
            self.site
                .json("accountant", &format!("{refund} {}:tokens={}", user.path, charge.tokens / 2))
                .await;
            self.journal.refund(&charge, charge.tokens / 2);
        } else {
            self.site.json("accountant", &refund).await;
            self.site.fails("accountant", &refund, 4, "refunded").await;
            self.journal.refund(&charge, charge.tokens);
        }
    }

    async fn refund_oldest_of(&mut self, user: usize) {
        self.refund(self.journal.charges.iter().position(|it| it.user == user).unwrap()).await;
    }

    async fn traffic(&mut self) {
        for user in (0..self.users.len()).flat_map(|user| [user; 2]) {
            if !self.users[user].is_deleted {
                self.call(user).await;
            }
        }
        for _ in 0..3 {
            let at = self.random.random_range(0..self.journal.charges.len());
            self.refund(at).await;
        }
        let listed = self.site.json("billing", "credit balances llm").await;
        for balance in listed["balances"].as_array().unwrap() {
            assert_eq!(
                decimal(&balance["balance"]),
                self.journal.balance(self.user(balance), false),
                "{balance}"
            );
        }
    }

    fn user(&self, item: &Value) -> usize {
        self.users.iter().position(|user| item["scope"] == user.path).unwrap()
    }

    async fn relocate(&mut self, user: usize, path: &str, customer: usize) {
        self.site.json("manager", &format!("scope move {} {path}", self.users[user].path)).await;
        (self.users[user].path, self.users[user].customer) = (path.into(), customer);
    }

    /// Returns the CSV of the month.
    async fn close(&mut self, customers: usize) -> String {
        self.journal.closed += 1;
        let close = format!("invoice close llm --month 2041-0{}", self.journal.closed);
        self.site.fails("billing", &close, 6, "invoices").await;
        let issued = self.site.json("accountant", &close).await["statements"].as_array().unwrap().clone();
        for statement in &issued {
            let expected = self.journal.statement(self.user(statement));
            assert_eq!(
                ["cost", "credits_applied", "due"].map(|it| decimal(&statement[it])),
                expected,
                "{statement}"
            );
        }
        assert_eq!((issued.len(), self.journal.is_billed()), (customers, true), "{issued:?}");

        let csv = self.site.text("accountant", &format!("{close} --csv")).await;
        let focus = self.site.text("accountant", &format!("{close} --focus")).await;
        for (text, column) in [(&csv, 9), (&focus, 0)] {
            let cells = text.lines().skip(1).map(|row| decimal(&row.split(',').nth(column).into()));
            assert_eq!(cells.sum::<Decimal>(), issued.iter().map(|it| decimal(&it["due"])).sum(), "{text}");
            assert!(text.contains("1+1") && !text.contains(";="), "{text}");
        }
        self.statements.extend(issued);
        self.site.each_node_has(&self.statements).await;
        csv
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs datefudge; scripts/check.sh cluster runs it"]
async fn with_tools_each_statement_of_a_quarter_equals_the_journal() {
    let (journal, users, prices, statements) = Default::default();
    let (site, random) = (Site::new(Cluster::of_three().await, PLAN).await, StdRng::seed_from_u64(1));
    let mut it = Quarter { site, journal, random, users, prices, statements };
    it.journal.month = 1;
    it.site.json("accountant", "invoice enable llm --each-child --tz Europe/Berlin").await;
    it.set_price(0, 250).await;
    it.set_price(1, 66).await;
    let (red, blue, idle) =
        (it.sign_up("red", None).await, it.sign_up("blue", None).await, it.sign_up("idle", None).await);
    let (hobby, prepaid) =
        (it.sign_up("hobby", Some(("hobby", 1))).await, it.sign_up("prepaid", Some(("prepaid", 0))).await);
    let member = it.sign_up("red/member", Some(("none", 0))).await;
    it.users[member].customer = red;
    it.call(prepaid).await;
    for user in [hobby, prepaid] {
        it.top_up(user, 1, true).await;
        it.top_up(user, 2, false).await;
    }
    it.traffic().await;

    // A lease expires in an outage over the end of the month.
    it.site.restart_on("01-31T23:30");
    it.traffic().await;
    it.site.fails("accountant", "invoice close llm --month 2041-01", 4, "2041-01 has not ended").await;
    it.site.json("gateway", "reserve llm/blue:tokens=70000 --lease --ttl 10m --label model=large").await;
    it.note(0, blue, 1, 70_000, it.prices[0]);
    it.journal.charges.pop();
    it.next_month("02-02T09:00");
    let old_price = it.prices[0];
    it.set_price(0, 314).await;
    it.relocate(member, "llm/blue/member", blue).await;
    it.site.json("manager", "scope delete llm/idle --if-idle").await;
    it.users[idle].is_deleted = true;
    it.journal.charges.retain(|charge| charge.user != idle);
    let new = it.sign_up("new", None).await;
    it.traffic().await;
    assert!(it.close(5).await.contains("llm/blue,2041-01,forfeited lease,,tokens,model=large,70000,"));

    it.site.key("customer", "auth key create customer --role viewer --scope llm/red").await;
    assert_eq!(
        it.site.json("customer", "invoice list").await["statements"].as_array().unwrap(),
        &it.statements[..1]
    );
    assert_eq!(it.site.json("customer", "invoice get 1").await["statement"], it.statements[0]);
    it.site.fails("customer", "invoice get 2", 1, "no statement 2").await;

    // The receipts of January now come from the archive.
    let backup = it.site.file("february.backup");
    it.site.json("admin", &format!("backup create -o {backup}")).await;
    it.site.json("admin", &format!("events compact --through {}", it.site.archived().await)).await;
    it.refund_oldest_of(member).await;
    it.refund_oldest_of(prepaid).await;
    let late = "consume llm/red:tokens=9000 --label model=large --used-at 2041-01-20T00:00:00Z --estimated";
    let id = number(&it.site.json("gateway", late).await["charge_id"]);
    it.note(id, red, 1, 9_000, old_price);
    it.site.fails("billing", &format!("refund --charge {id}"), 6, "refund").await;
    it.relocate(new, "llm/renamed", new).await;
    it.top_up(prepaid, 5, true).await;
    it.traffic().await;

    it.next_month("03-03T09:00");
    assert!(
        it.close(5).await.contains("llm/red,2041-02,estimate,2041-01,tokens,model=large,9000,0.0000025,")
    );
    it.site.restore(&backup, "03-04T09:00").await;
    it.site.each_node_has(&it.statements).await;
    it.top_up(prepaid, 3, false).await;
    it.refund_oldest_of(blue).await;
    it.traffic().await;
    it.next_month("04-01T09:00");
    it.close(5).await;

    let export = it.site.file("events.jsonl");
    it.site.text("admin", &format!("events export -o {export}")).await;
    assert!(it.site.json("admin", &format!("verify {export}")).await["state_digest"].is_string());
}
