//! The quotas that a rule has given a scope.

use std::collections::BTreeMap;

use super::Automation;
use crate::{Name, ResourceId, Revision, Scope, ScopeId, Tree};

/// Who decides a quota of a scope that a rule has matched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// It is as the template says.
    Rule,
    /// The template's limit or guarantee does not fit the sum above.
    Clamped,
    /// The rule's change was refused.
    Blocked,
    /// It was set or deleted by hand.
    Manual,
}

/// The last thing that rules did to a scope.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment {
    /// The id of the rule, its template and that one's version; none once no rule matches.
    pub rule: Option<(Revision, Name, u64)>,
    /// A quota that is not here was set by hand.
    pub quotas: BTreeMap<ResourceId, Source>,
}

impl Assignment {
    pub(crate) fn owns(&self, resource: ResourceId) -> bool {
        self.quotas.get(&resource).is_some_and(|source| *source != Source::Manual)
    }

    pub(crate) fn clamped(&self) -> impl Iterator<Item = ResourceId> {
        self.quotas.iter().filter(|(_, source)| **source == Source::Clamped).map(|(resource, _)| *resource)
    }

    /// The template of its rule.
    pub fn template(&self) -> Option<&Name> {
        self.rule.as_ref().map(|(_, template, _)| template)
    }
}

impl Automation {
    pub(crate) fn assignment(&self, scope: ScopeId) -> Option<&Assignment> {
        self.assignments.get(&scope)
    }

    pub(crate) fn is_assigned(&self, scope: ScopeId, resource: ResourceId) -> bool {
        self.assignment(scope).is_some_and(|assignment| assignment.owns(resource))
    }

    /// The scopes with a clamped quota.
    pub(crate) fn clamped_scopes(&self) -> impl ExactSizeIterator<Item = (ScopeId, &Assignment)> {
        self.clamped.iter().map(|scope| (*scope, &self.assignments[scope]))
    }

    pub(crate) fn is_hindered(&self, scope: ScopeId) -> bool {
        let mut sources =
            self.assignment(scope).into_iter().flat_map(|assignment| assignment.quotas.values());
        sources.any(|source| matches!(source, Source::Clamped | Source::Blocked))
    }

    pub(crate) fn wanted_rule(&self, tree: &Tree, scope: &Scope) -> Option<(Revision, Name, u64)> {
        let rule = self.winning_rule(tree, scope)?;
        Some((rule.id, rule.value.template.clone(), tree.template(&rule.value.template)?.version))
    }

    pub(crate) fn is_rule_pending(&self, tree: &Tree, scope: &Scope) -> bool {
        let applied = self.assignment(scope.id).and_then(|assignment| assignment.rule.as_ref());
        self.wanted_rule(tree, scope).is_some_and(|wanted| Some(&wanted) != applied)
    }

    /// The most quotas that assigning a scope would change.
    pub(crate) fn assignment_cost(&self, tree: &Tree, scope: ScopeId) -> usize {
        let wanted =
            self.winning_rule(tree, tree.scope(scope)).and_then(|rule| tree.template(&rule.value.template));
        wanted.map_or(0, |template| template.quotas.len())
            + self.assignment(scope).map_or(0, |assignment| assignment.quotas.len())
    }

    /// Whether applying this template by hand would give quotas back to the scope's rule.
    pub(crate) fn overrides_rule(&self, scope: ScopeId, template: &Name) -> bool {
        self.assignment(scope).is_some_and(|assignment| {
            assignment.template() == Some(template)
                && assignment.quotas.values().any(|source| *source == Source::Manual)
        })
    }
}
