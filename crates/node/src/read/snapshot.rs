//! The store as one read sees it: a read-only snapshot, whose scans stop when the caller has gone.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use quorate_base::read_pool::proceed;
use quorate_store::{Read, Space, StateStore, StoreError};
use tokio::time::Instant;

/// A scan reads the clock once for so many records.
const CHECK_EVERY: u64 = 32;

pub(super) struct ReadSnapshot {
    store: Arc<dyn Read>,
    deadline: Instant,
    is_cancelled: AtomicBool,
}

impl ReadSnapshot {
    pub(super) fn of(store: &Arc<dyn StateStore>, deadline: Instant) -> Result<Self, StoreError> {
        Ok(Self { store: store.pin()?, deadline, is_cancelled: AtomicBool::new(false) })
    }

    /// Whether its errors are no fault of the store.
    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    fn check(&self) -> Result<&dyn Read, StoreError> {
        if proceed() && Instant::now() <= self.deadline {
            return Ok(&*self.store);
        }
        self.is_cancelled.store(true, Ordering::Relaxed);
        Err(StoreError::new("read a snapshot", "the read was cancelled"))
    }
}

impl Read for ReadSnapshot {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check()?.get(space, key)
    }

    fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.check()?.get_all(space, keys)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        let (mut count, mut checked) = (0, Ok(()));
        self.check()?.scan(space, from, to, &mut |key, value| {
            count += 1;
            if count % CHECK_EVERY == 0 {
                checked = self.check().map(drop);
            }
            checked.is_ok() && visit(key, value)
        })?;
        checked
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.check()?.last(space, from, to)
    }
}
