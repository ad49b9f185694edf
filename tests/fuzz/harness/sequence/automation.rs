//! Rules, autoscaling and alerts out of bytes. They are made as messages, since decoding fills in their defaults.

use quorate::proto::v1;
use quorate_codec::command;
use quorate_codec::command::Message;
use quorate_ledger::tree::{Autoscale, Step};
use quorate_ledger::{Command, State};
use rust_decimal::Decimal;

use super::source::Source;
use super::steps::{Asker, name, span};

/// An autoscaled template. Only the ledgers that have it are asked these commands.
const ELASTIC: &str = "elastic";

/// Where rules and alerts are put, and under which names.
const PLACES: [(&str, &str); 6] =
    [("a", "default"), ("a", "default"), ("a", "other"), ("a", "other"), ("a/x", "default"), ("b", "other")];

/// A rule with auto-create and an autoscaled template, and two alerts.
pub fn furniture() -> Vec<Command> {
    let autoscale = v1::Autoscale {
        min: "1".into(),
        max: "21".into(),
        for_ms: 500,
        cooldown_ms: 1000,
        ..Default::default()
    };
    let limit = v1::Limit { limit: Some(v1::limit::Limit::Amount("8".into())) };
    let policy =
        v1::Policy { limit: Some(limit), autoscale: Some(Box::new(autoscale)), ..Default::default() };
    let quotas = vec![v1::ResourcePolicy { resource: "memory_gb".into(), policy: Some(policy) }];
    let rule = v1::AssignmentRule {
        scope: "a".into(),
        name: "default".into(),
        template: ELASTIC.into(),
        pattern: "**/p".into(),
        auto_create: 3,
        ..Default::default()
    };
    let alert = |name: &str| v1::Alert {
        scope: "a".into(),
        name: name.into(),
        channels: vec!["ops".into()],
        ..Default::default()
    };
    let messages = [
        Message::PutTemplate(v1::PutTemplateRequest { name: ELASTIC.into(), quotas, ..Default::default() }),
        put_rule(rule),
        put_alert(alert("default")),
        put_alert(v1::Alert { kind: v1::AlertKind::Denials.into(), within_ms: 2000, ..alert("other") }),
    ];
    messages.map(|message| command::decode(message).expect("a command")).into()
}

/// Whether a ledger began with that.
pub fn is_automated(state: &State) -> bool {
    state.template(&name(ELASTIC)).is_some()
}

impl Asker<'_, '_> {
    /// `None` when what was chosen is malformed.
    pub(super) fn automation_command(&mut self) -> Option<Command> {
        let (scope, name) = self.source.pick(&PLACES);
        let (scope, name) = (scope.to_owned(), name.to_owned());
        let message = match self.source.byte() % 12 {
            0..3 => put_rule(rule(self.source, scope, name)),
            3 => {
                let plan = v1::Plan { rules: vec![rule(self.source, scope, name)], ..Default::default() };
                Message::ApplyPlan(v1::ApplyPlanRequest { plan: Some(plan), ..Default::default() })
            }
            4 => Message::DeleteRule(v1::DeleteRuleRequest { scope, name, ..Default::default() }),
            5 | 6 => put_alert(alert(self.source, scope, name)),
            7 => Message::DeleteAlert(v1::DeleteAlertRequest { scope, name, ..Default::default() }),
            8 => {
                let for_ms = if self.source.one_in(4) { 0 } else { span(self.source) };
                Message::SilenceAlert(v1::SilenceAlertRequest { scope, name, for_ms, ..Default::default() })
            }
            9 => Message::TestAlert(v1::TestAlertRequest { scope, name, ..Default::default() }),
            10 => Message::AdvanceChannel(v1::AdvanceChannelRequest {
                channel: self.source.pick(&["ops", "ops", "mail"]).into(),
                through_revision: self.state.revision().saturating_sub(u64::from(self.source.byte() % 4)),
                ..Default::default()
            }),
            _ => Message::ReportFinding(v1::ReportFindingRequest {
                alert_scope: scope,
                alert: name,
                scope: self.path().to_string(),
                resource: "memory_gb".into(),
                detail: self.source.pick(&["it runs out", ""]).into(),
            }),
        };
        command::decode(message).ok()
    }

    /// Of a policy: mostly none.
    pub(super) fn autoscale(&mut self) -> Option<Box<Autoscale<Decimal>>> {
        if !is_automated(self.state) || !self.source.one_in(3) {
            return None;
        }
        let (up_percent, down_percent) = self.source.pick(&[(80, 30), (100, 99), (2, 1)]);
        Some(Box::new(Autoscale {
            min: self.source.pick(&[Decimal::ONE, Decimal::new(5, 1), Decimal::from(4)]),
            max: Decimal::from(self.source.pick(&[21u64, 21, 8, 39_614_081_257])),
            up_percent,
            down_percent,
            for_ms: span(self.source).max(100),
            step: self.source.pick(&[Step::Percent(25), Step::Percent(1000), Step::Amount(Decimal::TWO)]),
            cooldown_ms: span(self.source).max(100),
            shadow: self.source.one_in(4),
        }))
    }
}

fn rule(source: &mut Source<'_>, scope: String, name: String) -> v1::AssignmentRule {
    v1::AssignmentRule {
        scope,
        name,
        template: source.pick(&[ELASTIC, ELASTIC, "small", "large", "free"]).into(),
        kind: source.pick(&["", "", "", "team"]).into(),
        pattern: source.pick(&["", "*", "*/*", "**/p"]).into(),
        selector: source.pick(&["", "", "region=eu", "region notin (us)", "!region"]).into(),
        priority: source.pick(&[0, 0, 1]),
        auto_create: source.pick(&[0, 0, 2, 4]),
    }
}

fn alert(source: &mut Source<'_>, scope: String, name: String) -> v1::Alert {
    let alert = v1::Alert {
        scope,
        name,
        kind: i32::from(source.byte() % 7),
        resource: source.pick(&["", "", "memory_gb", "cost_usd"]).into(),
        channels: source.pick(&["", "ops", "ops mail"]).split_whitespace().map(str::to_owned).collect(),
        message: source.pick(&["", "{{{entity_id}}} {state}: {utilization}% of {limit}"]).into(),
        ..Default::default()
    };
    match alert.kind() {
        v1::AlertKind::Unspecified => alert,
        v1::AlertKind::Utilization | v1::AlertKind::Budget => v1::Alert {
            warning_percent: source.pick(&[0, 1, 50]),
            critical_percent: source.pick(&[0, 100, 1000]),
            hysteresis_percent: source.pick(&[None, Some(0), Some(30)]),
            ..alert
        },
        v1::AlertKind::Denials => v1::Alert { count: source.pick(&[0, 2]), within_ms: span(source), ..alert },
        _ => v1::Alert { severity: i32::from(source.byte() % 4), within_ms: span(source), ..alert },
    }
}

fn put_rule(rule: v1::AssignmentRule) -> Message {
    Message::PutRule(Box::new(v1::PutRuleRequest { rule: Some(rule), ..Default::default() }))
}

fn put_alert(alert: v1::Alert) -> Message {
    Message::PutAlert(Box::new(v1::PutAlertRequest { alert: Some(alert), ..Default::default() }))
}
