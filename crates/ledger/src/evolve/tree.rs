//! Folding what happens to scopes, resources and templates.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::deadline_of;
use crate::state::{Due, RowKey, State};
use crate::tree::{ResourceId, Scope, ScopeId, Template, TreeRules};
use crate::value::{Labels, Name, Path};

impl State {
    pub(super) fn create_scope(
        &mut self,
        id: ScopeId,
        path: &Path,
        kind: &Name,
        labels: &Labels,
        rules: Option<&TreeRules>,
    ) {
        assert_eq!(id, self.next_scope(), "scopes are numbered in order");
        self.mark(RowKey::Scope(id));
        let parent = path
            .parent()
            .map(|parent| self.scope_at(&parent).expect("the parent of a new scope is there").id);
        self.children_mut(parent).insert(path.name().into(), id);
        self.paths.insert(path, id);
        self.scopes.push(Some(Box::new(Scope {
            id,
            path: path.clone(),
            kind: kind.clone(),
            parent,
            children: Default::default(),
            labels: labels.clone(),
            rules: rules.cloned().map(Box::new),
            template: None,
            accounts: Default::default(),
        })));
        self.note_arrival(id);
    }

    /// Hangs a scope where a path says, with everything below it. A root stays a root.
    pub(crate) fn place_scope(&mut self, id: ScopeId, path: &Path) {
        self.directory.invalidate();
        let scope = self.scope(id);
        let (name, parent) = (scope.path.name().to_owned(), scope.parent);
        let above = path.parent().map(|above| self.scope_at(&above).expect("the new parent is there").id);
        assert_eq!(parent.is_some(), above.is_some(), "a root stays a root, and nothing else becomes one");
        let moved = if parent == above { Vec::new() } else { self.timed_holds_within(id) };
        self.invalidate_scope(id);
        self.add_timed_holds(&moved, -1);
        self.promise_all(id, parent, -1);
        self.children_mut(parent).remove(name.as_str());
        self.children_mut(above).insert(path.name().into(), id);
        self.scope_mut(id).parent = above;
        if let Some((from, to)) = parent.zip(above).filter(|(from, to)| from != to) {
            self.hold_index.scope_moved(&self.scopes, id, from, to);
            self.count_holds(parent, -self.hold_count(id));
            self.count_holds(above, self.hold_count(id));
        }
        self.promise_all(id, above, 1);
        self.add_timed_holds(&moved, 1);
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

    pub(super) fn delete_scope(&mut self, id: ScopeId) {
        self.vacate(id, self.scope(id).parent);
        self.drop_path_history(id);
        self.rehome_keys(id);
        self.rehome_unsettled(id);
        // Marked before the scope: put back after it.
        let resources: Vec<ResourceId> =
            self.scope(id).accounts.iter().map(|account| account.resource).collect();
        for resource in resources {
            self.mark(RowKey::Account(id, resource));
            self.drop_lots((id, resource));
            self.drop_wallet((id, resource));
        }
        self.drop_prices(self.prices_at(id).collect());
        self.mark(RowKey::Scope(id));
        self.drop_scope(id);
    }

    pub(crate) fn drop_scope(&mut self, id: ScopeId) {
        self.invalidate_scope(id);
        self.hold_index.scope_deleted(id);
        // Orphans count nowhere. The scope keeps their number, for a rollback.
        self.count_holds(self.scope(id).parent, -self.hold_count(id));
        self.directory.invalidate();
        self.promise_all(id, self.scope(id).parent, -1);
        let scope = self.scopes[id.0 as usize].take().expect("a deleted scope is there");
        assert!(scope.children.is_empty(), "what lies below was deleted first");
        for account in &scope.accounts {
            self.move_policy_deadline(Due::Quota(id, account.resource), deadline_of(account), None);
        }
        self.children_mut(scope.parent).remove(scope.path.name());
        self.paths.remove(&scope.path, id);
    }

    pub(super) fn delete_resource(&mut self, resource: ResourceId) {
        self.drop_prices(
            self.prices
                .keys()
                .filter(|key| key.resource == resource || key.budget == resource)
                .copied()
                .collect(),
        );
        let counted = self.scopes.iter().flatten().filter(|scope| scope.account(resource).is_some());
        for scope in counted.map(|scope| scope.id).collect::<Vec<_>>() {
            self.retire_numbers(scope, resource);
            self.drop_lots((scope, resource));
            self.drop_wallet((scope, resource));
            self.mark(RowKey::Account(scope, resource));
            self.scope_mut(scope).accounts.retain(|account| account.resource != resource);
        }
        self.mark(RowKey::Globals);
        self.globals.deleted_resources.insert(resource);
    }

    pub(crate) fn put_template(&mut self, template: &Arc<Template>) {
        match self.template_ids.get(&template.name).copied() {
            Some(id) => {
                self.mark(RowKey::Template(id));
                self.templates[id.0 as usize] = template.clone();
            }
            None => {
                self.mark(RowKey::Template(self.next_template()));
                self.add_template(template.clone());
            }
        }
    }

    pub(crate) fn note_lost_labels(&mut self, id: ScopeId, new: &Labels) {
        let scope = self.scope(id);
        let lost: Vec<&str> =
            scope.labels.iter().map(|(key, _)| key).filter(|key| new.get(key).is_none()).collect();
        if !lost.is_empty() {
            self.note(
                id,
                format!(
                    "{} lost these labels: {}; an update keeps only the labels that it names",
                    scope.path,
                    lost.join(", ")
                ),
            );
        }
    }
}
