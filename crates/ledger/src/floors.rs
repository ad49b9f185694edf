//! Keeps a quota's version, and its sequence, from coming twice for one path.
//!
//! Both count per account, and an account leaves its path when its scope is deleted or moved, or its resource deleted.
//! Whatever comes to a path continues above a high-water mark: that of the whole ledger, and those in the
//! `path_history` of the scopes above.

use crate::resource::ResourceId;
use crate::rows::RowKey;
use crate::rules;
use crate::scope::ScopeId;
use crate::state::State;

/// What new versions and sequences must exceed. All are 0 at cluster version 12.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Floors {
    /// For every account: it bounds the numbers of which the ledger has no record, from before version 13 or from the
    /// future that a restore has lost. Never above the other two.
    pub unknown: u64,
    /// For an account that is new at its path: the greatest version that may have left it.
    pub version: u64,
    /// The same for sequences.
    pub sequence: u64,
}

impl Floors {
    /// The version that follows one; 0 is "none yet".
    pub fn next_version(self, version: u64) -> u64 {
        1 + if version == 0 { self.version } else { version.max(self.unknown) }
    }

    /// The sequence that follows one; 0 is "none yet".
    #[inline]
    pub fn next_sequence(self, sequence: u64) -> u64 {
        1 + if sequence == 0 { self.sequence } else { sequence.max(self.unknown) }
    }
}

impl State {
    /// What new versions and sequences must exceed everywhere.
    #[inline]
    pub fn floors(&self) -> Floors {
        self.globals.floors
    }

    /// What they must exceed at a scope.
    pub fn floors_at(&self, scope: ScopeId) -> Floors {
        if self.path_histories.is_empty() {
            return self.floors();
        }
        self.path_histories_above(scope).fold(self.floors(), |floors, history| Floors {
            version: floors.version.max(history.version),
            sequence: floors.sequence.max(history.sequence),
            ..floors
        })
    }

    /// The sequence that follows one at a scope; 0 is "none yet".
    #[inline]
    pub(super) fn next_sequence(&self, scope: ScopeId, sequence: u64) -> u64 {
        if sequence == 0 { self.floors_at(scope) } else { self.floors() }.next_sequence(sequence)
    }

    /// At the upgrade to version 13, before which deletions and moves left no record. An event raises a number by at
    /// most one, so the revision bounds them all.
    pub(super) fn begin_floors(&mut self) {
        if !self.has(rules::NUMBER_FLOORS) && !self.scopes.is_empty() {
            self.skip_numbers_through(self.revision);
        }
    }

    /// Any number up to this one may have been used at any path.
    pub(super) fn skip_numbers_through(&mut self, number: u64) {
        self.mark(RowKey::Globals);
        let Floors { unknown, version, sequence } = &mut self.globals.floors;
        for floor in [unknown, version, sequence] {
            *floor = number.max(*floor);
        }
    }

    /// An account is about to go with its resource.
    pub(super) fn retire_numbers(&mut self, scope: ScopeId, resource: ResourceId) {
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
    pub(super) fn renumber_subtree(&mut self, top: ScopeId, parent: Option<ScopeId>) {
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
        let account = self.scope_mut(scope).known_account_mut(resource).expect("it was found just now");
        (account.version, account.sequence) = after;
        // Drift tells a manual change by the version, and this is none.
        let applied = self.scope(scope).template.as_deref();
        let position =
            applied.and_then(|applied| applied.quotas.iter().position(|of| *of == (resource, before.0)));
        if let Some(position) = position {
            self.mark(RowKey::Scope(scope));
            let applied = self.scope_mut(scope).template.as_mut().expect("it was found just now");
            applied.quotas[position].1 = after.0;
        }
    }
}
