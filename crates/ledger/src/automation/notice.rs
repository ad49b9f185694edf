//! The report of a crossing, and its message template.

use super::{AlertKind, ConditionKey, Monitor, Named, Placed, Severity, percent_text};
use crate::{LogTime, Name, Path, ResourceId, Revision, Scope, State};

const MAX_TEMPLATE: usize = 512;
/// Placeholders can stand for long paths.
const MAX_MESSAGE: usize = 1024;

const PLACEHOLDERS: [&str; 12] = [
    "alert",
    "state",
    "severity",
    "entity_id",
    "entity_type",
    "scope",
    "resource",
    "utilization",
    "used",
    "limit",
    "threshold",
    "detail",
];

/// An alert on one quota began or ended.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct Notice {
    pub incident: Revision,
    pub alert: Named,
    pub key: ConditionKey,
    pub scope: Path,
    /// None in a test notification.
    pub resource: Option<Name>,
    pub kind: AlertKind,
    pub severity: Severity,
    pub message: String,
    pub used: String,
    pub limit: String,
    pub utilization: String,
    pub channels: Vec<Name>,
    pub since: LogTime,
}

/// The facts that a notice is made from.
pub(super) struct Occasion<'a> {
    pub(super) monitor: &'a Placed<Monitor>,
    pub(super) scope: &'a Scope,
    pub(super) resource: Option<ResourceId>,
    pub(super) severity: Severity,
    /// The notice that this one resolves.
    pub(super) fired: Option<&'a Notice>,
    /// Empty where the utilization says it all.
    pub(super) detail: &'a str,
}

impl State {
    /// The notice of the next event.
    pub(super) fn notice(&self, occasion: &Occasion<'_>, now: LogTime) -> Notice {
        let Occasion { monitor, scope, resource, severity, fired, detail } = *occasion;
        let alert = &monitor.value.alert;
        let standing =
            resource.and_then(|id| scope.account(id)).map(|account| self.standing(scope.id, account, now));
        let (taken, limit) =
            (standing.map(|standing| standing.taken()), standing.and_then(|standing| standing.limit));
        let utilization = taken.zip(limit).map_or_else(String::new, |(taken, limit)| {
            match (taken.units(), limit.units()) {
                (1.., 0) => "100".into(),
                (taken, limit) => percent_text(taken, limit.max(1)),
            }
        });
        let [used, limit] =
            [taken, limit].map(|amount| amount.map_or_else(String::new, |amount| amount.to_string()));
        let detail = match detail {
            "" if limit.is_empty() => "it has no limit".into(),
            "" => format!("{utilization}% is taken ({used} of {limit})"),
            detail => detail.into(),
        };
        let threshold = alert.threshold(severity).or(Some(alert.count).filter(|count| *count > 0));
        let threshold = threshold.map_or_else(String::new, |threshold| threshold.to_string());
        let name = resource.map(|id| &self.resource(id).name);
        let values = [
            monitor.name.as_str(),
            if fired.is_some() { "resolved" } else { "firing" },
            severity.name(),
            scope.path.as_str(),
            scope.kind.as_str(),
            scope.path.as_str(),
            name.map_or("", Name::as_str),
            &utilization,
            &used,
            &limit,
            &threshold,
            &detail,
        ];
        let template = match alert.message.as_str() {
            _ if resource.is_none() => "{scope}: {detail}",
            "" => "{scope} {resource}: {detail}",
            template => template,
        };
        let message = render(template, &values).unwrap_or_else(|_| template.into());
        Notice {
            incident: fired.map_or(self.revision + 1, |fired| fired.incident),
            alert: Named::of(self, monitor),
            key: ConditionKey {
                scope: scope.id,
                resource: resource.unwrap_or(ResourceId(0)),
                alert: monitor.id,
            },
            scope: scope.path.clone(),
            resource: name.cloned(),
            kind: alert.kind,
            severity,
            message: message.chars().take(MAX_MESSAGE).collect(),
            used,
            limit,
            utilization,
            // A resolve goes to those who were told that it fired.
            channels: fired.map_or(&alert.channels, |fired| &fired.channels).clone(),
            since: fired.map_or(now, |fired| fired.since),
        }
    }
}

pub(super) fn check_template(template: &str) -> Result<(), String> {
    if template.chars().count() > MAX_TEMPLATE {
        return Err(format!("has more than {MAX_TEMPLATE} characters"));
    }
    if let Some(bad) = template.chars().find(|c| c.is_control() && *c != '\n') {
        return Err(format!("has the control character {bad:?}"));
    }
    render(template, &PLACEHOLDERS).map(drop)
}

/// In one pass, so that braces in a value stay text.
fn render(mut template: &str, values: &[&str; PLACEHOLDERS.len()]) -> Result<String, String> {
    let mut text = String::new();
    while let Some(at) = template.find(['{', '}']) {
        let (before, rest) = template.split_at(at);
        text.push_str(before);
        if rest.starts_with("{{") || rest.starts_with("}}") {
            text.push_str(&rest[..1]);
            template = &rest[2..];
            continue;
        }
        let placeholder = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let (name, after) = placeholder.ok_or("has a single brace; write {{ or }} for one")?;
        let position = PLACEHOLDERS.iter().position(|known| *known == name);
        let unknown =
            || format!("has the unknown placeholder {name:?}; there are: {}", PLACEHOLDERS.join(", "));
        text.push_str(values[position.ok_or_else(unknown)?]);
        template = after;
    }
    Ok(text + template)
}
