//! Key spaces in memory, without durability.

use bytes::Bytes;

use crate::simulated::medium::{self, Tables};
use crate::{Batch, Read, STATE_SPACES, Space, StoreError};

const READ: &str = "read the state";

/// Scratch space for offline work, or a copy of a simulated store.
pub struct Memory(pub(crate) Tables);

impl Default for Memory {
    fn default() -> Self {
        Self(STATE_SPACES.map(|space| (space, Default::default())).into())
    }
}

impl Memory {
    pub fn write(&mut self, batch: &Batch) {
        medium::apply(&mut self.0, batch);
    }

    /// Adds all records to a batch.
    pub fn copy_into(&self, batch: &mut Batch) {
        for (space, table) in &self.0 {
            table.iter().for_each(|(key, value)| batch.put(*space, key.clone(), value.clone()));
        }
    }
}

impl Read for Memory {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        Ok(medium::table(READ, &self.0, space)?.get(key).cloned())
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let table = medium::table(READ, &self.0, space)?;
        medium::range(&table, from, to).all(|(key, value)| visit(key, value));
        Ok(())
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let table = medium::table(READ, &self.0, space)?;
        Ok(medium::range(&table, from, to)
            .next_back()
            .map(|(key, value)| (key.clone().into(), value.clone())))
    }
}
