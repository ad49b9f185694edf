//! One RocksDB instance seen as spaces of ordered bytes: opening, reading, writing, and saying in
//! plain words what went wrong.
//!
//! Knows nothing of threads, generations or when something is flushed.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use rocksdb::checkpoint::Checkpoint;
use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, CompactOptions, DB, DBPinnableSlice, FlushOptions, LiveFile,
    Range, ReadOptions, WriteBatch, WriteOptions, properties,
};

use super::explain::{explain, explain_open};
use super::folder::DirectoryLock;
use super::options::Shared;
use super::{background, explain, folder, options, records};
use crate::{Batch, LOG_SPACES, Op, STATE_SPACES, Space, StoreError};

/// Which of the two instances of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Instance {
    Log,
    State,
}

impl Instance {
    pub(super) fn spaces(self) -> &'static [Space] {
        match self {
            Self::Log => &LOG_SPACES,
            Self::State => &STATE_SPACES,
        }
    }

    fn open(self) -> &'static str {
        match self {
            Self::Log => "open the log",
            Self::State => "open the state",
        }
    }

    fn read(self) -> &'static str {
        match self {
            Self::Log => "read the log",
            Self::State => "read the state",
        }
    }

    fn write(self) -> &'static str {
        match self {
            Self::Log => "append to the log",
            Self::State => "write the state",
        }
    }

    fn flush(self) -> &'static str {
        match self {
            Self::Log => "flush the log",
            Self::State => "flush the state",
        }
    }
}

/// The name of a space on disk. Never changed, never reused.
pub(super) fn column_name(space: Space) -> &'static str {
    match space {
        Space::Meta => "meta",
        Space::Entries => "entries",
        Space::Rows => "rows",
        Space::Holds => "holds",
        Space::Closed => "closed",
        Space::Requests => "requests",
        Space::Events => "events",
        Space::Views => "views",
        Space::History => "history",
        Space::Proofs => "proofs",
        Space::Keyframes => "keyframes",
    }
}

/// What RocksDB adds to a change, at most: its kind, its column and two lengths.
const BYTES_PER_CHANGE: usize = 16;

/// Room for the changes of a batch: one that grew would be copied again and again.
pub(super) fn room_for(batch: &Batch) -> WriteBatch {
    let bytes = batch.ops.iter().map(Op::length);
    // Before the changes stand a sequence number and how many they are.
    WriteBatch::with_capacity_bytes(bytes.map(|bytes| bytes + BYTES_PER_CHANGE).sum::<usize>() + 12)
}

/// Keeps RocksDB from records that it would never return from. Those of the log have been through `recovery`.
fn check_files(path: &Path, instance: Instance) -> Result<(), StoreError> {
    let action = instance.open();
    if instance == Instance::State && records::check_manifest(action, path)?.is_some() {
        for wal in records::wals(action, path)? {
            records::check(action, path, &wal)?;
        }
    }
    Ok(())
}

/// The sequence number up to which the tables of the log at `path` have everything. Changes nothing, and looks for WALs
/// in the folder `without_wals`.
pub(super) fn flushed_sequence(path: &Path, without_wals: &Path, shared: &Shared) -> Result<u64, StoreError> {
    let mut options = options::instance(Instance::Log, false, shared)?;
    options.set_wal_dir(without_wals);
    let db = DB::open_for_read_only(&options, path, false)
        .map_err(|error| StoreError::new(Instance::Log.open(), explain_open(path, &error)))?;
    Ok(db.latest_sequence_number())
}

/// An open instance.
pub(super) struct Engine {
    // Closed before the lock is let go: fields are dropped in this order.
    db: DB,
    instance: Instance,
    lock: Arc<DirectoryLock>,
}

pub(super) struct Reader<'a> {
    engine: &'a Engine,
    snapshot: Option<rocksdb::Snapshot<'a>>,
}

impl Reader<'_> {
    fn at(&self, mut options: ReadOptions) -> ReadOptions {
        if let Some(snapshot) = &self.snapshot {
            options.set_snapshot(snapshot);
        }
        options
    }

    pub(super) fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let action = self.engine.instance.read();
        let column = self.engine.column(action, space)?;
        let value = self
            .engine
            .db
            .get_cf_opt(column, key, &self.at(ReadOptions::default()))
            .map_err(|error| self.engine.failed(action, &error))?;
        Ok(value.map(Bytes::from))
    }

    /// The values at ascending keys.
    pub(super) fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let action = self.engine.instance.read();
        let values = self.engine.db.batched_multi_get_cf_opt(
            self.engine.column(action, space)?,
            keys,
            true,
            &self.at(ReadOptions::default()),
        );
        let copy = |value: Option<DBPinnableSlice<'_>>| value.map(|value| Bytes::copy_from_slice(&value));
        let values = values
            .into_iter()
            .map(|value| value.map(copy).map_err(|error| self.engine.failed(action, &error)));
        values.collect()
    }

    pub(super) fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let action = self.engine.instance.read();
        let column = self.engine.column(action, space)?;
        if from >= to {
            return Ok(());
        }
        self.engine.visit(action, column, self.at(within(space, from, to)), from, visit)
    }

    pub(super) fn last(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
    ) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let action = self.engine.instance.read();
        let column = self.engine.column(action, space)?;
        if from >= to {
            return Ok(None);
        }
        let mut rows = self.engine.db.raw_iterator_cf_opt(column, self.at(within(space, from, to)));
        rows.seek_to_last();
        let found =
            rows.item().map(|(key, value)| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        rows.status().map_err(|error| self.engine.failed(action, &error))?;
        Ok(found)
    }
}

impl Engine {
    /// Opens the instance at `path`. Only with `create` may it, or one of its spaces, be missing.
    pub(super) fn open(
        path: &Path,
        instance: Instance,
        create: bool,
        shared: &Shared,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StoreError> {
        check_files(path, instance)?;
        let options = options::instance(instance, create, shared)?;
        let db = DB::open_cf_descriptors(&options, path, options::columns(instance, shared)?)
            .map_err(|error| StoreError::new(instance.open(), explain_open(path, &error)))?;
        Ok(Self { db, instance, lock })
    }

    /// Opens what is at `path` to be read only: nothing there is changed, added or removed.
    pub(super) fn open_to_read(
        path: &Path,
        instance: Instance,
        shared: &Shared,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StoreError> {
        check_files(path, instance)?;
        let options = options::instance(instance, false, shared)?;
        let columns = options::columns(instance, shared)?;
        let db = DB::open_cf_descriptors_read_only(&options, path, columns, false)
            .map_err(|error| StoreError::new(instance.open(), explain_open(path, &error)))?;
        Ok(Self { db, instance, lock })
    }

    /// Reads everything there is, as long as it may go on.
    pub(super) fn read_all(&self, may_go_on: &dyn Fn() -> bool) -> Result<(), StoreError> {
        self.scan_all(self.instance.spaces(), &mut |_, _| may_go_on())
    }

    /// The sequence number of the last change.
    pub(super) fn sequence(&self) -> u64 {
        self.db.latest_sequence_number()
    }

    pub(super) fn lock(&self) -> Arc<DirectoryLock> {
        Arc::clone(&self.lock)
    }

    /// Reads the newest writes.
    pub(super) fn reader(&self) -> Reader<'_> {
        Reader { engine: self, snapshot: None }
    }

    /// Reads the writes so far, whatever is written later.
    pub(super) fn pin(&self) -> Reader<'_> {
        Reader { engine: self, snapshot: Some(self.db.snapshot()) }
    }

    /// An upper bound of the bytes that a flush writes.
    pub(super) fn unflushed_bytes(&self) -> Result<u64, StoreError> {
        let action = self.instance.read();
        let of = |space: &Space| {
            let size = self
                .db
                .property_int_value_cf(self.column(action, *space)?, properties::CUR_SIZE_ALL_MEM_TABLES);
            size.map(Option::unwrap_or_default).map_err(|error| self.failed(action, &error))
        };
        self.instance.spaces().iter().map(of).sum()
    }

    /// `DeleteFilesInRange` needs no room, but can drop a tombstone and revive the keys below it.
    pub(super) fn compact(&self, space: Space, from: &[u8], to: &[u8]) -> Result<(), StoreError> {
        let action = self.instance.flush();
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        self.db.compact_range_cf_opt(self.column(action, space)?, Some(from), Some(to), &options);
        self.check_background(action)
    }

    /// Visits everything of some spaces, as all of them are at one moment, until `visit` returns false.
    pub(super) fn scan_all(
        &self,
        spaces: &[Space],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let action = self.instance.read();
        let (moment, mut goes_on) = (self.db.snapshot(), true);
        for space in spaces {
            let mut options = ReadOptions::default();
            options.set_snapshot(&moment);
            // What is read once would push out what is read often.
            options.fill_cache(false);
            self.visit(action, self.column(action, *space)?, options, &[], &mut |key, value| {
                goes_on = visit(key, value);
                goes_on
            })?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    fn visit(
        &self,
        action: &'static str,
        column: &ColumnFamily,
        options: ReadOptions,
        from: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let mut rows = self.db.raw_iterator_cf_opt(column, options);
        rows.seek(from);
        while let Some((key, value)) = rows.item() {
            if !visit(key, value) {
                return Ok(());
            }
            rows.next();
        }
        // An iterator that meets a bad block ends like one that has seen everything.
        rows.status().map_err(|error| self.failed(action, &error))
    }

    /// About how many bytes of the files are of `from..to`; memtables are not counted.
    pub(super) fn size(&self, space: Space, from: &[u8], to: &[u8]) -> Result<u64, StoreError> {
        if from >= to {
            return Ok(0);
        }
        let column = self.column(self.instance.read(), space)?;
        Ok(self.db.get_approximate_sizes_cf(column, &[Range::new(from, to)]).into_iter().sum())
    }

    /// Adds the changes of `batch` to `merged`.
    pub(super) fn merge(&self, merged: &mut WriteBatch, batch: &Batch) -> Result<(), StoreError> {
        let action = self.instance.write();
        // Many of one space stand together: its column is looked for once.
        let mut last = None;
        let mut column = |space| match last {
            Some((of, column)) if of == space => Ok(column),
            _ => self.column(action, space).inspect(|column| last = Some((space, *column))),
        };
        for op in &batch.ops {
            match op {
                Op::Put(space, key, value) => merged.put_cf(column(*space)?, key, value),
                Op::Add(space, key, value) => merged.merge_cf(column(*space)?, key, value),
                Op::Delete(space, key) => merged.delete_cf(column(*space)?, key),
                // RocksDB fails the whole write over a range that is the wrong way round.
                Op::DeleteRange(space, from, to) if from >= to => {
                    column(*space)?;
                }
                Op::DeleteRange(space, from, to) => {
                    merged.delete_range_cf(column(*space)?, from, to);
                }
            }
        }
        Ok(())
    }

    pub(super) fn write(&self, merged: WriteBatch, options: &WriteOptions) -> Result<(), StoreError> {
        self.db.write_opt(merged, options).map_err(|error| self.failed(self.instance.write(), &error))
    }

    /// Writes all memtables to disk, up to one moment of all spaces, and waits for it.
    pub(super) fn flush(&self) -> Result<(), StoreError> {
        let action = self.instance.flush();
        let mut columns = Vec::new();
        for &space in self.instance.spaces() {
            columns.push(self.column(action, space)?);
        }
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db.flush_cfs_opt(&columns, &options).map_err(|error| self.failed(action, &error))?;
        self.flush_drive_cache(action)?;
        self.check_background(action)
    }

    pub(super) fn flush_drive_cache(&self, action: &'static str) -> Result<(), StoreError> {
        folder::flush_drive_cache(action, self.db.path())
    }

    pub(super) fn tables(&self) -> Result<Vec<LiveFile>, StoreError> {
        self.db.live_files().map_err(|error| self.failed(self.instance.read(), &error))
    }

    /// Fails when a flush or a compaction has failed behind the back of the callers. RocksDB would
    /// try again for as long as it can write at all; a node does not build on a disk that failed.
    pub(super) fn check_background(&self, action: &'static str) -> Result<(), StoreError> {
        match self.property(action, properties::BACKGROUND_ERRORS)? {
            0 => Ok(()),
            count => {
                let path = self.db.path();
                let reason = background::reason(path);
                let problem = explain::background(path, count, reason.as_deref());
                Err(self.lock.remember_damage(StoreError::new(action, problem)))
            }
        }
    }

    /// The same, and whether writes are held up until compactions have caught up.
    pub(super) fn check(&self, action: &'static str) -> Result<bool, StoreError> {
        self.check_background(action)?;
        self.is_stopped(action)
    }

    fn is_stopped(&self, action: &'static str) -> Result<bool, StoreError> {
        Ok(self.property(action, properties::IS_WRITE_STOPPED)? > 0)
    }

    /// Whether the next write waits, until compactions have caught up or for a moment of a slower pace.
    pub(super) fn makes_wait(&self, action: &'static str) -> Result<bool, StoreError> {
        Ok(self.is_stopped(action)? || self.property(action, properties::ACTUAL_DELAYED_WRITE_RATE)? > 0)
    }

    fn property(&self, action: &'static str, name: &properties::PropName) -> Result<u64, StoreError> {
        let value = self.db.property_int_value(name).map_err(|error| self.failed(action, &error))?;
        value.ok_or_else(|| StoreError::new(action, format!("RocksDB does not know {name:?}")))
    }

    /// Makes a copy of what is written now as a new folder `path`, sharing the immutable files.
    pub(super) fn checkpoint(&self, action: &'static str, path: &Path) -> Result<(), StoreError> {
        let checkpoint = Checkpoint::new(&self.db).map_err(|error| self.failed(action, &error))?;
        checkpoint.create_checkpoint(path).map_err(|error| self.failed(action, &error))?;
        self.flush_drive_cache(action)
    }

    fn column(&self, action: &'static str, space: Space) -> Result<&ColumnFamily, StoreError> {
        self.db.cf_handle(column_name(space)).ok_or_else(|| {
            StoreError::new(action, format!("there is no space {space:?} in {}", self.db.path().display()))
        })
    }

    fn failed(&self, action: &'static str, error: &rocksdb::Error) -> StoreError {
        self.lock.remember_damage(StoreError::new(action, explain(self.db.path(), error)))
    }
}

fn within(space: Space, from: &[u8], to: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    // They are read from one end to the other, and what is needed often of them is in memory anyway: the state, and
    // the newest entries.
    options.fill_cache(!matches!(
        space,
        Space::Rows | Space::Holds | Space::Closed | Space::Requests | Space::Entries | Space::Keyframes
    ));
    options.set_iterate_lower_bound(from);
    options.set_iterate_upper_bound(to);
    options
}
