//! A command also needs the permissions of its side effects, or it would be a way around them.

use super::permit::Allowed;
use super::{Permission, Permit, permission_denied};
use crate::automation::AutomationEvent;
use crate::command::Resize;
use crate::price::COST;
use crate::quota::Planned;
use crate::{Body, Limit, Path, ResourceId, ResourceKind, Scope, ScopeId};

impl Permit<'_> {
    /// Correcting budget that another principal committed is a refund.
    pub(crate) fn resize(self, command: &Resize) -> Allowed {
        self.hold(Permission::Settle, command.hold, &command.lines)?;
        let state = self.state;
        let foreign = state.hold(command.hold).filter(|hold| state.has_other_payer(hold.id, self.principal));
        for (line, path) in foreign.into_iter().flat_map(|hold| state.lines_of(hold)) {
            let resource = state.resource(line.resource);
            let mut named =
                command.lines.iter().filter(|named| named.scope == *path && named.resource == resource.name);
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
            Body::BookingCreated { lines, windows, .. } => self.new_booking(lines, windows),
            Body::QuotaSet { scope, resource, policy, .. } => {
                self.first_limit(*scope, *resource, policy.limit)
            }
            Body::QuotaScheduled { scope, resource, item, .. } => match &item.plan {
                Planned::Change { policy, .. } => self.first_limit(*scope, *resource, policy.limit),
                Planned::Override { limit, .. } => self.first_limit(*scope, *resource, *limit),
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
                    .try_for_each(|(resource, policy)| self.first_limit(scope.id, *resource, policy.limit))
            }
            Body::ScopeDeleted { scope, .. } => state.subtree(*scope).try_for_each(|gone| self.shed(gone)),
            Body::ScopeMoved { scope, to, .. } => {
                // A new scope at a vacated path has none of them.
                state.subtree(*scope).try_for_each(|moved| self.shed(moved))?;
                let Some(parent) = to.parent().and_then(|path| state.scope_at(&path)) else { return Ok(()) };
                let mut left =
                    state.path_up(*scope).skip(1).filter(|above| !state.is_within(parent.id, above.id));
                let mut entered = state.path_up(parent.id).filter(|above| !state.is_within(*scope, above.id));
                left.try_for_each(|above| self.shed(above))?;
                entered.try_for_each(|above| self.reprice(above))
            }
            _ => Ok(()),
        }
    }

    /// A path without a limit admits nothing, so its first limit raises that of the whole tenant.
    fn first_limit(self, scope: ScopeId, resource: ResourceId, limit: Limit) -> Allowed {
        let governs =
            |above: &Scope| above.quota(resource).is_some_and(|quota| quota.policy.limit != Limit::Inherit);
        // Cost is charged without a limit too, so its first one only restricts.
        if limit == Limit::Inherit
            || self.state.resource(resource).name.as_str() == COST
            || self.rights.top().has(Permission::Quotas)
            || self.state.path_up(scope).any(governs)
        {
            return Ok(());
        }
        let action = format!("setting the first limit of {} on a path", self.state.resource(resource).name);
        self.also(Permission::OwnLimit, Some(&self.state.scope(scope).path), &action)
    }

    /// The prices, locks and alerts of a scope stop applying.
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
        if self.state.has_alerts_at(scope.id) {
            self.also(Permission::Alerts, path, "shedding an alert")?;
        }
        Ok(())
    }

    fn reprice(self, scope: &Scope) -> Allowed {
        if self.state.prices_at(scope.id).all(|key| self.state.has_ended(key, self.now)) {
            return Ok(());
        }
        self.also(Permission::Resources, None, "changing the prices that apply to a scope")
    }

    fn also(self, permission: Permission, path: Option<&Path>, action: &str) -> Allowed {
        if path.map_or(self.rights.top(), |path| self.rights.at(path.as_str())).has(permission) {
            return Ok(());
        }
        let place = path.map_or("the top (/)", Path::as_str);
        Err(permission_denied(format!("{action} needs the permission {} at {place}", permission.name())))
    }
}
