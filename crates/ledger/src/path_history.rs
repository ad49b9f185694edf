//! What the ledger remembers of paths that scopes have left, so that whatever comes to one inherits nothing.
//!
//! Remembering each such path would grow without bound. It is summed up at the scope above instead, which keeps one
//! tenant's deletions out of another's numbers.

use crate::rows::{BadRows, RowKey};
use crate::scope::ScopeId;
use crate::state::State;
use crate::{Revision, rules};

/// Of the path of one scope and those below it; of the top for the paths of roots. The default has no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct PathHistory {
    /// The revision that brought the scope to its path, if another may have been there before; otherwise 0.
    pub arrived: Revision,
    /// Whether a child has left its path.
    pub is_vacated: bool,
    /// The greatest version that has left with a child.
    pub version: u64,
    /// The same for sequences.
    pub sequence: u64,
}

impl State {
    pub(super) fn path_history(&self, at: Option<ScopeId>) -> PathHistory {
        self.path_histories.get(&at).copied().unwrap_or_default()
    }

    pub(super) fn set_path_history(&mut self, at: Option<ScopeId>, history: PathHistory) {
        match history == PathHistory::default() {
            true => self.path_histories.remove(&at),
            false => self.path_histories.insert(at, history),
        };
    }

    /// An empty row would vanish, and the state would then differ from the rows that are stored.
    pub(super) fn load_path_history(
        &mut self,
        at: Option<ScopeId>,
        history: PathHistory,
    ) -> Result<(), BadRows> {
        if history == PathHistory::default() {
            return Err(BadRows(format!("{:?} is empty", RowKey::PathHistory(at))));
        }
        self.set_path_history(at, history);
        Ok(())
    }

    fn change_path_history(&mut self, at: Option<ScopeId>, history: PathHistory) {
        if self.has(rules::NUMBER_FLOORS) && history != self.path_history(at) {
            self.mark(RowKey::PathHistory(at));
            self.set_path_history(at, history);
        }
    }

    /// Those of the top and of each scope above one.
    pub(super) fn path_histories_above(&self, scope: ScopeId) -> impl Iterator<Item = PathHistory> {
        let above = self.path_up(scope).skip(1).map(|above| Some(above.id));
        above.chain([None]).map(|at| self.path_history(at))
    }

    /// The first revision of which what was at and below the path of a scope is its own past.
    pub(super) fn arrival_of(&self, scope: ScopeId) -> Revision {
        self.path_up(scope).map(|level| self.path_history(Some(level.id)).arrived).max().unwrap_or(0)
    }

    /// A scope has just come to its path.
    pub(super) fn note_arrival(&mut self, scope: ScopeId) {
        if self.path_history(self.scope(scope).parent).is_vacated {
            let history = PathHistory { arrived: self.revision, ..self.path_history(Some(scope)) };
            self.change_path_history(Some(scope), history);
        }
    }

    /// A subtree leaves, or has just left, its path below `parent`.
    pub(super) fn vacate(&mut self, top: ScopeId, parent: Option<ScopeId>) {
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

    pub(super) fn drop_path_history(&mut self, scope: ScopeId) {
        self.change_path_history(Some(scope), PathHistory::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rows::Row;

    #[test]
    fn an_empty_row_is_refused() {
        let state = State::default();
        let load = |history| State::from_rows(state.rows().chain([Row::PathHistory(None, history)]));
        assert!(load(PathHistory { is_vacated: true, ..PathHistory::default() }).is_ok());
        assert!(load(PathHistory::default()).is_err());
    }
}
