//! What follows the cluster version outside the ledger: the format of the data directory, and the peer handshake.

use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering;

use super::Replica;
use super::epoch::SharedEpochs;
use crate::ledger::version::NEWEST;
use crate::ledger::version::OLDEST;
use crate::ledger::version::Version;
use crate::store;
use crate::store::StoreError;

const _: () =
    assert!(OLDEST == store::FORMAT && NEWEST == store::NEWEST_FORMAT, "a format is a cluster version");

/// What a replica has applied of the cluster version and of epochs, readable without its lock.
#[derive(Debug, Clone)]
pub(crate) struct SharedVersion {
    version: Arc<AtomicU32>,
    pub epochs: SharedEpochs,
}

impl Default for SharedVersion {
    fn default() -> Self {
        Self::from(OLDEST)
    }
}

impl From<Version> for SharedVersion {
    fn from(version: Version) -> Self {
        Self { version: Arc::new(version.into()), epochs: SharedEpochs::default() }
    }
}

impl SharedVersion {
    pub(crate) fn get(&self) -> Version {
        self.version.load(Ordering::Relaxed)
    }
}

impl Replica {
    pub(crate) fn shared_version(&self) -> SharedVersion {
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
