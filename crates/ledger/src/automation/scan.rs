//! The cursor of a changed rule, template or alert on its way through a subtree.

use std::ops::Bound;

use super::{Automation, relative};
use crate::value::MAX_DEPTH;
use crate::{Revision, Scope, ScopeId, Tree};

/// Every scan looks at alerts. One for alerts alone changes no limit, which takes another permission.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Rules,
    Alerts,
}

/// The progress of a walk over a subtree.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Scan {
    /// When it began or last advanced: scans take turns.
    pub turn: Revision,
    /// The last scope visited, relative to the root, so that it outlives moves and deletions.
    pub cursor: Option<Box<str>>,
    /// The number of passes before this one.
    pub pass: u32,
    /// Whether this pass has changed a quota.
    pub changed: bool,
    /// Whether this pass has met a clamped or blocked quota.
    pub hindered: bool,
    /// Whether it applies rules.
    pub assigns: bool,
}

impl Scan {
    /// A lower limit may fit only once those below it are lowered, one level in each pass.
    pub(crate) fn repeats(&self, changed: bool, hindered: bool) -> bool {
        (self.changed || changed) && (self.hindered || hindered) && (self.pass as usize) < MAX_DEPTH
    }
}

impl Automation {
    pub(crate) fn is_scanning(&self, root: ScopeId) -> bool {
        self.scans.contains_key(&root)
    }

    pub(crate) fn scan_count(&self) -> usize {
        self.scans.len()
    }
}

/// Moves a cursor to the next scope in pre-order.
pub(crate) fn advance<'a>(tree: &'a Tree, root: ScopeId, cursor: &mut Option<Box<str>>) -> Option<&'a Scope> {
    let root = tree.scope(root);
    let next = tree.scope(cursor.as_deref().map_or(Some(root.id), |cursor| successor(tree, root, cursor))?);
    *cursor = Some(relative(&root.path, &next.path).into());
    Some(next)
}

fn successor(tree: &Tree, root: &Scope, cursor: &str) -> Option<ScopeId> {
    let (mut children, mut later) = (&root.children, None);
    for name in cursor.split_terminator('/') {
        let sibling = children.range::<str, _>((Bound::Excluded(name), Bound::Unbounded)).next();
        later = sibling.map(|(_, id)| *id).or(later);
        let Some(child) = children.get(name) else { return later };
        children = &tree.scope(*child).children;
    }
    children.values().next().copied().or(later)
}
