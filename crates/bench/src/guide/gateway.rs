//! The call of `docs/guides/llm-gateway.md`: a labelled hold of two priced lines, and the commit of its actual use by id.
//!
//! `scripts/peers/gateway.*` have the same limits, prices and amounts.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_client::v1::batch_command::Command;
use quorate_client::v1::limit::Limit;
use quorate_client::{Client, new_request_id, v1};

use super::{
    TEN_MINUTES_MS, Tenant, Workload, create_scope, done, expect_amount, line, policy, register, send_batch,
    set_quota,
};
use crate::draw::{Draw, Random};
use crate::{BenchError, Observer, Outcomes, Report, Skew};

pub(super) const MODELS: usize = 20;
const TOKENS: [&str; 2] = ["bench_input", "bench_output"];
const COST: &str = "cost_usd";
const MAX_OUTPUT_TOKENS: usize = 4_096;

/// Commands in a batch before the measurement.
const CHUNK: usize = 2_000;

/// The users of a gateway, and the optional parts of its guide.
#[derive(Debug, Clone, Copy)]
pub struct GatewayOptions {
    pub users: usize,
    /// Every user calls this many models before the measurement.
    pub primed_models: usize,
    /// Calls carry their cost, in place of a price list.
    pub reports_cost: bool,
    pub has_label_cap: bool,
    pub has_statements: bool,
    pub measures_memory: bool,
}

pub(super) struct Gateway {
    tenant: Tenant,
    clients: Vec<Client>,
    options: GatewayOptions,
    users: Draw,
    expected_tokens: [AtomicU64; 2],
    expected_nanodollars: AtomicU64,
}

impl Gateway {
    pub(super) async fn set_up(
        tenant: Tenant,
        options: GatewayOptions,
        skew: Skew,
        observer: &dyn Observer,
    ) -> Result<Self, BenchError> {
        let root = &tenant.root;
        tenant.set_up(declarations(root, options).into_iter().chain(price_list(root, options))).await?;
        observer.begins("making users", options.users as u64);
        for first in (0..options.users).step_by(CHUNK) {
            let end = options.users.min(first + CHUNK);
            tenant.set_up((first..end).map(|user| create_scope(user_scope(root, user)))).await?;
            observer.at(end as u64, "");
        }
        // Calls would pass without the template's quotas too, and be cheaper.
        let assigned = tenant.admin.get_quota(&user_scope(root, options.users - 1), COST).await;
        assigned.map_err(BenchError::client("read a user's budget"))?;
        Ok(Self {
            clients: tenant.callers("gateway", root).await?,
            tenant,
            options,
            users: Draw::new(skew, options.users),
            expected_tokens: Default::default(),
            expected_nanodollars: AtomicU64::new(0),
        })
    }

    /// Calls each of the first `models` models `calls_each` times, by the users in turn.
    pub(super) async fn prime(
        &self,
        calls_each: usize,
        models: usize,
        observer: &dyn Observer,
    ) -> Result<(), BenchError> {
        let (total, mut random) = (calls_each * models, Random::new(0, u64::MAX));
        observer.begins("priming users", total as u64);
        for first in (0..total).step_by(CHUNK) {
            let end = total.min(first + CHUNK);
            let call = |number| self.call(number % self.options.users, number / calls_each, &mut random);
            self.send(0, (first..end).map(call).collect()).await?;
            observer.at(end as u64, "");
        }
        Ok(())
    }

    fn random_call(&self, random: &mut Random) -> (v1::ReserveRequest, v1::CommitRequest) {
        self.call(self.users.pick(random), random.below(MODELS), random)
    }

    /// Also adds the call to the expected totals. The commit lacks the id of the hold.
    fn call(
        &self,
        user: usize,
        model: usize,
        random: &mut Random,
    ) -> (v1::ReserveRequest, v1::CommitRequest) {
        let scope = user_scope(&self.tenant.root, user);
        let prompt = 100 + random.below(3_901);
        let estimate = [prompt, MAX_OUTPUT_TOKENS].map(|tokens| tokens as u64);
        let actual = [prompt - 50 + random.below(101), 1 + random.below(1_000)].map(|tokens| tokens as u64);
        let cost = |tokens: [u64; 2]| {
            tokens.into_iter().zip(prices(model)).map(|(count, price)| count * price).sum()
        };
        let reported = |tokens| if self.options.reports_cost { dollars(cost(tokens)) } else { String::new() };
        self.expected_nanodollars.fetch_add(cost(actual), Relaxed);
        for (total, tokens) in self.expected_tokens.iter().zip(actual) {
            total.fetch_add(tokens, Relaxed);
        }
        let hold = v1::ReserveRequest {
            lines: [0, 1].map(|at| line(&scope, TOKENS[at], estimate[at])).into(),
            labels: labels(model),
            ttl_ms: Some(TEN_MINUTES_MS),
            cost: reported(estimate),
            ..Default::default()
        };
        let used = |at: usize| v1::HoldAmount {
            scope: scope.clone(),
            resource: TOKENS[at].into(),
            amount: actual[at].to_string(),
        };
        let commit = v1::CommitRequest {
            lines: [0, 1].map(used).into(),
            actual: true,
            cost: reported(actual),
            ..Default::default()
        };
        (hold, commit)
    }

    fn client(&self, task: usize) -> &Client {
        &self.clients[task % self.clients.len()]
    }

    async fn send(
        &self,
        task: usize,
        calls: Vec<(v1::ReserveRequest, v1::CommitRequest)>,
    ) -> Result<(), BenchError> {
        let (holds, commits): (_, Vec<_>) =
            calls.into_iter().map(|(hold, commit)| (Command::Reserve(hold), commit)).unzip();
        let commit = |(granted, commit): (v1::BatchResult, v1::CommitRequest)| match granted.result {
            Some(v1::batch_result::Result::Reserve(hold)) => {
                Ok(Command::Commit(v1::CommitRequest { hold_id: hold.hold_id, ..commit }))
            }
            _ => Err(BenchError::Plan("a reservation was answered without a hold".to_owned())),
        };
        let commits = send_batch(self.client(task), holds, None).await?.into_iter().zip(commits).map(commit);
        send_batch(self.client(task), commits.collect::<Result<_, _>>()?, None).await.map(drop)
    }
}

impl Workload for Gateway {
    const UNIT: &str = "gateway calls";

    async fn single(&self, task: usize, random: &mut Random) -> Result<(), BenchError> {
        let (hold, commit) = self.random_call(random);
        let hold = self
            .client(task)
            .reserve(new_request_id(), hold)
            .await
            .map_err(BenchError::client("hold an estimate"))?;
        self.client(task)
            .commit(new_request_id(), v1::CommitRequest { hold_id: hold.hold_id, ..commit })
            .await
            .map_err(BenchError::client("commit actual use"))?;
        Ok(())
    }

    async fn batch(&self, task: usize, random: &mut Random, size: usize) -> Result<Outcomes, BenchError> {
        self.send(task, (0..size).map(|_| self.random_call(random)).collect()).await.map(|()| done(size))
    }

    async fn verify(&self, report: &mut Report) -> Result<(), BenchError> {
        for (resource, expected) in TOKENS.iter().zip(&self.expected_tokens) {
            let counters = self.tenant.counters(resource).await?;
            expect_amount(&format!("used {resource}"), &counters.used, &expected.load(Relaxed).to_string())?;
            expect_amount(&format!("held {resource}"), &counters.held, "0")?;
        }
        let request = v1::GetCostReportRequest {
            scope: self.tenant.root.clone(),
            by: "resource".into(),
            ..Default::default()
        };
        let booked =
            self.tenant.admin.get_cost_report(request).await.map_err(BenchError::client("read the cost"))?;
        expect_amount("the booked cost", &booked.total, &dollars(self.expected_nanodollars.load(Relaxed)))?;
        let cost = if self.options.reports_cost { "reported cost" } else { "a price list" };
        let cap = if self.options.has_label_cap { ", a label cap" } else { "" };
        let statements = if self.options.has_statements { ", statements" } else { "" };
        report.facts.extend([
            ("users", format!("{}; {MODELS} models, {cost}{cap}{statements}", self.options.users)),
            ("booked cost", format!("{} USD, the sum of all calls", booked.total)),
        ]);
        Ok(())
    }
}

/// The guide's monthly tier and one budget above all users, with limits that no run reaches.
fn declarations(root: &str, options: GatewayOptions) -> Vec<Command> {
    let unlimited = || policy(Limit::Unlimited(Default::default()));
    let mut commands = vec![create_scope(root.into())];
    for resource in TOKENS {
        commands.extend([
            register(resource, "token", v1::ResourceKind::Budget),
            set_quota(root, resource, unlimited()),
        ]);
    }
    let total = v1::Policy { period: "month".into(), ..policy(Limit::Amount("3000000".into())) };
    commands.push(set_quota(root, COST, total));
    let budget = v1::Policy {
        period: "month".into(),
        caps: vec!["2000000/day".into()],
        label_caps: Vec::from_iter(options.has_label_cap.then(|| "500000/month,model=model-0".into())),
        ..policy(Limit::Amount("3000000".into()))
    };
    let rate = v1::Policy { rate: "6000000000/1m".into(), rate_refund: true, ..unlimited() };
    let quotas = [(COST, budget), (TOKENS[1], rate)]
        .map(|(resource, policy)| v1::ResourcePolicy { resource: resource.into(), policy: Some(policy) });
    let rule = v1::AssignmentRule {
        scope: root.into(),
        name: "default".into(),
        pattern: "*".into(),
        template: root.into(),
        ..Default::default()
    };
    commands.extend([
        Command::PutTemplate(v1::PutTemplateRequest {
            name: root.into(),
            quotas: quotas.into(),
            ..Default::default()
        }),
        Command::PutRule(Box::new(v1::PutRuleRequest { rule: Some(rule), ..Default::default() })),
    ]);
    if options.has_statements {
        let enable = v1::EnableInvoicesRequest { scope: root.into(), each_child: true, ..Default::default() };
        commands.push(Command::EnableInvoices(enable));
    }
    commands
}

fn price_list(root: &str, options: GatewayOptions) -> Vec<Command> {
    let price = |resource: &str, amount: &str, labels| {
        let (scope, resource, amount) = (root.into(), resource.into(), amount.into());
        Command::SetPrice(v1::SetPriceRequest { scope, resource, amount, labels, ..Default::default() })
    };
    let mut commands = Vec::from(TOKENS.map(|resource| price(resource, "required", BTreeMap::new())));
    if options.reports_cost {
        commands.push(price(COST, "0%", BTreeMap::new()));
        return commands;
    }
    for model in 0..MODELS {
        commands.extend([0, 1].map(|at| price(TOKENS[at], &dollars(prices(model)[at]), labels(model))));
    }
    commands
}

/// Nanodollars per input and output token.
fn prices(model: usize) -> [u64; 2] {
    [150, 600].map(|cheapest| cheapest * (model as u64 + 1))
}

fn dollars(nanodollars: u64) -> String {
    format!("{}.{:09}", nanodollars / 1_000_000_000, nanodollars % 1_000_000_000)
}

fn labels(model: usize) -> BTreeMap<String, String> {
    BTreeMap::from([("model".to_owned(), format!("model-{model}"))])
}

fn user_scope(root: &str, user: usize) -> String {
    format!("{root}/user{user}")
}
