//! The definition of an alert, and its condition on each quota.

use std::sync::Arc;

use super::{Automation, Notice, Placed, check_template};
use crate::value::{DAY_MS, HOUR_MS, MINUTE_MS};
use crate::{LogTime, Malformed, Name, Resource, ResourceId, ResourceKind, Revision, ScopeId, Tree};

const MAX_CHANNELS: usize = 8;
const MAX_PERCENT: u32 = 1000;
const MAX_WITHIN_MS: u64 = 30 * DAY_MS;

/// The condition that an alert watches for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "the values of its enum in the API")]
pub enum AlertKind {
    #[default]
    Utilization,
    Budget,
    Grace,
    Denials,
    Forecast,
    Anomaly,
    /// The credits of a quota are below `count` whole units.
    Balance,
    /// A preempted hold at or below a quota has outlasted its notice.
    Overdue,
    /// A request for more quota is open.
    Increase,
}

impl AlertKind {
    /// Whether the leader finds it in the projections, which the ledger cannot see.
    pub fn is_reported(self) -> bool {
        matches!(self, Self::Forecast | Self::Anomaly)
    }
}

/// How urgent an incident is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the values of its enum in the API")]
pub enum Severity {
    Info,
    Warning,
    Critical,
}

impl Severity {
    /// From the lowest.
    pub const ALL: [Self; 3] = [Self::Info, Self::Warning, Self::Critical];

    /// In lower case.
    pub fn name(self) -> &'static str {
        ["info", "warning", "critical"][self as usize]
    }
}

/// Watches the quotas of a subtree.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct Alert {
    pub kind: AlertKind,
    pub resource: Option<Name>,
    pub warning_percent: u32,
    pub critical_percent: u32,
    pub hysteresis_percent: Option<u32>,
    pub within_ms: u64,
    pub count: u32,
    pub severity: Option<Severity>,
    pub channels: Vec<Name>,
    pub message: String,
}

/// An alert in the ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Monitor {
    /// Its definition.
    pub alert: Alert,
    /// Nothing fires before this time.
    pub silenced_until: LogTime,
}

impl Alert {
    /// Fills in the defaults, and refuses what its kind does not use.
    pub fn checked(mut self) -> Result<Self, Malformed> {
        let within_ms = match self.kind {
            AlertKind::Utilization | AlertKind::Budget => None,
            AlertKind::Grace => Some(HOUR_MS),
            AlertKind::Balance | AlertKind::Overdue | AlertKind::Increase => Some(0),
            AlertKind::Denials => Some(5 * MINUTE_MS),
            AlertKind::Forecast => Some(7 * DAY_MS),
            AlertKind::Anomaly => Some(3 * HOUR_MS),
        };
        let (by_percent, percent_kinds) = (within_ms.is_none(), "utilization and budgets");
        let other_kinds = "grace, denials, forecasts and anomalies";
        let misplaced = [
            ("warning_percent", self.warning_percent != 0 && !by_percent, percent_kinds),
            ("critical_percent", self.critical_percent != 0 && !by_percent, percent_kinds),
            ("hysteresis_percent", self.hysteresis_percent.is_some() && !by_percent, percent_kinds),
            ("within_ms", self.within_ms != 0 && within_ms.unwrap_or(0) == 0, other_kinds),
            ("severity", self.severity.is_some() && by_percent, other_kinds),
            (
                "count",
                self.count != 0 && !matches!(self.kind, AlertKind::Denials | AlertKind::Balance),
                "denials or a balance",
            ),
        ];
        if let Some((field, _, kinds)) = misplaced.into_iter().find(|(_, is_misplaced, _)| *is_misplaced) {
            return Err(Malformed::new(field, format!("is only for alerts on {kinds}")));
        }
        match within_ms {
            None => self.check_thresholds()?,
            Some(_) if self.within_ms > MAX_WITHIN_MS => {
                return Err(Malformed::new("within_ms", "is over 30 days"));
            }
            Some(default) => {
                self.within_ms = if self.within_ms == 0 { default } else { self.within_ms };
                self.count =
                    self.count.max(matches!(self.kind, AlertKind::Denials | AlertKind::Balance).into());
                self.severity.get_or_insert(Severity::Warning);
            }
        }
        self.channels.sort();
        self.channels.dedup();
        if self.channels.len() > MAX_CHANNELS {
            return Err(Malformed::new("channels", format!("has more than {MAX_CHANNELS}")));
        }
        check_template(&self.message).map_err(|problem| Malformed::new("message", problem))?;
        Ok(self)
    }

    fn check_thresholds(&mut self) -> Result<(), Malformed> {
        if self.lowest_threshold().is_none() {
            (self.warning_percent, self.critical_percent) = (80, 95);
        }
        let (warning, critical) = (self.warning_percent, self.critical_percent);
        let lowest = self.lowest_threshold().expect("there is a default");
        let (field, problem) = match *self.hysteresis_percent.get_or_insert((lowest - 1).min(5)) {
            _ if warning > MAX_PERCENT => ("warning_percent", format!("is over {MAX_PERCENT}")),
            _ if critical > MAX_PERCENT => ("critical_percent", format!("is over {MAX_PERCENT}")),
            _ if critical != 0 && critical <= warning => {
                ("critical_percent", format!("is {critical}, not above the warning at {warning}"))
            }
            points if points >= lowest => {
                ("hysteresis_percent", format!("is {points}, not under the threshold of {lowest}"))
            }
            _ => return Ok(()),
        };
        Err(Malformed::new(field, problem))
    }

    pub(crate) fn threshold(&self, severity: Severity) -> Option<u32> {
        Some([0, self.warning_percent, self.critical_percent][severity as usize])
            .filter(|percent| *percent > 0)
    }

    pub(crate) fn lowest_threshold(&self) -> Option<u32> {
        Severity::ALL.into_iter().find_map(|severity| self.threshold(severity))
    }

    /// Whether it watches the quotas of a resource.
    pub fn covers(&self, resource: &Resource) -> bool {
        self.resource.as_ref().is_none_or(|name| *name == resource.name)
            && (self.kind != AlertKind::Budget || resource.kind == ResourceKind::Budget)
    }
}

/// A quota, and the id of an alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct ConditionKey {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub alert: Revision,
}

/// Kept only while something is firing, counted or due. It outlives its alert and its quota until it has resolved.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Condition {
    /// At most one of each severity for the limit, and for each cap.
    pub incidents: Vec<Arc<Notice>>,
    /// Of an alert on denials.
    pub denials: Option<DenialWindow>,
    /// When it fires or resolves, if nothing else happens.
    pub due: Option<LogTime>,
}

/// A fixed window that begins with a denial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DenialWindow {
    /// The time of the first.
    pub first: LogTime,
    /// The time of the last.
    pub last: LogTime,
    /// Their number.
    pub count: u64,
}

impl Condition {
    pub(crate) fn incident(&self, severity: Severity) -> Option<&Notice> {
        self.incidents.iter().find(|incident| incident.severity == severity).map(Arc::as_ref)
    }
}

impl Automation {
    pub(crate) fn alerts_from(&self, id: Revision) -> impl Iterator<Item = &Placed<Monitor>> {
        self.alerts.starting(id)
    }

    pub(crate) fn alerts_at(&self, scope: ScopeId) -> impl Iterator<Item = &Placed<Monitor>> {
        self.alerts.at(scope)
    }

    pub(crate) fn alert(&self, id: Revision) -> Option<&Placed<Monitor>> {
        self.alerts.get(id)
    }

    pub(crate) fn incidents_from(&self, id: Revision) -> impl Iterator<Item = &Notice> {
        self.incidents.range(id..).map(|(_, notice)| &**notice)
    }

    pub(crate) fn condition(&self, key: ConditionKey) -> &Condition {
        self.conditions.get(&key).unwrap_or(&QUIET)
    }

    pub(crate) fn alerts_over(&self, tree: &Tree, scope: ScopeId) -> impl Iterator<Item = &Placed<Monitor>> {
        tree.path_up(scope).flat_map(|above| self.alerts.at(above.id))
    }

    /// The conditions of a scope on the resources from `first` to `last`.
    pub(crate) fn conditions_at(
        &self,
        scope: ScopeId,
        first: ResourceId,
        last: ResourceId,
    ) -> impl Iterator<Item = ConditionKey> {
        let key = |resource, alert| ConditionKey { scope, resource, alert };
        self.conditions.range(key(first, 0)..=key(last, Revision::MAX)).map(|(key, _)| *key)
    }
}

pub(crate) static QUIET: Condition = Condition { incidents: Vec::new(), denials: None, due: None };
