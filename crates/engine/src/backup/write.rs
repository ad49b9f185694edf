//! From a view of the store to the bytes of a backup, a page at a time.

use std::sync::Arc;

use quorate_codec::keys;
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_ledger::Revision;
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::backup_frame::Frame;
use quorate_store::{Space, StateStore, StoreError};

use super::contents::{Contents, SPACES};
use super::frame::FrameWriter;
use super::{BackupError, frame};
use crate::projection::{self, ProjectionError};
use crate::replica::digest::StoredRows;
use crate::replica::freeze::Frozen;

/// A frame ends with the record that reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// Above every key: none begins with more than eight of these bytes.
const END: &[u8] = &[0xFF; 16];

impl Frozen {
    /// The events up to here are not in it.
    pub fn removed_through(&self) -> Result<Revision, StoreError> {
        let mut first = None;
        self.store.scan(Space::Events, &[], END, &mut |key, _| {
            first = keys::number(key);
            false
        })?;
        Ok(first.map_or(self.revision, |first| first.saturating_sub(1)))
    }

    /// The last archived event that a backup can omit: it ends a block, and no projection has yet to fold it.
    pub fn omissible_through(&self, archived: Revision) -> Result<Revision, ProjectionError> {
        let last = archived.min(projection::least_revision(&*self.store)?);
        let kept = self.store.last(Space::Events, &keys::block(0), &keys::block(last + 2))?;
        Ok(kept.and_then(|(key, _)| keys::number(&key)).map_or(0, |first| first.saturating_sub(1)))
    }
}

/// About how large a backup of a store is, without the events up to a revision.
pub fn size_hint(store: &dyn StateStore, omitted_through: Revision) -> Result<u64, StoreError> {
    SPACES.iter().map(|&(space, _)| store.size_from(space, &first_key(space, omitted_through))).sum()
}

fn first_key(space: Space, omitted_through: Revision) -> Vec<u8> {
    if space == Space::Events { keys::block(omitted_through + 1).to_vec() } else { Vec::new() }
}

/// What the node says of the backup.
pub struct Witness {
    pub origin: String,
    pub signer: Arc<NoteSigner>,
    /// `None` without events.
    pub first_leaf: Option<Hash>,
    /// The tree over the events that were removed.
    pub removed: Edge,
    /// The tree over those and the omitted events; the same if none is omitted.
    pub omitted: Edge,
    /// The root at the revision of the copy, which its events must lead to.
    pub root: Hash,
}

/// Yields the file in pieces. Each step blocks on the disk.
pub struct Writer {
    source: Frozen,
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
    pub fn new(source: Frozen, witness: Witness) -> Self {
        let (mut frames, mut bytes) = FrameWriter::new();
        let hashes = |edge: &Edge| edge.nodes().iter().map(|hash| hash.0.to_vec()).collect();
        let header = storage::BackupHeader {
            cluster_version: source.version,
            epoch: source.epoch,
            removed_through: witness.removed.size(),
            edge: hashes(&witness.removed),
            first_leaf: witness.first_leaf.map(|leaf| leaf.0.to_vec()).unwrap_or_default(),
            ..Default::default()
        };
        let header = match witness.omitted.size() {
            omitted_through if omitted_through > header.removed_through => {
                Frame::ThinHeader(storage::BackupHeader {
                    omitted_through,
                    omitted_edge: hashes(&witness.omitted),
                    ..header
                })
            }
            _ => Frame::Header(header),
        };
        frames.write(header, &mut bytes);
        let contents = Some(Contents::new(witness.omitted.clone(), StoredRows::default()));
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
            let from = first_key(space, self.witness.omitted.size()).max(std::mem::take(&mut self.next.1));
            self.source.store.scan(space, &from, END, &mut |key, value| {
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
