//! Rules, autoscaling and alerts in words.

use quorate_ledger::automation::*;
use quorate_ledger::event::{AutomationEvent, LimitScaled, RuleApplied, ScanAdvanced};
use quorate_ledger::tree::Autoscale;
use quorate_ledger::{Amount, Scope, State};

use super::super::arguments::duration_text;
use super::{joined, time};

pub fn autoscale(autoscale: &Autoscale<Amount>) -> String {
    format!(
        "autoscale {}..{}{}",
        autoscale.min,
        autoscale.max,
        if autoscale.shadow { " in shadow" } else { "" }
    )
}

pub fn event(event: &AutomationEvent) -> String {
    match event {
        AutomationEvent::RulePut(rule, value) => {
            format!("rule {} put: template {}", named(rule), value.template)
        }
        AutomationEvent::RuleDeleted(rule) => format!("rule {} deleted", named(rule)),
        AutomationEvent::RuleApplied(RuleApplied { scope, rule, quotas }) => {
            let rule = rule.as_ref().map_or("no rule".into(), |(rule, template, version)| {
                format!("rule {}, template {template} version {version}", named(rule))
            });
            format!("{scope} has {rule}: {}", joined(quotas, |(name, source)| format!("{name} {source:?}")))
        }
        AutomationEvent::ScanAdvanced(ScanAdvanced { scope, visited, done, .. }) => {
            format!("scan of {scope} visited {visited} and {}", if *done { "is done" } else { "goes on" })
        }
        AutomationEvent::LimitScaled(LimitScaled { quota, previous, limit, shadow, reason, .. }) => {
            let shadow = if *shadow { " in shadow" } else { "" };
            format!("{} {} scaled{shadow}: {previous} → {limit}\n    {reason}", quota.scope, quota.resource)
        }
        AutomationEvent::AlertPut(alert, value) => {
            format!("alert {} put: {}", named(alert), condition(value))
        }
        AutomationEvent::AlertDeleted(alert) => format!("alert {} deleted", named(alert)),
        AutomationEvent::AlertSilenced { alert, until: 0 } => {
            format!("alert {} is no longer silenced", named(alert))
        }
        AutomationEvent::AlertSilenced { alert, until } => {
            format!("alert {} silenced until {}", named(alert), time(*until))
        }
        AutomationEvent::AlertFired(fired) => format!("fired {}", notice(fired)),
        AutomationEvent::AlertResolved(resolved) => format!("resolved {}", notice(resolved)),
        AutomationEvent::AlertChecked(key) => {
            format!("alert {} checked at scope {}: no crossing", key.alert, key.scope.0)
        }
        AutomationEvent::ChannelAdvanced { channel, through } => {
            format!("channel {channel} advanced through {through}")
        }
    }
}

fn named(named: &Named) -> String {
    format!("{} at {}", named.name, named.scope)
}

fn condition(alert: &Alert) -> String {
    let Alert { kind, warning_percent, critical_percent, .. } = alert;
    match alert.hysteresis_percent {
        Some(points) => {
            format!("{kind:?}, warning {warning_percent}, critical {critical_percent}, hysteresis {points}")
        }
        None => format!("{kind:?} within {}", duration_text(alert.within_ms)),
    }
}

fn notice(notice: &Notice) -> String {
    let Notice { incident, alert, severity, channels, message, .. } = notice;
    let to = if channels.is_empty() {
        String::new()
    } else {
        format!(", to {}", joined(channels, ToString::to_string))
    };
    format!("incident {incident} of {}, {}{to}\n    {message}", named(alert), severity.name())
}

fn listed(lines: impl Iterator<Item = String>, what: &str) -> String {
    let text: String = lines.map(|line| line + "\n").collect();
    if text.is_empty() { format!("no {what}\n") } else { text }
}

pub fn rules(state: &State) -> String {
    let lines = state.rules_from(0).map(|rule| {
        let pending = state.subtree(rule.scope).filter(|scope| state.is_rule_pending(scope)).count();
        let scanning = if state.is_scanning(rule.scope) { ", scanning" } else { "" };
        format!("rule {}: {pending} scopes pending{scanning}", named(&Named::of(state, rule)))
    });
    listed(lines, "rules")
}

pub fn explain(state: &State, scope: &Scope) -> String {
    let rules = state.explain_rules(scope).into_iter().map(|(rule, matches, reason)| {
        let verb = if matches { "matches" } else { "does not match" };
        format!("rule {} {verb}: {reason}", named(&Named::of(state, rule)))
    });
    let sources = state.assignment(scope.id).into_iter().flat_map(|assignment| &assignment.quotas);
    let quotas = sources.map(|(id, source)| {
        let policy = scope.quota(*id).map_or("no quota".into(), |quota| super::policy_text(&quota.policy));
        format!("    {}: {policy}, {source:?}", super::place(state, scope.id, *id))
    });
    listed(rules.chain(quotas), "rules")
}

pub fn incidents(state: &State) -> String {
    listed(state.incidents_from(0).map(notice), "incidents")
}

pub fn outbox(state: &State) -> String {
    let lines = state.channels().map(|(channel, cursor)| {
        let waiting = joined(state.undelivered(channel), |waiting| waiting.revision.to_string());
        format!("channel {channel}: through {}, undelivered [{waiting}]", cursor.through)
    });
    listed(lines, "channels")
}
