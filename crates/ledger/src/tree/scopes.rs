//! The table of scopes: by number, by path, and up and down the tree.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::{Account, PathIndex, Place, ResourceId, Scope, ScopeId, Tree, TreeRules};
use crate::Path;
use crate::value::BadRows;

impl Tree {
    pub(crate) fn scope_count(&self) -> usize {
        self.paths.len()
    }

    #[inline]
    pub(crate) fn scope_at(&self, path: &Path) -> Option<&Scope> {
        let id = self.paths.get(path, |id| self.scope(id).path == *path)?;
        Some(self.scope(id))
    }

    #[inline]
    pub(crate) fn scope(&self, id: ScopeId) -> &Scope {
        self.find_scope(id).expect("a scope number names a scope")
    }

    /// None once it is deleted.
    #[inline]
    pub(crate) fn find_scope(&self, id: ScopeId) -> Option<&Scope> {
        #[cfg(test)]
        super::tests::count();
        self.scopes.get(id.0 as usize)?.as_deref()
    }

    pub(crate) fn id_of(&self, path: &Path) -> ScopeId {
        self.scope_at(path).expect("an event names a scope that exists").id
    }

    /// `None` when the scope is gone.
    pub(crate) fn path_of(&self, id: ScopeId) -> Option<&Path> {
        Some(&self.scopes.get(id.0 as usize)?.as_deref()?.path)
    }

    #[inline]
    pub(crate) fn scope_mut(&mut self, id: ScopeId) -> &mut Scope {
        self.scopes[id.0 as usize].as_deref_mut().expect("a scope number names a scope")
    }

    pub(crate) fn account(&self, scope: ScopeId, resource: ResourceId) -> Option<&Account> {
        self.scopes.get(scope.0 as usize)?.as_deref()?.account(resource)
    }

    pub(crate) fn accounts(&self, scope: ScopeId) -> &[Account] {
        let scope = self.scopes.get(scope.0 as usize).and_then(Option::as_deref);
        scope.map_or(&[], |scope| &scope.accounts)
    }

    #[inline]
    pub(crate) fn path_up(&self, id: ScopeId) -> impl Iterator<Item = &Scope> {
        std::iter::successors(self.find_scope(id), |scope| scope.parent.map(|parent| self.scope(parent)))
    }

    pub(crate) fn root_of(&self, scope: ScopeId) -> ScopeId {
        self.path_up(scope).last().map_or(scope, |root| root.id)
    }

    pub(crate) fn taken_at(&self, (scope, resource): Place) -> i128 {
        self.account(scope, resource).map_or(0, |account| account.taken().units())
    }

    pub(crate) fn is_within(&self, id: ScopeId, above: ScopeId) -> bool {
        self.path_up(id).any(|scope| scope.id == above)
    }

    pub(crate) fn subtree(&self, id: ScopeId) -> impl Iterator<Item = &Scope> {
        self.subtree_pruned(id, |_| true)
    }

    /// A subtree without what lies below scopes for which `descend` says no.
    pub(crate) fn subtree_pruned(
        &self,
        id: ScopeId,
        descend: impl Fn(&Scope) -> bool,
    ) -> impl Iterator<Item = &Scope> {
        let mut stack = vec![id];
        std::iter::from_fn(move || {
            let scope = self.scope(stack.pop()?);
            if descend(scope) {
                stack.extend(scope.children.values().rev());
            }
            Some(scope)
        })
    }

    pub(crate) fn trees(&self) -> impl Iterator<Item = &Scope> {
        self.trees.values().map(|id| self.scope(*id))
    }

    pub(crate) fn trees_from<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a Scope> + use<'a> {
        let names = (Bound::Included(name), Bound::Unbounded);
        self.trees.range::<str, _>(names).map(|(_, id)| self.scope(*id))
    }

    pub(crate) fn rules(&self, id: ScopeId) -> &TreeRules {
        let root = self.path_up(id).last().expect("a path has a root");
        root.rules.as_deref().expect("the root of a tree has its rules")
    }

    pub(crate) fn next_scope(&self) -> ScopeId {
        ScopeId(u32::try_from(self.scopes.len()).expect("fewer than 2^32 scopes"))
    }

    /// The children of a scope, or the roots.
    fn children_mut(&mut self, parent: Option<ScopeId>) -> &mut BTreeMap<Box<str>, ScopeId> {
        match parent {
            Some(parent) => &mut self.scope_mut(parent).children,
            None => &mut self.trees,
        }
    }

    fn change_path(&mut self, id: ScopeId, path: Path) {
        let before = self.scope(id).path.clone();
        self.paths.remove(&before, id);
        self.paths.insert(&path, id);
        self.scope_mut(id).path = path;
    }

    /// Makes a scope a child of its parent, or a tree. False when its number is of none.
    pub(crate) fn tell_parent(&mut self, number: usize) -> Result<bool, BadRows> {
        let Some(scope) = self.scopes[number].as_deref() else {
            return Ok(false);
        };
        let (id, name, parent) = (scope.id, scope.path.name().into(), scope.parent);
        let siblings = match parent {
            Some(parent) => &mut self.loaded_scope(parent)?.children,
            None => &mut self.trees,
        };
        if siblings.insert(name, id).is_some() {
            return Err(BadRows(format!("scope {} has the name of a sibling", id.0)));
        }
        Ok(true)
    }

    /// Lets a scope be found by its path, and makes those of its children, which are below.
    pub(crate) fn pass_path(&mut self, id: ScopeId, below: &mut Vec<ScopeId>) {
        let path = self.scope(id).path.clone();
        self.paths.insert(&path, id);
        let first = below.len();
        below.extend(self.scope(id).children.values());
        for child in &below[first..] {
            let scope = self.scope_mut(*child);
            scope.path = path.child(scope.path.name());
        }
    }

    pub(crate) fn loaded_scope(&mut self, id: ScopeId) -> Result<&mut Scope, BadRows> {
        let scope = self.scopes.get_mut(id.0 as usize).and_then(Option::as_deref_mut);
        scope.ok_or_else(|| BadRows(format!("scope {} is missing", id.0)))
    }

    /// By number; those of deleted scopes are empty.
    pub(crate) fn slots(&self) -> &[Option<Box<Scope>>] {
        &self.scopes
    }

    pub(crate) fn paths(&self) -> &PathIndex {
        &self.paths
    }

    pub(crate) fn set_next_scope(&mut self, next: ScopeId) {
        self.scopes.resize(next.0 as usize, None);
    }

    /// Stores a scope whose parent may not be loaded yet.
    pub(crate) fn load_scope(&mut self, scope: Scope) -> Result<(), BadRows> {
        let id = scope.id.0;
        let slot = self.scopes.get_mut(id as usize);
        *slot.ok_or_else(|| BadRows(format!("scope {id} is beyond the last")))? = Some(Box::new(scope));
        Ok(())
    }

    pub(crate) fn insert_scope(&mut self, scope: Scope) {
        self.children_mut(scope.parent).insert(scope.path.name().into(), scope.id);
        self.paths.insert(&scope.path, scope.id);
        self.set_next_scope(self.next_scope().max(ScopeId(scope.id.0 + 1)));
        self.load_scope(scope).expect("it has a slot");
    }

    pub(crate) fn remove_scope(&mut self, id: ScopeId) -> Box<Scope> {
        self.promise_all(id, self.scope(id).parent, -1);
        let scope = self.scopes[id.0 as usize].take().expect("a deleted scope is there");
        assert!(scope.children.is_empty(), "what lies below was deleted first");
        self.children_mut(scope.parent).remove(scope.path.name());
        self.paths.remove(&scope.path, id);
        scope
    }

    pub(crate) fn move_scope(&mut self, id: ScopeId, above: Option<ScopeId>, path: &Path) {
        let (name, parent) = (self.scope(id).path.name().to_owned(), self.scope(id).parent);
        self.promise_all(id, parent, -1);
        self.children_mut(parent).remove(name.as_str());
        self.children_mut(above).insert(path.name().into(), id);
        self.scope_mut(id).parent = above;
        self.promise_all(id, above, 1);
        self.change_path(id, path.clone());
        let below: Vec<ScopeId> = self.subtree(id).skip(1).map(|scope| scope.id).collect();
        // Parents come before their children.
        for id in below {
            let scope = self.scope(id);
            let parent = self.scope(scope.parent.expect("what lies below has a parent"));
            let path = parent.path.child(scope.path.name());
            self.change_path(id, path);
        }
    }

    /// The units of a budget that a scope has spent without its children.
    pub(crate) fn own_spend(&self, scope: ScopeId, budget: ResourceId) -> i128 {
        let used = |scope| self.account(scope, budget).map_or(0, |account| account.used.units());
        used(scope) - self.scope(scope).children.values().map(|child| used(*child)).sum::<i128>()
    }
}
