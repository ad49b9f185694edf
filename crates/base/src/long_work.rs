//! Work that takes long without a pause: applying a large entry, folding many events, answering what looks at
//! much, waiting for somebody who does. Heartbeats and short calls should not wait for it, so while it is done
//! another thread takes over the tasks of the one that does it.
//!
//! On a runtime of one thread, as in simulation, it is simply done.

use std::any::Any;
use std::cell::Cell;
use std::future::pending;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::JoinError;

/// So many threads of a process do long work for the node itself, and so many for its clients, beside those
/// that do everything else: more would not be done sooner, and would take the processors from heartbeats.
/// What comes on top is done like everything else.
static OF_THE_NODE: Places = Places::new(3);
static OF_CLIENTS: Places = Places::new(2);

/// So many may wait for somebody who does long work. That takes no processor, only a thread each.
static WAITING: Places = Places::new(128);

thread_local! {
    /// Whether this thread does long work: others have taken over already.
    static IS_ASIDE: Cell<bool> = const { Cell::new(false) };
}

/// How many threads may do long work, and how many do.
#[derive(Debug)]
struct Places {
    most: usize,
    taken: AtomicUsize,
}

/// One of them.
#[derive(Debug)]
struct Place<'a>(&'a Places);

impl Places {
    const fn new(most: usize) -> Self {
        Self { most, taken: AtomicUsize::new(0) }
    }

    fn take(&self) -> Option<Place<'_>> {
        let more = |taken: usize| (taken < self.most).then_some(taken + 1);
        self.taken.try_update(Ordering::Relaxed, Ordering::Relaxed, more).ok().map(|_| Place(self))
    }

    fn aside<T>(&self, work: impl FnOnce() -> T) -> T {
        let place = if has_threads() && !IS_ASIDE.get() { self.take() } else { None };
        let Some(_place) = place else {
            return work();
        };
        IS_ASIDE.set(true);
        let _back = Back;
        #[allow(clippy::disallowed_methods)] // The one place for it: it is bounded here.
        tokio::task::block_in_place(work)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Ends the long work of a thread, also when it ends in a panic.
struct Back;

impl Drop for Back {
    fn drop(&mut self) {
        IS_ASIDE.set(false);
    }
}

pub(crate) fn has_threads() -> bool {
    Handle::try_current().is_ok_and(|handle| matches!(handle.runtime_flavor(), RuntimeFlavor::MultiThread))
}

/// Runs `work` on the blocking pool, to its end even if the future is dropped. On saturated cores this delays other tasks
/// less than [`aside`], under which they wait for the kernel to schedule their new thread. The caller bounds the threads.
pub async fn offload<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    if !has_threads() {
        return work();
    }
    let work = || {
        IS_ASIDE.set(true);
        let _back = Back;
        work()
    };
    #[allow(clippy::disallowed_methods)] // A simulation has returned above.
    match tokio::task::spawn_blocking(work).await.map_err(JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => resume_unwind(panic),
        // The runtime is shutting down, and drops this task.
        Err(Err(_)) => pending().await,
    }
}

/// Does what takes long, while another thread goes on with what else there is.
pub fn aside<T>(work: impl FnOnce() -> T) -> T {
    OF_THE_NODE.aside(work)
}

/// Waits for somebody who does what takes long, while another thread goes on with what else there is.
pub fn wait_aside<T>(wait: impl FnOnce() -> T) -> T {
    WAITING.aside(wait)
}

/// As [`aside`] when it is long; otherwise that would cost more than the work.
pub fn aside_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long { aside(work) } else { work() }
}

/// Whether a panic only says that a task has come back from long work after its runtime was ended. Other tasks are dropped
/// then; this one runs on until it waits, and a timer has no other way to stop it. Nothing is broken.
pub fn has_outlived_its_runtime(panic: &dyn Any) -> bool {
    let said = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    said.is_some_and(|said| said.ends_with("context was found, but it is being shutdown."))
}

/// An answer to a client of which each step may take long.
#[derive(Debug)]
pub struct Aside<F>(pub F);

impl<F: Future + Unpin> Future for Aside<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        OF_CLIENTS.aside(|| Pin::new(&mut self.0).poll(cx))
    }
}

#[cfg(test)]
mod tests {
    use std::panic::AssertUnwindSafe;
    use std::sync::mpsc;
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    /// What becomes of a task on the only worker of a runtime.
    fn on_one_worker<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> T {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        runtime.block_on(async { tokio::spawn(task).await.expect("it ends") })
    }

    #[test]
    fn a_task_that_outlives_its_runtime_is_told_from_one_that_is_broken() {
        static OWN: Places = Places::new(1);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_time()
            .build()
            .expect("a runtime");
        let (say, heard) = mpsc::channel();
        runtime.spawn(async move {
            OWN.aside(|| {
                say.send(None).expect("it is heard");
                let wait =
                    || AssertUnwindSafe(tokio::time::sleep(Duration::MAX)).catch_unwind().now_or_never();
                let panic = std::iter::repeat_with(wait).find_map(|waited| waited?.err());
                say.send(panic).expect("it is heard");
            });
        });
        heard.recv().expect("it has begun");
        drop(runtime);
        assert!(has_outlived_its_runtime(&*heard.recv().expect("it has ended").expect("a panic")));
        assert!(!has_outlived_its_runtime(&"events are folded without a gap"));
    }

    #[test]
    fn other_tasks_of_the_only_worker_go_on_meanwhile() {
        static OWN: Places = Places::new(1);
        let (say, heard) = mpsc::channel();
        on_one_worker(async move {
            tokio::spawn(async move { say.send(()).expect("somebody listens") });
            OWN.aside(|| heard.recv().expect("the other task goes on"));
        });
    }

    #[test]
    fn offloaded_work_leaves_the_worker_except_in_a_simulation() {
        let id = || std::thread::current().id();
        let stays = move || async move { id() == offload(id).await };
        assert!(!on_one_worker(stays()));
        assert!(tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(stays()));
    }

    #[test]
    fn long_work_within_long_work_takes_one_place() {
        static OWN: Places = Places::new(3);
        let taken = || OWN.taken.load(Ordering::Relaxed);
        let within = move || OWN.aside(|| (OWN.aside(taken), IS_ASIDE.get()));
        assert_eq!(on_one_worker(async move { within() }), (1, true));
        assert_eq!((taken(), IS_ASIDE.get()), (0, false));
    }

    #[test]
    fn a_place_is_free_again_when_its_work_is_done() {
        let places = Places::new(2);
        let first = places.take().expect("a place");
        let _second = places.take().expect("a place");
        assert!(places.take().is_none());
        drop(first);
        let _third = places.take().expect("a place");
        assert!(places.take().is_none());
    }

    #[test]
    fn without_other_threads_it_is_simply_done() {
        assert_eq!(aside(|| 1), 1);
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        assert_eq!(runtime.block_on(Aside(Box::pin(async { aside(|| 2) }))), 2);
        assert_eq!(aside_if(false, || 3), 3);
    }
}
