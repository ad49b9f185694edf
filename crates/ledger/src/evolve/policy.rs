//! Folding what happens to quotas and transfers.

use crate::event::{Overrun, OverrunReason, TransferSide};
use crate::state::{Due, Row, RowKey};
use crate::tree::{Account, Planned, Promise, Scheduled, Transfer};
use crate::value::rules;
use crate::{Body, Event, Limit, LogTime, Quota, ResourceId, Revision, ScopeId, State};

impl State {
    /// The change takes effect `at` a time, which is before the event's if it was overdue.
    pub(super) fn fold_policy(&mut self, event: &Event, at: LogTime) {
        let cluster_version = self.version();
        match &event.body {
            Body::QuotaSet { scope, resource, policy, version, scheduled, previous, .. } => {
                if policy.timing().period.is_some()
                    && previous.as_ref().is_none_or(|before| before.timing() != policy.timing())
                    || policy.pacing().has_caps()
                        && previous.as_ref().is_none_or(|before| before.with_limit(policy.limit) != *policy)
                    || self.has_rests()
                        && previous.as_ref().is_some_and(|before| before.with_limit(policy.limit) != *policy)
                {
                    self.settle_within(*scope, *resource, at);
                }
                self.note_ended_increases((*scope, *resource), Some(policy));
                let mut policy = policy.clone();
                self.tree.terms.intern(&mut policy);
                self.change_policy(*scope, *resource, at, |account| {
                    account.version = *version;
                    let zero = account.used.clamped(0);
                    let quota = account.quota.get_or_insert_with(Quota::inheriting);
                    quota.set_policy(policy, at, zero, cluster_version);
                    if let Some(exceptions) = event.details.exceptions.as_deref() {
                        quota.set_exceptions(exceptions.clone());
                    }
                    if let Some(id) = scheduled {
                        drop_scheduled(account, *id);
                    }
                });
            }
            Body::QuotaDeleted { scope, resource, version, .. } => {
                if self.has_rests() {
                    self.settle_within(*scope, *resource, at);
                }
                self.note_ended_increases((*scope, *resource), None);
                self.change_policy(*scope, *resource, at, |account| {
                    account.version = *version;
                    account.quota = None;
                });
            }
            Body::QuotaLocked { scope, resource, lock, version } => {
                self.change_quota(*scope, *resource, at, *version, |quota| {
                    quota.lock = Some(Box::new(lock.clone()));
                });
            }
            Body::QuotaUnlocked { scope, resource, version } => {
                self.change_quota(*scope, *resource, at, *version, |quota| quota.lock = None);
            }
            Body::QuotaScheduled { scope, resource, item, version, .. } => {
                self.change_policy(*scope, *resource, at, |account| schedule(account, item, *version));
            }
            Body::ScheduleCancelled { scope, resource, id, version, .. }
            | Body::ScheduleFailed { scope, resource, id, version, .. } => {
                self.change_policy(*scope, *resource, at, |account| {
                    account.version = *version;
                    drop_scheduled(account, *id);
                });
            }
            Body::OverrideSwitched { scope, resource, id, active, version, .. } => {
                self.change_policy(*scope, *resource, at, |account| {
                    account.version = *version;
                    if *active { activate(account, *id) } else { drop_scheduled(account, *id) }
                });
            }
            Body::QuotaTransferred { from, to, resource, amount, until } => {
                self.set_limit(*resource, at, from);
                self.set_limit(*resource, at, to);
                if let Some(until) = until {
                    let id = self.schedule_id(event.revision);
                    let (from, to, resource, amount) = (from.scope, to.scope, *resource, *amount);
                    self.write(Row::Transfer(Transfer { id, from, to, resource, amount, until: *until }));
                }
            }
            Body::TransferReturned { id, from, to, resource, .. } => {
                for side in [from, to].into_iter().flatten() {
                    self.set_limit(*resource, at, side);
                }
                self.erase(RowKey::Transfer(*id));
            }
            Body::Credit(credit) => {
                self.note_issuer(event, credit);
                self.fold_credit(credit, at);
            }
            Body::Increase(increase) => self.fold_increase(increase, at),
            Body::Invoice(invoice) => self.fold_invoice(invoice),
            Body::PriceListed(listed) => self.fold_price_listed(listed),
            // That the clock has ended stands in what was touched.
            Body::ClockEnded { .. } => {}
            _ => self.fold_timed(event),
        }
    }

    /// As [`State::change_account`], for what may change a policy: keeps what is promised above.
    pub(crate) fn change_policy(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        at: LogTime,
        change: impl FnOnce(&mut Account),
    ) {
        let (before, keeps_rollover) = (self.promise(scope, resource), self.has(rules::KEPT_ROLLOVER));
        let caps = self.label_cap_ids((scope, resource));
        self.change_account(scope, resource, |account| {
            // The periods that have ended did so under the policy as it was.
            account.quota.iter_mut().for_each(|quota| quota.turn(at));
            change(account);
            account.quota.iter_mut().filter(|_| keeps_rollover).for_each(Quota::keep_rollover);
        });
        self.replace_promise(scope, resource, &before);
        self.replace_counters((scope, resource), &caps, &self.label_cap_ids((scope, resource)));
    }

    pub(crate) fn change_quota(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        at: LogTime,
        version: u64,
        change: impl FnOnce(&mut Quota),
    ) {
        self.change_policy(scope, resource, at, |account| {
            account.version = version;
            change(account.quota.as_mut().expect("a changed quota is there"));
        });
    }

    fn set_limit(&mut self, resource: ResourceId, at: LogTime, side: &TransferSide) {
        self.change_quota(side.scope, resource, at, side.version, |quota| {
            quota.policy = quota.policy.with_limit(Limit::Amount(side.limit));
        });
    }

    pub(crate) fn put_transfer(&mut self, transfer: Transfer) {
        self.deadlines.reschedule(Due::Transfer(transfer.id), None, Some(transfer.until));
        self.tree.put_transfer(transfer);
    }

    pub(crate) fn drop_transfer(&mut self, id: Revision) {
        let transfer = self.tree.remove_transfer(id);
        self.deadlines.reschedule(Due::Transfer(id), Some(transfer.until), None);
    }

    pub(crate) fn count_overruns(&mut self, overruns: &[Overrun]) {
        overruns
            .iter()
            .filter(|overrun| overrun.reason == OverrunReason::Forced)
            .for_each(|overrun| self.note_overage(overrun));
        self.count_would_deny(overruns);
    }

    pub(super) fn count_would_deny(&mut self, overruns: &[Overrun]) {
        let mut last = None;
        for overrun in overruns {
            // A request over both the limit and the rate of a quota counts once.
            let place = (overrun.scope, overrun.resource);
            if matches!(overrun.reason, OverrunReason::Warn | OverrunReason::Shadow)
                && last.replace(place) != Some(place)
            {
                self.change_account(overrun.scope, overrun.resource, |account| {
                    let quota = account.quota.as_mut().expect("a limit that was overrun is there");
                    quota.live_mut().would_deny += 1;
                });
            }
        }
    }

    /// Updates the sums above a scope whose promise was `before`.
    pub(crate) fn replace_promise(&mut self, scope: ScopeId, resource: ResourceId, before: &Promise) {
        self.pool.invalidate_account(&self.tree, (scope, resource));
        let (parent, after) = (self.scope(scope).parent, self.promise(scope, resource));
        if after != *before {
            self.tree.promise_more(parent, resource, &after, 1);
            self.tree.promise_more(parent, resource, before, -1);
        }
    }
}

fn schedule(account: &mut Account, item: &Scheduled, version: u64) {
    account.version = version;
    // A change may be scheduled where there is no quota yet: until then it inherits.
    let quota = account.quota.get_or_insert_with(Quota::inheriting);
    quota.live_mut().schedule.push(item.clone());
}

fn drop_scheduled(account: &mut Account, id: Revision) {
    let quota = account.quota.as_mut().expect("a quota with a schedule is there");
    quota.live_mut().schedule.retain(|item| item.id != id);
    quota.tidy();
}

fn activate(account: &mut Account, id: Revision) {
    let quota = account.quota.as_mut().expect("a quota with a schedule is there");
    for item in &mut quota.live_mut().schedule {
        if let Planned::Override { active, .. } = &mut item.plan {
            *active |= item.id == id;
        }
    }
}
