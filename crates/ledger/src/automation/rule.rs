//! Rules, and which of them wins for a scope.

use std::cmp::Reverse;

use super::{Automation, Pattern, Placed, Selector};
use crate::{Labels, Name, Path, Revision, Scope, ScopeId, Tree};

/// The rule of `scope update --default-template`, which gives way to the others at its scope.
const DEFAULT: &str = "default";

/// Assigns a template to the scopes below its own that match.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields of its message")]
pub struct AssignmentRule {
    pub template: Name,
    pub kind: Option<Name>,
    pub pattern: Pattern,
    pub selector: Selector,
    pub priority: u32,
    pub auto_create: u32,
}

impl AssignmentRule {
    /// Whether it auto-creates `team/user`, and the team with it.
    pub fn creates_grandchildren(&self) -> bool {
        let pattern = self.pattern.as_str();
        self.auto_create > 0 && pattern.split('/').count() == 2 && !pattern.contains("**")
    }

    /// The most scopes that it auto-creates.
    pub(crate) fn most_created(&self) -> u64 {
        let children = u64::from(self.auto_create);
        if self.creates_grandchildren() { children * (children + 1) } else { children }
    }
}

type Rule = Placed<AssignmentRule>;

/// A scope as rules see it. It need not exist yet.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'a> {
    pub(crate) parent: Option<ScopeId>,
    pub(crate) path: &'a Path,
    pub(crate) kind: &'a Name,
    pub(crate) labels: &'a Labels,
}

impl<'a> From<&'a Scope> for Candidate<'a> {
    fn from(scope: &'a Scope) -> Self {
        Self { parent: scope.parent, path: &scope.path, kind: &scope.kind, labels: &scope.labels }
    }
}

enum Mismatch<'a> {
    Kind(&'a Name),
    Path(&'a str),
    Labels(&'a str),
}

/// A path below `root` without it; empty for the root.
pub(super) fn relative<'a>(root: &Path, path: &'a Path) -> &'a str {
    path.as_str().get(root.as_str().len() + 1..).unwrap_or_default()
}

impl Automation {
    pub(crate) fn rules_from(&self, id: Revision) -> impl Iterator<Item = &Rule> {
        self.rules.starting(id)
    }

    pub(crate) fn rules_at(&self, scope: ScopeId) -> impl Iterator<Item = &Rule> {
        self.rules.at(scope)
    }

    /// The rules that look at the children of a scope.
    pub(crate) fn rules_over(&self, tree: &Tree, parent: Option<ScopeId>) -> impl Iterator<Item = &Rule> {
        parent.into_iter().flat_map(|id| tree.path_up(id)).flat_map(|above| self.rules_at(above.id))
    }

    pub(crate) fn winning_rule(&self, tree: &Tree, scope: &Scope) -> Option<&Rule> {
        self.winner(tree, scope.into())
    }

    pub(crate) fn winner(&self, tree: &Tree, candidate: Candidate<'_>) -> Option<&Rule> {
        self.matching_rules(tree, candidate).min_by_key(|rule| precedence(tree, rule))
    }

    pub(crate) fn matching_rules<'a>(
        &'a self,
        tree: &Tree,
        candidate: Candidate<'_>,
    ) -> impl Iterator<Item = &'a Rule> {
        self.rules_over(tree, candidate.parent).filter(move |rule| mismatch(tree, rule, candidate).is_none())
    }

    pub(crate) fn explain_rules(&self, tree: &Tree, scope: &Scope) -> Vec<(&Rule, bool, String)> {
        let winner = self.winning_rule(tree, scope);
        let matching = self.matching_rules(tree, scope.into()).count();
        let explain = |rule: &Rule| match (
            mismatch(tree, rule, scope.into()),
            winner.filter(|winner| winner.id != rule.id),
        ) {
            (Some(Mismatch::Kind(kind)), _) => {
                (false, format!("the scope is of kind {}, not {kind}", scope.kind))
            }
            (Some(Mismatch::Path(path)), _) => {
                (false, format!("the path {path} does not match {}", rule.value.pattern.as_str()))
            }
            (Some(Mismatch::Labels(unmet)), _) => (false, format!("the labels do not meet {unmet}")),
            (None, None) if matching == 1 => (true, "no other rule matches".into()),
            (None, None) => (true, "it has precedence over the other rules that match".into()),
            (None, Some(winner)) if winner.value.priority > rule.value.priority => {
                (true, "the winner has a higher priority".into())
            }
            (None, Some(winner)) if winner.scope != rule.scope => {
                (true, "the winner is nearer to the scope".into())
            }
            (None, Some(_)) if rule.name.as_str() == DEFAULT => {
                (true, "the default gives way to other rules".into())
            }
            (None, Some(_)) => (true, "the winner comes first by name".into()),
        };
        let explained = self.rules_over(tree, scope.parent).map(|rule| {
            let (matches, reason) = explain(rule);
            (rule, matches, reason)
        });
        let mut explained: Vec<_> = explained.collect();
        explained.sort_by_key(|&(rule, matches, _)| (!matches, precedence(tree, rule)));
        explained
    }
}

/// The least wins.
fn precedence<'a>(tree: &Tree, rule: &'a Rule) -> (Reverse<(u32, usize)>, bool, &'a Name) {
    let nearness = tree.scope(rule.scope).path.as_str().len();
    (Reverse((rule.value.priority, nearness)), rule.name.as_str() == DEFAULT, &rule.name)
}

fn mismatch<'a>(tree: &Tree, rule: &'a Rule, candidate: Candidate<'a>) -> Option<Mismatch<'a>> {
    if let Some(kind) = rule.value.kind.as_ref().filter(|kind| *kind != candidate.kind) {
        return Some(Mismatch::Kind(kind));
    }
    let path = relative(&tree.scope(rule.scope).path, candidate.path);
    if !rule.value.pattern.matches(path) {
        return Some(Mismatch::Path(path));
    }
    rule.value.selector.unmet(candidate.labels).map(Mismatch::Labels)
}
