//! Ordered bytes with atomic batches and snapshots.
//!
//! A node has two stores. The **log** store makes every batch durable before it says so; the
//! **state** store makes writes visible at once and durable later, all of them up to one point or
//! none (`flush`), and can be copied as of one moment (`snapshot`).
//!
//! It uses only `quorate-base`, and knows nothing of Raft, protobuf or the ledger. Start with the traits in this file.
//! [`rocks`] implements them for production, and [`simulated`] for the deterministic simulation.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod counters;
pub mod memory;
pub mod rocks;
pub mod simulated;
mod transfer;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

/// The storage format of a new data directory. It then follows the cluster version: see [`StateStore::raise_format`].
pub const FORMAT: u32 = 12;

/// The newest storage format that this release opens.
pub const NEWEST_FORMAT: u32 = 17;

/// The first storage format that may contain an [`Op::Add`]. A release of an earlier format cannot read one.
pub const ADDITIONS_SINCE: u32 = 17;

/// What a message about damaged data says after "this node must be replaced", which takes a quorum.
pub const WITHOUT_QUORUM: &str = "if no quorum has the data, run `quorate recover` on another survivor, \
    or `quorate backup restore`; see docs/operations/operations.md";

/// What every report of corruption says.
const DAMAGED: &str = "is damaged";

/// A future that a store completes when the disk is done.
pub type StoreFuture<T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send>>;

/// Called exactly once, when a batch is durable or has failed for good.
pub type Done = Box<dyn FnOnce(Result<(), StoreError>) + Send>;

/// Is shown each key with its value.
pub type VisitAll = Box<dyn FnMut(&[u8], &[u8]) + Send>;

/// A store failed. This is always a fault of this node: nothing may be served or acknowledged on
/// top of it, so whoever gets one stops the process.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{action}: {problem}")]
pub struct StoreError {
    /// What was being done, as verb and object: "append to the log".
    pub action: &'static str,
    /// What the disk or the engine said.
    pub problem: Arc<str>,
}

impl StoreError {
    /// A failure of `action`, explained by `problem`.
    pub fn new(action: &'static str, problem: impl fmt::Display) -> Self {
        Self { action, problem: problem.to_string().into() }
    }

    /// Whether stored data is corrupt, as against the system lacking space or descriptors.
    pub fn is_corruption(&self) -> bool {
        self.problem.contains(DAMAGED)
    }
}

impl From<StoreError> for std::io::Error {
    fn from(error: StoreError) -> Self {
        std::io::Error::other(error)
    }
}

/// The key spaces. Each is ordered on its own; a batch may write several atomically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Space {
    /// Few small records of either store: vote, committed, purge marker, applied.
    Meta,
    /// Raft entries, in the log store.
    Entries,
    /// Rows of the ledger state, in the state store: those that change everywhere.
    Rows,
    /// Event blocks, in the state store.
    Events,
    /// What projections make of the events, and how far each has come, in the state store.
    Views,
    // What grows at its end has a space of its own, where it need not be written anew with what changes everywhere.
    /// Rows of live holds, in the state store.
    Holds,
    /// Rows of closed holds, in the state store.
    Closed,
    /// Rows of requests, in the state store.
    Requests,
    /// Which events touched a quota, a hold or a job: a projection, in the state store.
    History,
    /// The event tree: a projection, in the state store.
    Proofs,
    /// Copies of rows, in the state store.
    Keyframes,
}

/// The spaces of a log store. It refuses any other.
pub(crate) const LOG_SPACES: [Space; 2] = [Space::Meta, Space::Entries];

/// The spaces of a state store. It refuses any other.
pub const STATE_SPACES: [Space; 10] = [
    Space::Meta,
    Space::Rows,
    Space::Holds,
    Space::Closed,
    Space::Requests,
    Space::Events,
    Space::Views,
    Space::History,
    Space::Proofs,
    Space::Keyframes,
];

/// One change of one key space.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Writes a value.
    Put(Space, Vec<u8>, Bytes),
    /// Removes a key, there or not.
    Delete(Space, Vec<u8>),
    /// Removes all keys from the first (inclusive) to the second (exclusive); none when they are
    /// the wrong way round.
    DeleteRange(Space, Vec<u8>, Vec<u8>),
    /// Adds [`counters`] to those at a key, without a read. Only for [`Space::Views`], from [`ADDITIONS_SINCE`] on.
    Add(Space, Vec<u8>, Bytes),
}

impl Op {
    pub fn space(&self) -> Space {
        let (Self::Put(space, ..)
        | Self::Delete(space, ..)
        | Self::DeleteRange(space, ..)
        | Self::Add(space, ..)) = self;
        *space
    }

    /// The bytes of its keys and its value.
    fn length(&self) -> usize {
        match self {
            Self::Put(_, key, value) | Self::Add(_, key, value) => key.len() + value.len(),
            Self::Delete(_, key) => key.len(),
            Self::DeleteRange(_, from, to) => from.len() + to.len(),
        }
    }
}

/// Changes that take effect together or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    /// In order: a later one wins.
    pub ops: Vec<Op>,
}

impl Batch {
    /// Adds a write.
    pub fn put(&mut self, space: Space, key: impl Into<Vec<u8>>, value: impl Into<Bytes>) {
        self.ops.push(Op::Put(space, key.into(), value.into()));
    }

    /// Adds a removal.
    pub fn delete(&mut self, space: Space, key: impl Into<Vec<u8>>) {
        self.ops.push(Op::Delete(space, key.into()));
    }

    /// Adds the removal of `from..to`.
    pub fn delete_range(&mut self, space: Space, from: impl Into<Vec<u8>>, to: impl Into<Vec<u8>>) {
        self.ops.push(Op::DeleteRange(space, from.into(), to.into()));
    }

    /// Replaces the additions by writes of their results, for a store of a format before [`ADDITIONS_SINCE`]. No other
    /// change of the batch may concern their keys, and nobody else may write those meanwhile.
    pub fn resolve_additions(&mut self, store: &dyn Read) -> Result<(), StoreError> {
        let mut added = BTreeMap::<_, Vec<_>>::new();
        for op in self.ops.extract_if(.., |op| matches!(op, Op::Add(..))) {
            if let Op::Add(_, key, value) = op {
                added.entry(key).or_default().push(value);
            }
        }
        let (keys, increments): (Vec<_>, Vec<_>) = added.into_iter().unzip();
        let stored = if keys.is_empty() { Vec::new() } else { store.get_all(Space::Views, &keys)? };
        for ((key, increments), stored) in keys.into_iter().zip(increments).zip(stored) {
            let sum = counters::add(stored.iter().chain(&increments).map(|value| &value[..]));
            self.put(
                Space::Views,
                key,
                sum.ok_or_else(|| StoreError::new("add counters", format!("a record {DAMAGED}")))?,
            );
        }
        Ok(())
    }
}

/// Whether a batch must be on disk before its callback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The callback comes after the sync.
    Synced,
    /// The callback comes after the write; a power loss may take it, never without taking every
    /// later batch too.
    Lazy,
}

/// Reading, common to both stores. Reads see every completed write. A range that is the wrong way
/// round is empty. What is damaged is an error, never absent.
pub trait Read: Send + Sync + 'static {
    /// The value at `key`.
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// The value at each of some ascending keys: sooner found together than one by one.
    fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        keys.iter().map(|key| self.get(space, key)).collect()
    }

    /// Visits `from..to` (exclusive) in ascending key order until `visit` returns false.
    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError>;

    /// The greatest key of `from..to` (exclusive) with its value.
    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError>;
}

/// Where the Raft log is kept.
pub trait LogStore: Read {
    /// Queues a batch. Batches are written in the order of their submission, and `done` is called
    /// in that order too. After one failure every later batch fails: nothing is ever skipped.
    /// A batch is visible to reads no later than when `done` is called.
    fn submit(&self, batch: Batch, durability: Durability, done: Done);

    /// About how many bytes the records of `from..to` take of the disk. What was written last may not be counted.
    fn size(&self, space: Space, from: &[u8], to: &[u8]) -> Result<u64, StoreError>;
}

/// Where the state and the events are kept.
pub trait StateStore: Read {
    /// Writes atomically. Visible at once, durable only after a later `flush`.
    fn write(&self, batch: Batch) -> Result<(), StoreError>;

    /// Completes when everything written before the call is durable. Until then a crash may lose
    /// writes, but only all of those after some point between two writes.
    fn flush(&self) -> StoreFuture<()>;

    /// Has everything of some spaces visited, one after the other and each in the order of its keys, exactly as
    /// all of them are at one moment, without holding up the caller or whoever writes. Fails when the store is
    /// closed before: `visit` must not hold it.
    fn visit_all(&self, spaces: &'static [Space], visit: VisitAll) -> StoreFuture<()>;

    /// A copy of exactly what is written now, which later writes do not change. It is given up
    /// when the last handle is dropped, and it does not survive a restart.
    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, StoreError>;

    /// Begins to receive a snapshot of another node. Nothing of it is seen until `install`; an
    /// unfinished one is cleared away at the next start.
    fn receive(&self, files: Vec<SnapshotFile>) -> Result<Box<dyn SnapshotReceiver>, StoreError>;

    /// Replaces everything in this store by a received snapshot, atomically and durably: after a
    /// crash there is either the old content or the new.
    fn install(&self, received: Received) -> Result<(), StoreError>;

    /// A cheap read-only snapshot of the writes so far.
    fn pin(&self) -> Result<Arc<dyn Read>, StoreError>;

    /// About how many bytes of the disk a space takes from a key on; 0 from a store that cannot tell.
    fn size_from(&self, _space: Space, _from: &[u8]) -> Result<u64, StoreError> {
        Ok(0)
    }

    /// Frees the disk space of a deleted range, if that is worth a compaction. Older snapshots still pin it.
    fn reclaim(&self, _space: Space, _range: Range<Vec<u8>>) -> Result<Option<StoreFuture<()>>, StoreError> {
        Ok(None)
    }

    /// Merges runs of small files, so that their number follows the data and not the number of flushes.
    fn merge_small_files(&self) -> StoreFuture<()> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Durably marks the data as of a newer storage format, which older releases refuse to open. Does nothing in a
    /// store that no other release can open.
    fn raise_format(&self, _format: u32) -> Result<(), StoreError> {
        Ok(())
    }
}

/// One file of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotFile {
    /// A plain file name, without folders.
    pub name: String,
    /// Bytes.
    pub size: u64,
}

/// A copy of a state store as of one moment.
pub trait Snapshot: Send + Sync + 'static {
    /// Its files.
    fn files(&self) -> &[SnapshotFile];

    /// Up to `length` bytes of the file at position `file` from `offset`; fewer only at its end.
    fn read(&self, file: usize, offset: u64, length: usize) -> Result<Bytes, StoreError>;

    /// Reads everything that it holds, once: damage is found here, by the node whose disk it is, and not
    /// by the one that would take it in. Does nothing when that was done before.
    fn verify(&self) -> StoreFuture<()>;

    /// Opens it for reading by key. The snapshot must outlive what is returned.
    fn open(&self) -> Result<Box<dyn Read>, StoreError>;
}

/// Takes in a snapshot, file by file.
pub trait SnapshotReceiver: Send {
    /// Appends to the file at position `file`. Files come in order, each from start to end.
    fn append(&mut self, file: usize, data: &[u8]) -> Result<(), StoreError>;

    /// Checks that every file has its size, makes them durable, and seals the snapshot.
    fn finish(self: Box<Self>) -> Result<Received, StoreError>;
}

/// A complete received snapshot. What it holds is the business of the store that made it.
pub struct Received(pub Box<dyn std::any::Any + Send + Sync>);

impl fmt::Debug for Received {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Received")
    }
}

/// How the disk below both stores is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Health {
    /// Bytes that can still be written to it.
    pub free_bytes: u64,
    /// Files that can still be created on it; `None` if it has no such limit.
    pub free_inodes: Option<u64>,
    /// Whether writes are held up until what was written before is put in order.
    pub holds_up_writes: bool,
}

/// Watches what both stores are kept on.
pub trait Medium: Send + Sync + 'static {
    /// How it is. What has failed behind the back of those who write is an error.
    fn health(&self) -> Result<Health, StoreError>;
}

/// Both stores of one node.
#[derive(Clone)]
pub struct Opened {
    /// The Raft log.
    pub log: Arc<dyn LogStore>,
    /// The ledger state and its events.
    pub state: Arc<dyn StateStore>,
    /// What they are kept on. Does not keep them open.
    pub medium: Arc<dyn Medium>,
}

/// Opens the stores of a node; what stands behind it (a folder, a simulated disk) is its own
/// matter.
pub trait Store: Send + Sync + 'static {
    /// Opens both, creating them when they are not there. Fails when the log lacks a batch that was reported as
    /// synced: others count on it.
    fn open(&self) -> Result<Opened, StoreError>;

    /// Whether it may have been opened before. It changes nothing.
    fn has_data(&self) -> bool {
        true
    }
}
