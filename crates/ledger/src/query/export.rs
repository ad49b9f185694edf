//! What there is, as a plan: applied to the same ledger it changes nothing, applied to an empty
//! one it makes the same resources, templates, scopes and policies.
//!
//! What is taken, locked, scheduled or on loan is no part of a plan.

use crate::automation::Source;
use crate::command::{
    Plan, PlannedException, PlannedQuota, PlannedScope, PutTemplate, SetPrice, TemplateQuota,
};
use crate::decide::quota::place::tiers_may_exceed;
use crate::money::{PriceKey, step_at};
use crate::pool::View;
use crate::tree::{ChildPolicy, Exceptions, Template};
use crate::{
    Amount, Limit, LogTime, Name, Quota, QuotaName, ResourceId, Scope, ScopeId, State, as_said, rules,
};

/// All resources and templates, and the scopes at and below one; all scopes without one.
pub fn export(state: &State, within: Option<ScopeId>) -> Plan {
    export_to(state, within, usize::MAX)
}

/// As [`export`], without what is more than so many levels below the scope, or the roots.
pub fn export_to(state: &State, within: Option<ScopeId>, depth: usize) -> Plan {
    Plan {
        resources: state.catalogue().map(|(_, resource)| resource.clone()).collect(),
        templates: state.templates().map(|template| planned_template(state, template)).collect(),
        scopes: scopes(state, within, depth).map(|scope| planned_scope(state, scope)).collect(),
        ..Plan::default()
    }
}

/// Whether such a plan names at most so many things. No more of them are looked at.
pub fn is_at_most(state: &State, within: Option<ScopeId>, depth: usize, most: usize) -> bool {
    let mut things = state.catalogue().count() + state.templates().count();
    things <= most
        && scopes(state, within, depth).all(|scope| {
            things += 1 + scope.accounts().iter().filter(|account| account.quota.is_some()).count();
            things <= most
        })
}

fn scopes(state: &State, within: Option<ScopeId>, depth: usize) -> impl Iterator<Item = &Scope> {
    let roots: Vec<&Scope> = match within {
        Some(scope) => vec![state.scope(scope)],
        None => state.trees().collect(),
    };
    roots.into_iter().flat_map(move |root| {
        let lowest = root.path.segments().count().saturating_add(depth);
        state.tree.subtree_pruned(root.id, move |scope| scope.path.segments().count() < lowest)
    })
}

pub fn planned_template(state: &State, template: &Template) -> PutTemplate {
    let quotas = template.quotas.iter().map(|(resource, policy)| TemplateQuota {
        resource: state.resource(*resource).name.clone(),
        policy: as_said(policy),
    });
    PutTemplate {
        name: template.name.clone(),
        description: template.description.clone(),
        quotas: quotas.collect(),
        if_version: None,
    }
}

pub fn planned_scope(state: &State, scope: &Scope) -> PlannedScope {
    let rules = scope.rules.as_deref();
    let quotas = scope.accounts().iter().filter_map(|account| {
        let policy = state.declared_policy(scope, account.resource)?;
        Some(PlannedQuota {
            resource: state.resource(account.resource).name.clone(),
            policy: as_said(&policy),
        })
    });
    PlannedScope {
        path: scope.path.clone(),
        kind: Some(scope.kind.clone()),
        labels: Some(scope.labels.clone()),
        schema: rules.map(|rules| rules.schema.clone()),
        child_policy: rules.map(|rules| rules.child_policy),
        template: template_in_force(state, scope),
        quotas: quotas.collect(),
    }
}

/// Drops the quotas that are as the template of the scope says: applying that makes them.
pub fn omit_template_quotas(state: &State, planned: &mut PlannedScope) {
    let Some(template) = planned.template.as_ref().and_then(|name| state.template(name)) else { return };
    planned.quotas.retain(|quota| {
        let given = state.resource_id(&quota.resource).and_then(|resource| template.policy(resource));
        given.is_none_or(|given| as_said(given) != quota.policy)
    });
}

/// The template of a scope, if applying it anew would make no quota that is not there: not when
/// it has been changed since, and not when one of its quotas was removed.
fn template_in_force(state: &State, scope: &Scope) -> Option<Name> {
    let applied = scope.template.as_deref()?;
    let current = state.template(&applied.template).expect("a template is never removed");
    let all_there = current.quotas.iter().all(|(resource, _)| scope.quota(*resource).is_some());
    (applied.version == current.version && all_there).then(|| applied.template.clone())
}

/// Drops the quotas that the rule of a scope would assign as they are. Applied elsewhere, they would count as set by
/// hand.
pub fn omit_rule_quotas(state: &State, scope: &Scope, planned: &mut PlannedScope) {
    let Some(assignment) = state.assignment(scope.id) else { return };
    planned.template.take_if(|name| {
        state
            .template(name)
            .is_some_and(|template| template.quotas.iter().any(|(id, _)| state.is_assigned(scope.id, *id)))
    });
    let (template, is_pending) =
        (assignment.template().and_then(|name| state.template(name)), state.is_rule_pending(scope));
    planned.quotas.retain(|quota| {
        let id = state.resource_id(&quota.resource).expect("it has a quota");
        if exported_exceptions(state, scope, id).is_some() {
            return false;
        }
        let is_as_given = || {
            template
                .and_then(|template| template.policy(id))
                .is_some_and(|given| as_said(given) == quota.policy)
        };
        assignment.quotas.get(&id) != Some(&Source::Rule)
            || state.exceptions_at((scope.id, id)).is_some()
            || !is_pending
                && (!is_as_given()
                    || exceeds_limit_above(state, scope, id)
                    // Rules act after a plan, whose guarantees need the one above them.
                    || state.load_at((scope.id, id), View::Promised) > 0
                        && has_planned_guarantee_below(state, scope, id)
                    || is_oversubscribed(state, scope, id))
    });
}

/// The exceptions of the quotas that [`omit_rule_quotas`] drops.
pub fn planned_exceptions(state: &State, scope: &Scope) -> Vec<PlannedException> {
    let planned = |resource| {
        let Exceptions { fields, values } = exported_exceptions(state, scope, resource)?;
        let quota = QuotaName { scope: scope.path.clone(), resource: state.resource(resource).name.clone() };
        Some(PlannedException { quota, fields: fields.clone(), policy: as_said(values) })
    };
    scope.accounts().iter().map(|account| account.resource).filter_map(planned).collect()
}

/// The exceptions of a quota, if they and its rule reproduce it. A clamped or autoscaled limit needs the whole policy.
fn exported_exceptions<'a>(
    state: &'a State,
    scope: &'a Scope,
    resource: ResourceId,
) -> Option<&'a Exceptions> {
    if !state.has(rules::EXPORTED_EXCEPTIONS) {
        return None;
    }
    let exceptions = scope.quota(resource)?.exceptions()?;
    let given = state.template(&state.winning_rule(scope)?.value.template)?.policy(resource)?;
    let follows_rule = state.assignment(scope.id)?.quotas.get(&resource) == Some(&Source::Rule)
        && (state.is_rule_pending(scope) || state.declared_policy(scope, resource)?.limit == given.limit);
    follows_rule.then_some(exceptions)
}

fn has_planned_guarantee_below(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    state.subtree(scope.id).skip(1).any(|below| {
        state.sharing_at((below.id, resource)).guaranteed() > 0
            && state.assignment(below.id).and_then(|assignment| assignment.quotas.get(&resource))
                != Some(&Source::Rule)
    })
}

/// The prices of a scope, and its absent and oversubscribed quotas.
/// Empty at a cluster version that could not apply them.
pub fn supplement(state: &State, scope: &Scope, now: LogTime) -> Plan {
    if !state.has(rules::PLAN_SUPPLEMENTS) {
        return Plan::default();
    }
    let name = |id| QuotaName { scope: scope.path.clone(), resource: state.resource(id).name.clone() };
    let assigned =
        state.assignment(scope.id).into_iter().flat_map(|assignment| assignment.quotas.keys().copied());
    let pooled =
        state.pool.resources_at(scope.id).map(|(_, id)| id).filter(|id| scope.account(*id).is_none());
    let counted = scope.accounts().iter().map(|account| account.resource).chain(pooled);
    Plan {
        prices: state.money.prices_at(scope.id).flat_map(|key| current_prices(state, key, now)).collect(),
        absent: assigned
            .filter(|id| scope.quota(*id).is_none() && !state.globals.deleted_resources.contains(id))
            .map(name)
            .collect(),
        oversubscribed: counted.filter(|id| is_oversubscribed(state, scope, *id)).map(name).collect(),
        ..Plan::default()
    }
}

/// The prices of a resource that hold in every tree; like [`supplement`], none before cluster version 14.
pub fn global_prices(state: &State, resource: ResourceId, now: LogTime) -> Vec<SetPrice> {
    let keys = state
        .prices_from(Some(PriceKey { resource, scope: None, budget: ResourceId(0) }))
        .map(|(key, _)| key);
    keys.take_while(|key| {
        state.has(rules::PLAN_SUPPLEMENTS) && key.resource == resource && key.scope.is_none()
    })
    .flat_map(|key| current_prices(state, key, now))
    .collect()
}

fn current_prices(state: &State, key: PriceKey, now: LogTime) -> impl Iterator<Item = SetPrice> {
    let entries = state.price_entries(key).iter().map(|entry| (Some(&entry.labels), &entry.steps[..]));
    [(None, state.price_steps(key, None))].into_iter().chain(entries).filter_map(move |(entry, steps)| {
        let (resource, budget) = (state.resource(key.resource), state.resource(key.budget));
        let scope = key.scope.map(|scope| state.scope(scope).path.clone());
        let price = SetPrice::of_unit_price(resource, scope, budget, entry, step_at(steps, now)?.amount);
        (price.amount.is_some() || price.is_requirement()).then_some(price)
    })
}

/// The lasting effective limit in units, and `i128::MAX` for an unlimited one.
fn lasting_units(state: &State, scope: &Scope, resource: ResourceId) -> Option<i128> {
    let policy = state.declared_policy(scope, resource).filter(|policy| policy.limit != Limit::Inherit)?;
    Some(policy.effective().map_or(i128::MAX, Amount::units))
}

/// The same, if nesting compares it with the limit of `above`.
fn compared_units(state: &State, scope: &Scope, above: ScopeId, resource: ResourceId) -> Option<i128> {
    let [own, other] = [scope.id, above].map(|id| state.period_length(id, resource));
    lasting_units(state, scope, resource).filter(|units| *units == i128::MAX || state.compares(own, other))
}

fn is_oversubscribed(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    has_excess_limits(state, scope, resource) || has_excess_guarantees(state, scope, resource)
}

/// Whether a cut has left guarantees above the guarantee or the ceiling of a scope.
fn has_excess_guarantees(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let place = (scope.id, resource);
    let (own, below) =
        (state.sharing_at(place).guarantee.map(Amount::units), state.load_at(place, View::Promised));
    let ceilings = [scope.quota(resource).and_then(Quota::assured), lasting_units(state, scope, resource)];
    own.or_else(|| state.tree.limit_above(place).map(|_| 0)).is_some_and(|bound| below > bound)
        || ceilings.into_iter().flatten().any(|ceiling| below.max(own.unwrap_or(0)) > ceiling)
}

/// Whether the lasting limits below a quota exceed its own: after a cut, or because they rely on a loan.
fn has_excess_limits(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let policy = state.rules(scope.id).child_policy;
    let units = |scope: &Scope| lasting_units(state, scope, resource);
    let Some(ceiling) = units(scope).filter(|_| policy != ChildPolicy::Unchecked) else { return false };
    let nearest = state.tree.subtree_pruned(scope.id, |below| below.id == scope.id || units(below).is_none());
    let mut limits = nearest.skip(1).filter_map(|below| compared_units(state, below, scope.id, resource));
    match policy {
        ChildPolicy::SumWithinParent => limits.fold(0, i128::saturating_add) > ceiling,
        _ => limits.any(|limit| limit > ceiling),
    }
}

/// Whether a rule would clamp a quota.
fn exceeds_limit_above(state: &State, scope: &Scope, resource: ResourceId) -> bool {
    let units = |scope: &Scope| lasting_units(state, scope, resource);
    let limited = |above: &Scope| Some((above.id, units(above).filter(|units| *units < i128::MAX)?));
    let Some((above, ceiling)) = state.path_up(scope.id).skip(1).find_map(limited) else { return false };
    match state.rules(scope.id).child_policy {
        child_policy if tiers_may_exceed(state, child_policy) => false,
        ChildPolicy::Unchecked => false,
        ChildPolicy::SumWithinParent
            if state
                .share(&state.tree.promised_below(above, resource), state.period_length(above, resource))
                > ceiling =>
        {
            true
        }
        _ => compared_units(state, scope, above, resource) > Some(ceiling),
    }
}
