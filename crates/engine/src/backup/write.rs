//! From a copy of the store to the bytes of a backup, a page at a time.

use std::sync::Arc;

use quorate_codec::keys;
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_ledger::Revision;
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::backup_frame::Frame;
use quorate_store::{Read, Space, StoreError};

use super::contents::{Contents, SPACES};
use super::frame::FrameWriter;
use super::{BackupError, frame};
use crate::replica::digest::StoredRows;
use crate::replica::freeze::Frozen;

/// A frame ends with the record that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// Above every key: none begins with more than eight of these bytes.
const END: &[u8] = &[0xFF; 16];

/// A copy of the store, open for reading.
pub struct Source {
    // Closed before the copy is removed: fields are dropped in this order.
    store: Box<dyn Read>,
    frozen: Frozen,
}

impl Source {
    pub fn open(frozen: Frozen) -> Result<Self, StoreError> {
        Ok(Self { store: frozen.snapshot.clone()?.open()?, frozen })
    }

    pub fn revision(&self) -> Revision {
        self.frozen.revision
    }

    /// The events up to here are not in it.
    pub fn removed_through(&self) -> Result<Revision, StoreError> {
        let mut first = None;
        self.store.scan(Space::Events, &[], END, &mut |key, _| {
            first = keys::number(key);
            false
        })?;
        Ok(first.map_or(self.frozen.revision, |first| first.saturating_sub(1)))
    }
}

/// What the node says of the backup.
pub struct Witness {
    pub origin: String,
    pub signer: Arc<NoteSigner>,
    /// The tree over the events that were removed.
    pub removed: Edge,
    /// The root at the revision of the copy, which its events must lead to.
    pub root: Hash,
}

/// Yields the file in pieces. Each step blocks on the disk.
pub struct Writer {
    source: Source,
    witness: Witness,
    frames: FrameWriter,
    /// Written and not handed out yet.
    bytes: Vec<u8>,
    /// `None` after the trailer or an error.
    contents: Option<Contents>,
    /// Where the next page begins: an index into [`SPACES`], and a key.
    next: (usize, Vec<u8>),
}

impl Writer {
    pub fn new(source: Source, witness: Witness) -> Self {
        let (mut frames, mut bytes) = FrameWriter::new();
        let header = storage::BackupHeader {
            cluster_version: source.frozen.version,
            epoch: source.frozen.epoch,
            removed_through: witness.removed.size(),
            edge: witness.removed.nodes().iter().map(|hash| hash.0.to_vec()).collect(),
        };
        frames.write(Frame::Header(header), &mut bytes);
        let contents = Some(Contents::new(witness.removed.clone(), StoredRows::default()));
        Self { source, witness, frames, bytes, contents, next: (0, Vec::new()) }
    }

    fn step(&mut self, mut contents: Contents) -> Result<Vec<u8>, BackupError> {
        let frame = match self.page(&mut contents)? {
            Some(records) => {
                self.contents = Some(contents);
                Frame::Records(records)
            }
            None => Frame::Trailer(self.trailer(contents)?),
        };
        self.frames.write(frame, &mut self.bytes);
        Ok(std::mem::take(&mut self.bytes))
    }

    fn page(&mut self, contents: &mut Contents) -> Result<Option<storage::BackupRecords>, BackupError> {
        while let Some(&(space, name)) = SPACES.get(self.next.0) {
            let (mut records, mut bytes) = (Vec::new(), 0);
            self.source.store.scan(space, &self.next.1, END, &mut |key, value| {
                records.push(storage::BackupRecord { key: key.to_vec(), value: value.to_vec() });
                bytes += key.len() + value.len();
                bytes < PAGE_BYTES
            })?;
            let Some(last) = records.last() else {
                self.next = (self.next.0 + 1, Vec::new());
                continue;
            };
            self.next.1 = [&last.key[..], &[0]].concat();
            records.iter().try_for_each(|record| contents.add(space, &record.key, &record.value))?;
            return Ok(Some(storage::BackupRecords { space: name.to_owned(), records }));
        }
        Ok(None)
    }

    fn trailer(&self, contents: Contents) -> Result<storage::BackupTrailer, BackupError> {
        let Witness { origin, signer, root, .. } = &self.witness;
        let (checkpoint, _) = contents.finish(origin.clone())?;
        if checkpoint.root != *root {
            return Err(BackupError::damaged("the stored events are not those of the event tree"));
        }
        Ok(storage::BackupTrailer {
            checkpoint: signer.sign(&checkpoint.to_string()),
            seal: signer.sign(&frame::seal(&self.frames.checksum())),
            verifier_key: signer.verifier().to_string(),
        })
    }
}

impl Iterator for Writer {
    type Item = Result<Vec<u8>, BackupError>;

    fn next(&mut self) -> Option<Self::Item> {
        let contents = self.contents.take()?;
        Some(self.step(contents))
    }
}
