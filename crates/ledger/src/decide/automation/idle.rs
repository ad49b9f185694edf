//! Idle scopes: auto-create would make each again with the same room, so deleting one resets no limit.

use quorate_base::reason;

use crate::automation::{Candidate, Source};
use crate::command::DeleteScope;
use crate::decide::{self, Context, Decided, tree};
use crate::money::Statement;
use crate::tree::Account;
use crate::{Labels, LogTime, Path, Scope, State, refusal, rules};

pub(crate) fn delete_idle(cx: Context<'_>, path: &Path) -> Decided {
    if let Some(reason) = cx.state.scope_at(path).and_then(|scope| cx.state.reason_to_keep(scope, cx.now)) {
        return Err(refusal(reason::NOT_IDLE, format!("{path} has {reason}")));
    }
    tree::delete(cx, &DeleteScope { path: path.clone(), recursive: false })
}

impl State {
    /// Whether a conditional deletion would succeed.
    pub fn is_idle(&self, path: &Path, now: LogTime) -> bool {
        let cx = Context::new(self, now);
        self.has(rules::IDLE_SCOPES) && delete_idle(cx, path).is_ok()
    }

    /// Children, live holds, loans and bookings are left out, since they prevent any deletion.
    fn reason_to_keep(&self, scope: &Scope, now: LogTime) -> Option<&'static str> {
        let id = scope.id;
        let mut sources = self.assignment(id).into_iter().flat_map(|assignment| assignment.quotas.values());
        if self.auto_create_cap(&scope.path).is_none() && !self.has_creator_above(scope)
            || self.is_rule_pending(scope)
        {
            Some("no rule that would create it again")
        } else if !scope.labels.is_empty()
            || tree::default_kind(self, id, &scope.path).as_ref() != Some(&scope.kind)
        {
            Some("labels or a kind of its own")
        } else if sources.any(|source| matches!(source, Source::Manual | Source::Blocked)) {
            Some("a quota that differs from its rule")
        } else if self.wallets_at(id).next().is_some() {
            Some("had credits")
        } else if self.money.enrollments().contains_key(&id)
            || self.open_statements(id, now).last().is_some_and(Statement::has_balance)
        {
            Some("invoices of its own, or a balance to carry")
        } else if self.money.prices_at(id).next().is_some()
            || self.rules_at(id).next().is_some()
            || self.automation.has_alerts_at(id)
            || self.directory.refers_to(id)
        {
            Some("a price, a rule, an alert, a grant or an API key")
        } else {
            let mut accounts = scope.accounts().iter();
            accounts.find_map(|account| self.reason_to_keep_quota(scope, account, now)).or_else(|| {
                self.holds.unsettled.is_awaited_at(id, now).then_some("an expired hold to settle")
            })
        }
    }

    fn reason_to_keep_quota(&self, scope: &Scope, account: &Account, now: LogTime) -> Option<&'static str> {
        let quota = account.quota.as_ref()?;
        let mut periods = quota.period_at(now).into_iter().chain(quota.suspended_at(now));
        let has_limit = quota.effective().is_some() || quota.policy.terms().soft.is_some();
        if !self.is_assigned(scope.id, account.resource) || quota.exceptions().is_some() {
            Some("a quota that differs from its rule")
        } else if quota.lock.is_some() || !quota.schedule().is_empty() || quota.policy.autoscale().is_some() {
            Some("a lock, a schedule or autoscaling")
        } else if quota.live_increases().next().is_some() {
            Some("a raise, or an open request for one")
        } else if quota.tokens_at(now).is_some_and(|tokens| !tokens.has(tokens.burst.units())) {
            Some("a token bucket that is not full")
        } else if periods.any(|period| !period.used.is_zero() || !period.rolled_over.is_zero())
            || quota.all_caps_at(now).any(|(_, cap)| !cap.used.is_zero())
            || quota.retired_caps().iter().any(|(_, cap)| now < cap.window.end)
            || self.label_cap_meters((scope.id, account.resource), now).any(|meter| meter.values() > 0)
            || has_limit && !self.standing(scope.id, account, now).used.is_zero()
        {
            Some("use or rollover that still counts")
        } else {
            None
        }
    }

    /// Whether a rule of its parent auto-creates the children of a scope, and the scope with them.
    pub(crate) fn has_creator_above(&self, scope: &Scope) -> bool {
        let mut rules = scope.parent.into_iter().flat_map(|parent| self.rules_at(parent));
        rules.any(|rule| {
            rule.value.creates_grandchildren() && rule.value.pattern.begins_with(scope.path.name())
        })
    }

    /// The nearest existing ancestor of a path and the cap on children, if a rule auto-creates a scope there.
    pub fn auto_create_cap(&self, path: &Path) -> Option<(&Scope, u32)> {
        let parent = path.parent()?;
        let nearest = self.scope_at(&parent).or_else(|| self.scope_at(&parent.parent()?))?;
        let (kind, labels) = (&decide::tree::default_kind(self, nearest.id, path)?, &Labels::default());
        let rules = self.matching_rules(Candidate { parent: Some(nearest.id), path, kind, labels });
        let creating =
            rules.filter(|rule| self.scope(rule.scope).path == parent || rule.value.creates_grandchildren());
        let cap = creating.map(|rule| rule.value.auto_create).max()?;
        (cap > 0).then_some((nearest, cap))
    }
}
