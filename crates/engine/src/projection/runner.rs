//! Folds events into all projections. The most advanced projections take new events first; new or rebuilt ones catch up
//! in between, one page at a time.
//!
//! Folded changes are flushed when a reader waits for them, when enough have accumulated, or when a flush is due.
//! Projections are flushed one at a time, so only one write batch is in memory at once.
//!
//! A projection that panics stays at its last flush until it is rebuilt or reloaded. The others continue.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::panics::isolate;
use quorate_codec::event::abridged::Reader;
use quorate_codec::event::stored::{Gist, Stored, Touched};
use quorate_codec::{Corrupt, block};
use quorate_ledger::value::version::Version;
use quorate_ledger::{LogTime, Revision};
use quorate_store::Batch;

use super::costs::migration::Migration;
use super::seed::Seed;
use super::upkeep::{Horizon, Upkeep};
use super::usage::Retention;
use super::views::{ViewBatch, Views};
use super::{About, Folded, Journal, Projection, ProjectionError, Written};

/// A page ends with the block with which it has so many bytes, abridged…
const PAGE_BYTES: usize = 64 << 10;

/// … or so many blocks.
const PAGE_BLOCKS: usize = 512;

/// What was folded is written at the latest when it is so many events. The more of them, the more touch the same
/// records, or neighbours, which are then read and written together; but until then they are in memory.
const MOST_UNWRITTEN: usize = if cfg!(test) { 1_000 } else { 131_072 };

/// Among so many events few are neighbours in a large ledger: there one event may wait for so many scopes, which take
/// more memory than what waits…
const SCOPES_PER_UNWRITTEN: usize = 2;

/// … but not more than these: commands wait while they are written.
const MOST_EVER_UNWRITTEN: usize = 4 * MOST_UNWRITTEN;

/// Most events touch a record or two that no other did. Those of many lines touch more, and are written sooner.
const RECORDS_PER_EVENT: usize = 2;

/// So many events are folded in a moment.
const FEW_EVENTS: u64 = 256;

/// So many events go into one projection after the other: enough to wait for the memory of all of them at once, few
/// enough to be at hand for the last one.
const TOGETHER: usize = 32;

/// How far a projection is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Which.
    pub about: About,
    /// What it shows: the events up to here.
    pub revision: Revision,
    /// Whether it is being made anew, or for the first time, and shows less than it did.
    pub is_catching_up: bool,
}

/// What there is to do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// More, at once.
    More,
    /// The same again, after a moment: everything is being replaced.
    Later,
    /// All there is was folded, and is to be written before long.
    Write,
    /// Nothing, until there are new events.
    Idle,
}

struct Slot {
    projection: Box<dyn Projection>,
    /// The last event that was folded, and the last up to which it is written.
    folded: Revision,
    written: Revision,
    /// Whether what is about to be written was all there was then.
    has_all: bool,
    is_catching_up: bool,
    /// It has panicked, so its memory cannot be trusted. Its records are whole.
    has_failed: bool,
}

impl Slot {
    /// Runs code of the projection; `None` if that panics.
    fn guard<T>(
        &mut self,
        work: impl FnOnce(&mut Self) -> Result<T, ProjectionError>,
    ) -> Result<Option<T>, ProjectionError> {
        let name = self.projection.about().name;
        let result = isolate(format_args!("the projection {name}"), || work(self));
        result.inspect_err(|_| self.fail()).ok().transpose()
    }

    fn fail(&mut self) {
        (self.has_failed, self.folded) = (true, self.written);
    }

    /// Takes up its records, which show a revision.
    fn load(&mut self, views: &Views<'_>, revision: Revision) -> Result<(), ProjectionError> {
        (self.folded, self.written, self.has_failed) = (revision, revision, false);
        self.guard(|slot| slot.projection.load(views)).map(drop)
    }
}

/// All projections of a node.
pub struct Runner {
    journal: Arc<dyn Journal>,
    slots: Vec<Slot>,
    generation: u64,
    /// The slots that are to be written before anything is folded again.
    to_write: Vec<usize>,
    /// What could not be written yet of the last of them.
    unwritten: Option<Batch>,
    /// Those to be made anew.
    asked: BTreeSet<&'static str>,
    /// The migration of a projection in `asked`, with its batch that could not be written yet.
    migration: Option<(Migration, Option<Batch>)>,
    /// Kept between consecutive steps of upkeep, until the next flush. A stale one only prunes less.
    horizon: Option<Horizon>,
}

impl Runner {
    /// Takes up projections where they were.
    pub fn open(
        journal: Arc<dyn Journal>,
        projections: Vec<Box<dyn Projection>>,
    ) -> Result<Self, ProjectionError> {
        let slot = |projection| Slot {
            projection,
            folded: 0,
            written: 0,
            has_all: false,
            is_catching_up: false,
            has_failed: false,
        };
        let slots = projections.into_iter().map(slot).collect();
        let (to_write, unwritten, asked) = (Vec::new(), None, BTreeSet::new());
        let mut runner = Self {
            journal,
            slots,
            generation: 0,
            to_write,
            unwritten,
            asked,
            migration: None,
            horizon: None,
        };
        runner.load()?;
        Ok(runner)
    }

    /// How far each is.
    pub fn progress(&self) -> Vec<Progress> {
        let progress = |slot: &Slot| Progress {
            about: slot.projection.about(),
            revision: slot.written,
            is_catching_up: slot.is_catching_up,
        };
        self.slots.iter().map(progress).collect()
    }

    /// The projections that have panicked, unless they are about to be retried.
    pub fn failed(&self) -> Vec<&'static str> {
        let failed = self.slots.iter().filter(|slot| slot.has_failed);
        failed.map(|slot| slot.projection.about().name).filter(|name| !self.asked.contains(name)).collect()
    }

    fn running(&self) -> impl Iterator<Item = &Slot> {
        self.slots.iter().filter(|slot| !slot.has_failed)
    }

    /// Has a projection made anew.
    pub fn rebuild(&mut self, name: &'static str) {
        self.asked.insert(name);
        // Nobody shall read it from now on.
        for slot in self.slots.iter_mut().filter(|slot| slot.projection.about().name == name) {
            slot.is_catching_up = true;
        }
    }

    /// Replaces a projection by a seed, and goes on from there. Gives the seed back if that has to wait.
    pub fn replace(&mut self, seed: Seed) -> Result<Option<Seed>, ProjectionError> {
        let (about, head) = (seed.about, self.journal.head());
        if !self.to_write.is_empty() || self.generation != self.journal.generation() || seed.revision > head {
            return Ok(Some(seed));
        }
        // Only a Raft snapshot overtakes a seed, and that has brought another node's projection.
        let is_current = seed.revision >= self.journal.horizon()?;
        let Some(slot) = self.slots.iter_mut().find(|slot| is_current && slot.projection.about() == about)
        else {
            return Ok(None);
        };
        let mut batch = Batch::default();
        ViewBatch::new(&mut batch, about).clear();
        seed.store.copy_into(&mut batch);
        ViewBatch::new(&mut batch, about).reached(seed.revision);
        if !matches!(self.journal.write(self.generation, batch)?, Written::Done) {
            return Ok(Some(seed));
        }
        tracing::info!(
            name = about.name,
            revision = seed.revision,
            "a projection was rebuilt from the archive"
        );
        if self.migration.is_some() && slot.projection.migration().is_some() {
            self.migration = None;
            self.asked.remove(about.name);
        }
        slot.is_catching_up = seed.revision < head;
        slot.load(&Views::new(&**self.journal.store(), about), seed.revision).map(|()| None)
    }

    /// Whether the next step takes longer than a moment.
    pub fn has_much_to_do(&self) -> bool {
        let head = self.journal.head();
        let least = self.running().map(|slot| slot.folded).min().unwrap_or(head);
        let is_anew = !self.asked.is_empty() || self.generation != self.journal.generation();
        is_anew || !self.to_write.is_empty() || head.saturating_sub(least) > FEW_EVENTS
    }

    /// Folds a page of events, or writes what was folded: when it is much, or an event up to `wanted`,
    /// for which somebody waits, or it has been long enough (`is_due`).
    pub fn step(&mut self, wanted: Revision, is_due: bool) -> Result<Next, ProjectionError> {
        let generation = self.journal.generation();
        if !generation.is_multiple_of(2) {
            return Ok(Next::Later);
        }
        let Ok(result) = isolate("all projections", || self.step_within(wanted, is_due)) else {
            // The panic was in code that they share, such as the decoding of events.
            self.slots.iter_mut().for_each(Slot::fail);
            self.cancel_work();
            return Ok(Next::Idle);
        };
        match result {
            // What was read was of two generations.
            Err(_) if self.journal.generation() != generation => Ok(Next::Later),
            result => result,
        }
    }

    fn step_within(&mut self, wanted: Revision, is_due: bool) -> Result<Next, ProjectionError> {
        if self.generation != self.journal.generation() {
            self.load()?;
        }
        if let Some(slot) = self.to_write.last() {
            return self.write(*slot);
        }
        if !self.start_anew()? {
            return Ok(Next::Later);
        }
        let head = self.journal.head();
        let furthest = self.running().map(|slot| slot.folded).max().unwrap_or(head);
        let least = self.running().map(|slot| slot.folded).min().unwrap_or(head);
        // First what is new, for those that are near it.
        if furthest < head {
            self.fold_page(furthest)?;
        }
        if least < furthest {
            self.fold_page(least)?;
        }
        let pending = |slot: &Slot| slot.folded - slot.written;
        let most = self.slots.iter().map(pending).max().unwrap_or(0);
        let awaits_retry = |slot: &Slot| slot.has_failed && self.asked.contains(slot.projection.about().name);
        let is_done = self.running().all(|slot| slot.folded >= head) && !self.slots.iter().any(awaits_retry);
        let waited_for = |slot: &Slot| slot.written < wanted && (is_done || slot.folded >= wanted);
        let many = (self.journal.scopes() / SCOPES_PER_UNWRITTEN).clamp(MOST_UNWRITTEN, MOST_EVER_UNWRITTEN);
        let are_many = most >= many as u64
            || self.running().any(|slot| slot.projection.records() >= many * RECORDS_PER_EVENT);
        if most > 0 && (are_many || is_due || self.running().any(waited_for)) {
            let has_news = |at: &usize| pending(&self.slots[*at]) > 0;
            self.to_write = (0..self.slots.len()).rev().filter(has_news).collect();
            self.slots.iter_mut().for_each(|slot| slot.has_all = slot.folded >= head);
            return Ok(Next::More);
        }
        Ok(match most {
            _ if !is_done => Next::More,
            0 => Next::Idle,
            _ => Next::Write,
        })
    }

    /// One step of [`Upkeep`] for each projection. True if there may be more to do.
    pub fn upkeep(
        &mut self,
        retention: Retention,
        prunes_tree: bool,
        version: Version,
        now: LogTime,
    ) -> Result<bool, ProjectionError> {
        if !self.to_write.is_empty() || self.generation != self.journal.generation() {
            return Ok(true);
        }
        let horizon = self.horizon.take().map_or_else(|| Horizon::of(&*self.journal), Ok);
        let stepped = horizon.and_then(|horizon| {
            let upkeep = Upkeep::of(horizon, self.journal.head(), retention, prunes_tree, version, now);
            let mut has_more = false;
            for slot in self.slots.iter_mut().filter(|slot| !slot.has_failed && !slot.is_catching_up) {
                let (about, mut batch) = (slot.projection.about(), Batch::default());
                let (views, mut part) =
                    (Views::new(&**self.journal.store(), about), ViewBatch::new(&mut batch, about));
                if slot.guard(|slot| slot.projection.upkeep(&views, &mut part, &upkeep))?.is_some()
                    && !batch.ops.is_empty()
                {
                    self.journal.write(self.generation, batch)?;
                    has_more = true;
                }
            }
            self.horizon = has_more.then_some(horizon);
            Ok(has_more)
        });
        // An error may come of reading two generations.
        if self.generation == self.journal.generation() { stepped } else { Ok(true) }
    }

    fn cancel_work(&mut self) {
        self.to_write.clear();
        (self.unwritten, self.migration, self.horizon) = (None, None, None);
        self.asked.clear();
    }

    /// Takes up what the store holds now.
    fn load(&mut self) -> Result<(), ProjectionError> {
        self.generation = self.journal.generation();
        self.cancel_work();
        let store = Arc::clone(self.journal.store());
        for slot in &mut self.slots {
            let about = slot.projection.about();
            let views = Views::new(&*store, about);
            match views.revision()? {
                Some(revision) => {
                    slot.is_catching_up = false;
                    slot.load(&views, revision)?;
                }
                None => {
                    (slot.folded, slot.written) = (0, 0);
                    slot.is_catching_up = true;
                    self.asked.insert(about.name);
                }
            }
        }
        Ok(())
    }

    /// Makes one projection anew, if one is to be. False when that has to wait.
    fn start_anew(&mut self) -> Result<bool, ProjectionError> {
        let Some(name) = self.asked.pop_first() else {
            return Ok(true);
        };
        let store = Arc::clone(self.journal.store());
        let (let_go, removed) = (self.journal.let_go(), self.journal.horizon()?);
        let Some(slot) = self.slots.iter_mut().find(|slot| slot.projection.about().name == name) else {
            return Ok(true);
        };
        let about = slot.projection.about();
        let views = Views::new(&*store, about);
        let written = views.revision()?;
        if written < Some(removed)
            && let Some(migration) =
                self.migration.take().or_else(|| Some((slot.projection.migration()?, None)))
        {
            return self.migrate(about, migration);
        }
        // What it has is of events that are gone, or may be at any time, and it would not have it any more.
        if about.needs_all_events && let_go > 0 && written >= Some(removed) {
            tracing::warn!(name, let_go, "a projection is not made anew: events that it needs were removed");
            if let Some(written) = written
                && slot.has_failed
            {
                slot.load(&views, written)?;
            }
            slot.is_catching_up = slot.folded < self.journal.head();
            return Ok(true);
        }
        let mut batch = Batch::default();
        let mut cleared = ViewBatch::new(&mut batch, about);
        // What was let go of stays until all projections are past it: not a moment longer.
        let horizon = written.map_or(removed, |written| written.min(let_go).max(removed));
        let Some(reached) = slot.guard(|slot| slot.projection.clear(&views, &mut cleared, horizon))? else {
            return Ok(true);
        };
        cleared.reached(reached);
        // Whatever stands in the way of it: it is cleared before anything is folded into it.
        match self.journal.write(self.generation, batch)? {
            Written::Done => {
                let slot = self.slots.iter_mut().find(|slot| slot.projection.about().name == name);
                let slot = slot.expect("it was there just now");
                slot.is_catching_up = reached < self.journal.head();
                slot.load(&views, reached)?;
            }
            Written::Busy(_) => {
                self.asked.insert(name);
                return Ok(false);
            }
            Written::Gone => {}
        }
        Ok(true)
    }

    /// One step of a migration. False when that has to wait.
    fn migrate(
        &mut self,
        about: About,
        (mut migration, unwritten): (Migration, Option<Batch>),
    ) -> Result<bool, ProjectionError> {
        let journal = &*self.journal;
        let slot = self.slots.iter_mut().find(|slot| slot.projection.about() == about);
        let slot = slot.expect("it was there just now");
        (slot.folded, slot.written, slot.is_catching_up) = (0, 0, true);
        let Some(batch) = slot.guard(|_| unwritten.map_or_else(|| migration.step(journal), Ok))? else {
            return Ok(true);
        };
        let unwritten = match journal.write(self.generation, batch)? {
            Written::Done => None,
            Written::Busy(batch) => Some(batch),
            Written::Gone => return Ok(true),
        };
        let (views, is_written) = (Views::new(&**journal.store(), about), unwritten.is_none());
        if is_written && let Some(reached) = views.revision()? {
            slot.is_catching_up = reached < journal.head();
            slot.load(&views, reached)?;
        } else {
            self.asked.insert(about.name);
            self.migration = Some((migration, unwritten));
        }
        Ok(is_written)
    }

    /// Folds what comes after `from` into those that are there.
    fn fold_page(&mut self, from: Revision) -> Result<(), ProjectionError> {
        let store = Arc::clone(self.journal.store());
        let journal = Arc::clone(&self.journal);
        let slots = &mut self.slots;
        let asked = &self.asked;
        let mut here: Vec<(Views<'_>, &mut Slot)> = slots
            .iter_mut()
            .filter(|slot| !slot.has_failed)
            .filter(|slot| slot.folded == from && !asked.contains(slot.projection.about().name))
            .map(|slot| (Views::new(&*store, slot.projection.about()), slot))
            .collect();
        if here.is_empty() {
            return Ok(());
        }
        let fresh = journal.fresh(from + 1, PAGE_BYTES);
        if !fresh.is_empty() {
            return fold_blocks(&mut here, &fresh);
        }
        // Not while they are visited: folding reads the store too.
        let (mut page, mut bytes) = (Vec::new(), 0);
        journal.blocks(from + 1, &mut |block| {
            bytes += block.len();
            page.push(Bytes::copy_from_slice(block));
            bytes < PAGE_BYTES && page.len() < PAGE_BLOCKS
        })?;
        let result = fold_blocks(&mut here, &page);
        if result.is_err() {
            // What comes next may have been removed before it was folded: then it is made anew.
            let removed = journal.horizon()?;
            let behind: Vec<_> = here
                .iter()
                .filter(|(_, slot)| slot.folded < removed)
                .map(|(_, slot)| slot.projection.about().name)
                .collect();
            if !behind.is_empty() {
                behind.into_iter().for_each(|name| self.rebuild(name));
                return Ok(());
            }
        }
        result
    }

    /// Writes what was folded into a slot, the last of those that are to be written.
    fn write(&mut self, at: usize) -> Result<Next, ProjectionError> {
        let slot = &mut self.slots[at];
        let batch = match self.unwritten.take() {
            Some(batch) => batch,
            None => {
                let store = Arc::clone(self.journal.store());
                let about = slot.projection.about();
                let mut batch = Batch::default();
                let mut part = ViewBatch::new(&mut batch, about);
                let views = Views::new(&*store, about);
                if slot.guard(|slot| slot.projection.write(&views, &mut part))?.is_none() {
                    self.to_write.pop();
                    return Ok(Next::More);
                }
                part.reached(slot.folded);
                batch
            }
        };
        match self.journal.write(self.generation, batch)? {
            Written::Done => {
                (slot.written, self.horizon) = (slot.folded, None);
                // Not if somebody has asked for it to be made anew meanwhile.
                if slot.has_all && !self.asked.contains(slot.projection.about().name) {
                    slot.is_catching_up = false;
                }
                self.to_write.pop();
                Ok(Next::More)
            }
            Written::Busy(batch) => {
                self.unwritten = Some(batch);
                Ok(Next::Later)
            }
            // Everything is taken up anew with the next step.
            Written::Gone => Ok(Next::More),
        }
    }
}

fn fold_blocks(slots: &mut [(Views<'_>, &mut Slot)], blocks: &[Bytes]) -> Result<(), ProjectionError> {
    let mut some = Events::default();
    for block in blocks {
        if let Some(mut reader) = Reader::of(block)? {
            while !reader.is_done() {
                let gist = reader.read(&mut some.bytes, &mut some.touched)?;
                some.end(gist, slots)?;
            }
            continue;
        }
        some.fold_into(slots)?;
        let in_full = block::in_full(block)?;
        let mut whole = Events::default();
        for event in block::events(&in_full)? {
            whole.bytes.extend_from_slice(event);
            let gist = Stored::new(event)?.gist(&mut whole.touched)?;
            whole.end(gist, slots)?;
        }
        whole.fold_into(slots)?;
    }
    some.fold_into(slots)
}

/// Events that are folded together.
#[derive(Default)]
struct Events<'a> {
    bytes: Vec<u8>,
    touched: Vec<Touched<'a>>,
    /// Each with where it ends in both.
    gists: Vec<(Gist<'a>, usize, usize)>,
}

impl<'a> Events<'a> {
    /// Ends an event, and folds all when they are enough.
    fn end(&mut self, gist: Gist<'a>, slots: &mut [(Views<'_>, &mut Slot)]) -> Result<(), ProjectionError> {
        self.gists.push((gist, self.bytes.len(), self.touched.len()));
        if self.gists.len() == TOGETHER { self.fold_into(slots) } else { Ok(()) }
    }

    fn fold_into(&mut self, slots: &mut [(Views<'_>, &mut Slot)]) -> Result<(), ProjectionError> {
        let mut events = Vec::with_capacity(self.gists.len());
        let mut begin = (0, 0);
        for (gist, bytes, touched) in self.gists.drain(..) {
            events.push(Folded {
                bytes: &self.bytes[begin.0..bytes],
                revision: gist.revision,
                time: gist.time,
                touched: &self.touched[begin.1..touched],
                happened: gist.happened()?,
            });
            begin = (bytes, touched);
        }
        for (views, slot) in slots.iter_mut().filter(|(_, slot)| !slot.has_failed) {
            slot.guard(|slot| fold(views, slot, &events))?;
        }
        self.bytes.clear();
        self.touched.clear();
        Ok(())
    }
}

fn fold(views: &Views<'_>, slot: &mut Slot, events: &[Folded<'_>]) -> Result<(), ProjectionError> {
    slot.projection.warm(events);
    for event in events {
        let revision = event.revision;
        if revision <= slot.folded {
            continue;
        }
        if revision != slot.folded + 1 {
            let problem = format!("{revision} follows {}", slot.folded);
            return Err(Corrupt::new("the event stream", problem).into());
        }
        slot.projection.fold(views, event)?;
        slot.folded = revision;
    }
    Ok(())
}
