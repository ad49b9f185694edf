//! The order and the time in which overdue deadlines take effect.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::State;
use crate::hold::BookingId;
use crate::tree::Planned;
use crate::value::Setting;
use crate::{HoldId, LogTime, Policy, ResourceId, Revision, ScopeId, rules};

/// Older accruals, as after an outage, cannot wait: a late one corrects the balance of only one period.
pub(crate) const MAX_BACKLOG_MS: u64 = 60_000;

/// Bounds the search of [`State::before_raise`].
const MAX_SIMULTANEOUS: usize = 256;

/// What is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Due {
    /// Something on a quota: a clock or its schedule.
    Quota(ScopeId, ResourceId),
    /// A transfer goes back.
    Transfer(Revision),
    /// What a hold has accrued is charged. Before an exhaustion of the same time, which it may move.
    Billing(HoldId),
    /// A window of a booking ends.
    Booking(BookingId),
    /// A budget runs dry.
    Exhaustion(ScopeId, ResourceId),
    /// A credit starts or expires.
    Credit(ScopeId, ResourceId, u32),
}

impl State {
    /// The next deadline up to a time, after so many of cost in this entry. Accruals go before a change of policy at the
    /// same time, which turns the period.
    pub(crate) fn next_due(&self, now: LogTime, charged: u64) -> Option<Due> {
        let defers =
            self.has(rules::ACCRUAL_BACKLOG) && charged >= self.settings().get(Setting::AccrualBatch);
        let horizon = if defers { now.saturating_sub(MAX_BACKLOG_MS) } else { now };
        let cost = self.deadlines.cost.first().filter(|(time, _)| *time <= horizon);
        let policy = self.deadlines.policy.first().filter(|(time, _)| *time <= now);
        let policy = policy.map(|first| self.before_raise(first).unwrap_or(first));
        let order = |&&(time, due): &&(LogTime, Due)| {
            (time, !(self.has(rules::EXACT_PERIODS) && matches!(due, Due::Billing(_))), due)
        };
        cost.into_iter().chain(policy).min_by_key(order).map(|(_, due)| *due)
    }

    /// If a deadline raises a guarantee: one of the same time that may make the room, by a lower guarantee in its pool or
    /// by a change above it.
    fn before_raise(&self, &(time, first): &(LogTime, Due)) -> Option<&(LogTime, Due)> {
        let Due::Quota(scope, resource) = first else { return None };
        let changes = |id: ScopeId, way: Ordering| {
            let Some(quota) = self.quota_at((id, resource)) else { return false };
            let guaranteed = |policy: &Policy| policy.sharing().guaranteed();
            quota.schedule().iter().filter(|item| item.start <= time).any(|item| match &item.plan {
                Planned::Change { policy, fields } => {
                    guaranteed(&quota.policy.changed(policy, fields.as_deref()))
                        .cmp(&guaranteed(&quota.policy))
                        == way
                }
                Planned::Override { .. } => false,
            })
        };
        if !self.has(rules::SCHEDULED_GUARANTEES) || !changes(scope, Ordering::Greater) {
            return None;
        }
        let find = |accepts: &dyn Fn(ScopeId) -> bool| {
            let simultaneous = self.deadlines.policy.iter().take_while(|it| it.0 == time).skip(1);
            simultaneous
                .take(MAX_SIMULTANEOUS)
                .find(|it| matches!(it.1, Due::Quota(id, of) if of == resource && accepts(id)))
        };
        find(&|id| self.root_of(id) == self.root_of(scope) && changes(id, Ordering::Less))
            .or_else(|| find(&|id| self.is_within(scope, id)))
    }

    /// Whether accruals that were due by a time still wait.
    #[inline]
    pub(crate) fn has_backlog(&self, time: LogTime) -> bool {
        self.deadlines.cost.first().is_some_and(|(due, _)| *due <= time) && self.has(rules::ACCRUAL_BACKLOG)
    }

    pub(crate) fn is_in_backlog(&self, hold: HoldId, now: LogTime) -> bool {
        self.has_backlog(now)
            && self.billing(hold).and_then(|billing| billing.due).is_some_and(|due| due <= now)
    }

    /// When the first deadline changes its quotas. With a period that is its own time, however late it is recorded:
    /// the periods since then ran under the new policy.
    pub(crate) fn effective_time(&self, now: LogTime) -> LogTime {
        let is_periodic = |due: Due| match due {
            Due::Quota(scope, resource) => self.is_periodic(scope, resource),
            Due::Transfer(id) => {
                let loan = &self.tree.transfers()[&id];
                [loan.from, loan.to].into_iter().any(|side| self.is_periodic(side, loan.resource))
            }
            // Holds pin the cost that they accrued before the expiry, and no more.
            Due::Credit(..) => true,
            _ => false,
        };
        self.deadlines
            .policy
            .first()
            .filter(|(_, due)| self.has(rules::EXACT_PERIODS) && is_periodic(*due))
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

#[derive(Debug, Clone, Default)]
pub(crate) struct Deadlines {
    /// When something is due on quotas and transfers; follows from their rows.
    policy: BTreeSet<(LogTime, Due)>,
    /// The same for billings and exhaustions, which may have a backlog.
    cost: BTreeSet<(LogTime, Due)>,
    /// The quotas among the deadlines.
    quotas: BTreeSet<(ResourceId, ScopeId)>,
}

impl Deadlines {
    pub(crate) fn reschedule(&mut self, due: Due, before: Option<LogTime>, after: Option<LogTime>) {
        if before == after {
            return;
        }
        if let Due::Quota(scope, resource) = due {
            match after {
                Some(_) => self.quotas.insert((resource, scope)),
                None => self.quotas.remove(&(resource, scope)),
            };
        }
        let deadlines = match due {
            Due::Billing(_) | Due::Exhaustion(..) => &mut self.cost,
            _ => &mut self.policy,
        };
        if let Some(before) = before {
            deadlines.remove(&(before, due));
        }
        if let Some(after) = after {
            deadlines.insert((after, due));
        }
    }

    pub(crate) fn first_times(&self) -> impl Iterator<Item = LogTime> {
        self.policy.first().into_iter().chain(self.cost.first()).map(|(time, _)| *time)
    }

    pub(crate) fn first_of_cost(&self) -> Option<&(LogTime, Due)> {
        self.cost.first()
    }

    pub(crate) fn quotas(&self) -> &BTreeSet<(ResourceId, ScopeId)> {
        &self.quotas
    }
}
