//! A view of the store whose rows and events end at the same revision: what a backup is read from.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::long_work::aside;
use quorate_base::panics::fatal;
use quorate_ledger::Revision;
use quorate_ledger::value::version::Version;
use quorate_store::{Read, StoreError};
use tokio::time::sleep;

use super::Replica;

/// How long to wait for those who read stored rows.
const BUSY: Duration = Duration::from_millis(5);

pub struct Frozen {
    pub revision: Revision,
    pub version: Version,
    /// How many restores and recoveries led to it.
    pub epoch: u64,
    pub(crate) store: Arc<dyn Read>,
}

impl Replica {
    /// No entry is applied while the rows that changed are written. That takes no sync.
    pub async fn freeze(&self) -> Result<Frozen, StoreError> {
        // So that little is left to write under the lock.
        self.checkpoint_in_steps().await?;
        loop {
            if let Some(frozen) = aside(|| fatal(|| self.try_freeze()))? {
                return Ok(frozen);
            }
            sleep(BUSY).await;
        }
    }

    fn try_freeze(&self) -> Result<Option<Frozen>, StoreError> {
        let (_applying, writing) = (self.applying(), self.writing());
        if self.is_broken.load(Ordering::SeqCst) {
            return Err(StoreError::new("copy the state", "an earlier write has failed"));
        }
        let mut current = self.current_mut();
        if current.has_unwritten_rows() && !self.write_rows(&writing, &mut current, usize::MAX)? {
            return Ok(None);
        }
        let state = &current.state;
        let (revision, version, epoch) = (state.revision(), state.version(), state.epoch_count());
        drop(current);
        Ok(Some(Frozen { revision, version, epoch, store: self.store.pin()? }))
    }
}
