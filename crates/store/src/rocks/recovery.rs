//! Protocol-aware recovery of the log: what is there is compared with the high-water mark before anything is changed.
//!
//! What is missing below the mark may have been acknowledged, so the log does not open. What is torn above it never
//! was, and is cut off. Knows nothing of what the log holds.

use std::fs;
use std::fs::File;
use std::path::{Path, PathBuf};

use super::engine::{Engine, flushed_sequence};
use super::explain::{damaged, failed};
use super::high_water::{Found, Mark};
use super::options::Shared;
use super::records::{Scanned, Tail};
use super::{high_water, records};
use crate::StoreError;

const OPEN: &str = "open the log";

/// What the files of a log hold.
pub(super) struct Survey {
    folder: PathBuf,
    /// With its number.
    manifest: Option<(u64, Scanned)>,
    /// Every change up to this sequence number is there.
    reached: u64,
    /// The WALs, each as far as it is of use.
    wals: Vec<Scanned>,
}

impl Survey {
    /// Reads the log below `data_dir`, and changes nothing of it. Only with `create` may there be none.
    pub(super) fn of(data_dir: &Path, create: bool, shared: &Shared) -> Result<Self, StoreError> {
        let folder = data_dir.join("log");
        let manifest = records::check_manifest(OPEN, &folder)?;
        let mut survey = Self { folder, manifest, reached: 0, wals: Vec::new() };
        if create && survey.manifest.is_none() {
            return Ok(survey);
        }
        let without_wals = data_dir.join("snapshots");
        fs::create_dir_all(&without_wals).map_err(failed(OPEN, &without_wals))?;
        survey.reached = flushed_sequence(&survey.folder, &without_wals, shared)?;
        for path in records::wals(OPEN, &survey.folder)? {
            survey.follow(&path)?;
        }
        Ok(survey)
    }

    /// Goes on through a WAL, as long as no sequence number is skipped.
    fn follow(&mut self, path: &Path) -> Result<(), StoreError> {
        let mut gap_at = None;
        let mut wal = records::scan(OPEN, path, &mut |head, offset| match sequences(head) {
            Some((first, end)) if gap_at.is_none() && first <= self.reached + 1 => {
                self.reached = self.reached.max(end.saturating_sub(1));
            }
            _ => gap_at = gap_at.or(Some(offset)),
        })?;
        if let Some(offset) = gap_at {
            (wal.intact_bytes, wal.tail) = (offset, Tail::AfterGap);
        }
        self.wals.push(wal);
        Ok(())
    }

    /// What may have been acknowledged and is not there, in words. None when nothing is missing.
    pub(super) fn loss(&self, found: Found) -> Option<String> {
        let (reached, file) = (self.reached, high_water::FILE);
        let mark = found.mark().unwrap_or_default();
        let worst = self.wals.iter().max_by_key(|wal| wal.tail);
        let manifest = self.manifest.as_ref().filter(|(number, _)| *number == mark.manifest);
        if reached < mark.sequence {
            let place = worst.map_or("there is no WAL".to_owned(), Scanned::to_string);
            return Some(format!(
                "votes or entries that this node may have acknowledged are missing: the log has its changes up to \
                 number {reached}, but its high-water mark is {}; {place}",
                mark.sequence
            ));
        }
        if mark.is_salvaged {
            return Some("`quorate recover` found it incomplete, and did not finish".to_owned());
        }
        if let Some((_, manifest)) = manifest.filter(|(_, it)| it.intact_bytes < mark.manifest_bytes) {
            return Some(format!("{manifest}, but had {} bytes: tables may be missing", mark.manifest_bytes));
        }
        let harmless = match found {
            Found::Lost => {
                return Some(format!(
                    "its high-water mark, the file {file}, is missing or corrupt: nothing says whether the log has \
                     all that this node acknowledged"
                ));
            }
            // A slot is torn only after the write that it was to cover.
            Found::Half(_) if reached == mark.sequence => {
                return Some(format!(
                    "half of its high-water mark, the file {file}, is corrupt: nothing says whether this node \
                     acknowledged changes after number {reached}"
                ));
            }
            Found::Whole(_) if manifest.is_some() => Tail::AfterGap,
            // The mark may be behind: only what looks like a write that was cut short is taken for one.
            Found::Never | Found::Half(_) | Found::Whole(_) => Tail::Truncated,
        };
        worst.filter(|wal| wal.tail > harmless).map(Scanned::to_string)
    }

    pub(super) fn refusal(&self, loss: &str) -> StoreError {
        StoreError::new(OPEN, damaged(&self.folder, loss))
    }

    /// Cuts each WAL off where it is no longer of use, so that RocksDB reads intact records only.
    pub(super) fn cut_tails(&self) -> Result<(), StoreError> {
        for wal in self.wals.iter().filter(|wal| wal.tail != Tail::Clean) {
            tracing::warn!("discarding the tail of a write-ahead log: {wal}");
            let file = File::options().write(true).open(&wal.path);
            let cut = file.and_then(|file| file.set_len(wal.intact_bytes).and_then(|()| file.sync_all()));
            cut.map_err(failed(OPEN, &wal.path))?;
        }
        Ok(())
    }

    /// The mark of the log as `engine` has just opened it. All that it holds is in tables then, and may be acknowledged
    /// without another write.
    pub(super) fn mark_of(&self, engine: &Engine) -> Result<Mark, StoreError> {
        let sequence = engine.sequence();
        if sequence < self.reached {
            let loss =
                format!("of its changes up to number {}, only {sequence} were recovered", self.reached);
            return Err(self.refusal(&loss));
        }
        let (manifest, scanned) = records::check_manifest(OPEN, &self.folder)?
            .ok_or_else(|| self.refusal("its manifest has vanished"))?;
        // A compaction may have added to it just now.
        File::open(&scanned.path).and_then(|file| file.sync_all()).map_err(failed(OPEN, &scanned.path))?;
        Ok(Mark { sequence, manifest, manifest_bytes: scanned.intact_bytes, is_salvaged: false })
    }
}

/// The sequence numbers of a write batch: its first, and the one after its last.
fn sequences(head: &[u8]) -> Option<(u64, u64)> {
    let (first, count) = head.split_first_chunk()?;
    let (first, count) = (u64::from_le_bytes(*first), u32::from_le_bytes(*count.first_chunk()?));
    Some((first, first.checked_add(count.into())?))
}
