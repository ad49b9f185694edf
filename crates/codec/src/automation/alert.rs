//! Alerts and their notices.

use quorate_ledger::automation::{
    Alert, AlertKind, ConditionKey, GaugedCap, Named, Notice, Notification, Severity,
};
use quorate_ledger::tree::CapSelector;
use quorate_ledger::value::Every;
use quorate_ledger::{Malformed, Name, ResourceId, ScopeId};
use quorate_proto::v1;

use super::{choice, named, number_of, optional_name, required};
use crate::command::{name, path};

const KINDS: [AlertKind; 9] = [
    AlertKind::Utilization,
    AlertKind::Budget,
    AlertKind::Grace,
    AlertKind::Denials,
    AlertKind::Forecast,
    AlertKind::Anomaly,
    AlertKind::Balance,
    AlertKind::Overdue,
    AlertKind::Increase,
];

pub(super) fn decode_alert(message: &v1::Alert) -> Result<(Named, Alert), Malformed> {
    Ok((named(&message.scope, &message.name)?, decode_definition(message)?))
}

pub(super) fn decode_definition(message: &v1::Alert) -> Result<Alert, Malformed> {
    Alert {
        kind: choice("kind", &KINDS, message.kind)?.unwrap_or_default(),
        resource: optional_name("resource", &message.resource)?,
        warning_percent: message.warning_percent,
        critical_percent: message.critical_percent,
        hysteresis_percent: message.hysteresis_percent,
        within_ms: message.within_ms,
        count: message.count,
        severity: choice("severity", &Severity::ALL, message.severity)?,
        channels: channels(&message.channels)?,
        message: message.message.clone(),
    }
    .checked()
}

fn channels(texts: &[String]) -> Result<Vec<Name>, Malformed> {
    texts.iter().enumerate().map(|(at, text)| name(&format!("channels[{at}]"), text)).collect()
}

pub fn encode_alert(named: &Named, alert: &Alert) -> v1::Alert {
    v1::Alert { scope: named.scope.to_string(), ..encode_definition(&named.name, alert) }
}

pub(super) fn encode_definition(name: &Name, alert: &Alert) -> v1::Alert {
    v1::Alert {
        scope: String::new(),
        name: name.to_string(),
        kind: number_of(&KINDS, &alert.kind),
        resource: alert.resource.as_ref().map(ToString::to_string).unwrap_or_default(),
        warning_percent: alert.warning_percent,
        critical_percent: alert.critical_percent,
        hysteresis_percent: alert.hysteresis_percent,
        within_ms: alert.within_ms,
        count: alert.count,
        severity: alert.severity.map_or(0, |severity| number_of(&Severity::ALL, &severity)),
        channels: alert.channels.iter().map(ToString::to_string).collect(),
        message: alert.message.clone(),
    }
}

pub(super) fn condition_key(scope: u32, resource: u32, alert: u64) -> ConditionKey {
    ConditionKey { scope: ScopeId(scope), resource: ResourceId(resource), alert }
}

fn decode_cap(window: &str, selector: &str) -> Result<Option<GaugedCap>, Malformed> {
    if window.is_empty() {
        return Ok(None);
    }
    let every = Every::parse(window).map_err(|problem| Malformed::new("window", problem))?;
    let selector = (!selector.is_empty()).then(|| CapSelector::parse(selector)).transpose();
    Ok(Some(GaugedCap { every, selector: selector.map_err(|problem| Malformed::new("selector", problem))? }))
}

pub(super) fn decode_notice(message: v1::AlertNotice) -> Result<Notice, Malformed> {
    Ok(Notice {
        incident: message.incident_id,
        alert: named(&message.alert_scope, &message.alert)?,
        key: condition_key(message.scope_id, message.resource_id, message.alert_id),
        scope: path("scope", &message.scope)?,
        resource: optional_name("resource", &message.resource)?,
        kind: required("kind", choice("kind", &KINDS, message.kind)?)?,
        severity: required("severity", choice("severity", &Severity::ALL, message.severity)?)?,
        message: message.message,
        used: message.used,
        limit: message.limit,
        utilization: message.utilization,
        cap: decode_cap(&message.window, &message.selector)?,
        channels: channels(&message.channels)?,
        since: message.since_ms,
    })
}

pub fn encode_notice(notice: &Notice) -> v1::AlertNotice {
    let cap = notice.cap.as_ref();
    v1::AlertNotice {
        incident_id: notice.incident,
        alert_scope: notice.alert.scope.to_string(),
        alert: notice.alert.name.to_string(),
        alert_id: notice.key.alert,
        scope: notice.scope.to_string(),
        resource: notice.resource.as_ref().map(ToString::to_string).unwrap_or_default(),
        scope_id: notice.key.scope.0,
        resource_id: notice.key.resource.0,
        kind: number_of(&KINDS, &notice.kind),
        severity: number_of(&Severity::ALL, &notice.severity),
        message: notice.message.clone(),
        used: notice.used.clone(),
        limit: notice.limit.clone(),
        utilization: notice.utilization.clone(),
        channels: notice.channels.iter().map(ToString::to_string).collect(),
        since_ms: notice.since,
        test: notice.resource.is_none(),
        window: cap.map(|cap| cap.every.to_string()).unwrap_or_default(),
        selector: cap.and_then(|cap| cap.selector.as_ref()).map(ToString::to_string).unwrap_or_default(),
    }
}

pub fn encode_notification(notification: &Notification) -> v1::Notification {
    let Notification { revision, time, resolved, ref notice } = *notification;
    v1::Notification { revision, log_time_ms: time, resolved, notice: Some(encode_notice(notice)) }
}
