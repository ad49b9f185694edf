//! A log store that times its synced writes.

use std::sync::Arc;

use bytes::Bytes;
use prometheus::Histogram;
use quorate_store::{Batch, Done, Durability, LogStore, Read, Space, StoreError};
use tokio::time::Instant;

use super::Metrics;

struct Timed {
    log: Arc<dyn LogStore>,
    durations: Histogram,
}

impl Metrics {
    pub(crate) fn time_syncs(&self, log: Arc<dyn LogStore>) -> Arc<dyn LogStore> {
        Arc::new(Timed { log, durations: self.fsync_duration.clone() })
    }
}

impl LogStore for Timed {
    fn submit(&self, batch: Batch, durability: Durability, done: Done) {
        if durability == Durability::Lazy {
            return self.log.submit(batch, durability, done);
        }
        let (begun, durations) = (Instant::now(), self.durations.clone());
        let timed = move |result| {
            durations.observe(begun.elapsed().as_secs_f64());
            done(result);
        };
        self.log.submit(batch, durability, Box::new(timed));
    }

    fn size(&self, space: Space, from: &[u8], to: &[u8]) -> Result<u64, StoreError> {
        self.log.size(space, from, to)
    }
}

impl Read for Timed {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.log.get(space, key)
    }

    fn get_all(&self, space: Space, keys: &[Vec<u8>]) -> Result<Vec<Option<Bytes>>, StoreError> {
        self.log.get_all(space, keys)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.log.scan(space, from, to, visit)
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.log.last(space, from, to)
    }
}
