//! Reads the framing that RocksDB gives its WALs and manifests, before RocksDB does.
//!
//! RocksDB's reader does not say where it stopped, takes a bad length near the end for the end of the file, and never
//! returns from a record whose type was flipped to a recyclable one. Knows nothing of what a record holds.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use super::explain::{damaged, failed};
use crate::StoreError;

/// A record is split into fragments, none of which crosses a block.
const BLOCK_BYTES: usize = 32 << 10;

/// Of a fragment: checksum (4), length (2), type (1).
const HEADER_BYTES: usize = 7;

const FULL: u8 = 1;
const FIRST: u8 = 2;
const MIDDLE: u8 = 3;
const LAST: u8 = 4;
const RECYCLABLE: [u8; 6] = [5, 6, 7, 8, 11, 131];

/// How much of the beginning of a record is shown: in a WAL, its sequence number and count.
const HEAD_BYTES: usize = 12;

/// What follows the intact records of a file. A later variant is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tail {
    /// Nothing.
    Clean,
    /// The beginning of a record, or zeros.
    Truncated,
    /// Bytes that are no record. A power failure can leave these too.
    Garbled,
    /// Records that do not follow on those before them. Only who knows what records hold can tell.
    AfterGap,
    /// Bytes that are no record, and whole records behind them: not a torn write.
    Interrupted,
}

/// How far a file is intact.
#[derive(Debug, Clone)]
pub(super) struct Scanned {
    pub(super) path: PathBuf,
    pub(super) intact_bytes: u64,
    pub(super) tail: Tail,
}

impl fmt::Display for Scanned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.path.file_name().unwrap_or_default().display();
        let how = match self.tail {
            Tail::Clean => "ends at",
            Tail::Truncated => "has an incomplete record at",
            Tail::AfterGap => "continues after a gap at",
            Tail::Garbled | Tail::Interrupted => "has a corrupt record at",
        };
        write!(f, "{name} {how} byte {}", self.intact_bytes)
    }
}

/// Shows `visit` the head of each record up to the first that is not intact, with the offset at which it begins.
pub(super) fn scan(
    action: &'static str,
    path: &Path,
    visit: &mut dyn FnMut(&[u8], u64),
) -> Result<Scanned, StoreError> {
    let mut file = File::open(path).map_err(failed(action, path))?;
    let mut reader = Reader { visit, offset: 0, intact_bytes: 0, head: None, tail: Tail::Clean };
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    loop {
        block.clear();
        (&mut file).take(BLOCK_BYTES as u64).read_to_end(&mut block).map_err(failed(action, path))?;
        reader.read_block(&block);
        if block.len() < BLOCK_BYTES {
            break;
        }
    }
    let rest = if reader.offset > reader.intact_bytes { Tail::Truncated } else { Tail::Clean };
    Ok(Scanned { path: path.to_owned(), intact_bytes: reader.intact_bytes, tail: reader.tail.max(rest) })
}

struct Reader<'a> {
    visit: &'a mut dyn FnMut(&[u8], u64),
    /// Of the next block.
    offset: u64,
    intact_bytes: u64,
    /// Of the record that has begun and not ended.
    head: Option<Vec<u8>>,
    tail: Tail,
}

impl Reader<'_> {
    fn read_block(&mut self, block: &[u8]) {
        self.offset += block.len() as u64;
        let mut rest = block;
        // Fewer bytes than a header are padding.
        while rest.len() >= HEADER_BYTES {
            match fragment(rest, block.len() < BLOCK_BYTES) {
                Ok((kind, payload)) => {
                    rest = &rest[HEADER_BYTES + payload.len()..];
                    self.add(kind, payload, self.offset - rest.len() as u64);
                }
                Err(tail) => {
                    (self.head, self.tail) = (None, self.tail.max(tail));
                    return;
                }
            }
        }
    }

    fn add(&mut self, kind: u8, payload: &[u8], end: u64) {
        let begins = matches!(kind, FULL | FIRST);
        if begins == self.head.is_some() || self.tail != Tail::Clean {
            self.tail = self.tail.max(Tail::Garbled);
        }
        if begins {
            self.head = Some(Vec::with_capacity(HEAD_BYTES));
        }
        let Some(head) = &mut self.head else { return };
        head.extend(payload.iter().take(HEAD_BYTES - head.len()));
        if matches!(kind, FULL | LAST) {
            if self.tail == Tail::Clean {
                (self.visit)(head, self.intact_bytes);
                self.intact_bytes = end;
            } else {
                self.tail = Tail::Interrupted;
            }
            self.head = None;
        }
    }
}

/// The type and the payload of the fragment with which the `rest` of a block begins.
fn fragment(rest: &[u8], is_last_block: bool) -> Result<(u8, &[u8]), Tail> {
    let stored = u32::from_le_bytes([rest[0], rest[1], rest[2], rest[3]]);
    let (length, kind) = (usize::from(u16::from_le_bytes([rest[4], rest[5]])), rest[6]);
    // The checksum covers the type too.
    let Some(checked) = rest.get(HEADER_BYTES - 1..HEADER_BYTES + length) else {
        return Err(if is_last_block && !RECYCLABLE.contains(&kind) {
            Tail::Truncated
        } else {
            Tail::Garbled
        });
    };
    let masked = crc32c::crc32c(checked).rotate_right(15).wrapping_add(0xA282_EAD8);
    if matches!(kind, FULL | FIRST | MIDDLE | LAST) && masked == stored {
        return Ok((kind, &checked[1..]));
    }
    Err(if rest.iter().all(|byte| *byte == 0) { Tail::Truncated } else { Tail::Garbled })
}

/// The WALs of the instance in `folder`, oldest first.
pub(super) fn wals(action: &'static str, folder: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut numbered = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed(action, folder))? {
        let entry = entry.map_err(failed(action, folder))?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(".log")?.parse::<u64>().ok());
        numbered.extend(number.map(|number| (number, entry.path())));
    }
    numbered.sort();
    Ok(numbered.into_iter().map(|(_, path)| path).collect())
}

/// Scans a file that RocksDB is going to read as it is, and fails unless that is safe.
pub(super) fn check(action: &'static str, folder: &Path, path: &Path) -> Result<Scanned, StoreError> {
    let scanned = scan(action, path, &mut |_, _| {})?;
    if scanned.tail > Tail::Truncated {
        return Err(StoreError::new(action, damaged(folder, scanned)));
    }
    Ok(scanned)
}

/// Checks the current manifest of the instance in `folder`, and returns it with its number. None when there is none to
/// be found, which RocksDB reports.
pub(super) fn check_manifest(
    action: &'static str,
    folder: &Path,
) -> Result<Option<(u64, Scanned)>, StoreError> {
    let path = folder.join("CURRENT");
    let current = match fs::read(&path) {
        Ok(current) => String::from_utf8_lossy(&current).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(action, &path)(error)),
    };
    let name = current.trim_end();
    match name.strip_prefix("MANIFEST-").and_then(|number| number.parse().ok()) {
        Some(number) if folder.join(name).exists() => {
            Ok(Some((number, check(action, folder, &folder.join(name))?)))
        }
        _ => Ok(None),
    }
}
