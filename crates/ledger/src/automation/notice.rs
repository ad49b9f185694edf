//! The report of a crossing, and its message template.

use super::{AlertKind, ConditionKey, Named, Severity};
use crate::tree::CapSelector;
use crate::value::Every;
use crate::{LogTime, Name, Path, Revision};

const MAX_TEMPLATE: usize = 512;

/// Placeholders can stand for long paths.
pub(crate) const MAX_MESSAGE: usize = 1024;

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
    /// The gauged cap; none for the limit.
    pub cap: Option<GaugedCap>,
    pub channels: Vec<Name>,
    pub since: LogTime,
}

/// Identifies a cap of a quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GaugedCap {
    /// The length of its window.
    pub every: Every,
    /// Of a label cap.
    pub selector: Option<CapSelector>,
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
pub(crate) fn render(mut template: &str, values: &[&str; PLACEHOLDERS.len()]) -> Result<String, String> {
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
