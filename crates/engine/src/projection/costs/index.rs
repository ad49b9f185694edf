//! Sums by path, so that a report reads only its subtree.
//!
//! The index has the paths as of the move at `UpkeepCursor.revision`. A step backfills the aggregates, or else applies
//! the next move, or else merges new sums, or else rolls old ones up.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message as _;
use quorate_codec::{Corrupt, local};
use quorate_ledger::LogTime;
use quorate_proto::storage::v1::{CostAggregates, CostSum, CostSums, UpkeepCursor};

use super::aggregate::Sketches;
use super::moves::Moves;
use super::slot::{Level, Slot};
use super::{CURSOR, Figures, INDEX, MINUTE, MOVES, SUMS, WHAT, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::upkeep::{Page, Upkeep};
use crate::projection::views::{ViewBatch, Views};

/// A roll-up reads the whole index, so it waits for this much more to roll up.
const ROLL_UP_MS: LogTime = 6 * 60 * MINUTE;

/// The bounds of UTC offsets, in minutes.
const MOST_BEHIND: u64 = 12 * 60;
const MOST_AHEAD: u64 = 14 * 60;

/// `end` is 0 for the scope itself, 1 for its children, and 2 for the end of both.
pub(super) fn prefix(path: &str, end: u8) -> Vec<u8> {
    let path = path.bytes().map(|byte| if byte == b'/' { 1 } else { byte });
    [INDEX].into_iter().chain(path).chain([end]).collect()
}

pub(super) fn subtree(path: &str) -> Range<Vec<u8>> {
    prefix(path, 0)..prefix(path, 2)
}

pub(super) fn key_at(path: &str, slot: Slot) -> Vec<u8> {
    let mut key = prefix(path, 0);
    slot.encode(&mut key);
    key
}

/// The slot of a record, and its sum without figures.
pub(super) fn decode(key: &[u8]) -> Result<(Slot, CostSum), Corrupt> {
    let decoded = || {
        let (path, rest) = key.split_at(key.iter().position(|byte| *byte == 0)?);
        let (slot, tags) = Slot::decode(&rest[1..])?;
        let scope = str::from_utf8(path.get(1..)?).ok()?.replace('\u{1}', "/");
        Some((slot, CostSum { scope, ..CostSum::decode(tags).ok()? }))
    };
    decoded().ok_or_else(|| Corrupt::new(WHAT, "an indexed sum is malformed"))
}

/// The minutes of the bucket with a minute. No bucket spans the start of a month in any time zone.
pub(super) fn bucket(cursor: &UpkeepCursor, minute: u64) -> Range<u64> {
    let levels = [(cursor.days_before_ms, Level::Day), (cursor.hours_before_ms, Level::Hour)];
    let Some((_, level)) = levels.into_iter().find(|(before, _)| minute < before / MINUTE) else {
        return Level::Minute.period(minute);
    };
    let month = Level::Month.period(minute);
    let everywhere = month.start + MOST_BEHIND..month.end - MOST_AHEAD;
    if !everywhere.contains(&minute) {
        return Level::Quarter.period(minute);
    }
    let whole = level.period(minute);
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
    sketches: Sketches,
    drop_labels: &'a [String],
}

impl<'a, 'b> Indexer<'a, 'b> {
    pub(super) fn step(
        views: &'a Views<'a>,
        batch: &'a mut ViewBatch<'b>,
        resume: &'a mut Vec<u8>,
        upkeep: &Upkeep,
        drop_labels: &'a [String],
    ) -> Result<(), ProjectionError> {
        let before: UpkeepCursor = views.message(&[CURSOR])?.unwrap_or_default();
        let (added, sketches) = Default::default();
        let mut this = Self { views, batch, cursor: before.clone(), resume, added, sketches, drop_labels };
        if upkeep.aggregates_costs {
            this.configure_aggregates();
        }
        if !this.backfill()? && !this.apply_move()? && !this.merge_sums()? {
            this.roll_up(upkeep)?;
        }
        let stored = views.get_all(this.added.keys().map(Vec::as_slice))?;
        for ((key, mut sum), stored) in this.added.into_iter().zip(stored) {
            sum += stored.as_deref().map(Figures::decode).transpose()?.unwrap_or_default();
            this.batch.put(&key, sum.encode());
        }
        this.sketches.write(this.batch);
        if this.cursor != before {
            this.batch.put_message(&[CURSOR], &this.cursor);
        }
        Ok(())
    }

    fn configure_aggregates(&mut self) {
        let empty =
            || CostAggregates { backfill_key: vec![INDEX], first_minute: u64::MAX, ..Default::default() };
        let dropped = &mut self.cursor.aggregates.get_or_insert_with(empty).dropped_labels;
        for label in self.drop_labels {
            if !dropped.contains(label) {
                dropped.push(label.clone());
                self.cursor.next_key = vec![INDEX];
            }
        }
    }

    /// The key of a sum after roll-ups; `None` for an aggregate that is finer than any report can ask for.
    fn rolled_up(&self, path: &str, mut slot: Slot, mut tags: CostSum) -> Option<Vec<u8>> {
        let bucket = bucket(&self.cursor, slot.minute);
        let is_rolled_up = bucket.end - bucket.start > 1;
        let dropped = if slot.level == Level::Minute {
            slot.minute = bucket.start;
            if is_rolled_up { self.drop_labels } else { &[] }
        } else {
            let parent = slot.level.coarser().filter(|_| is_rolled_up).map(|level| level.period(slot.minute));
            if parent.is_some_and(|parent| bucket.start <= parent.start && parent.end <= bucket.end) {
                return None;
            }
            &self.cursor.aggregates.as_ref()?.dropped_labels
        };
        tags.labels.retain(|label, _| !dropped.contains(label));
        let mut key = key_at(path, slot);
        key.extend(CostSum { scope: String::new(), ..tags }.encode_to_vec());
        Some(key)
    }

    fn add(&mut self, path: &str, slot: Slot, tags: CostSum, figures: Figures) {
        if let Some(key) = self.rolled_up(path, slot, tags) {
            *self.added.entry(key).or_default() += figures;
        }
    }

    fn aggregate(
        &mut self,
        path: &str,
        minute: u64,
        mut tags: CostSum,
        figures: Figures,
    ) -> Result<(), ProjectionError> {
        let Some(aggregates) = &mut self.cursor.aggregates else { return Ok(()) };
        aggregates.first_minute = aggregates.first_minute.min(minute);
        aggregates.end_minute = aggregates.end_minute.max(minute + 1);
        tags.labels.retain(|label, _| !aggregates.dropped_labels.contains(label));
        for (family, tags) in self.sketches.families(self.views, path, tags)? {
            for &level in &Level::ALL[1..] {
                self.add(
                    path,
                    Slot { level, family, minute: level.period(minute).start },
                    tags.clone(),
                    figures,
                );
            }
        }
        Ok(())
    }

    /// Aggregates the sums from before cluster version 15. Nothing else changes the index meanwhile.
    fn backfill(&mut self) -> Result<bool, ProjectionError> {
        let Some(aggregates) = self.cursor.aggregates.as_mut().filter(|it| !it.backfill_key.is_empty())
        else {
            return Ok(false);
        };
        let page = Page::read(self.views, &aggregates.backfill_key, &[INDEX + 1])?;
        aggregates.backfill_key = page.next;
        for (key, value) in &page.records {
            if let (Slot { level: Level::Minute, minute, .. }, sum) = decode(key)? {
                self.aggregate(&sum.scope.clone(), minute, sum, Figures::decode(value)?)?;
            }
        }
        Ok(true)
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
            let (slot, sum) = decode(key)?;
            if let Some(path) = next.heir(sum.scope.clone(), 0) {
                self.add(&path, slot, sum, Figures::decode(value)?);
            }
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
                if let Some(path) = moves.heir(std::mem::take(&mut sum.scope), number_in(key, 1)?) {
                    let minute = number_in(key, 0)?;
                    self.aggregate(&path, minute, sum.clone(), figures)?;
                    self.add(&path, Slot::at(minute), sum, figures);
                }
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
            let (slot, sum) = decode(key)?;
            if self.rolled_up(&sum.scope, slot, sum.clone()).as_ref() != Some(key) {
                self.batch.delete(key);
                self.add(&sum.scope.clone(), slot, sum, Figures::decode(value)?);
            }
        }
        self.cursor.next_key = page.next;
        Ok(())
    }
}
