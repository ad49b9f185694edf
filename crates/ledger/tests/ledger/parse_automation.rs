//! Commands of scripts on rules, autoscaling and alerts.

use quorate_ledger::automation::*;
use quorate_ledger::command::AutomationChange;
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::tree::{Autoscale, Step};
use rust_decimal::Decimal;

use super::Result;
use super::arguments::{Arguments, decimal, duration, name_of};
use super::parse::Made;

/// The keys that go with `autoscale=`.
pub const AUTOSCALE_KEYS: [&str; 6] = ["up", "down", "for", "step", "cooldown", "shadow"];

pub fn change(name: &str, arguments: &Arguments) -> Result<Made<AutomationChange>> {
    Ok(Ok(match name {
        "rule" => {
            let (named, rule) = rule(arguments)?;
            AutomationChange::PutRule(named, rule)
        }
        "alert" => {
            let named = named(arguments)?;
            return Ok(alert(arguments)?.checked().map(|alert| AutomationChange::PutAlert(named, alert)));
        }
        "delete_rule" => AutomationChange::DeleteRule(named(arguments)?),
        "delete_alert" => AutomationChange::DeleteAlert(named(arguments)?),
        "test_alert" => AutomationChange::TestAlert(named(arguments)?),
        "silence" => {
            AutomationChange::SilenceAlert { alert: named(arguments)?, for_ms: duration(arguments.word(2)?)? }
        }
        "advance" => AutomationChange::AdvanceChannel {
            channel: arguments.name(0)?,
            through: arguments.word(1)?.parse()?,
        },
        _ => AutomationChange::ReportFinding {
            alert: named(arguments)?,
            quota: QuotaName { scope: arguments.path(2)?, resource: arguments.name(3)? },
            detail: arguments.key("detail").unwrap_or("").into(),
        },
    }))
}

fn named(arguments: &Arguments) -> Result<Named> {
    Ok(Named { scope: arguments.path(0)?, name: arguments.name(1)? })
}

fn number(arguments: &Arguments, key: &str) -> Result<Option<u32>> {
    Ok(arguments.key(key).map(str::parse).transpose()?)
}

pub fn rule(arguments: &Arguments) -> Result<(Named, AssignmentRule)> {
    arguments.check_keys(&["kind", "path", "selector", "priority", "auto_create"])?;
    let rule = AssignmentRule {
        template: arguments.name(2)?,
        kind: arguments.key("kind").map(name_of).transpose()?,
        pattern: Pattern::parse(arguments.key("path").unwrap_or(""))?,
        selector: Selector::parse(arguments.key("selector").unwrap_or(""))?,
        priority: number(arguments, "priority")?.unwrap_or(0),
        auto_create: number(arguments, "auto_create")?.unwrap_or(0),
    };
    Ok((named(arguments)?, rule))
}

fn alert(arguments: &Arguments) -> Result<Alert> {
    arguments.check_keys(&[
        "on",
        "resource",
        "warning",
        "critical",
        "hysteresis",
        "within",
        "count",
        "severity",
        "channels",
        "message",
    ])?;
    let severity =
        |name: &str| Severity::ALL.into_iter().find(|it| it.name() == name).ok_or("no such severity");
    let channels = arguments.key("channels").unwrap_or("").split_terminator('/');
    Ok(Alert {
        kind: match arguments.key("on").unwrap_or("utilization") {
            "utilization" => AlertKind::Utilization,
            "budget" => AlertKind::Budget,
            "grace" => AlertKind::Grace,
            "denials" => AlertKind::Denials,
            "forecast" => AlertKind::Forecast,
            "balance" => AlertKind::Balance,
            "overdue" => AlertKind::Overdue,
            "increase" => AlertKind::Increase,
            "anomaly" => AlertKind::Anomaly,
            other => return Err(format!("no alert on {other:?}").into()),
        },
        resource: arguments.key("resource").map(name_of).transpose()?,
        warning_percent: number(arguments, "warning")?.unwrap_or(0),
        critical_percent: number(arguments, "critical")?.unwrap_or(0),
        hysteresis_percent: number(arguments, "hysteresis")?,
        within_ms: arguments.duration("within")?.unwrap_or(0),
        count: number(arguments, "count")?.unwrap_or(0),
        severity: arguments.key("severity").map(severity).transpose()?,
        channels: channels.map(name_of).collect::<Result<_>>()?,
        message: arguments.key("message").unwrap_or("").into(),
    })
}

pub fn autoscale(bounds: &str, arguments: &Arguments) -> Result<Autoscale<Decimal>> {
    let (min, max) = bounds.split_once("..").ok_or("bounds are like 8..64")?;
    let default = Autoscale::between(decimal(min)?, decimal(max)?);
    Ok(Autoscale {
        up_percent: number(arguments, "up")?.unwrap_or(default.up_percent),
        down_percent: number(arguments, "down")?.unwrap_or(default.down_percent),
        for_ms: arguments.duration("for")?.unwrap_or(default.for_ms),
        step: arguments.key("step").map(decimal).transpose()?.map_or(default.step, Step::Amount),
        cooldown_ms: arguments.duration("cooldown")?.unwrap_or(default.cooldown_ms),
        shadow: arguments.key("shadow") == Some("true"),
        ..default
    })
}
