//! Holds calls back while a new cluster is formed. Raft serves as soon as it has a leader, but the cluster version and
//! the first API key come with later entries.
//!
//! The node that forms the cluster is its first leader. It also holds back the read index, for which the others wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::time::{Instant, timeout_at};

use crate::Error;
use crate::context::Context;
use crate::read::ReadPath;

pub struct Formation {
    context: Arc<Context>,
    reads: Arc<ReadPath>,
    barrier: RwLock<()>,
    is_complete: AtomicBool,
}

impl Formation {
    pub(crate) fn new(context: Arc<Context>, reads: Arc<ReadPath>) -> Self {
        Self { context, reads, barrier: RwLock::default(), is_complete: AtomicBool::default() }
    }

    /// Calls wait until the guard is dropped. A cluster that has members gives none: forming it again must not stall it.
    pub async fn begin(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        let barrier = self.barrier.write().await;
        self.context.voters().is_empty().then_some(barrier)
    }

    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Ordering::Acquire)
    }

    /// Waits until this replica shows the formed cluster. After a restore, a read also waits for the new epoch: it would
    /// show the older state under the id of the lost one. A command begins that epoch itself.
    pub async fn until_complete(&self, deadline: Instant, is_read: bool) -> Result<(), Error> {
        if self.context.progress.borrow().revision == 0 {
            self.reads.linearize(deadline).await?;
        }
        self.pass_barrier(deadline).await?;
        let (mut progress, has_epoch) =
            (self.context.progress.clone(), || !self.context.replica.epochs().get().is_pending());
        if is_read
            && !timeout_at(deadline, progress.wait_for(|_| has_epoch())).await.is_ok_and(|it| it.is_ok())
        {
            return Err(Error::unavailable("the restored cluster has not begun its epoch yet; try again"));
        }
        self.is_complete.store(has_epoch(), Ordering::Release);
        Ok(())
    }

    pub(crate) async fn pass_barrier(&self, deadline: Instant) -> Result<(), Error> {
        let passed = timeout_at(deadline, self.barrier.read()).await;
        passed.map(drop).map_err(|_| Error::unavailable("the cluster is still being formed; try again"))
    }
}
