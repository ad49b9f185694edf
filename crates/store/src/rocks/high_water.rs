//! The high-water mark: how far the log may have been acknowledged, in a file apart from the WAL.
//!
//! The mark is a sequence number of RocksDB. Every change raises it, so it covers votes as it covers entries, does not
//! go back when the Raft log is truncated, and is only ever too low after a release that does not know it. It is
//! synced after the WAL and before the acknowledgement: side by side, a crash could leave a mark ahead of a torn write,
//! which would look like a loss.
//!
//! The file has two slots that are written in turn, so a torn write spares one. Knows nothing of what the log holds.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::explain::failed;
use super::folder::replace_file;
use crate::StoreError;

pub(super) const FILE: &str = "HIGH_WATER";

/// Says that there has been a mark: then a missing one was lost, and is not that of an older release.
const WITNESS: &str = "log/HAS_HIGH_WATER";

const READ: &str = "read the high-water mark";
const WRITE: &str = "write the high-water mark";

/// A slot has a page to itself, so that writing it does not touch the other.
const SLOT_BYTES: usize = 4096;

/// What a slot says.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Mark {
    /// Of the last change that may have been acknowledged.
    pub(super) sequence: u64,
    /// The number of the manifest. Every open makes a new one, so under another number somebody else may have written.
    pub(super) manifest: u64,
    /// How long that was after the open, which moved the WALs into tables that only it names.
    pub(super) manifest_bytes: u64,
    /// The log was opened in spite of a loss, and nothing has been made of it yet.
    pub(super) is_salvaged: bool,
}

impl Mark {
    fn encode(self) -> Vec<u8> {
        let fields = [self.sequence, self.manifest, self.manifest_bytes, u64::from(self.is_salvaged)];
        let mut bytes = fields.map(u64::to_le_bytes).concat();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    fn decode(slot: &[u8]) -> Option<Self> {
        let (fields, rest) = slot.split_first_chunk::<32>()?;
        if *rest.first_chunk()? != crc32c::crc32c(fields).to_le_bytes() {
            return None;
        }
        let field = |at: usize| u64::from_le_bytes(fields.as_chunks().0[at]);
        Some(Self {
            sequence: field(0),
            manifest: field(1),
            manifest_bytes: field(2),
            is_salvaged: field(3) != 0,
        })
    }
}

/// What a data directory says of its mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    /// It never had one: it is new, or of an older release.
    Never,
    /// The greater of two slots.
    Whole(Mark),
    /// One slot. The other was torn or is damaged, and may have been the greater.
    Half(Mark),
    /// It had one, of which nothing is left.
    Lost,
}

impl Found {
    pub(super) fn read(data_dir: &Path) -> Result<Self, StoreError> {
        let (path, witness) = (data_dir.join(FILE), data_dir.join(WITNESS));
        let content = match fs::read(&path) {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let had_one = witness.try_exists().map_err(failed(READ, &witness))?;
                return Ok(if had_one { Self::Lost } else { Self::Never });
            }
            Err(error) => return Err(failed(READ, &path)(error)),
        };
        Ok(match [0, SLOT_BYTES].map(|offset| content.get(offset..).and_then(Mark::decode)) {
            [Some(one), Some(other)] => Self::Whole(if one.sequence > other.sequence { one } else { other }),
            [Some(mark), None] | [None, Some(mark)] => Self::Half(mark),
            [None, None] => Self::Lost,
        })
    }

    pub(super) fn mark(self) -> Option<Mark> {
        match self {
            Self::Whole(mark) | Self::Half(mark) => Some(mark),
            Self::Never | Self::Lost => None,
        }
    }

    /// Whether the log is known to have been written to.
    pub(super) fn has_data(self) -> bool {
        self == Self::Lost || self.mark().is_some_and(|mark| mark.sequence > 0)
    }
}

/// The mark of an open log.
pub(super) struct HighWater {
    data_dir: PathBuf,
    mark: Mark,
    /// None until the first write, which replaces the whole file.
    file: Option<File>,
    next_slot: usize,
}

impl HighWater {
    /// Takes over from whatever mark there is at the first [`raise`](Self::raise).
    pub(super) fn new(data_dir: &Path, mark: Mark) -> Self {
        Self { data_dir: data_dir.to_owned(), mark, file: None, next_slot: 0 }
    }

    /// Durably notes that everything up to `sequence`, which is durable itself, may be acknowledged.
    pub(super) fn raise(&mut self, sequence: u64) -> Result<(), StoreError> {
        let mark = Mark { sequence, ..self.mark };
        match &self.file {
            None => self.file = Some(replace(&self.data_dir, mark)?),
            Some(_) if mark == self.mark => {}
            Some(file) => {
                // In place: no block is allocated and no length changes, so the sync needs no journal commit.
                let written = file.write_all_at(&mark.encode(), (self.next_slot * SLOT_BYTES) as u64);
                let synced = written.and_then(|()| file.sync_data());
                synced.map_err(|error| failed(WRITE, &self.data_dir.join(FILE))(error))?;
                self.next_slot = 1 - self.next_slot;
            }
        }
        self.mark = mark;
        Ok(())
    }
}

/// Atomically makes both slots say `mark`, and returns the file.
pub(super) fn replace(data_dir: &Path, mark: Mark) -> Result<File, StoreError> {
    let (path, witness) = (data_dir.join(FILE), data_dir.join(WITNESS));
    let mut slot = mark.encode();
    slot.resize(SLOT_BYTES, 0);
    replace_file(WRITE, &path, slot.repeat(2))?;
    if !witness.exists() {
        replace_file(WRITE, &witness, "")?;
    }
    File::options().write(true).open(&path).map_err(failed(WRITE, &path))
}
