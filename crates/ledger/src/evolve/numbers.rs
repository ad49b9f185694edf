//! Keeps the floors and path histories, so that no version or sequence repeats for one path.

use crate::state::RowKey;
use crate::tree::{Floors, PathHistory};
use crate::{ResourceId, ScopeId, State, rules};

impl State {
    /// Any number up to this one may have been used at any path.
    pub(crate) fn skip_numbers_through(&mut self, number: u64) {
        self.mark(RowKey::Globals);
        let Floors { unknown, version, sequence } = &mut self.globals.floors;
        for floor in [unknown, version, sequence] {
            *floor = number.max(*floor);
        }
    }

    /// An account is about to go with its resource.
    pub(crate) fn retire_numbers(&mut self, scope: ScopeId, resource: ResourceId) {
        let account = self.account(scope, resource).expect("an account that leaves is there");
        let before = self.floors();
        let version = before.version.max(account.version);
        let floors = Floors { version, sequence: before.sequence.max(account.sequence), ..before };
        if self.has(rules::NUMBER_FLOORS) && floors != before {
            self.mark(RowKey::Globals);
            self.globals.floors = floors;
        }
    }

    /// A subtree has come from below `parent`: its numbers leave the old ones, and rise above what the new ones may have had.
    pub(crate) fn renumber_subtree(&mut self, top: ScopeId, parent: Option<ScopeId>) {
        if !self.has(rules::NUMBER_FLOORS) {
            return;
        }
        let floors = self.floors_at(top);
        self.vacate(top, parent);
        let accounts: Vec<_> = self
            .subtree(top)
            .flat_map(|scope| scope.accounts().iter().map(|account| (scope.id, account.resource)))
            .collect();
        for (scope, resource) in accounts {
            self.renumber(scope, resource, floors);
        }
    }

    fn renumber(&mut self, scope: ScopeId, resource: ResourceId, floors: Floors) {
        let account = self.account(scope, resource).expect("an account that moves is there");
        let before = (account.version, account.sequence);
        let above = |number: u64, floor: u64| if number == 0 { 0 } else { number.max(floor + 1) };
        let after = (above(before.0, floors.version), above(before.1, floors.sequence));
        if after == before {
            return;
        }
        self.mark(RowKey::Account(scope, resource));
        let account = self.tree.scope_mut(scope).known_account_mut(resource).expect("it was found just now");
        (account.version, account.sequence) = after;
        // Drift tells a manual change by the version, and this is none.
        let applied = self.scope(scope).template.as_deref();
        let position =
            applied.and_then(|applied| applied.quotas.iter().position(|of| *of == (resource, before.0)));
        if let Some(position) = position {
            self.mark(RowKey::Scope(scope));
            let applied = self.tree.scope_mut(scope).template.as_mut().expect("it was found just now");
            applied.quotas[position].1 = after.0;
        }
    }

    fn change_path_history(&mut self, at: Option<ScopeId>, history: PathHistory) {
        if self.has(rules::NUMBER_FLOORS) && history != self.path_history(at) {
            self.mark(RowKey::PathHistory(at));
            self.tree.set_path_history(at, history);
        }
    }

    /// A scope has just come to its path.
    pub(crate) fn note_arrival(&mut self, scope: ScopeId) {
        if self.path_history(self.scope(scope).parent).is_vacated {
            let history = PathHistory { arrived: self.revision, ..self.path_history(Some(scope)) };
            self.change_path_history(Some(scope), history);
        }
    }

    /// A subtree leaves, or has just left, its path below `parent`.
    pub(crate) fn vacate(&mut self, top: ScopeId, parent: Option<ScopeId>) {
        let mut history = PathHistory { is_vacated: true, ..self.path_history(parent) };
        for scope in self.subtree(top) {
            let below = self.path_history(Some(scope.id));
            let own = scope.accounts().iter().map(|account| (account.version, account.sequence));
            for (version, sequence) in own.chain([(below.version, below.sequence)]) {
                history.version = history.version.max(version);
                history.sequence = history.sequence.max(sequence);
            }
        }
        self.change_path_history(parent, history);
    }

    pub(crate) fn drop_path_history(&mut self, scope: ScopeId) {
        self.change_path_history(Some(scope), PathHistory::default());
    }
}
