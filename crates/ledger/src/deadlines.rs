//! The order and the time in which overdue deadlines take effect.

use crate::quota::{Planned, Policy};
use crate::state::{Due, State};
use crate::{HoldId, LogTime, ResourceId, ScopeId};

impl State {
    /// The next deadline up to a time. Accruals go before a change of policy at the same time, which turns the period.
    pub(crate) fn next_due(&self, now: LogTime) -> Option<Due> {
        let &(time, first) = self.policy_deadlines.first().filter(|(time, _)| *time <= now)?;
        let mut accruals =
            self.policy_deadlines.range((time, Due::Billing(0))..=(time, Due::Billing(HoldId::MAX)));
        Some(accruals.next().filter(|_| self.is_exact()).map_or(first, |(_, due)| *due))
    }

    /// When the first deadline changes its quotas. With a period that is its own time, however late it is recorded:
    /// the periods since then ran under the new policy.
    pub(crate) fn effective_time(&self, now: LogTime) -> LogTime {
        let is_periodic = |due: Due| match due {
            Due::Quota(scope, resource) => self.is_periodic(scope, resource),
            Due::Transfer(id) => {
                let loan = &self.transfers[&id];
                [loan.from, loan.to].into_iter().any(|side| self.is_periodic(side, loan.resource))
            }
            _ => false,
        };
        self.policy_deadlines
            .first()
            .filter(|(_, due)| self.is_exact() && is_periodic(*due))
            .map_or(now, |(time, _)| now.min(*time))
    }

    fn is_periodic(&self, scope: ScopeId, resource: ResourceId) -> bool {
        let has_period = |policy: &Policy| policy.timing().period.is_some();
        self.scope(scope).quota(resource).is_some_and(|quota| {
            has_period(&quota.policy)
                || quota
                    .schedule()
                    .iter()
                    .any(|item| matches!(&item.plan, Planned::Change { policy, .. } if has_period(policy)))
        })
    }
}
