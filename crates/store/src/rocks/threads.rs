//! Threads for what blocks as long as the disk takes.
//!
//! Whoever asked may be gone before it is done. The store is not: RocksDB cannot be closed any more once
//! the process is ending, and aborts it. Knows nothing of what is done.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::thread::JoinHandle;

use tokio::sync::oneshot;

use crate::{StoreError, StoreFuture};

/// Those that were started. Dropping it waits for them.
#[derive(Default)]
pub(super) struct Threads {
    started: Mutex<Vec<JoinHandle<()>>>,
    closing: Closing,
}

/// Whether the threads are waited for: work that could go on for long ends then.
#[derive(Debug, Clone, Default)]
pub(super) struct Closing(Arc<AtomicBool>);

impl Closing {
    pub(super) fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Fails when it has: what was done may be a part.
    pub(super) fn check(&self, action: &'static str) -> Result<(), StoreError> {
        if self.has_begun() {
            return Err(StoreError::new(action, "the store was closed before it was done"));
        }
        Ok(())
    }
}

impl Threads {
    /// Does `work`, which must not hold these threads. What else it holds is let go before anyone acts on the
    /// result: the store is closed then, if this was its last user.
    pub(super) fn run(
        &self,
        action: &'static str,
        name: &str,
        work: impl FnOnce(&Closing) -> Result<(), StoreError> + Send + 'static,
    ) -> StoreFuture<()> {
        let (finished, waiting) = oneshot::channel();
        let closing = self.closing.clone();
        #[allow(clippy::disallowed_methods)] // This is why it is on a thread of its own.
        let started = thread::Builder::new().name(name.to_owned()).spawn(move || {
            let result = work(&closing);
            // Whoever asked may have gone; it has been done all the same.
            let _ = finished.send(result);
        });
        let started = started.map(|thread| {
            let mut threads = self.started.lock().unwrap_or_else(PoisonError::into_inner);
            threads.retain(|thread| !thread.is_finished());
            threads.push(thread);
        });
        Box::pin(async move {
            started.map_err(|error| StoreError::new(action, error))?;
            waiting.await.unwrap_or_else(|_| Err(StoreError::new(action, "its thread has panicked")))
        })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.closing.0.store(true, Ordering::Relaxed);
        for thread in self.started.get_mut().unwrap_or_else(PoisonError::into_inner).drain(..) {
            let name = thread.thread().name().unwrap_or_default().to_owned();
            if thread.join().is_err() {
                tracing::error!("the thread {name} has panicked");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_is_told_to_end_and_waited_for() {
        let threads = Threads::default();
        let held = Arc::new(());
        let work = |held: Arc<()>| {
            move |closing: &Closing| {
                while !closing.has_begun() {
                    thread::yield_now();
                }
                (0..100).for_each(|_| thread::yield_now());
                drop(held);
                closing.check("go on for ever")
            }
        };
        let waited_for = threads.run("a", "a", work(Arc::clone(&held)));
        drop(threads.run("b", "b", work(Arc::clone(&held))));
        drop(threads);
        assert_eq!(Arc::strong_count(&held), 1);
        let problem = waited_for.await.expect_err("it was not done").to_string();
        assert!(problem.contains("closed before it was done"), "{problem}");
    }
}
