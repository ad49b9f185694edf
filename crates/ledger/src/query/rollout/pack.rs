//! Packs ordered changes into as few commands as hold them.

use std::collections::{BTreeMap, BTreeSet};

use super::order::{Step, Steps};
use crate::automation::{AssignmentRule, Named};
use crate::command::{
    Action, Assignment, Batch, MAX_BATCH, Plan, PlannedException, PlannedQuota, PlannedScope, SetPrice,
};
use crate::{Command, Labels, Name, Path, QuotaName};

/// Upper bounds on encoded sizes, without the texts: of a policy, and of anything else.
const POLICY_BYTES: usize = 192;
const ITEM_BYTES: usize = 32;

/// What is left of one part.
struct Budget {
    most_bytes: usize,
    items: usize,
    changes: usize,
    bytes: usize,
}

impl Budget {
    fn new(most_bytes: usize) -> Self {
        Self { most_bytes, items: 0, changes: 0, bytes: 0 }
    }

    /// Counts something in; true if it begins a new part.
    fn overflows(&mut self, items: usize, changes: usize, bytes: usize) -> bool {
        let fits = self.items + items <= MAX_BATCH
            && self.changes + changes <= MAX_BATCH
            && self.bytes + bytes <= self.most_bytes;
        let begins = !fits && self.items > 0;
        if begins {
            *self = Self::new(self.most_bytes);
        }
        self.items += items;
        self.changes += changes;
        self.bytes += bytes;
        begins
    }
}

pub(super) fn deletions(deletions: Vec<Command>, part_bytes: usize) -> Vec<Command> {
    let mut budget = Budget::new(part_bytes);
    let mut batches: Vec<Vec<Command>> = Vec::new();
    for deletion in deletions {
        let text = match &deletion.action {
            Action::DeleteQuota(quota) => quota.scope.as_str().len() + quota.resource.as_str().len(),
            Action::DeleteScope(scope) => scope.path.as_str().len(),
            _ => unreachable!("pruning deletes quotas and scopes"),
        };
        let begins = budget.overflows(1, 1, ITEM_BYTES + text);
        match batches.last_mut().filter(|_| !begins) {
            Some(batch) => batch.push(deletion),
            None => batches.push(vec![deletion]),
        }
    }
    let batch = |commands| Command::from(Action::Batch(Batch::new(commands).expect("they are few enough")));
    batches.into_iter().map(batch).collect()
}

pub(super) fn steps(steps: Steps, oversubscribed: &[QuotaName], part_bytes: usize) -> Vec<Command> {
    let mut by_scope: BTreeMap<&str, Vec<&QuotaName>> = BTreeMap::new();
    for quota in oversubscribed {
        by_scope.entry(quota.scope.as_str()).or_default().push(quota);
    }
    let mut budget = Budget::new(part_bytes);
    let mut parts = Vec::new();
    let mut part = Draft::default();
    for resource in steps.resources {
        if budget.overflows(1, 1, ITEM_BYTES + resource.name.as_str().len() + resource.unit.len()) {
            parts.push(part.finish());
        }
        part.plan.resources.push(resource);
    }
    for template in steps.templates {
        let quotas: usize = template.quotas.iter().map(|quota| quota_bytes(&quota.resource)).sum();
        let text = template.name.as_str().len() + template.description.len();
        if budget.overflows(1, 1, ITEM_BYTES + text + quotas) {
            parts.push(part.finish());
        }
        part.plan.templates.push(template);
    }
    for step in steps.scopes {
        let quotas = || step.scope.quotas.iter().chain(&step.ahead);
        let path = step.scope.path.as_str();
        let on_path = path.match_indices('/').map(|(end, _)| &path[..end]).chain([path]);
        let above: Vec<QuotaName> =
            on_path.filter_map(|path| by_scope.get(path)).flatten().copied().cloned().collect();
        let bytes = scope_bytes(&step.scope)
            + above.iter().map(name_bytes).sum::<usize>()
            + quotas().map(|quota| quota_bytes(&quota.resource)).sum::<usize>();
        if budget.overflows(1 + quotas().count() + above.len(), step.changes, bytes) {
            parts.push(part.finish());
        }
        part.oversubscribed.extend(above);
        part.add(step);
    }
    if budget.items > 0 {
        parts.push(part.finish());
    }
    parts
}

fn quota_bytes(resource: &Name) -> usize {
    POLICY_BYTES + resource.as_str().len()
}

fn scope_bytes(scope: &PlannedScope) -> usize {
    let names: usize = scope.kind.iter().chain(&scope.template).map(|name| name.as_str().len()).sum();
    let labels = scope.labels.iter().flat_map(Labels::iter);
    let labels: usize = labels.map(|(key, value)| ITEM_BYTES + key.len() + value.len()).sum();
    let schema = scope.schema.as_ref().map_or(0, |schema| schema.to_string().len());
    ITEM_BYTES + scope.path.as_str().len() + names + labels + schema
}

/// A part in the making. A plan names a scope once, so the steps of a scope are merged.
#[derive(Default)]
struct Draft {
    plan: Plan,
    positions: BTreeMap<Path, usize>,
    /// By position.
    ahead: Vec<Vec<PlannedQuota>>,
    oversubscribed: BTreeSet<QuotaName>,
}

impl Draft {
    fn add(&mut self, Step { scope: new, ahead, .. }: Step) {
        let Some(&position) = self.positions.get(&new.path) else {
            self.positions.insert(new.path.clone(), self.plan.scopes.len());
            self.plan.scopes.push(new);
            self.ahead.push(ahead);
            return;
        };
        self.ahead[position].extend(ahead);
        let scope = &mut self.plan.scopes[position];
        scope.kind = new.kind.or(scope.kind.take());
        scope.labels = new.labels.or(scope.labels.take());
        scope.schema = new.schema.or(scope.schema.take());
        scope.child_policy = new.child_policy.or(scope.child_policy);
        scope.template = new.template.or(scope.template.take());
        scope.quotas.extend(new.quotas);
    }

    fn finish(&mut self) -> Command {
        let Self { mut plan, ahead, oversubscribed, .. } = std::mem::take(self);
        for (scope, ahead) in plan.scopes.iter_mut().zip(ahead) {
            // Beside their template they would be recorded as overriding it; it sets them itself.
            if scope.template.is_none() {
                scope.quotas.extend(ahead);
            }
            scope.quotas.sort_by(|one, other| one.resource.cmp(&other.resource));
            scope.quotas.dedup_by(|one, other| one.resource == other.resource);
        }
        applying(Plan { oversubscribed: oversubscribed.into_iter().collect(), ..plan })
    }
}

/// Plans of grants alone.
pub(super) fn grants(grants: &[Assignment], part_bytes: usize) -> Vec<Command> {
    let bytes = |grant: &Assignment| {
        let scope = grant.scope.as_ref().map_or(0, |path| path.as_str().len());
        ITEM_BYTES + grant.principal.as_str().len() + grant.role.as_str().len() + scope
    };
    let size = (part_bytes / grants.iter().map(bytes).max().unwrap_or(1)).max(1);
    grants.chunks(size).map(|grants| applying(Plan { grants: grants.to_vec(), ..Plan::default() })).collect()
}

pub(super) fn rules(rules: &[(Named, AssignmentRule)], part_bytes: usize) -> Vec<Command> {
    let bytes = |(named, rule): &(Named, AssignmentRule)| {
        let names = [&named.name, &rule.template].into_iter().chain(&rule.kind).map(Name::as_str);
        let texts = names.chain([named.scope.as_str(), rule.pattern.as_str(), rule.selector.as_str()]);
        2 * ITEM_BYTES + texts.map(str::len).sum::<usize>()
    };
    let size = (part_bytes / rules.iter().map(bytes).max().unwrap_or(1)).max(1);
    rules.chunks(size).map(|rules| applying(Plan { rules: rules.to_vec(), ..Plan::default() })).collect()
}

pub(super) fn absent(quotas: &[QuotaName], part_bytes: usize) -> Vec<Command> {
    // Each may be a deletion and an exemption.
    let size = (part_bytes / quotas.iter().map(name_bytes).max().unwrap_or(1)).clamp(1, MAX_BATCH / 2);
    quotas.chunks(size).map(|quotas| applying(Plan { absent: quotas.to_vec(), ..Plan::default() })).collect()
}

pub(super) fn exceptions(exceptions: &[PlannedException], part_bytes: usize) -> Vec<Command> {
    let bytes = |exception: &PlannedException| {
        let fields = exception.fields.iter().map(|field| ITEM_BYTES + field.to_string().len());
        name_bytes(&exception.quota) + POLICY_BYTES + fields.sum::<usize>()
    };
    // Each may change a quota and its source.
    let size = (part_bytes / exceptions.iter().map(bytes).max().unwrap_or(1)).clamp(1, MAX_BATCH / 2);
    exceptions
        .chunks(size)
        .map(|part| applying(Plan { exceptions: part.to_vec(), ..Plan::default() }))
        .collect()
}

pub(super) fn prices(prices: &[SetPrice], most: usize, part_bytes: usize) -> Vec<Command> {
    let bytes = |price: &SetPrice| {
        let scope = price.scope.as_ref().map_or(0, |path| path.as_str().len());
        let labels = price
            .entry
            .iter()
            .flat_map(Labels::iter)
            .map(|(key, value)| ITEM_BYTES + key.len() + value.len());
        labels.sum::<usize>()
            + 2 * ITEM_BYTES
            + price.resource.as_str().len()
            + price.into.as_str().len()
            + scope
    };
    let size = (part_bytes / prices.iter().map(bytes).max().unwrap_or(1)).clamp(1, most);
    prices.chunks(size).map(|prices| applying(Plan { prices: prices.to_vec(), ..Plan::default() })).collect()
}

fn name_bytes(quota: &QuotaName) -> usize {
    ITEM_BYTES + quota.scope.as_str().len() + quota.resource.as_str().len()
}

pub(super) fn applying(plan: Plan) -> Command {
    Action::ApplyPlan(Box::new(plan)).into()
}
