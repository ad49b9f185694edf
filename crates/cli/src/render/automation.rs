//! Rules, autoscaling, alerts and their events in words.

use quorate_client::v1;
use quorate_client::v1::event::Body;
use quorate_describe::{span_text, utc};

use super::quota::quota;

/// Whether an event only records progress, and so is no change to show in a preview.
pub(crate) fn is_bookkeeping(event: &v1::Event) -> bool {
    matches!(event.body, Some(Body::ScanAdvanced(_) | Body::AlertChecked(_) | Body::QueueScanned(_)))
}

pub(crate) fn happened(event: &v1::Event, body: &Body) -> Option<String> {
    Some(match body {
        Body::RulePut(rule) => {
            let v1::AssignmentRule { name, scope, template, priority, auto_create, .. } = rule;
            let mut words = vec![match_text(rule)];
            words.extend((*priority > 0).then(|| format!("priority {priority}")));
            words.extend((*auto_create > 0).then(|| format!("auto-create up to {auto_create}")));
            format!("put rule {name} of {scope}: template {template} for {}", words.join(", "))
        }
        Body::RuleDeleted(rule) => format!("deleted rule {} of {}", rule.name, rule.scope),
        Body::RuleApplied(applied) if event.part.is_some() => {
            let manual = applied.quotas.iter().filter(|quota| quota.source() == v1::QuotaSource::Manual);
            let resources: Vec<_> = manual.map(|quota| quota.resource.as_str()).collect();
            format!("exempted {} of {} from rules", resources.join(", "), applied.scope)
        }
        Body::RuleApplied(applied) => applied_text(applied),
        Body::ScanAdvanced(scan) => {
            let rest = if scan.done { "done" } else { "more follow" };
            format!("checked {} scopes of {} against rules and alerts; {rest}", scan.visited, scan.scope)
        }
        Body::LimitScaled(v1::LimitScaled { scope, resource, previous, limit, shadow, reason, .. }) => {
            match (previous == limit, *shadow) {
                (true, _) => format!("could not scale {scope}:{resource} from {limit}: {reason}"),
                (_, true) => format!("would scale {scope}:{resource} from {previous} to {limit}: {reason}"),
                _ => format!("scaled {scope}:{resource} from {previous} to {limit}: {reason}"),
            }
        }
        Body::AlertPut(alert) => {
            let channels = prefixed(", to ", &alert.channels.join(", "));
            format!("put alert {} of {} on {}{channels}", alert.name, alert.scope, condition_text(alert))
        }
        Body::AlertDeleted(alert) => format!("deleted alert {} of {}", alert.name, alert.scope),
        Body::AlertSilenced(v1::AlertSilenced { scope, name, until_ms }) => match *until_ms {
            0 => format!("ended the silence of alert {name} of {scope}"),
            ms => format!("silenced alert {name} of {scope} until {}", utc(ms)),
        },
        Body::AlertFired(notice) => notice_text(notice, if notice.test { "was tested" } else { "fired" }),
        Body::AlertResolved(notice) => notice_text(notice, "resolved"),
        Body::AlertChecked(checked) => {
            let name = quota(event, checked.scope_id, checked.resource_id);
            format!("checked alert number {} on {name}: no change", checked.alert_id)
        }
        Body::ChannelAdvanced(v1::ChannelAdvanced { channel, through_revision }) => {
            format!("channel {channel} is done with the notifications up to revision {through_revision}")
        }
        _ => return None,
    })
}

/// Empty for an empty text.
fn prefixed(prefix: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{prefix}{text}") }
}

fn applied_text(applied: &v1::RuleApplied) -> String {
    let v1::RuleApplied { scope, rule_scope, rule, template, template_version, quotas } = applied;
    if template.is_empty() {
        return format!("no rule matches {scope} any more; its quotas stay");
    }
    let rule = if rule.is_empty() { "a rule".to_owned() } else { format!("rule {rule} of {rule_scope}") };
    let mut words =
        vec![format!("{rule} assigned template {template} version {template_version} to {scope}")];
    let exceptions = quotas.iter().filter(|quota| quota.source() != v1::QuotaSource::Rule);
    words.extend(exceptions.map(|quota| format!("{} is {}", quota.resource, source_text(quota.source()))));
    words.join("; ")
}

fn notice_text(notice: &v1::AlertNotice, verb: &str) -> String {
    let (name, message) = (prefixed(" ", &notice.alert), prefixed(": ", &notice.message));
    let (subject, severity) = (subject_text(notice), severity_text(notice.severity()));
    format!("alert{name} {verb} on {subject} ({severity}, incident {}){message}", notice.incident_id)
}

/// The quota of a notice, or the scope of a test.
pub(crate) fn subject_text(notice: &v1::AlertNotice) -> String {
    format!("{}{}", notice.scope, prefixed(":", &notice.resource))
}

/// "kind user, labels tier=pro".
pub(crate) fn match_text(rule: &v1::AssignmentRule) -> String {
    let terms = [
        prefixed("kind ", &rule.kind),
        prefixed("path ", &rule.pattern),
        prefixed("labels ", &rule.selector),
    ];
    let terms: Vec<_> = terms.into_iter().filter(|term| !term.is_empty()).collect();
    if terms.is_empty() { "every scope below".to_owned() } else { terms.join(", ") }
}

pub(crate) fn source_text(source: v1::QuotaSource) -> &'static str {
    match source {
        v1::QuotaSource::Unspecified => "-",
        v1::QuotaSource::Rule => "rule",
        v1::QuotaSource::Clamped => "clamped to what fits above",
        v1::QuotaSource::Blocked => "blocked",
        v1::QuotaSource::Manual => "set by hand",
    }
}

pub(crate) fn severity_text(severity: v1::Severity) -> &'static str {
    match severity {
        v1::Severity::Info => "info",
        v1::Severity::Unspecified | v1::Severity::Warning => "warning",
        v1::Severity::Critical => "critical",
    }
}

/// "utilization of vcpus (warning 80%, critical 95%)".
pub(crate) fn condition_text(alert: &v1::Alert) -> String {
    let levels = [("warning", alert.warning_percent), ("critical", alert.critical_percent)];
    let levels = levels.into_iter().filter(|(_, percent)| *percent > 0);
    let levels = levels.map(|(name, percent)| format!("{name} {percent}%")).collect::<Vec<_>>().join(", ");
    let within = format!("within {}, {}", span_text(alert.within_ms), severity_text(alert.severity()));
    let (kind, terms) = match alert.kind() {
        v1::AlertKind::Unspecified | v1::AlertKind::Utilization => ("utilization", levels),
        v1::AlertKind::Budget => ("budget", levels),
        v1::AlertKind::Grace => ("grace", format!("ends {within}")),
        v1::AlertKind::Denials => ("denials", format!("{} {within}", alert.count)),
        v1::AlertKind::Forecast => ("forecast", format!("runs out {within}")),
        v1::AlertKind::Anomaly => ("anomaly", within),
        v1::AlertKind::Increase => ("open increases", severity_text(alert.severity()).to_owned()),
        v1::AlertKind::Overdue => ("overdue holds", severity_text(alert.severity()).to_owned()),
        v1::AlertKind::Balance => {
            ("balance", format!("below {}, {}", alert.count, severity_text(alert.severity())))
        }
    };
    format!("{kind}{} ({terms})", prefixed(" of ", &alert.resource))
}
