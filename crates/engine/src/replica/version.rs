//! What follows the cluster version outside the ledger: the format of the data directory, and the peer handshake.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, RwLockWriteGuard};

use quorate_ledger::value::version::{NEWEST, OLDEST, Version};
use quorate_store as store;
use quorate_store::StoreError;

use super::Replica;
use super::epoch::SharedEpochs;
use super::recovery::AppliedState;
use super::removed_nodes::RemovedNodes;

const _: () =
    assert!(OLDEST == store::FORMAT && NEWEST == store::NEWEST_FORMAT, "a format is a cluster version");

/// What a replica has applied of the cluster version, of epochs and of removals, readable without its lock.
#[derive(Debug, Clone)]
pub struct SharedVersion {
    version: Arc<AtomicU32>,
    pub epochs: SharedEpochs,
    pub removed_nodes: RemovedNodes,
    /// `State::access_generation` as it was last seen, and how often it has changed.
    access: Arc<[AtomicU64; 2]>,
}

impl Default for SharedVersion {
    fn default() -> Self {
        Self::from(OLDEST)
    }
}

impl From<Version> for SharedVersion {
    fn from(version: Version) -> Self {
        Self {
            version: Arc::new(version.into()),
            epochs: SharedEpochs::default(),
            removed_nodes: RemovedNodes::default(),
            access: Arc::default(),
        }
    }
}

impl SharedVersion {
    pub fn get(&self) -> Version {
        self.version.load(Ordering::Relaxed)
    }
}

impl Replica {
    /// Rises whenever somebody's rights may have changed; 0 while authentication has never been on.
    pub fn access_generation(&self) -> u64 {
        self.version.access[1].load(Ordering::Acquire)
    }

    /// The generations of a state that was loaded say nothing of those before. It takes the write lock, so that no
    /// reader caches the rights of the old state under the new generation.
    pub(super) fn publish_access(&self, current: &RwLockWriteGuard<'_, AppliedState>, is_loaded: bool) {
        let ([seen, changes], now) = (&*self.version.access, current.state.access_generation());
        if seen.swap(now, Ordering::Relaxed) != now || is_loaded && now > 0 {
            changes.fetch_add(1, Ordering::Release);
        }
    }

    /// The cluster version, without the lock of the state.
    pub fn version(&self) -> Version {
        self.version.get()
    }

    pub fn shared_version(&self) -> SharedVersion {
        self.version.clone()
    }

    /// Makes an older release refuse the directory with a clear message. Called before an entry of the new version is
    /// written, but after a snapshot is installed: in between, that release fails on the globals row instead. If this
    /// fails, all further writes fail.
    pub(super) fn adopt_version(&self, version: Version) -> Result<(), StoreError> {
        if version > self.version.get() {
            self.store.raise_format(version).inspect_err(|_| self.is_broken.store(true, Ordering::SeqCst))?;
            self.version.version.store(version, Ordering::Relaxed);
        }
        Ok(())
    }
}
