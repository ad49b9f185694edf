//! Folding what happens to scopes, resources and templates.

use std::sync::Arc;

use super::Indexed;
use crate::state::RowKey;
use crate::tree::{Template, TreeRules};
use crate::{Labels, Name, Path, ResourceId, Scope, ScopeId, State};

impl State {
    pub(super) fn create_scope(
        &mut self,
        id: ScopeId,
        path: &Path,
        kind: &Name,
        labels: &Labels,
        rules: Option<&TreeRules>,
    ) {
        assert_eq!(id, self.tree.next_scope(), "scopes are numbered in order");
        self.mark(RowKey::Scope(id));
        let parent = path
            .parent()
            .map(|parent| self.scope_at(&parent).expect("the parent of a new scope is there").id);
        self.tree.insert_scope(Scope {
            id,
            path: path.clone(),
            kind: kind.clone(),
            parent,
            children: Default::default(),
            labels: labels.clone(),
            rules: rules.cloned().map(Box::new),
            template: None,
            accounts: Default::default(),
        });
        self.note_arrival(id);
        self.admit_customer(id);
        self.revive_history(id);
    }

    /// Hangs a scope where a path says, with everything below it. A root stays a root.
    pub(crate) fn place_scope(&mut self, id: ScopeId, path: &Path) {
        self.directory.invalidate();
        let parent = self.scope(id).parent;
        let above = path.parent().map(|above| self.scope_at(&above).expect("the new parent is there").id);
        assert_eq!(parent.is_some(), above.is_some(), "a root stays a root, and nothing else becomes one");
        let moved = if parent == above { Vec::new() } else { self.timed_holds_within(id) };
        self.pool.invalidate_scope(id);
        self.add_timed_holds(&moved, -1);
        self.tree.move_scope(id, above, path);
        if let Some((from, to)) = parent.zip(above).filter(|(from, to)| from != to) {
            self.holds.scope_moved(&self.tree, id, from, to);
        }
        self.add_timed_holds(&moved, 1);
    }

    pub(super) fn delete_scope(&mut self, id: ScopeId) {
        self.vacate(id, self.scope(id).parent);
        self.drop_path_history(id);
        self.rehome_keys(id);
        self.rehome_unsettled(id);
        self.drop_books(id);
        self.retire_history(id);
        // Marked before the scope: put back after it.
        let resources: Vec<ResourceId> =
            self.scope(id).accounts.iter().map(|account| account.resource).collect();
        for resource in resources {
            self.mark(RowKey::Account(id, resource));
            self.erase(RowKey::Lots(id, resource));
            self.drop_wallet((id, resource));
            self.replace_counters((id, resource), &self.label_cap_ids((id, resource)), &Default::default());
        }
        self.drop_prices(self.money.prices_at(id).collect());
        self.mark(RowKey::Scope(id));
        self.drop_scope(id);
    }

    pub(crate) fn drop_scope(&mut self, id: ScopeId) {
        self.pool.invalidate_scope(id);
        self.holds.scope_deleted(&self.tree, id);
        self.directory.invalidate();
        for account in &self.tree.remove_scope(id).accounts {
            self.reindex((id, account.resource), Indexed::of(account), Indexed::default());
        }
    }

    pub(super) fn delete_resource(&mut self, resource: ResourceId) {
        self.drop_prices(
            self.money
                .prices()
                .keys()
                .filter(|key| key.resource == resource || key.budget == resource)
                .copied()
                .collect(),
        );
        let counted = self.tree.slots().iter().flatten().filter(|scope| scope.account(resource).is_some());
        for scope in counted.map(|scope| scope.id).collect::<Vec<_>>() {
            self.retire_numbers(scope, resource);
            self.erase(RowKey::Lots(scope, resource));
            self.drop_wallet((scope, resource));
            self.mark(RowKey::Account(scope, resource));
            self.tree.scope_mut(scope).accounts.retain(|account| account.resource != resource);
        }
        self.mark(RowKey::Globals);
        self.globals.deleted_resources.insert(resource);
    }

    pub(crate) fn put_template(&mut self, template: &Arc<Template>) {
        self.mark(RowKey::Template(self.tree.template_id(&template.name)));
        self.tree.put_template(template.clone());
    }

    pub(crate) fn note_lost_labels(&mut self, id: ScopeId, new: &Labels) {
        let scope = self.scope(id);
        let lost = scope.labels.iter().filter(|(key, _)| new.get(key).is_none());
        let lost: Vec<_> = lost.map(|(key, value)| format!("{key}={value}")).collect();
        if !lost.is_empty() {
            self.note(
                id,
                format!(
                    "{} lost these labels: {}; a patch keeps the labels that it does not name",
                    scope.path,
                    lost.join(", ")
                ),
            );
        }
    }
}
