//! What a projection sees of the store: keys of its own, below its number.

use bytes::Bytes;
use prost::Message;
use quorate_codec::fields::Writer;
use quorate_codec::keys::FORMAT;
use quorate_codec::{Corrupt, local};
use quorate_ledger::Revision;
use quorate_store::{Batch, Op, Read, Space, StoreError};

use super::{About, ProjectionError};

/// How far a projection has come, under its number alone: format byte, version (4 bytes), revision (8).
const HEADER: &str = "the revision of a projection";

/// Where that stands, wherever the records are: it changes with each write.
pub(super) const HEADERS: Space = Space::Views;

/// The records of one projection.
pub struct Views<'a> {
    store: &'a dyn Read,
    about: About,
}

impl<'a> Views<'a> {
    /// Those of the projection with these properties.
    pub fn new(store: &'a dyn Read, about: About) -> Self {
        Self { store, about }
    }

    /// The records of another projection in the same store.
    pub(super) fn of(&self, about: About) -> Self {
        Self::new(self.store, about)
    }

    pub(super) fn key(&self, key: &[u8]) -> Vec<u8> {
        key_below(self.about.number, key)
    }

    /// The record at a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(self.about.space, &self.key(key))
    }

    /// The record at a key, as the message it was written as.
    pub fn message<T: Message + Default>(&self, key: &[u8]) -> Result<Option<T>, ProjectionError> {
        let Some(bytes) = self.get(key)? else {
            return Ok(None);
        };
        Ok(Some(local::message(self.about.name, &bytes)?))
    }

    /// The records at some ascending keys.
    pub fn get_all<'k>(
        &self,
        keys: impl Iterator<Item = &'k [u8]>,
    ) -> Result<Vec<Option<Bytes>>, StoreError> {
        let keys: Vec<_> = keys.map(|key| self.key(key)).collect();
        self.store.get_all(self.about.space, &keys)
    }

    /// Visits the records of `from..to` in the order of their keys until `visit` returns false.
    pub fn scan(
        &self,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let skipped = key_below(self.about.number, &[]).len();
        self.store.scan(self.about.space, &self.key(from), &self.key(to), &mut |key, value| {
            visit(&key[skipped..], value)
        })
    }

    /// The same for who may find one damaged.
    pub(super) fn try_scan(
        &self,
        from: &[u8],
        to: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, Corrupt>,
    ) -> Result<(), ProjectionError> {
        let mut result = Ok(true);
        self.scan(from, to, &mut |key, record| {
            result = visit(key, record);
            result == Ok(true)
        })?;
        Ok(result.map(drop)?)
    }

    /// The last record of `from..to`.
    pub fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let skipped = key_below(self.about.number, &[]).len();
        let found = self.store.last(self.about.space, &self.key(from), &self.key(to))?;
        Ok(found.map(|(key, value)| (key.slice(skipped..), value)))
    }

    /// How far the projection is written; `None` when it was never, or in another version.
    pub fn revision(&self) -> Result<Option<Revision>, ProjectionError> {
        let Some(bytes) = self.store.get(HEADERS, &[self.about.number])? else {
            return Ok(None);
        };
        let payload = local::payload(HEADER, &bytes)?;
        let Some((version, revision)) = payload.split_first_chunk() else {
            return Err(Corrupt::new(HEADER, "it is too short").into());
        };
        let revision = <[u8; 8]>::try_from(revision).map_err(|_| Corrupt::new(HEADER, "it is no number"))?;
        let is_current = u32::from_be_bytes(*version) == self.about.version;
        Ok(is_current.then_some(u64::from_be_bytes(revision)))
    }
}

/// Changes of the records of one projection, as a part of a batch.
pub struct ViewBatch<'a> {
    batch: &'a mut Batch,
    about: About,
    /// Where records are put together, one after the other.
    record: Vec<u8>,
}

impl<'a> ViewBatch<'a> {
    /// Adds changes of the projection with these properties to a batch.
    pub fn new(batch: &'a mut Batch, about: About) -> Self {
        Self { batch, about, record: Vec::new() }
    }

    /// Adds changes of another projection to the same batch.
    pub(super) fn of(&mut self, about: About) -> ViewBatch<'_> {
        ViewBatch::new(self.batch, about)
    }

    /// Adds to the counters of a record, whose key is given in two parts.
    pub(super) fn add(&mut self, [start, rest]: [&[u8]; 2], counters: Bytes) {
        let key = [&[self.about.number, 0], start, rest].concat();
        self.batch.ops.push(Op::Add(self.about.space, key, counters));
    }

    /// Writes a record.
    pub fn put(&mut self, key: &[u8], value: impl Into<Bytes>) {
        self.batch.put(self.about.space, key_below(self.about.number, key), value);
    }

    /// Writes a record that is a message.
    pub fn put_message(&mut self, key: &[u8], message: &impl Message) {
        self.put(key, local::framed(message));
    }

    /// Writes a record with the fields of a message. Of what there is a lot of, a message would take longer to
    /// put together than to write.
    pub(super) fn put_fields(&mut self, key: &[u8], write: impl FnOnce(&mut Writer<'_>)) {
        self.record.clear();
        self.record.push(FORMAT);
        write(&mut Writer(&mut self.record));
        let value = Bytes::copy_from_slice(&self.record);
        self.put(key, value);
    }

    /// Removes a record.
    pub fn delete(&mut self, key: &[u8]) {
        self.batch.delete(self.about.space, key_below(self.about.number, key));
    }

    /// Removes the records of `from..to`.
    pub fn delete_range(&mut self, from: &[u8], to: &[u8]) {
        let number = self.about.number;
        self.batch.delete_range(self.about.space, key_below(number, from), key_below(number, to));
    }

    /// Removes all records, and that there was anything.
    pub fn clear(&mut self) {
        let number = self.about.number;
        self.batch.delete_range(self.about.space, [number], [number + 1]);
        self.batch.delete(HEADERS, [number]);
    }

    /// Says how far the projection is written with this batch.
    pub(super) fn reached(&mut self, revision: Revision) {
        let mut value = vec![FORMAT];
        value.extend_from_slice(&self.about.version.to_be_bytes());
        value.extend_from_slice(&revision.to_be_bytes());
        self.batch.put(HEADERS, [self.about.number], value);
    }
}

/// Records lie behind the header: its key is shorter.
fn key_below(number: u8, key: &[u8]) -> Vec<u8> {
    [&[number, 0], key].concat()
}
