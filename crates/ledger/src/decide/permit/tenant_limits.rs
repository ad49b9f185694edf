//! Bounds on the rows of a tenant's subtree, so that it cannot take the memory of all.

use std::collections::BTreeMap;

use quorate_base::reason;

use super::{Allowed, Permit};
use crate::access::{Permission, Permissions, Rights};
use crate::command::Action;
use crate::event::AutomationEvent;
use crate::state::auto_create_fill;
use crate::value::{Fill, Setting};
use crate::{Path, Rejection, Scope, State, refusal, rules};

impl<'a> Permit<'a> {
    /// The subtree whose bounds apply at a path; `None` with a grant at the top.
    pub(super) fn tenant_scope(self, rights: &Rights, path: &Path) -> Option<&'a Scope> {
        let (root, _) =
            rights.subtrees().iter().find(|(root, _)| rights.is_confined() && path.is_within(root))?;
        Some(self.state.scope(self.state.tenant_root(self.principal, self.state.scope_at(root)?.id)))
    }

    /// Refuses `more` holds or booked windows at a path beyond the hold limit.
    #[inline]
    pub(super) fn check_hold_limit(self, path: &Path, more: usize) -> Allowed {
        let limit = self.state.settings().get(Setting::HoldLimit);
        let all = Fill { used: (self.state.holds.len() + self.state.pool.waiters().len()) as u64, limit };
        if limit == 0 || self.state.bookings.is_empty() && all.fits(more) {
            return Ok(());
        }
        match self.tenant_scope(self.rights, path) {
            Some(root) if self.state.hold_fill(root.id).is_some_and(|fill| !fill.fits(more)) => Err(refusal(
                reason::TOO_MANY_HOLDS,
                format!(
                    "{} would have more than {limit} live holds and booked windows; release some, or have an administrator raise that: quorate cluster settings --hold-limit N",
                    root.path
                ),
            )),
            _ => Ok(()),
        }
    }

    /// A tenant has at most as many rules and alerts as it may have scopes.
    #[cold]
    pub(super) fn automation(self, event: &AutomationEvent) -> Allowed {
        let (AutomationEvent::RulePut(named, _) | AutomationEvent::AlertPut(named, _)) = event else {
            return Ok(());
        };
        let limit = self.state.settings().get(Setting::ScopeLimit);
        let root = self.tenant_scope(self.rights, &named.scope).map(|root| &root.path);
        if let Some(root) = root.filter(|root| self.state.has_definitions(root, named, limit)) {
            let violation = format!(
                "{root} has {limit} rules and alerts; an administrator can raise that: quorate cluster settings --scope-limit N"
            );
            return Err(refusal(reason::TOO_MANY_RULES, violation));
        }
        match event {
            AutomationEvent::RulePut(_, rule) if rule.auto_create > 0 => {
                self.auto_create(&named.scope, rule.most_created())
            }
            _ => Ok(()),
        }
    }

    /// A tenant's caps on auto-created scopes count against its limit of scopes, since no command makes those.
    fn auto_create(self, parent: &Path, cap: u64) -> Allowed {
        let rights = self.rights.narrowed(Permissions::of(&[Permission::Scopes]));
        let Some(root) = self.tenant_scope(&rights, parent) else { return Ok(()) };
        let most = self.state.subtree(root.id).map(|scope| {
            let caps = self.state.rules_at(scope.id).map(|rule| rule.value.most_created());
            let cap = caps.chain((scope.path == *parent).then_some(cap)).max().unwrap_or_default();
            cap.max(scope.children.len() as u64)
        });
        let limit = self.state.settings().get(Setting::ScopeLimit);
        if most.fold(0, u64::saturating_add) < limit {
            Ok(())
        } else {
            Err(too_many_scopes(&root.path, limit))
        }
    }

    pub(super) fn check_scope_limit(self, action: &Action) -> Allowed {
        let mut new = Vec::new();
        if !self.rights.top().has(Permission::Scopes) {
            new_scopes(self.state, action, &mut new);
        }
        if self.state.has(rules::ONE_SCOPE_BOUND) {
            let more = new.len();
            new.retain(|path| !could_auto_create(self.state, path, more));
        }
        if new.is_empty() {
            return Ok(());
        }
        let limit = usize::try_from(self.state.settings().get(Setting::ScopeLimit)).unwrap_or(usize::MAX);
        if self.state.scope_count() + new.len() <= limit {
            return Ok(());
        }
        let rights = self.rights.narrowed(Permissions::of(&[Permission::Scopes]));
        let mut counts: BTreeMap<&Path, usize> = BTreeMap::new();
        for root in new.iter().filter_map(|path| self.tenant_scope(&rights, path)) {
            *counts.entry(&root.path).or_default() += 1;
        }
        for (root, more) in counts {
            let id = self.state.scope_at(root).expect("a grant ends with its scope").id;
            if !self.state.scope_fill(id).fits(more) {
                return Err(too_many_scopes(root, limit as u64));
            }
        }
        Ok(())
    }
}

/// Whether a rule has room for `more` scopes like this one. Any request could make it then, so a sign-up may too.
fn could_auto_create(state: &State, path: &Path, more: usize) -> bool {
    let parent = path.parent().and_then(|parent| state.scope_at(&parent));
    parent.is_some()
        && state.auto_create_cap(path).is_some_and(|(_, cap)| auto_create_fill(parent, cap).fits(more))
}

fn new_scopes<'a>(state: &State, action: &'a Action, new: &mut Vec<&'a Path>) {
    match action {
        Action::CreateScope(command) => new.push(&command.path),
        Action::ApplyPlan(plan) => new.extend(
            plan.scopes.iter().map(|scope| &scope.path).filter(|path| state.scope_at(path).is_none()),
        ),
        Action::Batch(batch) => {
            batch.commands().iter().for_each(|part| new_scopes(state, &part.action, new));
        }
        _ => {}
    }
}

fn too_many_scopes(root: &Path, limit: u64) -> Rejection {
    let violation = format!(
        "{root} would have more than {limit} scopes; an administrator can raise that: quorate cluster settings --scope-limit N"
    );
    refusal(reason::TOO_MANY_SCOPES, violation)
}
