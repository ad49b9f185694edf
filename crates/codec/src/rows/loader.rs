//! From records of rows to a state.

use quorate_ledger::state::Row;
use quorate_ledger::{Loading, Resource, ResourceId, Revision, State};

use crate::counted::Counted;
use crate::{Corrupt, rows};

/// Decodes records in the order of their keys, and keeps no row.
#[derive(Default)]
pub struct Decoder {
    /// Of the resources, which come before everything that is counted in them.
    decimals: Vec<u8>,
}

impl Decoder {
    /// The rows of the next record.
    pub fn decode(&mut self, record: &[u8]) -> Result<Vec<Row>, Corrupt> {
        let rows = rows::decode(record, &|id: ResourceId| self.decimals.get(id.0 as usize).copied())?;
        for row in &rows {
            if let Row::Resource(_, Resource { decimals, .. }) = row {
                self.decimals.push(*decimals);
            }
        }
        Ok(rows)
    }
}

/// Stored rows on their way to a state, in the order of their keys.
pub struct Rows {
    /// What those of accounts may lack.
    counted: Counted,
    decoder: Decoder,
    loading: Loading,
    count: u64,
}

impl Rows {
    /// None yet, and what is counted at accounts apart from theirs.
    pub fn new(counted: Counted) -> Self {
        Self { counted, decoder: Decoder::default(), loading: Loading::default(), count: 0 }
    }

    /// Adds those of a record, and tells how many there were.
    pub fn add(&mut self, record: &[u8]) -> Result<usize, Corrupt> {
        let record = self.counted.complete(record)?;
        let rows = self.decoder.decode(&record)?;
        let added = rows.len();
        self.count += added as u64;
        for row in rows {
            self.loading.add(row).map_err(|error| Corrupt::new("the state", error))?;
        }
        Ok(added)
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    /// When all rows are there: goes on with so many scopes. Gives the state when it is done, which must
    /// be at this revision.
    pub fn finish_some(&mut self, scopes: usize, revision: Revision) -> Result<Option<State>, Corrupt> {
        let state = self.loading.finish_some(scopes).map_err(|error| Corrupt::new("the state", error))?;
        match state {
            Some(state) if state.revision() != revision => {
                let problem = format!("it says revision {revision}, its rows say {}", state.revision());
                Err(Corrupt::new("the checkpoint", problem))
            }
            state => Ok(state),
        }
    }
}
