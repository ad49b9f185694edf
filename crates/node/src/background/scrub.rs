//! Reads all stored events again and again, slowly, and compares them with the event tree: damage is
//! found before somebody needs what is damaged.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_base::long_work::aside;
use quorate_base::panics::isolate;
use quorate_codec::event::stored::Stored;
use quorate_codec::proof::merkle;
use quorate_codec::{Corrupt, block};
use quorate_engine::projection::proofs::Tree;
use quorate_engine::projection::{ProjectionError, proofs};
use quorate_ledger::Revision;
use tokio::time::{Instant, sleep};

use crate::Error;
use crate::context::Context;
use crate::read::projections::Projections;

/// How much is read at a time, unless one log entry led to more. That is little: no command should take longer
/// because of it.
const PAGE_BYTES: usize = 16 << 10;

/// How long to rest for so many bytes: some megabytes a second are read…
const REST: Duration = Duration::from_millis(5);

/// … and at least so many times as long as it took: on a busy node it takes longer, and can wait.
const REST_PER_WORK: u32 = 100;

/// How long to rest when there is nothing to compare with yet.
const SHORT_REST: Duration = Duration::from_secs(1);

/// How long to rest when everything was read.
const LONG_REST: Duration = Duration::from_secs(600);

/// Reads until the node is gone.
pub(crate) async fn run(scrubber: Weak<Scrubber>) {
    let mut after = 0;
    while let Some(scrubber) = scrubber.upgrade() {
        let began = Instant::now();
        let checked =
            isolate("the scrub", || aside(|| scrubber.scrub(after))).map_err(Error::panicked).flatten();
        let least = began.elapsed() * REST_PER_WORK;
        let rest = match checked {
            Ok(Some(Checked { last, bytes })) => {
                after = last;
                REST * u32::try_from(bytes.div_ceil(PAGE_BYTES)).unwrap_or(u32::MAX)
            }
            Ok(None) if after == 0 => SHORT_REST,
            Ok(None) => {
                after = 0;
                LONG_REST
            }
            // It has been reported. A fault ends the process; after a panic the page is tried again.
            Err(_) => LONG_REST,
        };
        drop(scrubber);
        sleep(rest.max(least)).await;
    }
}

/// Events that are what they were.
#[derive(Debug, Clone, Copy)]
struct Checked {
    last: Revision,
    /// How much was read for it.
    bytes: usize,
}

/// Checks the stored events against the event tree.
pub(crate) struct Scrubber {
    context: Arc<Context>,
    projections: Arc<Projections>,
}

impl Scrubber {
    pub(crate) fn new(context: Arc<Context>, projections: Arc<Projections>) -> Self {
        Self { context, projections }
    }

    /// Checks events after a revision; `None` when there are none that are in the tree already.
    fn scrub(&self, after: Revision) -> Result<Option<Checked>, Error> {
        let generation = self.context.replica.generation();
        match self.check_page(after) {
            Ok(checked) => Ok(checked),
            // What was read was of two stores, or the tree is being made.
            Err(_)
                if self.context.replica.is_replaced_since(generation)
                    || self.projections.is_catching_up(proofs::ABOUT.name) =>
            {
                Ok(Some(Checked { last: after, bytes: PAGE_BYTES }))
            }
            Err(error) => Err(self.context.broken("check the stored events", &error)),
        }
    }

    fn check_page(&self, after: Revision) -> Result<Option<Checked>, ProjectionError> {
        // Before the events: it has none that are not there.
        let tree = Tree::open(&**self.context.replica.store())?;
        // What was checked before ended with its block.
        let blocks = self.context.replica.blocks_after(after, PAGE_BYTES)?;
        let bytes = blocks.iter().map(Vec::len).sum();
        let removed = self.context.replica.removed_through()?;
        let missing = |from: Revision, to: Revision| {
            Corrupt::new("the event stream", format!("the events {from} to {to} are missing"))
        };
        if blocks.is_empty() && tree.size() > after.max(removed) {
            return Err(missing(after.max(removed) + 1, tree.size()).into());
        }
        // All of them together: the event tree is read once for them.
        let mut events: Vec<&[u8]> = Vec::new();
        let (mut first, mut last) = (0, after);
        for block in &blocks {
            let inside = block::events(block)?;
            let Some(begin) = inside.first() else { continue };
            let begin = Stored::new(begin)?.revision;
            if begin > last + 1 {
                if begin > removed + 1 {
                    return Err(missing(last + 1, begin - 1).into());
                }
                events.clear();
            } else if begin <= last && !events.is_empty() {
                return Err(
                    Corrupt::new("the event stream", format!("event {begin} stands there twice")).into()
                );
            }
            let end = begin + inside.len() as u64 - 1;
            if end > tree.size() {
                break;
            }
            if events.is_empty() {
                first = begin;
            }
            events.extend(inside);
            last = end;
        }
        if events.is_empty() {
            return Ok(None);
        }
        let known = match tree.leaves(first - 1, last) {
            // The events were removed meanwhile.
            Err(_) if tree.missed_tile().is_some() => Vec::new(),
            known => known?,
        };
        for (revision, (leaf, known)) in (first..).zip(merkle::leaves(&events).into_iter().zip(known)) {
            if leaf != known {
                let problem = format!("event {revision} is not what it was when it was decided");
                return Err(Corrupt::new("the event stream", problem).into());
            }
        }
        Ok(Some(Checked { last, bytes }))
    }
}
