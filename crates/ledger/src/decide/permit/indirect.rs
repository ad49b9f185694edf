//! A command also needs the permissions of its side effects, or it would be a way around them.

use super::{Allowed, Permit};
use crate::access::{Permission, permission_denied};
use crate::command::HoldAmount;
use crate::decide::Context;
use crate::decide::quota::increase::guarantee_patch;
use crate::event::{AutomationEvent, IncreaseEvent, QueueChange};
use crate::money::COST;
use crate::tree::{IncreaseState, IncreaseTarget, Planned};
use crate::{Body, HoldId, Limit, Path, Policy, ResourceId, ResourceKind, Scope, ScopeId};

fn governs(scope: &Scope, resource: ResourceId) -> bool {
    scope.quota(resource).is_some_and(|quota| quota.policy.limit != Limit::Inherit)
}

impl Permit<'_> {
    /// Correcting budget that another principal committed is a refund.
    pub(crate) fn resize(self, id: HoldId, lines: &[HoldAmount]) -> Allowed {
        let state = self.state;
        let foreign = state.live_hold(id).filter(|hold| state.money.has_other_payer(hold.id, self.principal));
        for (line, path) in foreign.into_iter().flat_map(|hold| state.lines_of(hold)) {
            let resource = state.resource(line.resource);
            let mut named =
                lines.iter().filter(|named| named.scope == *path && named.resource == resource.name);
            if resource.kind == ResourceKind::Budget && named.any(|named| named.amount < line.used.number()) {
                self.also(
                    Permission::Refund,
                    Some(path),
                    "correcting budget that another principal committed",
                )?;
            }
        }
        Ok(())
    }

    pub(super) fn side_effects(self, body: &Body) -> Allowed {
        let state = self.state;
        match body {
            Body::Reserved(reserved) => {
                reserved.lines.iter().take(1).try_for_each(|line| self.check_hold_limit(&line.path, 1))
            }
            Body::Queue(queue) if matches!(queue.change, QueueChange::Queued(_)) => {
                self.new_waiter(&queue.lines[0].path)
            }
            Body::BookingCreated { lines, windows, .. } => self.new_booking(lines, windows),
            Body::BookingExtended { lines, window, previous_end, .. } => {
                self.extension(lines, *window, *previous_end)
            }
            Body::QuotaSet { scope, resource, policy, .. } => {
                self.topmost_limit(*scope, *resource, |_| policy.clone())
            }
            // The author of the policy answers for an auto-approval.
            Body::Increase(it)
                if it.increase.state == IncreaseState::Approved && !it.increase.decided_by.is_empty() =>
            {
                self.approval(it)
            }
            Body::QuotaReset { scope, resource, .. } => self.cancel_debt(*scope, *resource),
            Body::QuotaDeleted { scope, resource, .. } => {
                self.cancel_debt(*scope, *resource)?;
                self.topmost_limit(*scope, *resource, |old| old.with_limit(Limit::Inherit))
            }
            Body::QuotaScheduled { scope, resource, item, .. } => match &item.plan {
                Planned::Change { policy, fields } => {
                    self.topmost_limit(*scope, *resource, |old| old.changed(policy, fields.as_deref()))
                }
                Planned::Override { limit, .. } => {
                    self.topmost_limit(*scope, *resource, |old| old.with_limit(*limit))
                }
            },
            Body::Automation(event) => {
                let AutomationEvent::RulePut(named, rule) = &**event else { return Ok(()) };
                let Some((scope, template)) =
                    state.scope_at(&named.scope).zip(state.template(&rule.template))
                else {
                    return Ok(());
                };
                template
                    .quotas
                    .iter()
                    .filter(|(resource, policy)| {
                        policy.limit != Limit::Inherit && self.is_unbounded(Some(scope.id), *resource)
                    })
                    .try_for_each(|(resource, _)| self.lift(scope.id, *resource))
            }
            Body::ScopeDeleted { scope, .. } => state
                .subtree(*scope)
                .try_for_each(|gone| self.vacate_credits(gone).and_then(|()| self.shed(gone))),
            Body::ScopeMoved { scope, to, .. } => {
                state.subtree(*scope).try_for_each(|moved| self.vacate_credits(moved))?;
                // A new scope at a vacated path has none of them.
                state.subtree(*scope).try_for_each(|moved| self.shed(moved))?;
                let Some(parent) = to.parent().and_then(|path| state.scope_at(&path)) else { return Ok(()) };
                let mut left =
                    state.path_up(*scope).skip(1).filter(|above| !state.is_within(parent.id, above.id));
                let mut entered = state.path_up(parent.id).filter(|above| !state.is_within(*scope, above.id));
                left.try_for_each(|above| self.shed(above))?;
                let from = state.scope(*scope).parent;
                for moved in state.subtree(*scope) {
                    for resource in moved.accounts().iter().map(|account| account.resource) {
                        if governs(moved, resource)
                            && self.is_unbounded(Some(parent.id), resource)
                            && !self.is_unbounded(from, resource)
                        {
                            self.lift(parent.id, resource)?;
                        }
                    }
                }
                entered.try_for_each(|above| self.reprice(above))
            }
            _ => Ok(()),
        }
    }

    /// An approver gives nothing that it could not set.
    fn approval(self, IncreaseEvent { scope, resource, increase, .. }: &IncreaseEvent) -> Allowed {
        let amount = increase.asked.amount;
        match increase.target {
            IncreaseTarget::Limit => {
                self.topmost_limit(*scope, *resource, |old| old.with_limit(Limit::Amount(amount)))
            }
            IncreaseTarget::Cap(..) if self.is_unbounded(self.state.scope(*scope).parent, *resource) => {
                self.lift(*scope, *resource)
            }
            IncreaseTarget::Cap(..) => Ok(()),
            IncreaseTarget::Guarantee => {
                let (cx, amount) =
                    (Context::new(self.state, self.now), increase.approved.map_or(amount, |it| it.amount));
                self.decision(&guarantee_patch(cx, (*scope, *resource), amount)?)
            }
        }
    }

    /// A path without a limit admits nothing, so the topmost limit of a path bounds the whole tenant.
    fn topmost_limit(self, id: ScopeId, resource: ResourceId, change: impl Fn(&Policy) -> Policy) -> Allowed {
        let (state, scope) = (self.state, self.state.scope(id));
        if !self.is_unbounded(scope.parent, resource) {
            return Ok(());
        }
        let absent = Policy::inheriting();
        let old = scope.quota(resource).map_or(&absent, |quota| &quota.policy);
        let new = change(old);
        let restricts = match (old.limit, new.limit) {
            (Limit::Inherit, Limit::Inherit) => true,
            (Limit::Unlimited, Limit::Amount(_)) => old.with_limit(new.limit) == new,
            (_, Limit::Inherit) => !state.subtree(id).skip(1).any(|below| governs(below, resource)),
            (Limit::Amount(before), Limit::Amount(after)) => {
                after <= before && old.with_limit(new.limit) == new
            }
            _ => false,
        };
        if restricts { Ok(()) } else { self.lift(id, resource) }
    }

    /// Whether a tenant's limit below a scope would have none above it. Cost is charged without a limit too, so its limits
    /// only restrict.
    fn is_unbounded(self, scope: Option<ScopeId>, resource: ResourceId) -> bool {
        !self.rights.top().has(Permission::Quotas)
            && self.state.resource(resource).name.as_str() != COST
            && scope.is_none_or(|scope| !self.state.path_up(scope).any(|above| governs(above, resource)))
    }

    fn lift(self, scope: ScopeId, resource: ResourceId) -> Allowed {
        let action = format!(
            "setting or lifting the topmost limit of {} on a path",
            self.state.resource(resource).name
        );
        self.also(Permission::OwnLimit, Some(&self.state.scope(scope).path), &action)
    }

    /// The prices, locks, invoices and alerts of a scope stop applying.
    fn shed(self, scope: &Scope) -> Allowed {
        self.reprice(scope)?;
        // A scope that the principal does not see stays unnamed.
        let path = Some(&scope.path).filter(|path| self.rights.sees(path.as_str()));
        if scope
            .accounts()
            .iter()
            .filter_map(|account| account.quota.as_ref())
            .any(|quota| quota.lock.is_some())
        {
            self.also(Permission::Quotas, path, "shedding a lock")?;
            self.quota(&scope.path)?;
        }
        if self.state.money.enrollments().contains_key(&scope.id) {
            self.also(Permission::Invoices, path, "shedding invoices")?;
            self.disenroll(&scope.path)?;
        }
        if self.state.automation.has_alerts_at(scope.id) {
            self.also(Permission::Alerts, path, "shedding an alert")?;
        }
        Ok(())
    }

    /// A new scope at the path would have no debt, and would take each payment a second time.
    fn vacate_credits(self, scope: &Scope) -> Allowed {
        if self.state.wallets_at(scope.id).next().is_none() {
            return Ok(());
        }
        self.also(
            Permission::Credits,
            scope.path.parent().as_ref(),
            "moving or deleting a scope that has had credits",
        )
    }

    /// Cancelled debt is worth as much as a credit.
    fn cancel_debt(self, scope: ScopeId, resource: ResourceId) -> Allowed {
        let scope = self.state.scope(scope);
        if !scope.quota(resource).is_some_and(|quota| quota.has_debt(self.now)) {
            return Ok(());
        }
        self.also(Permission::Credits, scope.path.parent().as_ref(), "cancelling debt")
    }

    fn reprice(self, scope: &Scope) -> Allowed {
        if self.state.money.prices_at(scope.id).all(|key| self.state.money.has_ended(key, self.now)) {
            return Ok(());
        }
        self.also(Permission::Resources, None, "changing the prices that apply to a scope")
    }

    pub(super) fn also(self, permission: Permission, path: Option<&Path>, action: &str) -> Allowed {
        if path.map_or(self.rights.top(), |path| self.rights.at(path.as_str())).has(permission) {
            return Ok(());
        }
        let place = path.map_or("the top (/)", Path::as_str);
        Err(permission_denied(format!("{action} needs the permission {} at {place}", permission.name())))
    }
}
