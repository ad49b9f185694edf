//! The bounds that ordinary growth reaches: one function for each, which the rules and the status share.

use super::State;
use crate::value::{Fill, Setting};
use crate::{Scope, ScopeId};

impl State {
    /// The live holds, booked windows and waiters of a tenant's subtree; `None` without a limit.
    pub(crate) fn hold_fill(&self, root: ScopeId) -> Option<Fill> {
        let used = (self.hold_count(root).unsigned_abs() + self.queue_depth(root)) as u64;
        Some(Fill { used, limit: self.settings().get(Setting::HoldLimit) }).filter(|fill| fill.limit > 0)
    }

    pub(crate) fn waiter_fill(&self, root: ScopeId) -> Fill {
        Fill { used: self.queue_depth(root) as u64, limit: self.settings().get(Setting::WaiterLimit) }
    }

    /// Counts no further than the limit.
    pub(crate) fn scope_fill(&self, root: ScopeId) -> Fill {
        let limit = self.settings().get(Setting::ScopeLimit);
        Fill {
            used: self.subtree(root).take(usize::try_from(limit).unwrap_or(usize::MAX)).count() as u64,
            limit,
        }
    }
}

/// The children of a scope, which may not exist yet, against the cap of a rule that auto-creates them.
pub fn auto_create_fill(parent: Option<&Scope>, cap: u32) -> Fill {
    Fill { used: parent.map_or(0, |parent| parent.children.len() as u64), limit: cap.into() }
}
