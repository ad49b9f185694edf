//! Six applications, and any number of users, behind an LLM gateway.

use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use rand::RngExt as _;

use super::{DAY_MS, HOUR_MS, Step, alert, amount};

const ROOT: &str = "demo-llm";
const PREPAID: &str = "partner-api";

/// Each with its calls per hour at the peak, of the large and of the small model.
const APPS: [(&str, [f64; 2]); 6] = [
    ("support-bot", [330.0, 900.0]),
    ("code-review", [260.0, 100.0]),
    ("search", [20.0, 1_500.0]),
    (PREPAID, [110.0, 200.0]),
    ("translator", [10.0, 250.0]),
    ("hackathon", [60.0, 50.0]),
];

#[derive(Default)]
pub(super) struct Gateway {
    /// By application, after a denial.
    resumes_at_ms: [u64; APPS.len()],
    paid_week: u64,
}

pub(super) fn set_up() -> Vec<Command> {
    let budget = v1::Alert { warning_percent: 70, critical_percent: 95, ..Default::default() };
    let balance = v1::Alert { count: 40, ..Default::default() };
    vec![
        alert(ROOT, "monthly-budget", v1::AlertKind::Budget, budget),
        alert(&format!("{ROOT}/{PREPAID}"), "low-balance", v1::AlertKind::Balance, balance),
    ]
}

/// Each user calls about three times a day: a hold of the estimate, and a commit of the actual use.
pub(super) fn user_calls(users: u64, step: &mut Step<'_>) -> Vec<Command> {
    let calls = if users == 0 { 0 } else { step.arrivals(users as f64 / 5.0) };
    let call = |number| {
        let scope = format!("{ROOT}/user-{}", step.random.random_range(0..users));
        let (key, model) =
            (format!("call-{}-{number}", step.now_ms), if step.random.random() { "large" } else { "small" });
        let estimates = [("input_tokens", 2_000), ("output_tokens", 600)];
        let line = |(resource, tokens): (&str, u64)| v1::Line {
            scope: scope.clone(),
            resource: resource.to_owned(),
            amount: tokens.to_string(),
            ..Default::default()
        };
        let hold = v1::ReserveRequest {
            lines: estimates.map(line).into(),
            labels: [("model".to_owned(), model.to_owned())].into(),
            key: key.clone(),
            ttl_ms: Some(HOUR_MS),
            ..Default::default()
        };
        let lines = estimates
            .map(|(resource, most)| amount(scope.clone(), resource, step.random.random_range(1..most)));
        let actual =
            v1::CommitRequest { hold_key: key, lines: lines.into(), actual: true, ..Default::default() };
        [Command::Reserve(hold), Command::Commit(actual)]
    };
    (0..calls).flat_map(call).collect()
}

impl Gateway {
    /// One spend for all calls of an application to a model, with the number of the application.
    pub(super) fn calls(&self, step: &mut Step<'_>) -> Vec<(usize, Command)> {
        let mut commands = Vec::new();
        for (number, (app, peaks)) in APPS.into_iter().enumerate() {
            for (model, peak_per_hour) in ["large", "small"].into_iter().zip(peaks) {
                let calls = step.arrivals(peak_per_hour);
                if calls == 0 || step.now_ms < self.resumes_at_ms[number] {
                    continue;
                }
                let mut tokens = |resource, each| {
                    amount(format!("{ROOT}/{app}"), resource, calls * step.random.random_range(each))
                };
                let spend = v1::ConsumeRequest {
                    lines: vec![tokens("input_tokens", 1_300..1_700), tokens("output_tokens", 250..350)],
                    consumer: app.to_owned(),
                    labels: [("model".to_owned(), model.to_owned())].into(),
                    ..Default::default()
                };
                commands.push((number, Command::Consume(spend)));
            }
        }
        commands
    }

    pub(super) fn back_off(&mut self, app: usize, now_ms: u64) {
        self.resumes_at_ms[app] = now_ms + HOUR_MS / 2;
    }

    /// The weekly credit of the prepaid application. Its name makes a repeat after a restart harmless.
    pub(super) fn payment(&mut self, now_ms: u64) -> Option<Command> {
        let week = now_ms / (7 * DAY_MS);
        let credit = v1::AddCreditRequest {
            scope: format!("{ROOT}/{PREPAID}"),
            resource: "cost_usd".to_owned(),
            name: format!("payment-{week}"),
            amount: "90".to_owned(),
            ..Default::default()
        };
        (std::mem::replace(&mut self.paid_week, week) != week).then_some(Command::AddCredit(credit))
    }
}
