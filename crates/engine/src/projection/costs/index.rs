//! Sums by path, so that a report reads only its subtree.
//!
//! The index has the paths as of the move at `UpkeepCursor.revision`. A step aggregates past quarter hours, or else
//! applies the next move, or else merges new sums, or else rolls old ones up.
//!
//! Aggregates trail the sums by a watermark, so that a busy scope rewrites them once in a quarter hour.

use std::collections::BTreeMap;
use std::ops::Range;

use prost::Message as _;
use quorate_codec::local;
use quorate_ledger::LogTime;
use quorate_proto::storage::v1::{CostAggregates, CostSum, CostSums, UpkeepCursor};

use super::aggregate::Sketches;
use super::moves::Moves;
use super::record::{self, decode, join, prefix, skip_scan, split, subtree};
use super::slot::{Level, Slot};
use super::{CURSOR, Figures, INDEX, MINUTE, MOVES, SUMS, WHAT, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::upkeep::{Page, STEP, Upkeep};
use crate::projection::views::{ViewBatch, Views};

/// A roll-up reads the whole index, so it waits for this much more to roll up.
const ROLL_UP_MS: LogTime = 6 * 60 * MINUTE;

/// The bounds of UTC offsets, in minutes.
const MOST_BEHIND: u64 = 12 * 60;
const MOST_AHEAD: u64 = 14 * 60;

/// Whether the aggregates count the sum of a minute under a key.
pub(super) fn is_aggregated(aggregates: &CostAggregates, key: &[u8], minute: u64) -> bool {
    minute < aggregates.watermark || minute < aggregates.next_watermark && key < &aggregates.sweep_key[..]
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

fn note_minute(aggregates: &mut CostAggregates, minute: u64) {
    aggregates.first_minute = aggregates.first_minute.min(minute);
    aggregates.end_minute = aggregates.end_minute.max(minute + 1);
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
        let quarter = Level::Quarter.period(upkeep.now / MINUTE).start;
        if upkeep.aggregates_costs {
            this.configure_aggregates(quarter);
        }
        if !this.sweep(quarter)? && !this.apply_move()? && !this.merge_sums(quarter)? {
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

    fn configure_aggregates(&mut self, quarter: u64) {
        let empty = || CostAggregates {
            sweep_key: vec![INDEX],
            next_watermark: quarter,
            first_minute: u64::MAX,
            ..Default::default()
        };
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
        let mut key = prefix(path, 0);
        slot.encode(&mut key);
        CostSum { scope: String::new(), ..tags }.encode_raw(&mut key);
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
        let Some(aggregates) = &self.cursor.aggregates else { return Ok(()) };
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

    /// Aggregates the sums between the watermark and the running quarter hour. Nothing else changes the index meanwhile.
    fn sweep(&mut self, quarter: u64) -> Result<bool, ProjectionError> {
        let Some(aggregates) = &mut self.cursor.aggregates else { return Ok(false) };
        if aggregates.sweep_key.is_empty() {
            if aggregates.end_minute.min(quarter) <= aggregates.watermark {
                return Ok(false);
            }
            (aggregates.sweep_key, aggregates.next_watermark) = (vec![INDEX], quarter);
        }
        let (keys, first) = (aggregates.sweep_key.clone()..vec![INDEX + 1], Slot::at(aggregates.watermark));
        let wanted = |slot: Slot| (slot.level == Level::Minute).then(|| slot.max(first));
        let mut quarters = BTreeMap::<_, Figures>::new();
        let mut packs = BTreeMap::<Vec<u8>, Vec<_>>::new();
        aggregates.sweep_key = skip_scan(self.views, &keys, wanted, 2 * STEP, |stored, key, figures| {
            let (path, Slot { minute, .. }, tags) = split(key)?;
            note_minute(aggregates, minute);
            if minute < aggregates.next_watermark {
                if stored != key {
                    packs.entry(stored.to_vec()).or_default().push((key.to_vec(), figures));
                }
                *quarters
                    .entry(join(path, Slot::at(Level::Quarter.period(minute).start), tags))
                    .or_default() += figures;
            }
            Ok(())
        })?;
        if aggregates.sweep_key.is_empty() {
            aggregates.watermark = aggregates.next_watermark;
        }
        record::compact(self.batch, &Vec::from_iter(packs));
        for (key, figures) in quarters {
            let (slot, sum) = decode(&key)?;
            self.aggregate(&sum.scope.clone(), slot.minute, sum, figures)?;
        }
        Ok(true)
    }

    /// Whether a new sum lies before the watermark, so that no sweep will aggregate it.
    fn is_late(&mut self, minute: u64, quarter: u64) -> bool {
        let stored_at = bucket(&self.cursor, minute).start;
        let Some(aggregates) = &mut self.cursor.aggregates else { return false };
        if aggregates.end_minute <= aggregates.watermark {
            // No sum is pending, so it advances without a sweep.
            aggregates.watermark = aggregates.watermark.max(quarter);
        }
        note_minute(aggregates, minute);
        stored_at < aggregates.watermark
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
            for (key, figures) in record::sums(key, value)? {
                let (slot, sum) = decode(&key)?;
                if let Some(path) = next.heir(sum.scope.clone(), 0) {
                    self.add(&path, slot, sum, figures);
                }
            }
        }
        if is_done {
            self.cursor.revision = revision;
        }
        Ok(true)
    }

    fn merge_sums(&mut self, quarter: u64) -> Result<bool, ProjectionError> {
        let mut moves = Moves::default();
        self.views.try_scan(&[MOVES], &[MOVES + 1], |key, value| moves.add(key, value).map(|()| true))?;
        let (page, is_done) = self.drain(&(vec![SUMS]..vec![SUMS + 1]))?;
        let mut recent = Vec::new();
        for (key, value) in &page.records {
            for mut sum in local::message::<CostSums>(WHAT, value)?.sums {
                let figures = Figures::take(&mut sum)?;
                if let Some(path) = moves.heir(std::mem::take(&mut sum.scope), number_in(key, 1)?) {
                    let minute = number_in(key, 0)?;
                    if self.is_late(minute, quarter) {
                        self.aggregate(&path, minute, sum.clone(), figures)?;
                    }
                    if self.cursor.aggregates.as_ref().is_some_and(|it| minute >= it.watermark) {
                        recent.extend(self.rolled_up(&path, Slot::at(minute), sum).zip(Some(figures)));
                    } else {
                        self.add(&path, Slot::at(minute), sum, figures);
                    }
                }
            }
        }
        self.append(recent);
        if is_done {
            moves.revisions().for_each(|revision| self.batch.delete(&key(MOVES, &[revision])));
        }
        Ok(!page.records.is_empty())
    }

    /// Packs the sums of each scope and minute. A lone sum is merged, since it is likely to recur.
    fn append(&mut self, mut sums: Vec<(Vec<u8>, Figures)>) {
        let Some(aggregates) = self.cursor.aggregates.as_mut().filter(|_| !sums.is_empty()) else { return };
        aggregates.merges += 1;
        sums.sort_by(|one, other| one.0.cmp(&other.0));
        for group in sums.chunk_by(|one, next| next.0.starts_with(record::head(&one.0))) {
            match group {
                [(key, figures)] => *self.added.entry(key.clone()).or_default() += *figures,
                _ => record::put_pack(self.batch, &record::pack_key(&group[0].0, aggregates.merges), group),
            }
        }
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
            let (_, Slot { level, minute, .. }, _) = split(key)?;
            if level == Level::Minute && bucket(&self.cursor, minute) == level.period(minute) {
                continue;
            }
            for (position, (alone, figures)) in record::sums(key, value)?.into_iter().enumerate() {
                let (slot, sum) = decode(&alone)?;
                if self.rolled_up(&sum.scope, slot, sum.clone()).as_ref() != Some(key) {
                    if position == 0 {
                        self.batch.delete(key);
                    }
                    self.add(&sum.scope.clone(), slot, sum, figures);
                }
            }
        }
        self.cursor.next_key = page.next;
        Ok(())
    }
}
