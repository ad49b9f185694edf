//! A whole tree as one document.

use std::collections::BTreeSet;

use super::{Assignment, MAX_BATCH, NewPolicy, PutTemplate, SetPrice};
use crate::automation::{AssignmentRule, Named};
use crate::tree::{ChildPolicy, PolicyField, Schema};
use crate::{Labels, Malformed, Name, Path, QuotaName, Resource};

/// What there should be. What it does not name stays as it is, unless it prunes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// Resources to be registered; one that is registered must have the same unit and kind, and gets at least these
    /// decimals.
    pub resources: Vec<Resource>,
    /// Templates; one that says the same already stays at its version.
    pub templates: Vec<PutTemplate>,
    /// Scopes, in any order.
    pub scopes: Vec<PlannedScope>,
    pub rules: Vec<(Named, AssignmentRule)>,
    /// Quotas whose limit the limits below may exceed.
    pub oversubscribed: Vec<QuotaName>,
    /// Quotas that must not exist, even where a rule would assign them.
    pub absent: Vec<QuotaName>,
    pub exceptions: Vec<PlannedException>,
    /// In effect at once.
    pub prices: Vec<SetPrice>,
    pub grants: Vec<Assignment>,
    /// Deletes the scopes and quotas that the plan does not name, at and below its topmost scopes.
    pub prune: bool,
    /// The scopes whose other quotas and children survive pruning.
    pub keep_unnamed: BTreeSet<Path>,
}

/// What a scope should be like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedScope {
    /// Where. The scope above must exist or be in the plan.
    pub path: Path,
    /// What its level is called; of an existing scope it must be the same.
    pub kind: Option<Name>,
    /// All its labels, if said.
    pub labels: Option<Labels>,
    /// The levels of its tree; only at the root.
    pub schema: Option<Schema>,
    /// How limits nest in its tree; only at the root.
    pub child_policy: Option<ChildPolicy>,
    /// The template that is applied to it, unless its present version has been.
    pub template: Option<Name>,
    /// Its quotas; one that is not named stays as it is.
    pub quotas: Vec<PlannedQuota>,
}

/// What a quota should be like.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedQuota {
    /// Of what.
    pub resource: Name,
    /// The whole policy.
    pub policy: NewPolicy,
}

/// All exceptions of one quota to the template of its rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedException {
    pub quota: QuotaName,
    /// Ascending, and not empty.
    pub fields: Vec<PolicyField>,
    /// The values of those fields.
    pub policy: NewPolicy,
}

impl Plan {
    /// The number of its resources, templates, scopes and quotas.
    pub fn size(&self) -> usize {
        let quotas: usize = self.scopes.iter().map(|scope| scope.quotas.len()).sum();
        self.resources.len() + self.templates.len() + self.scopes.len() + quotas
    }

    /// The number of its prices and exceptions, and of its absent and oversubscribed quotas.
    pub fn supplement_size(&self) -> usize {
        self.prices.len() + self.absent.len() + self.oversubscribed.len() + self.exceptions.len()
    }

    /// Checks that it names nothing twice, does not contradict itself, and has at most `most` items.
    pub fn checked(self, most: usize) -> Result<Self, Malformed> {
        if self.size() + self.supplement_size() + self.rules.len() + self.grants.len() == 0 {
            return Err(Malformed::new("plan", "names nothing"));
        }
        self.check_tree(most)?;
        self.check_supplement(most)?;
        self.check_exceptions()?;
        self.check_rules_and_grants()?;
        Ok(self)
    }

    fn check_tree(&self, most: usize) -> Result<(), Malformed> {
        let size = self.size();
        if size > most {
            let problem = format!("names {size} things; at most {most} can be changed at once: split it");
            return Err(Malformed::new("plan", problem));
        }
        let twice = |field: String, name: &dyn std::fmt::Display| {
            Err(Malformed::new(field, format!("names {name} a second time")))
        };
        let mut resources = BTreeSet::new();
        for (position, resource) in self.resources.iter().enumerate() {
            if !resources.insert(&resource.name) {
                return twice(format!("plan.resources[{position}]"), &resource.name);
            }
        }
        let mut templates = BTreeSet::new();
        for (position, template) in self.templates.iter().enumerate() {
            if !templates.insert(&template.name) {
                return twice(format!("plan.templates[{position}]"), &template.name);
            }
        }
        let mut scopes = BTreeSet::new();
        for (position, scope) in self.scopes.iter().enumerate() {
            if !scopes.insert(&scope.path) {
                return twice(format!("plan.scopes[{position}]"), &scope.path);
            }
            let root = scope.path.parent().is_none();
            if !root && (scope.schema.is_some() || scope.child_policy.is_some()) {
                let field = format!("plan.scopes[{position}]");
                let problem =
                    format!("says schema or child_policy, which are for roots, and {} is none", scope.path);
                return Err(Malformed::new(field, problem));
            }
            let mut quotas = BTreeSet::new();
            for (at, quota) in scope.quotas.iter().enumerate() {
                if !quotas.insert(&quota.resource) {
                    return twice(format!("plan.scopes[{position}].quotas[{at}]"), &quota.resource);
                }
            }
        }
        Ok(())
    }

    fn check_supplement(&self, most: usize) -> Result<(), Malformed> {
        if self.supplement_size() > most {
            let problem = format!(
                "has more than {most} prices, exceptions, absent and oversubscribed quotas: split it"
            );
            return Err(Malformed::new("plan", problem));
        }
        let mut seen = BTreeSet::new();
        if let Some(at) = self.prices.iter().position(|price| {
            !seen.insert((
                &price.resource,
                &price.scope,
                &price.into,
                price.entry.as_ref().map(|labels| labels.iter().collect::<Vec<_>>()),
            ))
        }) {
            let problem = format!("names a price of {} a second time", self.prices[at].resource);
            return Err(Malformed::new(format!("plan.prices[{at}]"), problem));
        }
        let absent: BTreeSet<_> = self.absent.iter().map(|quota| (&quota.scope, &quota.resource)).collect();
        for (position, scope) in self.scopes.iter().enumerate() {
            if let Some(at) =
                scope.quotas.iter().position(|quota| absent.contains(&(&scope.path, &quota.resource)))
            {
                let field = format!("plan.scopes[{position}].quotas[{at}]");
                return Err(Malformed::new(field, "is also among absent_quotas: keep one"));
            }
        }
        Ok(())
    }

    fn check_exceptions(&self) -> Result<(), Malformed> {
        if self.exceptions.is_empty() {
            return Ok(());
        }
        let declared = self
            .scopes
            .iter()
            .flat_map(|scope| scope.quotas.iter().map(|quota| (&scope.path, &quota.resource)));
        let absent = self.absent.iter().map(|quota| (&quota.scope, &quota.resource));
        let mut seen: BTreeSet<_> = declared.chain(absent).collect();
        for (at, PlannedException { quota, fields, .. }) in self.exceptions.iter().enumerate() {
            let problem = if !seen.insert((&quota.scope, &quota.resource)) {
                format!(
                    "names {} {}, which the plan declares elsewhere too: keep one",
                    quota.scope, quota.resource
                )
            } else if let Some(field) = fields.iter().find(|field| field.ends_tier()) {
                format!("sets {field}, which takes a quota off its template: declare the quota under scopes")
            } else if fields.is_empty() {
                "names no field: give policy or cleared".to_owned()
            } else {
                continue;
            };
            return Err(Malformed::new(format!("plan.exceptions[{at}]"), problem));
        }
        Ok(())
    }

    fn check_rules_and_grants(&self) -> Result<(), Malformed> {
        for (field, count) in [("plan.rules", self.rules.len()), ("plan.grants", self.grants.len())] {
            if count > MAX_BATCH {
                return Err(Malformed::new(field, format!("has {count}; at most {MAX_BATCH} are allowed")));
            }
        }
        let mut seen = BTreeSet::new();
        if let Some(at) = self.rules.iter().position(|(named, _)| !seen.insert(named)) {
            let Named { scope, name } = &self.rules[at].0;
            let problem = format!("names {name} at {scope} a second time");
            return Err(Malformed::new(format!("plan.rules[{at}]"), problem));
        }
        Ok(())
    }
}
