//! Which rows of accounts are behind what was counted there, and whose turn it is to be written.
//!
//! They take turns in the order of their keys, at each checkpoint one for a few accounts that changed: so a row is
//! written with its neighbours, and once for all that changed until then. What is counted at the others stands in a
//! record of that checkpoint (`codec::counted`), until all of their rows have had a turn. In a small ledger
//! each has its turn at every checkpoint, and there are no such records.

use std::collections::VecDeque;

use quorate_codec::counted::Counted;
use quorate_codec::{Corrupt, keys};
use quorate_ledger::state::{Count, RowKey};
use quorate_ledger::{Revision, ScopeId, State};
use quorate_store::{Space, StateStore};

use super::recovery::RecoveryError;

/// One row is written for so many accounts that changed: it takes about as long as what is counted at all of them.
const CHANGED_PER_ROW: usize = 8;

/// So many scopes have their turn at least: all of a small ledger.
const LEAST: usize = 64;

/// All have had theirs after so many checkpoints, however few accounts change, unless they have many rows each…
const ROUND: usize = 128;

/// … or that would be more than these at a time: among a million scopes nearly a row for each that changed.
const SHARE: usize = 1_024;

/// More records than these are left of a very large ledger, or by a node that was restarted again and again and began a
/// round anew each time: then it hurries.
const MANY: usize = 4 * ROUND;

/// The rows that are behind those of the last checkpoint.
#[derive(Debug, Default)]
pub(super) struct Behind {
    /// By the number of a scope, whether rows of its accounts are.
    scopes: Vec<bool>,
    /// The scope whose turn is next, and how many there are in this round: those that come meanwhile have their
    /// turn in the next one.
    next: usize,
    end: usize,
    /// How many rounds have begun.
    round: u64,
    /// The checkpoints of which there are records, the oldest first; each with the `round` and the `next` at which all
    /// of its scopes have had their turn.
    records: VecDeque<(Revision, (u64, usize))>,
}

/// What is to be written at a checkpoint.
#[derive(Debug, Default)]
pub(super) struct Turn {
    /// Rows that were behind, or would be, ascending.
    pub(super) rows: Vec<RowKey>,
    /// The accounts whose rows stay behind: what is counted there belongs into a record.
    pub(super) counted: Vec<Count>,
    /// The checkpoints whose records nobody needs any more.
    pub(super) outdated: Vec<Revision>,
}

impl Behind {
    /// What a store says of them, and what is counted there.
    pub(super) fn read(store: &dyn StateStore) -> Result<(Self, Counted), RecoveryError> {
        let (mut behind, mut counted, mut problem) = (Self::default(), Counted::default(), None);
        store.scan(Space::Rows, keys::COUNTED.0, keys::COUNTED.1, &mut |key, record| {
            match keys::number(&key[1..]) {
                Some(revision) => behind.records.push_back((revision, (0, 0))),
                None => problem = Some(Corrupt::new("what is counted at accounts", "it has no revision")),
            }
            problem = problem.take().or_else(|| counted.add(record).err());
            problem.is_none()
        })?;
        if let Some(corrupt) = problem {
            return Err(corrupt.into());
        }
        counted.scopes().for_each(|scope| behind.note(scope));
        behind.records.iter_mut().for_each(|(_, until)| *until = (1, behind.scopes.len()));
        Ok((behind, counted))
    }

    /// The next turn, at a checkpoint of a state since the last of which so many accounts were only counted.
    pub(super) fn take_turn(&mut self, state: &State, mut counted: Vec<Count>) -> Turn {
        counted.iter().for_each(|count| self.note(count.scope));
        if self.next == self.end {
            (self.next, self.end, self.round) = (0, self.scopes.len(), self.round + 1);
        }
        let share = self.scopes.len().div_ceil(ROUND).min(SHARE) * (1 + self.records.len() / MANY);
        let most = (counted.len() / CHANGED_PER_ROW).max(LEAST).max(share);
        let first = self.next;
        let mut turn = Turn::default();
        // A scope may have many accounts.
        while self.next < self.end && self.next < first + most && turn.rows.len() < most {
            if std::mem::take(&mut self.scopes[self.next]) {
                let scope = ScopeId(u32::try_from(self.next).expect("it is the number of a scope"));
                let rows = state.accounts(scope).iter();
                turn.rows.extend(rows.map(|account| RowKey::Account(scope, account.resource)));
            }
            self.next += 1;
        }
        counted.retain(|count| !(first..self.next).contains(&(count.scope.0 as usize)));
        turn.counted = counted;
        if let Some(last) = turn.counted.iter().map(|count| count.scope.0 as usize).max() {
            // One more of the same would replace it.
            let is_new = self.records.back().is_none_or(|(revision, _)| *revision < state.revision());
            assert!(is_new, "nothing changes without an event");
            let until = if last < self.end { first } else { last + 1 };
            self.records.push_back((state.revision(), (self.round + 1, until)));
        }
        let outdated = self.records.iter().take_while(|(_, until)| *until <= (self.round, self.next)).count();
        turn.outdated.extend(self.records.drain(..outdated).map(|(revision, _)| revision));
        turn
    }

    fn note(&mut self, scope: ScopeId) {
        let number = scope.0 as usize;
        if number >= self.scopes.len() {
            self.scopes.resize(number + 1, false);
        }
        self.scopes[number] = true;
    }
}
