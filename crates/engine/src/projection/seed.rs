//! A projection that is built in memory, to replace the stored one in a single write.

use std::sync::Arc;

use quorate_codec::event::stored::Stored;
use quorate_ledger::Revision;
use quorate_store::memory::Memory;
use quorate_store::{Batch, Space};

use super::views::{HEADERS, ViewBatch, Views};
use super::{About, Folded, Projection, ProjectionError};

const FLUSH_AFTER_RECORDS: usize = 100_000;

pub struct Seed {
    projection: Box<dyn Projection>,
    pub(super) about: About,
    pub(super) store: Memory,
    pub(super) revision: Revision,
    /// Keeps the node from removing the later events until the seed is written.
    _pin: Arc<()>,
}

impl Seed {
    pub fn new(projection: Box<dyn Projection>, pin: Arc<()>) -> Self {
        Self { about: projection.about(), projection, store: Memory::default(), revision: 0, _pin: pin }
    }

    /// Takes its own records out of those of another store.
    pub(crate) fn copy(&mut self, space: Space, records: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) {
        let (mut batch, About { number, space: own, .. }) = (Batch::default(), self.about);
        let is_own =
            |key: &[u8]| space == own && key.starts_with(&[number]) || space == HEADERS && key == [number];
        records.filter(|(key, _)| is_own(key)).for_each(|(key, value)| batch.put(space, key, value));
        self.store.write(&batch);
    }

    /// Returns the revision of the copied records. It discards those of another format.
    pub(crate) fn load(&mut self) -> Result<Revision, ProjectionError> {
        match Views::new(&self.store, self.about).revision()? {
            Some(revision) => self.revision = revision,
            None => self.store = Memory::default(),
        }
        self.projection.load(&Views::new(&self.store, self.about))?;
        Ok(self.revision)
    }

    pub(crate) fn fold(&mut self, bytes: &[u8]) -> Result<(), ProjectionError> {
        let mut touched = Vec::new();
        let gist = Stored::new(bytes)?.gist(&mut touched)?;
        self.revision = gist.revision;
        let event = Folded {
            bytes,
            revision: gist.revision,
            time: gist.time,
            touched: &touched,
            happened: gist.happened()?,
        };
        self.projection.fold(&Views::new(&self.store, self.about), &event)?;
        if self.projection.records() >= FLUSH_AFTER_RECORDS { self.flush() } else { Ok(()) }
    }

    pub(crate) fn flush(&mut self) -> Result<(), ProjectionError> {
        let (mut batch, views) = (Batch::default(), Views::new(&self.store, self.about));
        if views.revision()?.unwrap_or(0) < self.revision {
            let mut part = ViewBatch::new(&mut batch, self.about);
            self.projection.write(&views, &mut part)?;
            part.reached(self.revision);
            self.store.write(&batch);
        }
        Ok(())
    }
}
