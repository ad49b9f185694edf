//! Events in full: what is exported is what is proven.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quorate_codec::event::stored::Stored;
use quorate_codec::{Corrupt, block};
use quorate_engine::projection::ProjectionError;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use tokio::time::{Instant, timeout_at};

use super::ReadPath;
use crate::context::Context;
use crate::watch::NoEvents;
use crate::{Error, ErrorKind};

/// A page has at most about so many bytes, or one event.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

/// How long to wait before something is read again that was being replaced.
const SETTLE: std::time::Duration = std::time::Duration::from_millis(10);

/// A page of an export.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The first revision in it.
    pub first: Revision,
    /// An encoded `EventBlock`.
    pub block: Vec<u8>,
    /// The revision to go on with; `None` when there is no more.
    pub next: Option<Revision>,
    /// The last revision of the whole export.
    pub end: Revision,
}

/// The events of a log entry.
#[derive(Debug)]
struct Block {
    revisions: Range<Revision>,
    bytes: Bytes,
}

impl Block {
    fn new(bytes: Bytes) -> Result<Self, Corrupt> {
        let events = block::events(&bytes)?;
        let first = events.first().ok_or_else(|| Corrupt::new("an event block", "it has no events"))?;
        let first = Stored::new(first)?.revision;
        Ok(Self { revisions: first..first + events.len() as u64, bytes })
    }

    /// Its events from one on that it has.
    fn events_from(&self, first: Revision) -> Result<Vec<&[u8]>, Corrupt> {
        let mut events = block::events(&self.bytes)?;
        let before = usize::try_from(first - self.revisions.start).unwrap_or(usize::MAX);
        events.drain(..before.min(events.len()));
        Ok(events)
    }
}

/// What the last page was cut from: most often the next begins there, and a block may be far larger than a
/// page. It is not read and made whole for each. What happened stays what it is, so that this is never
/// old; one block stays when an export is broken off.
#[derive(Debug, Default)]
struct Exporting(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    block: Option<Block>,
    /// An event, and the last of its log entry.
    end: Option<(Revision, Revision)>,
}

impl Exporting {
    fn take(&self, revision: Revision) -> Option<Block> {
        self.lock().block.take_if(|block| block.revisions.contains(&revision))
    }

    fn keep(&self, block: Option<Block>) {
        self.lock().block = block;
    }

    fn end_of(&self, revision: Revision) -> Option<Revision> {
        self.lock().end.filter(|(of, _)| *of == revision).map(|(_, end)| end)
    }

    fn ends(&self, revision: Revision, end: Option<Revision>) {
        self.lock().end = end.map(|end| (revision, end));
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads stored events by revision or time.
pub(crate) struct EventReader {
    context: Arc<Context>,
    reads: Arc<ReadPath>,
    exporting: Exporting,
}

impl EventReader {
    pub(crate) fn new(context: Arc<Context>, reads: Arc<ReadPath>) -> Self {
        Self { context, reads, exporting: Exporting::default() }
    }

    /// A page of the events from `from` (0 for the first there is) to the end of the log entry with
    /// `to` (0 for everything acknowledged before the call).
    pub(crate) async fn export(
        &self,
        from: Revision,
        to: Revision,
        deadline: Instant,
    ) -> Result<Page, NoEvents> {
        if to == 0 || to > self.context.state().revision() {
            self.reads.linearize(deadline).await?;
        }
        let horizon = self.context.compacted_at();
        let newest = self.context.state().revision();
        // What was asked for up to here is gone, wherever it begins: nobody shall take nothing for it.
        if (1..=horizon).contains(&to) {
            return Err(NoEvents::Compacted { at: horizon });
        }
        let first = if from == 0 { horizon + 1 } else { from };
        let to = if to == 0 { newest } else { to };
        if to > newest {
            let problem = format!("to_revision is {to}; the last event is {newest}");
            return Err(Error::new(ErrorKind::Invalid, problem).into());
        }
        if first <= horizon {
            return Err(NoEvents::Compacted { at: horizon });
        }
        if first > to {
            return Ok(Page { first, block: Vec::new(), next: None, end: to });
        }
        loop {
            let generation = self.context.replica.generation();
            let page = self.read_page(first, to);
            let at = self.context.compacted_at();
            match page {
                Ok(Some(page)) => return Ok(page),
                _ if self.context.replica.is_replaced_since(generation) => self.rest(deadline).await?,
                // What was removed meanwhile is not there.
                Ok(None) if first <= at => return Err(NoEvents::Compacted { at }),
                Ok(None) => {
                    return Err(self
                        .context
                        .broken("read events", &format!("event {first} is missing"))
                        .into());
                }
                Err(error) => return Err(self.context.broken("read events", &error).into()),
            }
        }
    }

    /// As [`Self::export`], with the archived events.
    pub(crate) async fn export_with_archive(
        &self,
        from: Revision,
        to: Revision,
        deadline: Instant,
    ) -> Result<Page, NoEvents> {
        let Some(archive) = &self.context.archive else { return self.export(from, to, deadline).await };
        let at = match self.export(from.max(1), to, deadline).await {
            Err(NoEvents::Compacted { at }) => at,
            page => return page,
        };
        let record = self.context.state().archived();
        let Some(oldest) = archive.first(record)?.filter(|oldest| *oldest <= at) else {
            return self.export(from, to, deadline).await;
        };
        let first = if from == 0 { oldest } else { from };
        let to = if to == 0 { self.context.state().revision() } else { to };
        if first.min(to) < oldest {
            return Err(NoEvents::Compacted { at: oldest - 1 });
        }
        let end = match self.export(to, to, deadline).await {
            Err(NoEvents::Compacted { .. }) => archive.end_of_entry(to, deadline).await?,
            page => page?.end,
        };
        if first > end {
            return Ok(Page { first, block: Vec::new(), next: None, end });
        }
        Ok(archive.page(first, end, deadline).await?)
    }

    /// Waits a moment for a snapshot to be in place.
    async fn rest(&self, deadline: Instant) -> Result<(), Error> {
        if Instant::now() >= deadline {
            return Err(Error::unavailable(
                "a snapshot is being installed here; ask another node or try again",
            ));
        }
        tokio::time::sleep(SETTLE).await;
        Ok(())
    }

    fn read_page(&self, first: Revision, to: Revision) -> Result<Option<Page>, ProjectionError> {
        let Some(end) = self.end_of_entry(to)? else {
            return Ok(None);
        };
        let blocks = self.blocks_from(first)?;
        let mut page = Page { first, block: Vec::with_capacity(PAGE_BYTES), next: None, end };
        let mut next = first;
        for block in &blocks {
            if !block.revisions.contains(&next) {
                // Removed, or missing: whoever asks for it next is told.
                break;
            }
            for event in block.events_from(next)? {
                if next > end || (next > first && page.block.len() + event.len() > PAGE_BYTES) {
                    break;
                }
                block::push(event, &mut page.block);
                next += 1;
            }
        }
        page.next = (next <= end).then_some(next);
        self.exporting.keep(blocks.into_iter().find(|block| block.revisions.contains(&next)));
        Ok((next > first).then_some(page))
    }

    /// Blocks from the one with an event on: enough for a page.
    fn blocks_from(&self, first: Revision) -> Result<Vec<Block>, ProjectionError> {
        let mut blocks: Vec<Block> = self.exporting.take(first).into_iter().collect();
        let mut bytes = 0;
        for block in &blocks {
            bytes += block.events_from(first)?.iter().map(|event| event.len()).sum::<usize>();
        }
        if bytes >= PAGE_BYTES {
            return Ok(blocks);
        }
        let from = blocks.last().map_or(first, |block| block.revisions.end);
        let mut read = Vec::new();
        self.context.replica.blocks(from, &mut |block| {
            bytes += block.len();
            read.push(Bytes::copy_from_slice(block));
            bytes < PAGE_BYTES
        })?;
        for bytes in read {
            let block = Block::new(bytes)?;
            // Behind the last event there is, the last block is found once more.
            if block.revisions.end > from {
                blocks.push(block);
            }
        }
        Ok(blocks)
    }

    /// The last event of the log entry with an event.
    fn end_of_entry(&self, revision: Revision) -> Result<Option<Revision>, ProjectionError> {
        if let Some(end) = self.exporting.end_of(revision) {
            return Ok(Some(end));
        }
        let mut found = None;
        self.context.replica.blocks(revision, &mut |block| {
            found = Some(Bytes::copy_from_slice(block));
            false
        })?;
        let Some(block) = found.map(Block::new).transpose()? else {
            return Ok(None);
        };
        let end = block.revisions.contains(&revision).then(|| block.revisions.end - 1);
        self.exporting.ends(revision, end);
        Ok(end)
    }

    /// The events with some revisions, in that order, up to the one with which they have so many bytes. What was
    /// removed is left out.
    pub(crate) fn events_at(
        &self,
        revisions: &[Revision],
        most_bytes: usize,
    ) -> Result<Vec<v1::Event>, Error> {
        let mut events: Vec<v1::Event> = Vec::with_capacity(revisions.len());
        let (mut bytes, mut wanted) = (0, revisions);
        let damaged = |error| self.context.broken("read events", &error);
        while let Some(next) = wanted.first() {
            let mut found = Vec::new();
            let read = self.context.replica.blocks(*next, &mut |block| {
                found = block.to_vec();
                false
            });
            read.map_err(|error| self.context.broken("read events", &error))?;
            // Neighbours often stand in one block, among thousands of which no message is made.
            let all = if found.is_empty() { Vec::new() } else { block::events(&found).map_err(damaged)? };
            let first = all.first().map(|first| block::event(first)).transpose().map_err(damaged)?;
            let find = |revision: &Revision| {
                all.get(usize::try_from(revision.checked_sub(first.as_ref()?.revision)?).ok()?)
            };
            let before = events.len();
            for event in wanted.iter().map_while(find) {
                events.push(block::event(event).map_err(damaged)?);
                bytes += event.len();
                if bytes >= most_bytes {
                    return Ok(events);
                }
            }
            // One that was removed is left out.
            wanted = &wanted[(events.len() - before).max(1)..];
        }
        Ok(events)
    }

    /// The last event before a time, of those from `after` to `newest`; `after` when there is none.
    pub(crate) async fn last_before(
        &self,
        time: LogTime,
        after: Revision,
        newest: Revision,
    ) -> Result<Revision, Error> {
        // Log time never goes back, so the events can be bisected.
        let (mut before, mut rest) = (after, newest + 1);
        while before + 1 < rest {
            let middle = before + (rest - before) / 2;
            let event = self.events_at(&[middle], usize::MAX)?.pop();
            if event.is_some_and(|event| event.log_time_ms < time) {
                before = middle;
            } else {
                rest = middle;
            }
            tokio::task::yield_now().await;
        }
        Ok(before)
    }

    /// The first revision from `from` on that is not before a time.
    pub(crate) async fn first_at(
        &self,
        time: LogTime,
        from: Revision,
        newest: Revision,
        deadline: Instant,
    ) -> Result<Revision, NoEvents> {
        if time == 0 || from > newest {
            return Ok(from);
        }
        match timeout_at(deadline, self.last_before(time, from - 1, newest)).await {
            Ok(last) => Ok(last? + 1),
            Err(_) => Err(Error::unavailable("the first event of that time was not found in time").into()),
        }
    }
}
