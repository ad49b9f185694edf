//! The pool of reads whose work grows with the data. They never run on the workers that serve Raft.
//!
//! A read needs one of a few processor slots to be polled, and tenants get them round-robin. A scan calls [`proceed`]
//! every few records, which yields the slot at the end of its time slice and tells when the caller has gone.
//!
//! On a runtime of one thread, as in simulation, a read is simply awaited.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::long_work::{has_threads, offload};

const TIME_SLICE: Duration = Duration::from_millis(5);

/// A preempted scan keeps its thread and its partial result, so these bound memory too.
const THREADS: usize = 64;
const THREADS_PER_TENANT: usize = 4;

thread_local! {
    static TURN: RefCell<Option<Turn>> = const { RefCell::new(None) };
}

pub struct ReadPool {
    slots: Arc<Semaphore>,
    threads: Arc<Semaphore>,
    tenants: Mutex<BTreeMap<String, Weak<Tenant>>>,
    /// Each read holds a clone.
    reads: Arc<()>,
}

struct Tenant {
    slots: Arc<Semaphore>,
    threads: Arc<Semaphore>,
    /// Lets one read of the tenant at a time into the FIFO queue for a slot.
    head: tokio::sync::Mutex<()>,
}

/// One poll of a read.
struct Turn {
    tenant: Arc<Tenant>,
    slot: Option<OwnedSemaphorePermit>,
    since: Instant,
    caller: Weak<Arc<()>>,
}

struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    Arc::clone(semaphore).acquire_owned().await.expect("nobody closes it")
}

impl Tenant {
    async fn slot(&self) -> OwnedSemaphorePermit {
        let _head = self.head.lock().await;
        acquire(&self.slots).await
    }
}

impl Default for ReadPool {
    /// With half as many slots as the runtime has workers.
    fn default() -> Self {
        Self {
            slots: Arc::new(Semaphore::new(Handle::current().metrics().num_workers().div_ceil(2))),
            threads: Arc::new(Semaphore::new(THREADS)),
            tenants: Mutex::default(),
            reads: Arc::default(),
        }
    }
}

impl ReadPool {
    /// How many reads run or wait.
    pub fn reads(&self) -> usize {
        Arc::strong_count(&self.reads) - 1
    }

    fn tenant(&self, name: &str) -> Arc<Tenant> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (slots, threads) = (Arc::clone(&self.slots), Arc::new(Semaphore::new(THREADS_PER_TENANT)));
            let tenant = Arc::new(Tenant { slots, threads, head: tokio::sync::Mutex::default() });
            tenants.retain(|_, tenant| tenant.strong_count() > 0);
            tenants.insert(name.to_owned(), Arc::downgrade(&tenant));
            tenant
        })
    }

    /// Runs a read, which holds neither a slot nor a thread while it awaits. Dropping the future cancels it.
    pub async fn run<T: Send + 'static>(
        &self,
        tenant: &str,
        read: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let (sender, result) = tokio::sync::oneshot::channel();
        self.drive(tenant, Box::pin(async move { drop(sender.send(read.await)) })).await;
        result.await.expect("the read has ended")
    }

    /// Not generic, so that it is compiled once.
    async fn drive(&self, tenant: &str, mut read: BoxFuture<'static, ()>) {
        if !has_threads() {
            return read.await;
        }
        let (tenant, caller) = (self.tenant(tenant), Arc::new(Arc::clone(&self.reads)));
        let wakeup = Arc::new(Wakeup(Notify::new()));
        loop {
            let thread = (acquire(&tenant.threads).await, acquire(&self.threads).await);
            let slot = Some(tenant.slot().await);
            let turn = Turn {
                tenant: Arc::clone(&tenant),
                slot,
                since: Instant::now(),
                caller: Arc::downgrade(&caller),
            };
            let waker = Waker::from(Arc::clone(&wakeup));
            let pending = offload(move || {
                TURN.set(Some(turn));
                let _held = (EndOfTurn, thread);
                (read.as_mut().poll(&mut Context::from_waker(&waker)) == Poll::Pending).then_some(read)
            });
            let Some(pending) = pending.await else { return };
            read = pending;
            wakeup.0.notified().await;
        }
    }
}

/// Frees the slot, also after a panic.
struct EndOfTurn;

impl Drop for EndOfTurn {
    fn drop(&mut self) {
        TURN.set(None);
    }
}

/// Whether the caller of this thread's read still waits. It may block for other reads, so no lock may be held.
pub fn proceed() -> bool {
    TURN.with_borrow_mut(|turn| {
        let Some(turn) = turn else { return true };
        if turn.since.elapsed() >= TIME_SLICE {
            turn.slot = None;
            turn.slot = Some(Handle::current().block_on(turn.tenant.slot()));
            turn.since = Instant::now();
        }
        turn.caller.strong_count() > 0
    })
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn endless_scans_hold_up_neither_workers_nor_other_tenants_and_end_with_their_callers() {
        let (pool, mut callers) = (Arc::new(ReadPool::default()), JoinSet::new());
        let (begin, mut begun) = mpsc::unbounded_channel();
        for _ in 0..2 * THREADS {
            let (pool, begin) = (Arc::clone(&pool), begin.clone());
            let scan = async move {
                begin.send(()).unwrap();
                while proceed() {}
            };
            callers.spawn(async move { pool.run("billing", scan).await });
        }
        drop(begin);
        for _ in 0..THREADS_PER_TENANT {
            begun.recv().await.unwrap();
        }
        let other = Arc::clone(&pool);
        tokio::spawn(async move { other.run("other", tokio::task::yield_now()).await }).await.unwrap();
        assert!(begun.is_empty(), "the other scans wait for a thread");
        assert_eq!(pool.reads(), 2 * THREADS);
        callers.shutdown().await;
        while begun.recv().await.is_some() {}
        assert_eq!(pool.reads(), 0);
    }
}
