//! The events of rules, autoscaling and alerts.

use rust_decimal::Decimal;

use super::{Body, Decision};
use crate::automation::{Alert, AssignmentRule, ConditionKey, Named, Notice, Source};
use crate::{LogTime, Name, Path, QuotaName, Revision};

/// None of them touches an account: limits change by ordinary events before them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is the event with its name in the API")]
pub enum AutomationEvent {
    RulePut(Named, AssignmentRule),
    RuleDeleted(Named),
    RuleApplied(RuleApplied),
    ScanAdvanced(ScanAdvanced),
    LimitScaled(LimitScaled),
    AlertPut(Named, Alert),
    AlertDeleted(Named),
    AlertSilenced { alert: Named, until: LogTime },
    AlertFired(Notice),
    AlertResolved(Notice),
    AlertChecked(ConditionKey),
    ChannelAdvanced { channel: Name, through: Revision },
}

/// A scope was brought in line with its rule.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct RuleApplied {
    pub scope: Path,
    /// With its template and that one's version.
    pub rule: Option<(Named, Name, u64)>,
    pub quotas: Vec<(Name, Source)>,
}

/// A step of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct ScanAdvanced {
    pub scope: Path,
    pub visited: u32,
    pub changed: bool,
    pub hindered: bool,
    pub done: bool,
}

/// A decision of autoscaling.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct LimitScaled {
    pub quota: QuotaName,
    pub previous: Decimal,
    pub limit: Decimal,
    pub shadow: bool,
    pub since: LogTime,
    pub reason: String,
}

impl From<AutomationEvent> for Decision {
    fn from(event: AutomationEvent) -> Self {
        Self::plain(Body::Automation(Box::new(event)))
    }
}
