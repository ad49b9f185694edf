//! Finds, of each kind of bound, the one that is nearest to its limit.

use std::collections::{BTreeMap, BTreeSet};

use crate::access::Permission;
use crate::automation::AssignmentRule;
use crate::retry::TenantTag;
use crate::state::auto_create_fill;
use crate::value::{DAY_MS, Fill, Setting};
use crate::{LogTime, Scope, ScopeId, State};

const SCOPES_PER_STEP: u32 = 2_048;

/// Only so much of a lifetime counts, so that its warning comes at most 30 days early.
const MAX_LIFETIME_MS: u64 = 150 * DAY_MS;

/// A key with a shorter lifetime is meant to expire.
const MIN_LIFETIME_MS: u64 = 7 * DAY_MS;

/// The warning outlasts the expiry, or it would end just as the key's client is locked out.
const EXPIRED_WARNING_MS: u64 = 7 * DAY_MS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BoundKind {
    Keys,
    Scopes,
    Holds,
    Waiters,
    AutoCreate,
    LabelValues,
    /// In seconds.
    ApiKeyLifetime,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bound {
    /// A scope, a quota or a principal; empty for the whole ledger, and for a tenant without a row.
    pub subject: String,
    pub fill: Fill,
}

/// A walk over all scopes in steps, between which the state may change.
#[derive(Debug, Default)]
pub struct BoundSurvey {
    next: u32,
    /// The tenants' subtrees whose scopes are counted already.
    counted: BTreeSet<ScopeId>,
    pub fullest: BTreeMap<BoundKind, Bound>,
}

impl BoundSurvey {
    /// Returns whether scopes are left.
    pub fn step(&mut self, state: &State, now: LogTime) -> bool {
        if self.next == 0 {
            self.key_table(state, now);
            self.api_keys(state, now);
        }
        let (first, ScopeId(end)) = (self.next, state.tree.next_scope());
        self.next = first.saturating_add(SCOPES_PER_STEP);
        for scope in (first..self.next.min(end)).filter_map(|id| state.find_scope(ScopeId(id))) {
            self.tenants(state, scope);
            self.auto_create(state, scope);
            self.label_values(state, scope, now);
        }
        self.next < end
    }

    fn offer(&mut self, kind: BoundKind, fill: Fill, subject: impl FnOnce() -> String) {
        if self.fullest.get(&kind).is_none_or(|fullest| fill.is_fuller_than(fullest.fill)) {
            self.fullest.insert(kind, Bound { subject: subject(), fill });
        }
    }

    fn key_table(&mut self, state: &State, now: LogTime) {
        let limit = state.settings().get(Setting::KeyCapacity);
        self.offer(BoundKind::Keys, Fill { used: state.key_usage(now).weight, limit }, String::new);
        if let Some(tenant) = state.largest_key_tenant()
            && let Some(fill) = state.retries.keys.share_fills(Some(tenant), limit, now).last()
        {
            let mut names = state.directory.iter().map(|principal| principal.name.as_str());
            let name = || names.find(|name| TenantTag::named(name) == tenant).unwrap_or_default().to_owned();
            self.offer(BoundKind::Keys, fill, name);
        }
    }

    fn api_keys(&mut self, state: &State, now: LogTime) {
        for principal in state.directory.iter() {
            if let Some(key) = &principal.key
                && let Some(end) = key.expires_at.filter(|end| end.saturating_add(EXPIRED_WARNING_MS) > now)
                && end.saturating_sub(key.created_at) >= MIN_LIFETIME_MS
            {
                let limit = end.saturating_sub(key.created_at).min(MAX_LIFETIME_MS).div_ceil(1_000);
                let fill =
                    Fill { used: limit.saturating_sub(end.saturating_sub(now).div_ceil(1_000)), limit };
                self.offer(BoundKind::ApiKeyLifetime, fill, || principal.name.to_string());
            }
        }
    }

    /// Only the bounds that a grant at this scope can run into.
    fn tenants(&mut self, state: &State, scope: &Scope) {
        for principal in state.directory.granted_at(scope.id) {
            let may = |at: Option<ScopeId>, permission| {
                let mut roles = principal.grants.iter().filter(|(granted, _)| *granted == at);
                roles.any(|(_, role)| state.role(role).is_some_and(|all| all.has(permission)))
            };
            let root = state.scope(state.tenant_root(principal.name.as_str(), scope.id));
            let subject = || root.path.to_string();
            let is_confined = principal.grants.iter().all(|(granted, _)| granted.is_some());
            if is_confined && may(Some(scope.id), Permission::Reserve) {
                state
                    .hold_fill(root.id)
                    .into_iter()
                    .for_each(|fill| self.offer(BoundKind::Holds, fill, subject));
                self.offer(BoundKind::Waiters, state.waiter_fill(root.id), subject);
            }
            if may(Some(scope.id), Permission::Scopes)
                && !may(None, Permission::Scopes)
                && self.counted.insert(root.id)
            {
                self.offer(BoundKind::Scopes, state.scope_fill(root.id), subject);
            }
        }
    }

    /// Where the patterns of several rules overlap, the highest cap counts.
    fn auto_create(&mut self, state: &State, scope: &Scope) {
        let inherited = scope.parent.into_iter().flat_map(|parent| state.rules_at(parent)).filter(|rule| {
            rule.value.creates_grandchildren() && rule.value.pattern.begins_with(scope.path.name())
        });
        let all = state.rules_at(scope.id).chain(inherited).map(|rule| &rule.value);
        let rules: Vec<&AssignmentRule> = all.filter(|rule| rule.auto_create > 0).collect();
        for rule in &rules {
            let covering =
                rules.iter().filter(|other| other.pattern == rule.pattern || other.pattern.as_str() == "*");
            let cap = covering.fold(0, |cap, other| other.auto_create.max(cap));
            self.offer(BoundKind::AutoCreate, auto_create_fill(Some(scope), cap), || scope.path.to_string());
        }
    }

    fn label_values(&mut self, state: &State, scope: &Scope, now: LogTime) {
        for account in state.accounts(scope.id) {
            let meters = state.label_cap_meters((scope.id, account.resource), now);
            for meter in meters.filter(|meter| meter.of.selector.is_per_value()) {
                let resource = &state.resource(account.resource).name;
                let subject = || format!("{}:{resource} ({})", scope.path, meter.of.selector);
                self.offer(BoundKind::LabelValues, meter.value_fill(), subject);
            }
        }
    }
}
