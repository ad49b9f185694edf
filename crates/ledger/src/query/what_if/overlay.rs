//! A plan as limits that hold throughout a replay, each from when its scope and its resource exist.

use std::collections::{BTreeMap, BTreeSet};

use super::fork::Fork;
use crate::automation::{AssignmentRule, Named};
use crate::command::{Action, AutomationChange, NewPolicy, Plan, PlannedScope, PutTemplate, TemplateQuota};
use crate::decide::quota::policy::resolve;
use crate::tree::{Planned, Template};
use crate::{
    Body, Malformed, Name, Path, Policy, Rejection, ResourceId, Scope, ScopeId, State, as_said, malformed,
};

/// The plan of a replay.
#[derive(Default)]
pub struct Overlay {
    /// Refused requests, and the refused parts of partial ones, stay refused: they would take the room of granted ones.
    pub keeps_refusals: bool,
    templates: BTreeMap<Name, PutTemplate>,
    /// The templates that it refers to, as they are today: for the time before they were made.
    fallbacks: BTreeMap<Name, PutTemplate>,
    scopes: BTreeMap<Path, PlannedScope>,
    rules: BTreeMap<Path, BTreeMap<Name, AssignmentRule>>,
    /// The scopes on which it must be imposed again; all if it is stale.
    dirty: BTreeSet<Path>,
    is_stale: bool,
    /// Its scopes and resources that have not existed so far.
    unseen_scopes: BTreeSet<Path>,
    unseen_resources: BTreeSet<Name>,
}

impl Overlay {
    /// The names and policies of the plan are checked against the present state. It prunes nothing.
    pub fn new(present: &State, plan: &Plan) -> Result<Self, Rejection> {
        let mut overlay = Self { is_stale: true, ..Self::default() };
        let planned: BTreeSet<&Name> = plan.resources.iter().map(|resource| &resource.name).collect();
        for (position, template) in plan.templates.iter().enumerate() {
            let quotas = template.quotas.iter().map(|quota| (&quota.resource, &quota.policy));
            overlay.add_resources(present, &planned, &format!("templates[{position}]"), quotas)?;
            overlay
                .templates
                .insert(template.name.clone(), PutTemplate { if_version: None, ..template.clone() });
        }
        for (position, scope) in plan.scopes.iter().enumerate() {
            let quotas = scope.quotas.iter().map(|quota| (&quota.resource, &quota.policy));
            overlay.add_resources(present, &planned, &format!("scopes[{position}]"), quotas)?;
            overlay.scopes.insert(scope.path.clone(), scope.clone());
        }
        for (named, rule) in &plan.rules {
            overlay.rules.entry(named.scope.clone()).or_default().insert(named.name.clone(), rule.clone());
        }
        let of_scopes = plan.scopes.iter().filter_map(|scope| scope.template.as_ref());
        let names: BTreeSet<&Name> =
            of_scopes.chain(plan.rules.iter().map(|(_, rule)| &rule.template)).collect();
        for name in names {
            if !overlay.has_template(name) && present.template(name).is_none() {
                return Err(Rejection::UnknownTemplate(name.clone()));
            }
            overlay
                .fallbacks
                .extend(present.template(name).map(|template| (name.clone(), putting(present, template))));
        }
        overlay.unseen_scopes = overlay.scopes.keys().chain(overlay.rules.keys()).cloned().collect();
        Ok(overlay)
    }

    fn add_resources<'a>(
        &mut self,
        present: &State,
        planned: &BTreeSet<&Name>,
        place: &str,
        quotas: impl Iterator<Item = (&'a Name, &'a NewPolicy)>,
    ) -> Result<(), Rejection> {
        for (at, (name, policy)) in quotas.enumerate() {
            if let Some(resource) = present.resource_id(name) {
                resolve(present, resource, policy).map_err(|Malformed { field, problem }| {
                    malformed(format!("plan.{place}.quotas[{at}].{field}"), problem)
                })?;
            } else if !planned.contains(name) {
                return Err(Rejection::UnknownResources(vec![name.clone()]));
            }
            self.unseen_resources.insert(name.clone());
        }
        Ok(())
    }

    pub(super) fn has_template(&self, name: &Name) -> bool {
        self.templates.contains_key(name)
    }

    pub(super) fn rule(&self, named: &Named) -> Option<&AssignmentRule> {
        self.rules.get(&named.scope)?.get(&named.name)
    }

    /// Notes that a scope has appeared or changed.
    pub(super) fn invalidate(&mut self, path: &Path) {
        self.dirty.insert(path.clone());
    }

    /// Notes that resources, templates or paths have changed.
    pub(super) fn invalidate_all(&mut self) {
        self.is_stale = true;
    }

    /// The names of its scopes and resources that never existed.
    pub(super) fn into_unapplied(self) -> Vec<String> {
        let scopes = self.unseen_scopes.iter().map(ToString::to_string);
        scopes.chain(self.unseen_resources.iter().map(ToString::to_string)).collect()
    }

    /// The policies that the plan pins at a scope, by the fork's resources. Rules assign the others in the fork.
    pub(super) fn pins(&self, actual: &State, fork: &State, path: &Path) -> BTreeMap<ResourceId, Policy> {
        let (planned, in_fact) = (self.scopes.get(path), actual.scope_at(path));
        let applied = in_fact.and_then(|scope| scope.template.as_deref()).map(|applied| &applied.template);
        let wanted = planned.and_then(|planned| planned.template.as_ref()).or(applied);
        let mut pins = BTreeMap::new();
        if let Some(template) = wanted.and_then(|name| fork.template(name)) {
            let differs = actual.template(&template.name).is_none_or(|real| real.quotas != template.quotas);
            for (resource, policy) in &template.quotas {
                let name = &fork.resource(*resource).name;
                if wanted != applied
                    || differs && in_fact.is_some_and(|scope| follows_template(actual, scope, name))
                {
                    pins.insert(*resource, policy.clone());
                }
            }
        }
        let own = planned.into_iter().flat_map(|planned| &planned.quotas);
        pins.extend(own.filter_map(|quota| resolved(fork, &quota.resource, &quota.policy)));
        pins
    }

    /// Brings the fork in line with the plan where something has changed.
    pub(super) fn impose(&mut self, actual: &State, fork: &mut Fork) {
        // A new ledger sets up its catalogue before it has a scope.
        if self.is_stale && fork.state.scope_count() > 0 {
            self.is_stale = false;
            self.impose_templates(actual, fork);
            self.unseen_resources.retain(|name| fork.state.resource_id(name).is_none());
            self.dirty.extend(self.scopes.keys().chain(self.rules.keys()).cloned());
            for scope in actual.tree.slots().iter().flatten() {
                if scope.template.as_ref().is_some_and(|applied| self.has_template(&applied.template)) {
                    self.dirty.insert(scope.path.clone());
                }
            }
        }
        while let Some(path) = self.dirty.pop_first() {
            self.impose_at(actual, fork, &path);
        }
    }

    pub(super) fn impose_templates(&self, actual: &State, fork: &mut Fork) {
        let is_missing = |name: &Name| !self.has_template(name) && actual.template(name).is_none();
        let missing = self.fallbacks.values().filter(|template| is_missing(&template.name));
        for mut template in self.templates.values().chain(missing).cloned() {
            template.quotas.retain(|quota| resolved(&fork.state, &quota.resource, &quota.policy).is_some());
            fork.act(Action::PutTemplate(template));
        }
    }

    fn impose_at(&mut self, actual: &State, fork: &mut Fork, path: &Path) {
        let Some(found) = fork.state.scope_at(path) else { return };
        let scope = found.id;
        self.unseen_scopes.remove(path);
        let labels = self.scopes.get(path).and_then(|planned| planned.labels.clone());
        if let Some(labels) = labels.filter(|labels| *labels != found.labels) {
            let rules = found.rules.as_deref().cloned();
            fork.fold(Body::ScopeUpdated { scope, path: path.clone(), labels, rules });
        }
        for (resource, policy) in self.pins(actual, &fork.state, path) {
            pin(fork, scope, resource, &policy);
        }
        for (name, rule) in self.rules.get(path).into_iter().flatten() {
            let named = Named { scope: path.clone(), name: name.clone() };
            fork.act(Action::Automation(Box::new(AutomationChange::PutRule(named, rule.clone()))));
        }
    }
}

/// Sets a quota as applying a plan does: loans, overrides and autoscaling stay on top of it.
fn pin(fork: &mut Fork, id: ScopeId, resource: ResourceId, policy: &Policy) {
    let (state, scope) = (&fork.state, fork.state.scope(id));
    let has_schedule = scope.quota(resource).is_some_and(|quota| !quota.schedule().is_empty());
    let declared = state.keeping_scaled_limit(scope, resource, policy);
    if state.is_assigned(id, resource)
        || state.declared_policy(scope, resource).as_deref() != Some(&*declared)
    {
        let policy = state.with_loans(scope, resource, &declared).unwrap_or_else(|_| policy.clone());
        fork.set(id, resource, policy);
    }
    if has_schedule {
        fork.state.change_policy(id, resource, fork.state.time(), |account| {
            let quota = account.quota.as_mut().expect("it has a schedule");
            quota.live_mut().schedule.retain(|item| matches!(item.plan, Planned::Override { .. }));
            quota.tidy();
        });
    }
}

/// Whether a quota is as the scope's template left it, and was not set by hand.
fn follows_template(state: &State, scope: &Scope, name: &Name) -> bool {
    let Some((applied, resource)) = scope.template.as_deref().zip(state.resource_id(name)) else {
        return false;
    };
    match applied.quotas.iter().find(|(id, _)| *id == resource) {
        None => scope.quota(resource).is_none(),
        Some((_, 0)) => false,
        Some((_, version)) => {
            // A lock or a loan changes the version too.
            let said = state.template(&applied.template).and_then(|template| template.policy(resource));
            scope.account(resource).is_some_and(|account| account.version == *version)
                || state.declared_policy(scope, resource).as_deref() == said
        }
    }
}

/// `None` until the resource exists, with enough decimals.
pub(super) fn resolved(state: &State, name: &Name, policy: &NewPolicy) -> Option<(ResourceId, Policy)> {
    let resource = state.resource_id(name)?;
    Some((resource, resolve(state, resource, policy).ok()?))
}

/// The command that puts a template of one state into another.
pub(super) fn putting(state: &State, template: &Template) -> PutTemplate {
    let quotas = template.quotas.iter().map(|(resource, policy)| TemplateQuota {
        resource: state.resource(*resource).name.clone(),
        policy: as_said(policy),
    });
    let (name, description) = (template.name.clone(), template.description.clone());
    PutTemplate { name, description, quotas: quotas.collect(), if_version: None }
}
