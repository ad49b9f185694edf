//! Watching: events as they come, for many readers at once.
//!
//! | file | subject |
//! |---|---|
//! | `tail` | the newest events, decoded once for all who watch |
//! | `pump` | fills the tail and wakes who waits, so that the applying of entries has one listener |
//! | `sleepers` | which watchers an event wakes |
//! | `initial_snapshot` | the state with which a watch may begin |
//! | `snapshot_pool` | which state that is: never many at a time |
//! | `watcher` | one reader: a place in the stream, and what to say next |
//!
//! Nothing is kept for a reader but its place. One that is near the head takes from the tail; one that
//! is further behind reads pages from the disk, one reader at a time, so that however many there are
//! and however slow, they cost no more than one.

mod initial_snapshot;
pub(super) mod pump;
mod sleepers;
mod snapshot_pool;
mod tail;
mod watcher;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_codec::event::filter::Filter;
use quorate_engine::replica::events::OpenBlock;
use quorate_ledger::Revision;
use quorate_proto::v1;
use tokio::time::{Instant, timeout_at};

use self::initial_snapshot::InitialSnapshot;
use self::snapshot_pool::{Choice, Shown, SnapshotPool};
use self::tail::Tail;
pub use self::watcher::{Item, Message, Watcher};
use super::context::Context;
use super::read::ReadPath;
use super::{Error, ErrorKind};

/// How long to wait while everything is replaced by a snapshot.
const REPLACED: Duration = Duration::from_millis(10);

/// Where a watch begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// With this revision, from 1.
    Revision(Revision),
    /// After everything that was acknowledged before the call.
    Now,
    /// With the state as it is, or was some seconds ago; or before, when others still read that one.
    Snapshot,
}

/// What is to be watched.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// From where on.
    pub start: Start,
    /// Which events.
    pub filter: Filter,
    /// Whether events come without what was asked.
    pub omit_commands: bool,
    /// How long nothing may be said.
    pub bookmark_interval: Duration,
}

/// Why there are no events, or no more.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NoEvents {
    /// What was asked for has been removed.
    #[error("events up to revision {at} were removed; the first there is has revision {}", at + 1)]
    Compacted {
        /// Everything up to here was removed.
        at: Revision,
    },
    /// What was asked for does not come next.
    #[error("revision {from} was asked for, and the newest there is has revision {newest}")]
    NotReached {
        /// What was asked for.
        from: Revision,
        /// The newest anywhere.
        newest: Revision,
    },
    /// It did not work.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// What all watchers of a node share.
pub(super) struct Watches {
    context: Arc<Context>,
    reads: Arc<ReadPath>,
    tail: Mutex<Tail>,
    /// Whoever reads pages from the disk takes turns: a page takes a thread of the runtime for some
    /// milliseconds, and Raft needs the others.
    reading: tokio::sync::Mutex<OpenBlock>,
    /// The states with which watches have begun.
    given: tokio::sync::Mutex<SnapshotPool>,
}

impl Watches {
    pub(super) fn new(context: Arc<Context>, reads: Arc<ReadPath>) -> Self {
        let progress = *context.progress.borrow();
        let mut tail = Tail::after(progress.revision);
        tail.head.time = progress.time;
        Self {
            context,
            reads,
            tail: Mutex::new(tail),
            reading: Default::default(),
            given: Default::default(),
        }
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins to watch. An initial snapshot is at least of revision `oldest`.
    pub(super) async fn watch(
        self: &Arc<Self>,
        wanted: Wanted,
        oldest: Revision,
        deadline: Instant,
    ) -> Result<Watcher, NoEvents> {
        let seen = match wanted.start {
            Start::Now => {
                self.reads.linearize(deadline).await?;
                self.newest()
            }
            Start::Snapshot => {
                let opening = InitialSnapshot::new(self.opening_state(oldest, deadline).await?);
                return Ok(Watcher::opened(Arc::clone(self), opening, wanted));
            }
            Start::Revision(from) => {
                assert!(from > 0, "revisions begin with 1");
                self.check_start(from, deadline).await?;
                from - 1
            }
        };
        Ok(Watcher::new(Arc::clone(self), seen, wanted))
    }

    /// A state to begin with. It need not be the newest, since every event after it follows: many who
    /// begin at once share one.
    async fn opening_state(&self, oldest: Revision, deadline: Instant) -> Result<Arc<Shown>, Error> {
        let Ok(mut given) = timeout_at(deadline, self.given.lock()).await else {
            return Err(Error::unavailable("other watches are waiting for the state; try again later"));
        };
        match given.choose(Instant::now(), oldest.max(self.context.compacted_at())) {
            Choice::This(state) => return Ok(state),
            Choice::New => {}
            Choice::Later => {
                let problem = "other watches still read the states that they began with; ask another node or try \
                               again later";
                return Err(Error::unavailable(problem));
            }
        }
        let state = Arc::new(Shown::new(self.reads.frozen(deadline).await?));
        given.add(Instant::now(), &state);
        Ok(state)
    }

    /// Ends all watches, and those that begin from now on.
    pub(super) fn stop(&self) {
        self.tail().stop();
    }

    /// The newest revision on this node.
    fn newest(&self) -> Revision {
        self.context.progress.borrow().revision
    }

    async fn check_start(&self, from: Revision, deadline: Instant) -> Result<(), NoEvents> {
        if from > self.newest() + 1 {
            // This node may be behind.
            self.reads.linearize(deadline).await?;
            let newest = self.newest();
            return if from > newest + 1 { Err(NoEvents::NotReached { from, newest }) } else { Ok(()) };
        }
        let at = self.context.compacted_at();
        if from <= at { Err(NoEvents::Compacted { at }) } else { Ok(()) }
    }

    /// Events from exactly this revision on: at most `limit`, fewer when they are large, and none only
    /// when none is there yet. Lets others run before it returns.
    pub(super) async fn events_from(&self, from: Revision, limit: usize) -> Result<Vec<v1::Event>, NoEvents> {
        loop {
            let generation = self.context.replica.generation();
            let newest = self.newest();
            let events = {
                let mut open = self.reading.lock().await;
                self.context.replica.events(from, limit, &mut open)
            };
            let at = self.context.compacted_at();
            tokio::task::yield_now().await;
            if self.context.replica.is_replaced_since(generation) {
                // What was read, and what is known of it, are not of one store.
                self.reading.lock().await.clear();
                tokio::time::sleep(REPLACED).await;
                continue;
            }
            let events = events.map_err(|error| self.unreadable(&error))?;
            return match events.first() {
                Some(first) if first.revision == from => Ok(events),
                None if from > newest => Ok(events),
                _ if from <= at => Err(NoEvents::Compacted { at }),
                _ => Err(self.unreadable(&format!("revision {from} is missing")).into()),
            };
        }
    }

    /// That events cannot be read is a fault of this node.
    fn unreadable(&self, error: &dyn std::fmt::Display) -> Error {
        self.context.faults.report(format!("read events: {error}"));
        Error::new(ErrorKind::Fault, format!("this node cannot read its events and stops: {error}"))
    }
}
