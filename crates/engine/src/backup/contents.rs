//! What the records of a backup add up to: the digest of the state and the root over the events. The writer signs
//! these, and the verifier compares them with what was signed.

use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::Edge;
use quorate_codec::proof::signed_note::Checkpoint;
use quorate_codec::{Corrupt, block, keys, local, rows};
use quorate_ledger::money::{BookKey, BookRow, ChainHead};
use quorate_ledger::state::{Globals, Row, RowKey};
use quorate_proto::storage::v1 as storage;
use quorate_store::{STATE_SPACES, Space};

use crate::replica::digest::StoredRows;
use crate::replica::{records, statements};

const WHAT: &str = "the backup";

/// The spaces in the order of the file, by their names there. Never renamed.
pub(super) const SPACES: [(Space, &str); STATE_SPACES.len()] = [
    (Space::Meta, "meta"),
    (Space::Rows, "rows"),
    (Space::Holds, "holds"),
    (Space::Closed, "closed"),
    (Space::Requests, "requests"),
    (Space::Events, "events"),
    (Space::Views, "views"),
    (Space::History, "history"),
    (Space::Proofs, "proofs"),
    (Space::Keyframes, "keyframes"),
];

/// Takes constant memory, but for the accounts whose rows are behind.
pub(super) struct Contents {
    rows: StoredRows,
    tree: Edge,
    applied: Option<storage::Applied>,
    pub has_principals: bool,
    pub globals: Globals,
    /// Whether its node has removed events because an archive had them.
    pub relies_on_archive: bool,
    globals_key: Vec<u8>,
    statements: statements::Chain,
    head: ChainHead,
    head_key: Vec<u8>,
}

impl Contents {
    /// `tree` is over the events that were removed.
    pub(super) fn new(tree: Edge, rows: StoredRows) -> Self {
        Self {
            rows,
            tree,
            applied: None,
            has_principals: false,
            globals: Globals::default(),
            relies_on_archive: false,
            globals_key: keys::record(RowKey::Globals),
            statements: statements::Chain::default(),
            head: ChainHead::default(),
            head_key: keys::record(RowKey::Book(BookKey::Chain(()))),
        }
    }

    pub(super) fn add(&mut self, space: Space, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        match space {
            Space::Meta if key == keys::APPLIED => self.applied = Some(local::message(WHAT, value)?),
            Space::Meta if key == crate::archive::DESTINATION => self.relies_on_archive = true,
            Space::Meta => self.statements.add(key, value)?,
            Space::Events => {
                let next = self.tree.size() + 1;
                if keys::number(key) != Some(next) {
                    return Err(Corrupt::new(WHAT, format!("event {next} is missing")));
                }
                let events = block::in_full(value)?;
                merkle::leaves(&block::events(&events)?).into_iter().for_each(|leaf| self.tree.push(leaf));
            }
            _ if records::WITH_REQUESTS.contains(&space) => {
                self.has_principals |= key.starts_with(keys::PRINCIPALS);
                if key == self.globals_key
                    && let Some(Row::Globals(globals)) = rows::decode(value, &|_| None)?.pop()
                {
                    self.globals = Globals::clone(&globals);
                }
                if key == self.head_key
                    && let Some(Row::Book(row)) = rows::decode(value, &|_| None)?.pop()
                    && let BookRow::Chain((), head) = *row
                {
                    self.head = head;
                }
                self.rows.add(key, value)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The checkpoint that describes the records, and their place in the log.
    pub(super) fn finish(self, origin: String) -> Result<(Checkpoint, storage::Applied), Corrupt> {
        let applied = self.applied.ok_or_else(|| Corrupt::new(WHAT, "it has no place in the log"))?;
        self.statements.finish(self.head)?;
        let (rows, size) = (self.rows.finish(), self.tree.size());
        if rows.revision != size || applied.revision != size {
            let problem = format!(
                "its events end at {size}, its rows at {} and its log at {}",
                rows.revision, applied.revision
            );
            return Err(Corrupt::new(WHAT, problem));
        }
        Ok((
            Checkpoint { origin, size, root: self.tree.root(), time: rows.time, state: rows.digest },
            applied,
        ))
    }
}
