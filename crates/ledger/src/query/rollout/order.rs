//! Orders the changes of a plan so that limits nest after every one of them.
//!
//! The states before and after the plan are both legal. A legal state stays legal without any of its limits, so limits
//! that go are removed first and new ones are added last. In between, lowering from the leaves up reaches the minimum of
//! both states, which is legal under every child policy, and raising from the roots down reaches the new one. A tree whose
//! child policy changes has the laxer of the two meanwhile.
//!
//! That order is always legal, but leaves scopes without the old limits or the new ones for a while. So the caller first
//! tries [`Removal::Last`], which is legal unless a limit that goes is in the way of another.
//!
//! Only like periods nest, so a limit that takes the period of the one above counts as raised, and any other new period
//! as lowered. Two limits that swap their periods may have no legal order: the caller's dry run then rejects the plan.
//!
//! Guarantees nest too. They are lowered before all of that, from the leaves up, and raised after the limits, from the
//! roots down. A quota whose limit changes as well is set twice.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::command::{Plan, PlannedQuota, PlannedScope, PutTemplate};
use crate::tree::{ChildPolicy, limit_of};
use crate::value::MAX_DEPTH;
use crate::{
    Amount, Body, Event, Limit, Name, Path, Place, Policy, Resource, ResourceId, ScopeId, State, as_said,
};

/// Most quotas of one step, so that it fits into a part.
const STEP_QUOTAS: usize = 1_024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    LoosenTree,
    DropLimit,
    Lower,
    Raise,
    /// New scopes together with their limits, and all that has no bearing on nesting.
    Rest,
    DropLimitLast,
    TightenTree,
}

/// When the limits that go are removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Removal {
    First,
    Last,
}

impl Removal {
    fn of(self, phase: Phase) -> Phase {
        if (phase, self) == (Phase::DropLimit, Self::Last) { Phase::DropLimitLast } else { phase }
    }
}

/// The changes of a plan, in the order of the fields.
#[derive(Default)]
pub(super) struct Steps {
    pub resources: Vec<Resource>,
    pub templates: Vec<PutTemplate>,
    pub scopes: Vec<Step>,
}

/// Changes to one scope that go into the same part.
pub(super) struct Step {
    pub scope: PlannedScope,
    /// Quotas that a later step completes: it applies their template, or raises their guarantee.
    pub ahead: Vec<PlannedQuota>,
    /// At most so many events.
    pub changes: usize,
}

impl Step {
    fn bare(path: &Path) -> Self {
        Self {
            scope: PlannedScope {
                path: path.clone(),
                kind: None,
                labels: None,
                schema: None,
                child_policy: None,
                template: None,
                quotas: Vec::new(),
            },
            ahead: Vec::new(),
            changes: 0,
        }
    }

    /// Sets a quota to a policy from an event, which includes its loans.
    fn interim(after: &State, (scope, resource): Place, policy: Policy) -> Self {
        let scope = after.scope(scope);
        let policy = as_said(&after.lasting_policy(scope, resource, &policy).unwrap_or(policy));
        let quota = PlannedQuota { resource: after.resource(resource).name.clone(), policy };
        Self { ahead: vec![quota], changes: 1, ..Self::bare(&scope.path) }
    }
}

/// What the events of a plan do not say about the state before it.
pub(super) struct Before {
    changed_resources: Vec<Resource>,
    child_policies: BTreeMap<Path, ChildPolicy>,
}

impl Before {
    pub(super) fn of(state: &State, plan: &Plan) -> Self {
        let present = |resource: &Resource| state.resource_id(&resource.name).map(|id| state.resource(id));
        let changed = plan
            .resources
            .iter()
            .filter(|resource| present(resource).is_none_or(|present| present.decimals < resource.decimals));
        let roots = plan.scopes.iter().filter(|planned| planned.child_policy.is_some());
        let policies = roots.filter_map(|planned| {
            Some((planned.path.clone(), state.scope_at(&planned.path)?.rules.as_ref()?.child_policy))
        });
        Self { changed_resources: changed.cloned().collect(), child_policies: policies.collect() }
    }
}

/// What the events did to one scope.
#[derive(Default)]
struct Changes {
    is_made_or_updated: bool,
    gets_template: bool,
    quotas: BTreeMap<ResourceId, Phase>,
}

/// The first steps of a plan that lowers or deletes guarantees.
pub(super) fn lowered_guarantees(after: &State, before: &Before, events: &[Event]) -> Option<Steps> {
    let lowered = events.iter().filter_map(|event| {
        let (place, old, new) = match &event.body {
            Body::QuotaSet { scope, resource, policy, previous, .. } => {
                ((*scope, *resource), previous.as_ref()?, policy.sharing().guarantee)
            }
            Body::QuotaDeleted { scope, resource, previous, .. } => ((*scope, *resource), previous, None),
            _ => return None,
        };
        (new.map_or(0, Amount::units) < old.sharing().guaranteed())
            .then(|| Step::interim(after, place, old.with_guarantee(new)))
    });
    let mut scopes: Vec<Step> = lowered.collect();
    scopes.sort_by_cached_key(|step| Reverse(step.scope.path.segments().count()));
    (!scopes.is_empty()).then(|| Steps {
        resources: before.changed_resources.clone(),
        templates: Vec::new(),
        scopes,
    })
}

/// The steps of a plan that led to `events` and to the state `after`.
pub(super) fn steps(
    after: &State,
    before: &Before,
    plan: &Plan,
    events: &[Event],
    removal: Removal,
) -> Steps {
    let mut scopes: BTreeMap<ScopeId, Changes> = BTreeMap::new();
    let mut templates: BTreeSet<&Name> = BTreeSet::new();
    let mut new_periods = BTreeSet::new();
    let mut ordered = Vec::new();
    for event in events {
        match &event.body {
            Body::ScopeCreated { scope, .. } | Body::ScopeUpdated { scope, .. } => {
                scopes.entry(*scope).or_default().is_made_or_updated = true;
            }
            Body::TemplateApplied { scope, .. } => scopes.entry(*scope).or_default().gets_template = true,
            Body::QuotaSet { scope, resource, policy, previous, .. } => {
                let mut phase = removal.of(phase(previous.as_ref(), policy));
                let sharing = previous.as_ref().map(Policy::sharing);
                if let Some(old) = sharing.filter(|old| old.guaranteed() < policy.sharing().guaranteed()) {
                    if phase < Phase::Rest {
                        ordered.push((
                            phase,
                            Step::interim(after, (*scope, *resource), policy.with_guarantee(old.guarantee)),
                        ));
                    }
                    phase = Phase::Rest;
                }
                scopes.entry(*scope).or_default().quotas.insert(*resource, phase);
                let old = previous.as_ref().filter(|old| old.effective().and(policy.effective()).is_some());
                if old.is_some_and(|old| !after.compares(old.period_length(), policy.period_length())) {
                    new_periods.insert((*scope, *resource));
                }
            }
            Body::TemplatePut { template } => drop(templates.insert(&template.name)),
            _ => {}
        }
    }
    for &(scope, resource) in &new_periods {
        let above = after.path_up(scope).skip(1).find(|above| limit_of(above.account(resource)).is_some());
        let joins = above.is_some_and(|above| {
            !new_periods.contains(&(above.id, resource))
                && after.period_length(above.id, resource) == after.period_length(scope, resource)
        });
        scopes
            .entry(scope)
            .or_default()
            .quotas
            .insert(resource, if joins { Phase::Raise } else { Phase::Lower });
    }
    for planned in &plan.scopes {
        let changes = after.scope_at(&planned.path).and_then(|scope| scopes.remove(&scope.id));
        let Some(changes) = changes else { continue };
        ordered.extend(steps_of(after, before, planned, changes));
    }
    ordered.sort_by_cached_key(|(phase, step)| {
        let depth = step.scope.path.segments().count();
        (*phase, if *phase == Phase::Lower { MAX_DEPTH - depth } else { depth })
    });
    Steps {
        resources: before.changed_resources.clone(),
        templates: plan.templates.iter().filter(|put| templates.contains(&put.name)).cloned().collect(),
        scopes: ordered.into_iter().map(|(_, step)| step).collect(),
    }
}

/// Whether a limit becomes `inherit`.
pub(super) fn drops_limit(event: &Event) -> bool {
    matches!(&event.body, Body::QuotaSet { policy, previous, .. } if phase(previous.as_ref(), policy) == Phase::DropLimit)
}

fn phase(previous: Option<&Policy>, policy: &Policy) -> Phase {
    // Unlimited sorts above every amount.
    let ceiling = |policy: &Policy| match policy.limit {
        Limit::Inherit => None,
        _ => Some(policy.effective().map_or(i128::MAX, Amount::units)),
    };
    match (previous.and_then(ceiling), ceiling(policy)) {
        (Some(_), None) => Phase::DropLimit,
        (Some(old), Some(new)) if new < old => Phase::Lower,
        (Some(old), Some(new)) if new > old => Phase::Raise,
        _ => Phase::Rest,
    }
}

fn steps_of(after: &State, before: &Before, planned: &PlannedScope, changes: Changes) -> Vec<(Phase, Step)> {
    let Changes { is_made_or_updated, gets_template, mut quotas } = changes;
    let bare = || Step::bare(&planned.path);
    let mut steps = Vec::new();
    let mut rest = bare();
    if is_made_or_updated {
        let PlannedScope { kind, labels, schema, child_policy, .. } = planned.clone();
        rest.scope = PlannedScope { kind, labels, schema, child_policy, ..rest.scope };
        rest.changes += 1;
        if let Some((old, new)) = before.child_policies.get(&planned.path).zip(child_policy) {
            let mut step = Step { changes: 1, ..bare() };
            step.scope.child_policy = rest.scope.child_policy.take();
            let is_looser = strictness(new) < strictness(*old);
            steps.push((if is_looser { Phase::LoosenTree } else { Phase::TightenTree }, step));
        }
    }
    let template = planned.template.as_ref().filter(|_| gets_template).and_then(|name| after.template(name));
    let mut singles = Vec::new();
    for quota in &planned.quotas {
        let resource = after.resource_id(&quota.resource).expect("the plan has set it");
        let phase = quotas.remove(&resource);
        // Named beside its template, whether it changes or not: otherwise the template would replace it.
        let overrides = template.is_some_and(|template| template.policy(resource).is_some());
        let is_rest = phase == Some(Phase::Rest);
        if overrides || is_rest && rest.scope.quotas.len() < STEP_QUOTAS {
            rest.scope.quotas.push(quota.clone());
            rest.changes += usize::from(is_rest);
            if is_rest {
                continue;
            }
        }
        if let Some(phase) = phase {
            let mut step = Step { changes: 1, ..bare() };
            step.scope.quotas.push(quota.clone());
            singles.push((phase, step));
        }
    }
    if let Some(template) = template {
        rest.scope.template = Some(template.name.clone());
        rest.changes += 1;
        for (resource, phase) in quotas {
            let Some(policy) = template.policy(resource).filter(|_| phase != Phase::Rest) else {
                rest.changes += 1;
                continue;
            };
            let quota =
                PlannedQuota { resource: after.resource(resource).name.clone(), policy: as_said(policy) };
            steps.push((phase, Step { ahead: vec![quota], changes: 1, ..bare() }));
        }
    }
    if rest.changes > 0 {
        steps.push((Phase::Rest, rest));
    }
    steps.extend(singles);
    steps
}

fn strictness(policy: ChildPolicy) -> u8 {
    match policy {
        ChildPolicy::Unchecked => 0,
        ChildPolicy::EachWithinParent => 1,
        ChildPolicy::SumWithinParent => 2,
    }
}
