//! Sums by path, so that a report reads only its subtree.
//!
//! The index has the paths as of the move at `UpkeepCursor.revision`. A step applies the next move to it, or else
//! merges new sums into it, or else rolls old ones up.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message as _;
use quorate_codec::{Corrupt, local};
use quorate_ledger::LogTime;
use quorate_ledger::calendar::{Calendar, Every};
use quorate_proto::storage::v1::{CostSum, CostSums, UpkeepCursor};

use super::moves::Moves;
use super::{CURSOR, Figures, INDEX, MINUTE, MOVES, SUMS, WHAT, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::upkeep::{Page, Upkeep};
use crate::projection::usage::Period;
use crate::projection::views::{ViewBatch, Views};

/// A roll-up reads the whole index, so it waits for this much more to roll up.
const ROLL_UP_MS: LogTime = 6 * 60 * MINUTE;

/// The bounds and the granularity of UTC offsets, in minutes.
const MOST_BEHIND: u64 = 12 * 60;
const MOST_AHEAD: u64 = 14 * 60;
const OFFSET_STEP: u64 = 15;

/// `end` is 0 for the scope itself, 1 for its children, and 2 for the end of both.
pub(super) fn prefix(path: &str, end: u8) -> Vec<u8> {
    let path = path.bytes().map(|byte| if byte == b'/' { 1 } else { byte });
    [INDEX].into_iter().chain(path).chain([end]).collect()
}

pub(super) fn subtree(path: &str) -> Range<Vec<u8>> {
    prefix(path, 0)..prefix(path, 2)
}

pub(super) fn key_at(path: &str, minute: u64) -> Vec<u8> {
    [&prefix(path, 0)[..], &minute.to_be_bytes()].concat()
}

/// The minute of a record, and its sum without figures.
pub(super) fn decode(key: &[u8]) -> Result<(u64, CostSum), Corrupt> {
    let decoded = || {
        let (path, rest) = key.split_at(key.iter().position(|byte| *byte == 0)?);
        let (minute, tags) = rest[1..].split_first_chunk()?;
        let scope = str::from_utf8(path.get(1..)?).ok()?.replace('\u{1}', "/");
        Some((u64::from_be_bytes(*minute), CostSum { scope, ..CostSum::decode(tags).ok()? }))
    };
    decoded().ok_or_else(|| Corrupt::new(WHAT, "an indexed sum is malformed"))
}

/// The minutes of the bucket with a minute. No bucket spans the start of a month in any time zone.
pub(super) fn bucket(cursor: &UpkeepCursor, minute: u64) -> Range<u64> {
    let aligned = |length: u64| minute - minute % length..minute - minute % length + length;
    let periods = [(cursor.days_before_ms, Period::Day), (cursor.hours_before_ms, Period::Hour)];
    let Some((_, period)) = periods.into_iter().find(|(before, _)| minute < before / MINUTE) else {
        return aligned(1);
    };
    let month = Calendar::new(Every::Month, None, None).period_at(minute * MINUTE);
    let everywhere = month.start / MINUTE + MOST_BEHIND..month.end / MINUTE - MOST_AHEAD;
    if !everywhere.contains(&minute) {
        return aligned(OFFSET_STEP);
    }
    let whole = aligned(period.length() / MINUTE);
    whole.start.max(everywhere.start)..whole.end.min(everywhere.end)
}

/// One step.
pub(super) struct Indexer<'a, 'b> {
    views: &'a Views<'a>,
    batch: &'a mut ViewBatch<'b>,
    cursor: UpkeepCursor,
    /// A hint that saves skipping the tombstones of earlier steps.
    resume: &'a mut Vec<u8>,
    added: BTreeMap<Vec<u8>, Figures>,
}

impl<'a, 'b> Indexer<'a, 'b> {
    pub(super) fn step(
        views: &'a Views<'a>,
        batch: &'a mut ViewBatch<'b>,
        resume: &'a mut Vec<u8>,
        upkeep: &Upkeep,
    ) -> Result<(), ProjectionError> {
        let before: UpkeepCursor = views.message(&[CURSOR])?.unwrap_or_default();
        let mut this = Self { views, batch, cursor: before.clone(), resume, added: BTreeMap::new() };
        if !this.apply_move()? && !this.merge_sums()? {
            this.roll_up(upkeep)?;
        }
        let stored = views.get_all(this.added.keys().map(Vec::as_slice))?;
        for ((key, mut sum), stored) in this.added.into_iter().zip(stored) {
            sum += stored.as_deref().map(Figures::decode).transpose()?.unwrap_or_default();
            this.batch.put(&key, sum.encode());
        }
        if this.cursor != before {
            this.batch.put_message(&[CURSOR], &this.cursor);
        }
        Ok(())
    }

    fn add(&mut self, path: Option<String>, minute: u64, sum: CostSum, figures: Figures) {
        let Some(path) = path else { return };
        let mut key = key_at(&path, bucket(&self.cursor, minute).start);
        key.extend(CostSum { scope: String::new(), ..sum }.encode_to_vec());
        *self.added.entry(key).or_default() += figures;
    }

    /// Deletes a page of a range. True if that leaves the range empty.
    fn drain(&mut self, range: &Range<Vec<u8>>) -> Result<(Page, bool), ProjectionError> {
        let resumes = range.contains(self.resume);
        let page = Page::read(self.views, if resumes { self.resume } else { &range.start }, &range.end)?;
        page.records.iter().for_each(|(key, _)| self.batch.delete(key));
        self.resume.clone_from(&page.next);
        let is_empty = !resumes && page.next.is_empty();
        Ok((page, is_empty))
    }

    /// A move that is half applied reads correctly: its finished records no longer lie below its source.
    fn apply_move(&mut self) -> Result<bool, ProjectionError> {
        let mut next = Moves::default();
        self.views.try_scan(&key(MOVES, &[self.cursor.revision + 1]), &[MOVES + 1], |key, value| {
            next.add(key, value).map(|()| false)
        })?;
        let Some((source, revision)) = next.sources(0).zip(next.revisions()).next() else { return Ok(false) };
        let (page, is_done) = self.drain(&subtree(source))?;
        for (key, value) in &page.records {
            let (minute, sum) = decode(key)?;
            self.add(next.heir(sum.scope.clone(), 0), minute, sum, Figures::decode(value)?);
        }
        if is_done {
            self.cursor.revision = revision;
        }
        Ok(true)
    }

    fn merge_sums(&mut self) -> Result<bool, ProjectionError> {
        let mut moves = Moves::default();
        self.views.try_scan(&[MOVES], &[MOVES + 1], |key, value| moves.add(key, value).map(|()| true))?;
        let (page, is_done) = self.drain(&(vec![SUMS]..vec![SUMS + 1]))?;
        for (key, value) in &page.records {
            for mut sum in local::message::<CostSums>(WHAT, value)?.sums {
                let figures = Figures::take(&mut sum)?;
                self.add(moves.heir(sum.scope.clone(), number_in(key, 1)?), number_in(key, 0)?, sum, figures);
            }
        }
        if is_done {
            moves.revisions().for_each(|revision| self.batch.delete(&key(MOVES, &[revision])));
        }
        Ok(!page.records.is_empty())
    }

    fn roll_up(&mut self, upkeep: &Upkeep) -> Result<(), ProjectionError> {
        if self.cursor.next_key.is_empty() {
            if upkeep.hours_before < self.cursor.hours_before_ms + ROLL_UP_MS
                && upkeep.days_before <= self.cursor.days_before_ms
            {
                return Ok(());
            }
            self.cursor.hours_before_ms = self.cursor.hours_before_ms.max(upkeep.hours_before);
            self.cursor.days_before_ms = self.cursor.days_before_ms.max(upkeep.days_before);
            self.cursor.next_key = vec![INDEX];
        }
        let page = Page::read(self.views, &self.cursor.next_key, &[INDEX + 1])?;
        for (key, value) in &page.records {
            let (minute, sum) = decode(key)?;
            if bucket(&self.cursor, minute).start != minute {
                self.batch.delete(key);
                self.add(Some(sum.scope.clone()), minute, sum, Figures::decode(value)?);
            }
        }
        self.cursor.next_key = page.next;
        Ok(())
    }
}
