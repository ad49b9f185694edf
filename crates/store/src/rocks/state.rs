//! The state store: writes without a WAL, flushed together, copied by checkpoint, replaced as a
//! whole by an installed snapshot.
//!
//! Knows nothing of rows and events, nor when it is right to flush.

#![expect(clippy::mem_forget, reason = "in the expansion of `self_cell!`")]

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock, RwLockReadGuard};

use bytes::Bytes;
use quorate_base::long_work::aside_if;
use rocksdb::WriteOptions;

use super::engine::{Engine, Instance, Reader, room_for};
use super::explain::{damaged, failed};
use super::folder::{DirectoryLock, TemporaryFolder, remove_entries, sync_folder};
use super::generation::GenerationId;
use super::medium::free_bytes;
use super::options::Shared;
use super::snapshot::{Checkpointed, Receiver, Sealed};
use super::threads::Threads;
use super::{generation, small_files};
use crate::{
    Batch, Read, Received, Snapshot, SnapshotFile, SnapshotReceiver, Space, StateStore, StoreError,
    StoreFuture, VisitAll,
};

const OPEN: &str = "open the state";
const FLUSH: &str = "flush the state";
const VISIT: &str = "read the state";
const WRITE: &str = "write the state";
const SNAPSHOT: &str = "take a snapshot";
const INSTALL: &str = "install a snapshot";

const LEAST_RECLAIMED: u64 = 1 << 20;

/// The live data that compacting a deleted prefix may rewrite: level 0, the base level, and a file of each other level.
const MOST_REWRITTEN: u64 = 512 << 20;

pub(super) struct RocksState {
    live: RwLock<Arc<Generation>>,
    /// Held while a snapshot is installed: there is one next generation.
    installing: Mutex<()>,
    /// Numbers the folders this process makes.
    folders: AtomicU64,
    data_dir: PathBuf,
    state_dir: PathBuf,
    snapshots_dir: PathBuf,
    shared: Shared,
    lock: Arc<DirectoryLock>,
    /// Snapshots use them too, and may outlast the state.
    threads: Arc<Threads>,
}

struct Generation {
    engine: Engine,
    id: GenerationId,
    // Set when another generation has taken over. Readers and flushes may still be at work then,
    // so the folder goes with the last of them, after the engine is closed (fields drop in order).
    replaced: OnceLock<TemporaryFolder>,
}

impl RocksState {
    /// Opens the state below `data_dir`. Only with `create` may there be none yet.
    pub(super) fn open(
        data_dir: &Path,
        create: bool,
        shared: Shared,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StoreError> {
        let state_dir = data_dir.join("state");
        let snapshots_dir = data_dir.join("snapshots");
        for path in [&state_dir, &snapshots_dir] {
            fs::create_dir_all(path).map_err(failed(OPEN, path))?;
        }
        let pointed = generation::live(&state_dir)?;
        if pointed.is_none() && !create {
            let problem = damaged(&state_dir, "nothing says which folder is live");
            return Err(StoreError::new(OPEN, problem));
        }
        let id = pointed.unwrap_or(GenerationId::FIRST);
        let path = state_dir.join(id.to_string());
        let engine = Engine::open(&path, Instance::State, create, &shared, Arc::clone(&lock))?;
        if pointed.is_none() {
            generation::point_to(&state_dir, id)?;
        }
        generation::clear_leftovers(&state_dir, id)?;
        remove_entries("clear old snapshots", &snapshots_dir, |_| true)?;
        let live = RwLock::new(Arc::new(Generation { engine, id, replaced: OnceLock::new() }));
        let (installing, folders) = (Mutex::new(()), AtomicU64::new(1));
        let threads = Arc::default();
        let data_dir = data_dir.to_owned();
        Ok(Self { live, installing, folders, data_dir, state_dir, snapshots_dir, shared, lock, threads })
    }

    fn guard(&self) -> RwLockReadGuard<'_, Arc<Generation>> {
        self.live.read().expect("nothing panics while it replaces the live generation")
    }

    fn live(&self) -> Arc<Generation> {
        Arc::clone(&self.guard())
    }

    /// As of its engine.
    pub(super) fn check(&self, action: &'static str) -> Result<bool, StoreError> {
        self.live().engine.check(action)
    }

    pub(super) fn read_all(&self) -> Result<(), StoreError> {
        self.live().engine.read_all(&|| true)
    }

    fn next_folder(&self) -> u64 {
        self.folders.fetch_add(1, Ordering::Relaxed)
    }

    /// Opens the received folder as generation `id`, to which nothing points yet.
    fn open_received(&self, folder: TemporaryFolder, id: GenerationId) -> Result<Engine, StoreError> {
        let path = self.state_dir.join(id.to_string());
        fs::rename(folder.path(), &path).map_err(failed(INSTALL, &path))?;
        folder.keep();
        let renamed = TemporaryFolder::of(path, Arc::clone(&self.lock));
        sync_folder(INSTALL, &self.state_dir)?;
        // Nothing may be created here: a folder that lacks something is not a snapshot.
        let lock = Arc::clone(&self.lock);
        let engine = Engine::open(renamed.path(), Instance::State, false, &self.shared, lock)
            .map_err(|error| StoreError::new(INSTALL, format!("what was received is unusable: {error}")))?;
        renamed.keep();
        Ok(engine)
    }
}

/// A compaction that fills the disk would stop the node.
fn can_rewrite(engine: &Engine, folder: &Path, bytes: u64) -> Result<bool, StoreError> {
    Ok(free_bytes(folder)? > bytes + bytes / 4 + engine.unflushed_bytes()? + LEAST_RECLAIMED)
}

impl Read for RocksState {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.live().engine.reader().get(space, key)
    }

    fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.live().engine.reader().get_all(space, keys)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.live().engine.reader().scan(space, from, to, visit)
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.live().engine.reader().last(space, from, to)
    }
}

impl StateStore for RocksState {
    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        // The guard is kept: a write that returns after a snapshot was installed is in the new state.
        let live = self.guard();
        let mut merged = room_for(&batch);
        live.engine.merge(&mut merged, &batch)?;
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        // Without a WAL no write waits for the disk itself.
        let waits = live.engine.makes_wait(WRITE)?;
        aside_if(waits, || live.engine.write(merged, &options))
    }

    fn flush(&self) -> StoreFuture<()> {
        let live = self.live();
        self.threads.run(FLUSH, "state-flush", move |_| live.engine.flush())
    }

    fn visit_all(&self, spaces: &'static [Space], mut visit: VisitAll) -> StoreFuture<()> {
        let live = self.live();
        self.threads.run(VISIT, "state-visit", move |closing| {
            live.engine.scan_all(spaces, &mut |key, value| {
                visit(key, value);
                !closing.has_begun()
            })?;
            closing.check(VISIT)
        })
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, StoreError> {
        let path = self.snapshots_dir.join(self.next_folder().to_string());
        let live = self.live();
        // Flushes by itself, all spaces up to one moment.
        live.engine.checkpoint(SNAPSHOT, &path)?;
        let (folder, lock) = (TemporaryFolder::of(path, live.engine.lock()), live.engine.lock());
        Ok(Arc::new(Checkpointed::new(folder, self.shared.clone(), lock, Arc::clone(&self.threads))?))
    }

    fn receive(&self, files: Vec<SnapshotFile>) -> Result<Box<dyn SnapshotReceiver>, StoreError> {
        let path = self.state_dir.join(generation::incoming(self.next_folder()));
        Ok(Box::new(Receiver::start(path, files, Arc::clone(&self.lock))?))
    }

    fn pin(&self) -> Result<Arc<dyn Read>, StoreError> {
        Ok(Arc::new(Pinned::new(self.live(), |live| live.engine.pin())))
    }

    fn size_from(&self, space: Space, from: &[u8]) -> Result<u64, StoreError> {
        self.live().engine.size(space, from, &[u8::MAX; 16])
    }

    fn reclaim(
        &self,
        space: Space,
        Range { start, end }: Range<Vec<u8>>,
    ) -> Result<Option<StoreFuture<()>>, StoreError> {
        let live = self.live();
        let dead = live.engine.size(space, &start, &end)?;
        let rewritten = live.engine.size(space, &end, &[u8::MAX])?.min(MOST_REWRITTEN);
        let is_due = dead >= LEAST_RECLAIMED.max(rewritten / 8)
            && can_rewrite(&live.engine, &self.state_dir, rewritten)?;
        Ok(is_due.then(|| {
            self.threads.run(FLUSH, "state-reclaim", move |_| {
                live.engine.flush()?;
                live.engine.compact(space, &start, &end)
            })
        }))
    }

    fn merge_small_files(&self) -> StoreFuture<()> {
        let (live, state_dir) = (self.live(), self.state_dir.clone());
        self.threads.run(FLUSH, "state-merge", move |closing| {
            for small_files::Run { space, first, last } in small_files::runs(live.engine.tables()?) {
                closing.check(FLUSH)?;
                let rewritten = live.engine.size(space, &first, &last)?;
                if rewritten <= MOST_REWRITTEN && can_rewrite(&live.engine, &state_dir, rewritten)? {
                    live.engine.compact(space, &first, &last)?;
                }
            }
            Ok(())
        })
    }

    fn raise_format(&self, format: u32) -> Result<(), StoreError> {
        super::raise_format(&self.data_dir, format)
    }

    fn install(&self, received: Received) -> Result<(), StoreError> {
        let Ok(sealed) = received.0.downcast::<Sealed>() else {
            return Err(StoreError::new(INSTALL, "it was received by a store of another kind"));
        };
        let Sealed(folder) = *sealed;
        let _one = self.installing.lock().expect("nothing panics while it installs");
        let id = self.live().id.next();
        let engine = self.open_received(folder, id)?;
        // From here on nothing is removed before the switch is known to be durable: when this
        // fails, the next start finds out which of the two the pointer names.
        generation::point_to(&self.state_dir, id)?;

        let fresh = Arc::new(Generation { engine, id, replaced: OnceLock::new() });
        let old = {
            let mut live = self.live.write().expect("nothing panics while it writes");
            std::mem::replace(&mut *live, fresh)
        };
        let old_path = self.state_dir.join(old.id.to_string());
        let removal = TemporaryFolder::of(old_path, Arc::clone(&self.lock));
        assert!(old.replaced.set(removal).is_ok(), "a generation is replaced once");
        Ok(())
    }
}

self_cell::self_cell!(
    /// Keeps its generation open, even after a received snapshot has replaced it.
    struct Pinned {
        owner: Arc<Generation>,
        #[covariant]
        dependent: Reader,
    }
);

impl Read for Pinned {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.borrow_dependent().get(space, key)
    }

    fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.borrow_dependent().get_all(space, keys)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.borrow_dependent().scan(space, from, to, visit)
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.borrow_dependent().last(space, from, to)
    }
}
