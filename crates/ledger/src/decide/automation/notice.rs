//! Builds the report of a crossing.

use super::gauged::Gauged;
use crate::automation::{
    ConditionKey, MAX_MESSAGE, Monitor, Named, Notice, Placed, Severity, percent_text, render,
};
use crate::{LogTime, Name, ResourceId, Scope, State};

/// The facts that a notice is made from.
pub(super) struct Occasion<'a> {
    pub(super) monitor: &'a Placed<Monitor>,
    pub(super) scope: &'a Scope,
    pub(super) resource: Option<ResourceId>,
    /// The figures, unless it is a test.
    pub(super) gauged: Option<Gauged<'a>>,
    pub(super) severity: Severity,
    /// The notice that this one resolves.
    pub(super) fired: Option<&'a Notice>,
    /// Empty where the utilization says it all.
    pub(super) detail: &'a str,
}

impl State {
    /// The notice of the next event.
    pub(super) fn notice(&self, occasion: &Occasion<'_>, now: LogTime) -> Notice {
        let Occasion { monitor, scope, resource, gauged, severity, fired, detail } = *occasion;
        let alert = &monitor.value.alert;
        let (taken, limit) =
            gauged.map(|it| it.standing.since_top_up()).map_or((None, None), |it| (Some(it.0), it.1));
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
            "" if let Some(cap) = gauged.and_then(|it| it.cap_text()) => {
                format!("{utilization}% of {cap} is spent ({used} of {limit})")
            }
            "" if gauged.is_some_and(|it| it.is_spend) => {
                format!("{utilization}% is spent ({used} of {limit})")
            }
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
            cap: gauged.and_then(|it| it.cap()),
            // A resolve goes to those who were told that it fired.
            channels: fired.map_or(&alert.channels, |fired| &fired.channels).clone(),
            since: fired.map_or(now, |fired| fired.since),
        }
    }
}
