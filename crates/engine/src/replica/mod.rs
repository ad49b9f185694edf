//! The applied state of a node: applies log entries to the ledger and writes what happened.
//!
//! Each entry becomes one atomic write of its events together with how far the state has come;
//! then everyone who waits for progress is told, and the client gets its outcomes. The rows of
//! the state follow every now and then, when nobody waits for them ([`Replica::checkpoint`]).
//!
//! | file | subject |
//! |---|---|
//! | `entry` | log entries and positions, as the consensus adapter hands them over |
//! | `decide` | from the bytes of an entry to those of its events |
//! | `fail_stop`, `summary` | ends a node that cannot apply an entry; an entry in words |
//! | `trial` | applies entries in memory only, for a recovery |
//! | `dry_run` | previews on the live state, which is reloaded if one panics |
//! | `events` | reads stored events |
//! | `recent_events` | hands just-applied events to the projections in memory |
//! | `checkpoint` | writes the changed rows, in steps between entries |
//! | `records` | the spaces in which rows are stored |
//! | `write_behind` | schedules deferred writes of account rows |
//! | `recovery` | from stored rows and events back to the state |
//! | `statements` | the stored statements |
//! | `keyframe` | copies of all rows at past revisions |
//! | `point_in_time` | rebuilds the state at an earlier revision |
//! | `version` | passes the cluster version on to the store and the peer connections |
//! | `epoch` | begins the epoch of a restored or recovered cluster |
//! | `digest` | the digest of the stored rows |
//! | `freeze` | a view of the store at one revision, for a backup |
//!
//! Knows nothing of the consensus engine, the network or other nodes.

mod checkpoint;
pub mod decide;
pub mod digest;
mod dry_run;
pub(crate) mod entry;
pub mod epoch;
pub mod events;
mod fail_stop;
pub(crate) mod freeze;
pub mod keyframe;
pub mod point_in_time;
pub mod recent_events;
pub mod records;
pub mod recovery;
pub mod removed_nodes;
pub mod statements;
pub(crate) mod summary;
pub(crate) mod trial;
pub(crate) mod version;
mod write_behind;

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::long_work::wait_aside;
use quorate_base::panics::fatal;
use quorate_base::planted::{Bug, planted};
use quorate_codec::batch::Reader;
use quorate_codec::{batch, event, keys, local};
use quorate_ledger::{Event, LogTime, Outcome, Revision, State};
use quorate_proto::storage::v1 as storage;
use quorate_store::{Batch, Received, Snapshot, Space, StateStore, StoreError};
use tokio::sync::watch;

use self::decide::decide_observed;
use self::entry::{EntryBody, EntryId, LogPosition};
use self::events::visit_blocks;
use self::recent_events::{Fresh, FreshEvents};
use self::recovery::AppliedState;
use self::version::SharedVersion;

const NO_PANIC: &str = "a panic while applying ends the process";

/// How far the state has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// The last applied log index; `None` before the first.
    pub index: Option<u64>,
    /// The last event.
    pub revision: Revision,
    /// The log time of the last entry: what comes is not older.
    pub time: LogTime,
    /// How many scopes there are.
    pub scopes: usize,
}

/// What became of a batch of views.
#[derive(Debug)]
pub enum Written {
    /// It is written.
    Done,
    /// Nothing was written: try again.
    Busy(Batch),
    /// Nothing was written: everything has been replaced since.
    Gone,
}

/// Sees applied events under the lock of the state, so it must be quick and must not read the replica.
pub type EventObserver = Box<dyn Fn(&[Event]) + Send + Sync>;

/// What has been applied on this node; shared by the state machine, which alone writes, and
/// everyone who reads.
pub struct Replica {
    store: Arc<dyn StateStore>,
    current: RwLock<AppliedState>,
    progress: watch::Sender<Progress>,
    version: SharedVersion,
    /// The newest events, for whoever folds them.
    fresh: FreshEvents,
    /// The newest snapshot of this run.
    snapshot: Mutex<Option<(LogPosition, Arc<dyn Snapshot>)>>,
    /// Raised before a snapshot replaces everything, and after: odd in between.
    generation: AtomicU64,
    /// How often rows were written in this run.
    checkpoints: AtomicU64,
    /// While set, a step of the checkpoint follows each entry.
    is_checkpoint_due: AtomicBool,
    /// Held by whoever writes, and by nobody else while everything is replaced, so that what was made of the old
    /// state never gets into the new store. Who writes does not wait for others who do: an entry takes long, and
    /// the next follows at once, so that nobody else would ever have his turn.
    writing: RwLock<()>,
    /// Held while an entry is applied, so that no step of a checkpoint queues behind it.
    applying: Mutex<()>,
    /// True once a write, a replacement or an entry has failed halfway: what is in memory and what is stored have then
    /// parted, and nothing may be written any more.
    is_broken: AtomicBool,
    /// Held by those who read stored rows in several steps: rows are not written meanwhile.
    rows: tokio::sync::RwLock<()>,
    /// Held by whoever makes a keyframe.
    keyframing: tokio::sync::Mutex<()>,
    observer: OnceLock<EventObserver>,
    /// The clock of this node, which applying must not know of.
    #[cfg(feature = "planted-bugs")]
    pub local_clock: OnceLock<Arc<dyn quorate_base::clock::Clock>>,
}

impl Replica {
    /// A replica of `store`, from which `recovered` was loaded.
    pub(crate) fn new(store: Arc<dyn StateStore>, recovered: AppliedState) -> Result<Arc<Self>, StoreError> {
        let (progress, version) = (progress_of(&recovered), recovered.state.version());
        let replica = Self {
            store,
            current: RwLock::new(recovered),
            progress: watch::Sender::new(progress),
            version: SharedVersion::default(),
            fresh: FreshEvents::default(),
            snapshot: Mutex::new(None),
            generation: AtomicU64::new(0),
            checkpoints: AtomicU64::new(0),
            is_checkpoint_due: AtomicBool::new(false),
            writing: RwLock::new(()),
            applying: Mutex::default(),
            is_broken: AtomicBool::new(false),
            rows: tokio::sync::RwLock::new(()),
            keyframing: tokio::sync::Mutex::new(()),
            observer: OnceLock::new(),
            #[cfg(feature = "planted-bugs")]
            local_clock: Default::default(),
        };
        replica.adopt_version(version)?;
        replica.publish_epochs(&replica.current());
        replica.version.removed_nodes.publish(&replica.current(), Duration::ZERO);
        replica.publish_access(&replica.current_mut(), true);
        Ok(Arc::new(replica))
    }

    /// Reads the state. Nothing may be awaited while the guard lives.
    pub fn read(&self) -> StateGuard<'_> {
        StateGuard(self.current())
    }

    /// Whether [`Self::read`] would block now.
    pub fn is_locked(&self) -> bool {
        self.current.try_read().is_err()
    }

    /// The log time of the last entry.
    pub fn log_time(&self) -> LogTime {
        self.current().time
    }

    /// The last applied entry and membership.
    pub(crate) fn position(&self) -> LogPosition {
        self.current().position.clone()
    }

    /// Tells of every step forward.
    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    /// Passes the events of later entries to an observer. Only the first call has an effect.
    pub fn observe_events(&self, observer: EventObserver) {
        self.observer.get_or_init(|| observer);
    }

    /// Where received snapshots go.
    pub fn store(&self) -> &Arc<dyn StateStore> {
        &self.store
    }

    /// Another number whenever everything has been replaced by a snapshot: what was read under the one
    /// before may not be there any more. It is odd while it is being replaced.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// Whether everything is being replaced by a snapshot, or was since a generation.
    pub fn is_replaced_since(&self, generation: u64) -> bool {
        !generation.is_multiple_of(2) || self.generation() != generation
    }

    /// Events up to here were removed, or a restore could not get them.
    pub fn compacted_at(&self) -> Revision {
        let current = self.current();
        current.state.compacted_at().max(current.lineage.map_or(0, |lineage| lineage.missing_through))
    }

    /// Visits the event blocks from the one with the event `from` on, in order, until `visit` returns
    /// false.
    pub fn blocks(&self, from: Revision, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), StoreError> {
        visit_blocks(&*self.store, from, visit)
    }

    /// Writes what was made of events of a generation, as one. Does not wait: it gives the batch back
    /// when everything is being replaced.
    pub fn write_views(&self, generation: u64, mut batch: Batch) -> Result<Written, StoreError> {
        let Ok(writing) = self.writing.try_read() else {
            return Ok(Written::Busy(batch));
        };
        if self.generation() != generation {
            return Ok(Written::Gone);
        }
        if self.version() < quorate_store::ADDITIONS_SINCE {
            batch.resolve_additions(&*self.store)?;
        }
        fatal(|| self.write(&writing, batch))?;
        Ok(Written::Done)
    }

    /// The revision of the rows that are written.
    pub fn checkpointed(&self) -> Result<Revision, StoreError> {
        let corrupt = |problem: &dyn std::fmt::Display| StoreError::new("read the checkpoint", problem);
        let Some(bytes) = self.store.get(Space::Meta, keys::CHECKPOINT)? else {
            return Ok(0);
        };
        let payload = local::payload("the checkpoint", &bytes).map_err(|error| corrupt(&error))?;
        keys::number(payload).ok_or_else(|| corrupt(&"it is no number"))
    }

    /// How often rows were written since this was opened, by whomever.
    pub fn checkpoints(&self) -> u64 {
        self.checkpoints.load(Ordering::SeqCst)
    }

    /// The one way of writes into the store: after a failure there are no more.
    fn write(&self, _writing: &RwLockReadGuard<'_, ()>, batch: Batch) -> Result<(), StoreError> {
        if self.is_broken.load(Ordering::SeqCst) {
            return Err(StoreError::new("write the state", "an earlier write has failed"));
        }
        let result = self.store.write(batch);
        if result.is_err() {
            self.is_broken.store(true, Ordering::SeqCst);
        }
        result
    }

    // Whoever holds one of these may do so for long: what waits for him does that aside, too.

    fn writing(&self) -> RwLockReadGuard<'_, ()> {
        match self.writing.try_read() {
            Ok(writing) => writing,
            Err(_) => wait_aside(|| self.writing.read()).expect(NO_PANIC),
        }
    }

    fn applying(&self) -> MutexGuard<'_, ()> {
        match self.applying.try_lock() {
            Ok(applying) => applying,
            Err(_) => wait_aside(|| self.applying.lock()).expect(NO_PANIC),
        }
    }

    /// Waits until nobody writes.
    fn replacing(&self) -> RwLockWriteGuard<'_, ()> {
        match self.writing.try_write() {
            Ok(replacing) => replacing,
            Err(_) => wait_aside(|| self.writing.write()).expect(NO_PANIC),
        }
    }

    fn current(&self) -> RwLockReadGuard<'_, AppliedState> {
        match self.current.try_read() {
            Ok(current) => current,
            Err(_) => wait_aside(|| self.current.read()).expect(NO_PANIC),
        }
    }

    fn current_mut(&self) -> RwLockWriteGuard<'_, AppliedState> {
        match self.current.try_write() {
            Ok(current) => current,
            Err(_) => wait_aside(|| self.current.write()).expect(NO_PANIC),
        }
    }

    /// Indexes some holds, unless the state is in use: no reader or entry queues behind this.
    pub fn try_index_holds(&self, most: usize) -> bool {
        self.current.try_write().map(|mut current| current.state.index_holds(most)).is_ok()
    }

    /// Applies one entry: decide, evolve, write. Returns the outcomes for the client, and whether a checkpoint
    /// is due.
    pub(crate) fn apply_entry(
        &self,
        id: EntryId,
        body: EntryBody<'_>,
    ) -> Result<(Vec<Outcome>, bool), io::Error> {
        // Whoever reads does not wait for this, nor for the first part: an atomic batch may be all of the entry.
        let payload = match &body {
            EntryBody::Batch(packed) => Some(batch::unpack(packed)?),
            EntryBody::Blank | EntryBody::Membership(_) => None,
        };
        let reader = payload.as_deref().map(|bytes| self.or_stop(id, bytes, || Reader::open(bytes)));
        let reader = reader.transpose()?;
        let (_applying, writing) = (self.applying(), self.writing());
        let mut current = self.current_mut();
        // That none is left out is seen to where they are read (`Log::check_complete`).
        assert!(Some(id) > current.position.last_applied, "entries are applied in order, each once");
        let mut batch = Batch::default();
        let mut outcomes = Vec::new();
        let (mut started, mut fresh) = (None, None);
        if let EntryBody::Membership(membership) = body {
            current.change_membership(membership);
            self.version.removed_nodes.publish(&current, removed_nodes::GRACE);
        }
        if let Some((reader, payload)) = reader.zip(payload.as_deref()) {
            let mut stamp = reader.part().stamp;
            #[cfg(feature = "planted-bugs")]
            if planted(Bug::ExpiryByLocalClock) {
                stamp.time = self.local_clock.get().expect("the server tells it").now_ms();
            }
            // Also over entries that lead to no event.
            current.time = current.time.max(stamp.time);
            stamp.time = current.time;
            started = epoch::start_pending(&mut current, payload, &mut batch)?;
            let first = current.state.revision() + 1;
            let position = event::Position { term: id.term, index: id.index };
            // A part of it may have been decided then, of which no event is stored: no row of that must be.
            let broken = |_: &_| self.is_broken.store(true, Ordering::SeqCst);
            let mut observe = |events: &[Event]| {
                events.iter().for_each(|event| statements::put(event, &mut batch));
                if let Some(observer) = self.observer.get() {
                    observer(events);
                }
            };
            let decided = self.or_stop(id, payload, || {
                decide_observed(&mut current.state, stamp, reader, position, &mut observe)
            });
            let decided = decided.inspect_err(broken)?;
            outcomes = decided.outcomes;
            if let Some(block) = decided.block.map(Bytes::from) {
                batch.put(Space::Events, keys::block(first), block.clone());
                fresh = Some(Fresh { first, block });
            }
        }
        self.adopt_version(current.state.version())?;
        self.publish_access(&current, false);
        if current.position.last_applied.replace(id).is_none() || started.is_some() {
            self.publish_epochs(&current);
        }
        if planted(Bug::StateInTwoBatches) {
            self.write(&writing, std::mem::take(&mut batch))?;
        }
        put_applied(&mut batch, &current);
        self.write(&writing, batch)?;
        self.fresh.push(started);
        self.fresh.push(fresh);
        let is_checkpoint_due = self.request_checkpoint_if_due(&current);
        let progress = progress_of(&current);
        drop(current);
        self.progress.send_replace(progress);
        Ok((outcomes, is_checkpoint_due))
    }

    /// Announces an entry before it is applied, for [`Bug::PublishedBeforeBatch`] alone.
    pub(crate) fn publish_early(&self, index: u64) {
        self.progress.send_modify(|progress| progress.index = Some(index));
    }

    /// Replaces everything by a received snapshot, announced at `position`. Readers see the old state until the new
    /// one is complete. `recover` loads and checks the new store; if it fails, all further writes fail.
    pub(crate) fn install(
        &self,
        received: Received,
        position: LogPosition,
        recover: impl FnOnce(&dyn StateStore) -> Result<AppliedState, io::Error>,
    ) -> Result<(), io::Error> {
        let replacing = self.replacing();
        self.is_broken.store(true, Ordering::SeqCst);
        self.generation.fetch_add(1, Ordering::SeqCst);
        self.fresh.clear();
        self.store.install(received)?;
        if planted(Bug::SnapshotWithoutRequests) {
            let mut batch = Batch::default();
            batch.delete_range(Space::Requests, keys::ROWS.0, keys::ROWS.1);
            self.store.write(batch)?;
        }
        let recovered = recover(&*self.store)?;
        self.adopt_version(recovered.state.version())?;
        self.publish_epochs(&recovered);
        self.version.removed_nodes.publish(&recovered, Duration::ZERO);
        let progress = progress_of(&recovered);
        let mut current = self.current_mut();
        *current = recovered;
        self.publish_access(&current, true);
        drop(current);
        self.generation.fetch_add(1, Ordering::SeqCst);
        let taken = self.store.snapshot()?;
        self.is_broken.store(false, Ordering::SeqCst);
        drop(replacing);
        self.keep_snapshot(position, taken);
        self.progress.send_replace(progress);
        Ok(())
    }

    /// Copies the store without stopping `apply`. An entry is one write, so the copy ends with an entry, and records which.
    pub(crate) fn take_snapshot(&self) -> Result<Arc<dyn Snapshot>, io::Error> {
        let copy = self.store.snapshot()?;
        let (position, copy) = match copy.open() {
            _ if planted(Bug::SnapshotLabelledLater) => {
                (self.position(), self.newest_snapshot().map_or(copy, |(_, earlier)| earlier))
            }
            Ok(opened) => (recovery::position(&*opened).map_err(io::Error::other)?, copy),
            Err(error) if error.is_corruption() => return Err(error.into()),
            // Opening a copy may fail for lack of file descriptors.
            Err(_) => {
                let current = self.current();
                (current.position.clone(), self.store.snapshot()?)
            }
        };
        self.keep_snapshot(position, Arc::clone(&copy));
        Ok(copy)
    }

    /// The newest snapshot that this node has made, or has made of one that it received.
    pub(crate) fn newest_snapshot(&self) -> Option<(LogPosition, Arc<dyn Snapshot>)> {
        self.snapshot.lock().expect("nothing panics while it holds the snapshot").clone()
    }

    /// Unless a later snapshot was installed while this one was made.
    fn keep_snapshot(&self, position: LogPosition, copy: Arc<dyn Snapshot>) {
        let mut kept = self.snapshot.lock().expect("nothing panics while it holds the snapshot");
        if kept.as_ref().is_none_or(|(kept, _)| kept.last_applied <= position.last_applied) {
            *kept = Some((position, copy));
        }
    }
}

/// The state, locked for reading.
pub struct StateGuard<'a>(RwLockReadGuard<'a, AppliedState>);

impl std::ops::Deref for StateGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0.state
    }
}

fn progress_of(current: &AppliedState) -> Progress {
    Progress {
        index: current.position.last_applied.map(|id| id.index),
        revision: current.state.revision(),
        time: current.time,
        scopes: current.state.scope_count(),
    }
}

fn put_applied(batch: &mut Batch, current: &AppliedState) {
    let applied = storage::Applied {
        log_id: current.position.last_applied.map(EntryId::encode),
        membership: current.position.membership.clone(),
        revision: current.state.revision(),
        log_time_ms: current.time,
        lineage: current.lineage,
        removed_nodes: current.removed_nodes.clone(),
    };
    batch.put(Space::Meta, keys::APPLIED, local::framed(&applied));
}
