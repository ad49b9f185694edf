//! The first frame of a backup: which ledger it is of, and which events it lacks.

use std::io::{Cursor, Read};

use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_ledger::value::version::Version;
use quorate_proto::storage::v1::backup_frame::Frame;

use super::BackupError;
use super::frame::FrameReader;

/// More than any header has.
const MAX_BYTES: u64 = 8 << 10;

#[derive(Debug, Clone)]
pub struct Header {
    pub version: Version,
    pub epoch: u64,
    /// Of event 1; `None` without events, and from older releases.
    pub first_leaf: Option<Hash>,
    /// The tree over the events that its node had removed.
    pub removed: Edge,
    /// The tree over those, and the later ones that are only in the archive.
    pub omitted: Edge,
}

impl Header {
    pub(super) fn read(frames: &mut FrameReader<impl Read>) -> Result<Self, BackupError> {
        let (header, is_thin) = match frames.read()? {
            Frame::Header(header) => (header, false),
            Frame::ThinHeader(header) => (header, true),
            _ => return Err(BackupError::damaged("it does not begin with its header")),
        };
        let removed = edge(header.removed_through, &header.edge)?;
        let omitted =
            if is_thin { edge(header.omitted_through, &header.omitted_edge)? } else { removed.clone() };
        let first_leaf = header.first_leaf.try_into().ok().map(Hash);
        Ok(Self { version: header.cluster_version, epoch: header.epoch, first_leaf, removed, omitted })
    }

    /// The header, which is not authentic before the file is verified, and the whole file again.
    pub fn peek<R: Read>(mut file: R) -> Result<(Self, impl Read + use<R>), BackupError> {
        let mut start = Vec::new();
        let read = file.by_ref().take(MAX_BYTES).read_to_end(&mut start);
        read.map_err(|error| BackupError::Failed(format!("read the backup: {error}")))?;
        let header = Self::read(&mut FrameReader::new(&start[..])?)?;
        Ok((header, Cursor::new(start).chain(file)))
    }

    pub fn is_thin(&self) -> bool {
        self.omitted.size() > self.removed.size()
    }
}

fn edge(size: u64, hashes: &[Vec<u8>]) -> Result<Edge, BackupError> {
    let hashes = hashes.iter().map(|hash| hash.as_slice().try_into().map(Hash));
    let hashes = hashes.collect::<Result<_, _>>().ok().filter(|_| size < 1 << 60);
    hashes.and_then(|hashes| Edge::new(size, hashes)).ok_or_else(|| {
        BackupError::damaged("its header does not say what the tree before its first event is")
    })
}
