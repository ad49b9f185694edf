//! After any history, a full export applies to an empty ledger, which then has the same lasting limits and prices.

use std::collections::BTreeSet;

use quorate_proto::v1;
use serde_json::{Value, json};

use crate::{Bench, id};

const SCOPES: [&str; 7] = ["o", "o/a", "o/b", "o/c", "o/a/u", "o/a/v", "o/b/u"];

struct Random(u64);

impl Random {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        choices[(self.0 >> 33) as usize % choices.len()]
    }

    fn policy(&mut self) -> Value {
        match self.pick(&["0", "2", "4", "4", "8", "8", "16", "32", "inherit", "unlimited"]) {
            word @ ("inherit" | "unlimited") => json!({"limit": {word: {}}}),
            amount => json!({"limit": {"amount": amount}, "allow_transfer": true}),
        }
    }

    fn template(&mut self, name: &str) -> Value {
        let resources = self.pick(&[&["vcpus"][..], &["vcpus", "instances"]]);
        let quotas: Vec<_> =
            resources.iter().map(|resource| json!({"resource": resource, "policy": self.policy()})).collect();
        json!({"put_template": {"name": name, "quotas": quotas}})
    }

    fn command(&mut self) -> Value {
        let (scope, resource) = (self.pick(&SCOPES), self.pick(&["vcpus", "vcpus", "instances"]));
        let tier = self.pick(&["x", "y"]);
        match self.pick(&[0, 0, 0, 1, 1, 2, 3, 4, 5, 6, 7]) {
            0 => {
                json!({"set_quota": {"scope": scope, "resource": resource, "policy": self.policy(), "force": true}})
            }
            1 => json!({"delete_quota": {"scope": scope, "resource": resource}}),
            2 => self.template(tier),
            3 => json!({"apply_template": {"scope": scope, "template": tier}}),
            4 => json!({"update_scope": {"path": scope, "labels": {"labels": {"tier": tier}}}}),
            5 => json!({"apply_plan": {"plan": {"rules": [{"scope": self.pick(&SCOPES[..2]), "name": tier,
                "template": tier, "selector": self.pick(&["", "tier=x", "tier!=x"])}]}}}),
            6 => {
                json!({"transfer_quota": {"from": self.pick(&SCOPES[2..4]), "to": "o/a", "resource": resource,
                "amount": "2", "until_ms": 4_000_000_000_000_u64}})
            }
            _ => {
                json!({"set_price": {"scope": self.pick(&["", scope]), "resource": resource, "per_hour": true,
                "amount": self.pick(&["0", "1.5", "inherit"])}})
            }
        }
    }
}

impl Bench {
    /// A rejection is part of the history.
    async fn attempt(&mut self, mut command: Value) {
        command
            .as_object_mut()
            .expect("a command")
            .values_mut()
            .for_each(|it| it["request_id"] = id().into());
        let commands = vec![serde_json::from_value(command).expect("a command")];
        let batch = v1::BatchRequest { commands, ..Default::default() };
        let result = self.ledger.batch(batch).await.expect("decided").into_inner().results.remove(0);
        assert_ne!(result.reason, "MALFORMED", "{result:?}");
    }

    /// From the listings, which share no code with exports.
    async fn lasting_policy(&mut self) -> BTreeSet<String> {
        let quotas = self.query.list_quotas(v1::ListQuotasRequest::default()).await.expect("quotas");
        let prices = self.quotas.list_prices(v1::ListPricesRequest::default()).await.expect("prices");
        let quotas = quotas.into_inner().quotas.into_iter().map(|quota| {
            let mut policy = quota.policy.expect("a policy");
            policy.limit = quota.lasting_limit.as_deref().and_then(crate::limit).or(policy.limit);
            format!("{} {} {}", quota.scope, quota.resource, json!(policy))
        });
        let prices =
            prices.into_inner().prices.into_iter().filter(|price| price.current && price.amount.is_some());
        quotas.chain(prices.map(|price| format!("{:?}", v1::Price { effective_at_ms: 0, ..price }))).collect()
    }

    async fn changes_by(&mut self, plan: &v1::Plan, seed: u64) -> u32 {
        let request =
            v1::ApplyAndPruneRequest { request_id: id(), plan: Some(plan.clone()), ..Default::default() };
        let applied = self.quotas.apply_and_prune(request).await;
        applied.unwrap_or_else(|status| panic!("seed {seed}: {}", status.message())).into_inner().changed
    }
}

#[tokio::test]
async fn an_export_reproduces_the_lasting_policy_at_once_and_in_parts() {
    let mut covered = [0; 3];
    for seed in 0..60 {
        let (mut original, mut random) = (Bench::new().await, Random(seed));
        let mut scopes = SCOPES.map(|path| json!({"path": path}));
        scopes[0]["child_policy"] =
            random.pick(&["CHILD_POLICY_EACH_WITHIN_PARENT", "CHILD_POLICY_SUM_WITHIN_PARENT"]).into();
        for command in
            [json!({"apply_plan": {"plan": {"scopes": scopes}}}), random.template("x"), random.template("y")]
        {
            original.attempt(command).await;
        }
        for _ in 0..random.pick(&[10, 25, 50]) {
            original.attempt(random.command()).await;
        }
        let request =
            v1::ExportPlanRequest { page_size: 1000, compact: Some(seed % 3 == 0), ..Default::default() };
        let plan = original.exported(request).await.plan.expect("a plan");
        assert_eq!(original.changes_by(&plan, seed).await, 0, "seed {seed}");

        let mut copy = Bench::of(4096).await;
        if seed % 2 == 0 {
            copy.changes_by(&plan, seed).await;
        } else {
            for part in
                copy.parts(&plan).await.unwrap_or_else(|status| panic!("seed {seed}: {}", status.message()))
            {
                copy.apply_part(part).await;
            }
        }
        let difference = &original.lasting_policy().await ^ &copy.lasting_policy().await;
        assert!(difference.is_empty(), "seed {seed}: {difference:#?}");
        assert_eq!(copy.changes_by(&plan, seed).await, 0, "seed {seed}");
        for (count, items) in covered.iter_mut().zip([
            plan.prices.len(),
            plan.absent_quotas.len(),
            plan.oversubscribed_quotas.len(),
        ]) {
            *count += items;
        }
    }
    assert!(covered.iter().all(|count| *count >= 5), "{covered:?}");
}
