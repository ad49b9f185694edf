//! What the ledger remembers of paths that scopes have left, so that whatever comes to one inherits nothing.
//!
//! Remembering each such path would grow without bound. It is summed up at the scope above instead, which keeps one
//! tenant's deletions out of another's numbers.

use std::collections::BTreeMap;

use super::{ScopeId, Tree};
use crate::Revision;

/// Of the path of one scope and those below it; of the top for the paths of roots. The default has no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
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

impl Tree {
    pub(crate) fn path_history(&self, at: Option<ScopeId>) -> PathHistory {
        self.path_histories.get(&at).copied().unwrap_or_default()
    }

    pub(crate) fn set_path_history(&mut self, at: Option<ScopeId>, history: PathHistory) {
        match history == PathHistory::default() {
            true => self.path_histories.remove(&at),
            false => self.path_histories.insert(at, history),
        };
    }

    /// Those of the top and of each scope above one.
    pub(crate) fn path_histories_above(&self, scope: ScopeId) -> impl Iterator<Item = PathHistory> {
        let above = self.path_up(scope).skip(1).map(|above| Some(above.id));
        above.chain([None]).map(|at| self.path_history(at))
    }

    /// The first revision of which what was at and below the path of a scope is its own past.
    pub(crate) fn arrival_of(&self, scope: ScopeId) -> Revision {
        self.path_up(scope).map(|level| self.path_history(Some(level.id)).arrived).max().unwrap_or(0)
    }

    pub(crate) fn path_histories(&self) -> &BTreeMap<Option<ScopeId>, PathHistory> {
        &self.path_histories
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::State;
    use crate::state::Row;

    #[test]
    fn an_empty_row_is_refused() {
        let state = State::default();
        let load = |history| State::from_rows(state.rows().chain([Row::PathHistory(None, history)]));
        assert!(load(PathHistory { is_vacated: true, ..PathHistory::default() }).is_ok());
        assert!(load(PathHistory::default()).is_err());
    }
}
