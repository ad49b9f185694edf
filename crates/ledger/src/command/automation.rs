//! Commands on rules, alerts and channels.

use crate::automation::{Alert, AssignmentRule, Named};
use crate::{Name, Path, QuotaName, Revision};

/// A command on rules, alerts or channels.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "each is the request with its name in the API")]
pub enum AutomationChange {
    PutRule(Named, AssignmentRule),
    DeleteRule(Named),
    PutAlert(Named, Alert),
    DeleteAlert(Named),
    SilenceAlert { alert: Named, for_ms: u64 },
    TestAlert(Named),
    AdvanceChannel { channel: Name, through: Revision },
    ReportFinding { alert: Named, quota: QuotaName, detail: String },
}

impl AutomationChange {
    /// As its request is called.
    pub fn name(&self) -> &'static str {
        match self {
            Self::PutRule(..) => "PutRule",
            Self::DeleteRule(_) => "DeleteRule",
            Self::PutAlert(..) => "PutAlert",
            Self::DeleteAlert(_) => "DeleteAlert",
            Self::SilenceAlert { .. } => "SilenceAlert",
            Self::TestAlert(_) => "TestAlert",
            Self::AdvanceChannel { .. } => "AdvanceChannel",
            Self::ReportFinding { .. } => "ReportFinding",
        }
    }

    /// The scope of its rule or alert.
    pub fn scope(&self) -> Option<&Path> {
        match self {
            Self::PutRule(named, _)
            | Self::DeleteRule(named)
            | Self::PutAlert(named, _)
            | Self::DeleteAlert(named)
            | Self::SilenceAlert { alert: named, .. }
            | Self::TestAlert(named)
            | Self::ReportFinding { alert: named, .. } => Some(&named.scope),
            Self::AdvanceChannel { .. } => None,
        }
    }
}
