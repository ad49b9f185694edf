//! Pruning: the scopes and quotas below the roots of a plan that the plan does not name.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::reason;

use crate::command::{Action, DeleteQuota, DeleteScope, Plan, PlannedScope, PutTemplate};
use crate::decide::{self, Context};
use crate::{Command, Name, Rejection, Scope, State, rules};

/// Most obstacles that a refusal names.
const MOST_NAMED: usize = 32;

/// The deletions that a plan implies, or everything that is in their way.
pub(crate) fn deletions(cx: Context<'_>, plan: &Plan) -> Result<Vec<Command>, Rejection> {
    unobstructed(cx, unnamed(cx.state, plan))
}

pub(crate) fn unobstructed(cx: Context<'_>, deletions: Vec<Command>) -> Result<Vec<Command>, Rejection> {
    let mut obstacles = deletions.iter().filter_map(|deletion| obstacle(cx, deletion));
    let mut violations: Vec<String> = obstacles.by_ref().take(MOST_NAMED).collect();
    if violations.is_empty() {
        return Ok(deletions);
    }
    if let more @ 1.. = obstacles.count() {
        violations.push(format!("{more} more cannot be pruned"));
    }
    Err(Rejection::PreconditionFailed { reason: reason::CANNOT_PRUNE.into(), violations })
}

fn unnamed(state: &State, plan: &Plan) -> Vec<Command> {
    let named: BTreeSet<&str> = plan.scopes.iter().map(|scope| scope.path.as_str()).collect();
    let ancestors: BTreeSet<&str> =
        named.iter().flat_map(|path| path.match_indices('/').map(|(end, _)| &path[..end])).collect();
    let templates: BTreeMap<&Name, &PutTemplate> =
        plan.templates.iter().map(|template| (&template.name, template)).collect();
    let mut deletions = Vec::new();
    for planned in plan.scopes.iter().filter(|planned| !plan.keep_unnamed.contains(&planned.path)) {
        let Some(scope) = state.scope_at(&planned.path) else { continue };
        delete_quotas(state, scope, &wanted(state, &templates, planned), &mut deletions);
        let mut parents = vec![scope];
        while let Some(parent) = parents.pop() {
            let children = parent.children.values().map(|id| state.scope(*id));
            for child in children.filter(|child| !named.contains(child.path.as_str())) {
                if ancestors.contains(child.path.as_str()) {
                    // It stays only because a named scope is below it.
                    delete_quotas(state, child, &BTreeSet::new(), &mut deletions);
                    parents.push(child);
                } else if state.rules_at(parent.id).all(|rule| rule.value.auto_create == 0)
                    && !state.has_creator_above(parent)
                {
                    // No plan can name the children that a parent makes by itself.
                    let delete = DeleteScope { path: child.path.clone(), recursive: true };
                    deletions.push(Action::DeleteScope(delete).into());
                }
            }
        }
    }
    let excepted: BTreeSet<_> =
        plan.exceptions.iter().map(|it| (&it.quota.scope, &it.quota.resource)).collect();
    deletions.retain(|deletion| {
        !matches!(&deletion.action, Action::DeleteQuota(quota) if excepted.contains(&(&quota.scope, &quota.resource)))
    });
    deletions
}

/// The resources on which a scope keeps its quota: those it names, and those of its template as the plan leaves that.
fn wanted<'a>(
    state: &'a State,
    templates: &BTreeMap<&Name, &'a PutTemplate>,
    planned: &'a PlannedScope,
) -> BTreeSet<&'a Name> {
    let mut wanted: BTreeSet<&Name> = planned.quotas.iter().map(|quota| &quota.resource).collect();
    let Some(name) = &planned.template else { return wanted };
    if let Some(template) = templates.get(name) {
        wanted.extend(template.quotas.iter().map(|quota| &quota.resource));
    } else if let Some(template) = state.template(name) {
        wanted.extend(template.quotas.iter().map(|(resource, _)| &state.resource(*resource).name));
    }
    wanted
}

fn delete_quotas(state: &State, scope: &Scope, wanted: &BTreeSet<&Name>, deletions: &mut Vec<Command>) {
    let quotas = scope
        .accounts()
        .iter()
        .filter(|account| account.quota.is_some() && !state.is_assigned(scope.id, account.resource));
    let resources = quotas.map(|account| &state.resource(account.resource).name);
    deletions.extend(resources.filter(|resource| !wanted.contains(resource)).map(|resource| {
        let (scope, resource) = (scope.path.clone(), resource.clone());
        Command::from(Action::DeleteQuota(DeleteQuota { scope, resource, if_version: None }))
    }));
}

/// Why a deletion is refused. Any other rejection is reported when the deletion is carried out.
fn obstacle(cx: Context<'_>, deletion: &Command) -> Option<String> {
    let what = match &deletion.action {
        Action::DeleteQuota(quota) => format!("quota {} {}", quota.scope, quota.resource),
        Action::DeleteScope(scope) => format!("scope {}", scope.path),
        _ => return None,
    };
    let why = match decide::unguarded(cx, &deletion.action).err() {
        Some(Rejection::InUse(taken)) => {
            let resources: Vec<&str> = taken.iter().map(|taken| taken.quota.resource.as_str()).collect();
            format!("it has {} in use; release that", resources.join(", "))
        }
        Some(Rejection::OnLoan(loans)) => format!("loan {} is outstanding; cancel it", loans.first()?),
        Some(Rejection::PreconditionFailed { reason, .. }) if &*reason == reason::HAS_WAITERS => {
            "it has waiters; release them".into()
        }
        _ if let Some(rule) = rule_of_active(cx, deletion) => {
            format!(
                "it follows the rule {rule}, and has spent in this period; delete it yourself, give its parent keep_unnamed"
            )
        }
        _ => format!("{} is locked; unlock it", lock_in(cx.state, deletion)?),
    };
    Some(format!("cannot prune {what}: {why}, or keep it in the plan"))
}

/// The rule of a scope that is probably a customer. Customers sign up at run time, so no plan names them.
fn rule_of_active<'a>(cx: Context<'a>, deletion: &Command) -> Option<&'a Name> {
    let Action::DeleteScope(delete) = &deletion.action else { return None };
    let scope = cx.state.scope_at(&delete.path).filter(|_| cx.state.has(rules::ACTIVE_SCOPES_UNPRUNED))?;
    let rule = cx.state.winning_rule(scope)?;
    let mut periods = scope.accounts().iter().filter_map(|account| account.quota.as_ref()?.period_at(cx.now));
    periods.any(|period| !period.used.is_zero()).then_some(&rule.name)
}

/// A locked quota that a deletion would take with it: a plan that runs unattended must not lift an operator's lock.
fn lock_in(state: &State, deletion: &Command) -> Option<String> {
    let locked = |scope: &Scope, resource| {
        scope.quota(resource)?.lock.as_ref()?;
        Some(format!("{} {}", scope.path, state.resource(resource).name))
    };
    match &deletion.action {
        Action::DeleteQuota(quota) => {
            locked(state.scope_at(&quota.scope)?, state.resource_id(&quota.resource)?)
        }
        Action::DeleteScope(top) => state
            .subtree(state.scope_at(&top.path)?.id)
            .find_map(|scope| scope.accounts().iter().find_map(|account| locked(scope, account.resource))),
        _ => None,
    }
}
