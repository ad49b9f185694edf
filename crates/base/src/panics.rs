//! Panic boundaries. A panic ends a node unless it happens within `catch`.
//!
//! Code that only reads runs within `isolate` or `Isolated`, which also log and count the panic. Where a read changes
//! shared state on its way, `fatal` suspends the boundary. A mutex that a read locks must ignore poisoning.

use std::cell::Cell;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use futures_util::{Stream, StreamExt as _, stream};

use crate::long_work::has_outlived_its_runtime;

static ISOLATED: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

/// The message of a caught panic.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Panicked(pub String);

/// Whether a panic on this thread would be caught, so that the panic hook must let it unwind.
pub fn is_caught() -> bool {
    IS_CAUGHT.get()
}

/// Turns a panic of `work` into an error. The caller discards or restores any state that `work` was changing.
pub fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let outer = IS_CAUGHT.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    IS_CAUGHT.set(outer);
    result.map_err(|payload| {
        let text = payload.downcast_ref::<String>().map(String::as_str);
        Panicked(text.or(payload.downcast_ref::<&str>().copied()).unwrap_or("a panic").to_owned())
    })
}

/// Installs the panic hook of a node. A panic outside every boundary is a broken invariant, in whichever task it
/// happens, so the other tasks must not go on.
pub fn abort_unless_caught() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !has_outlived_its_runtime(panic.payload()) {
            report(panic);
            if !is_caught() {
                std::process::abort();
            }
        }
    }));
}

/// A panic of `work` ends the node, even within a boundary.
pub fn fatal<T>(work: impl FnOnce() -> T) -> T {
    let outer = IS_CAUGHT.replace(false);
    let result = work();
    IS_CAUGHT.set(outer);
    result
}

/// The number of panics that have failed a read or a projection in this process.
pub fn isolated_count() -> u64 {
    ISOLATED.load(Ordering::Relaxed)
}

/// Runs work that only reads. Its panic is logged and counted here.
pub fn isolate<T>(activity: impl Display, work: impl FnOnce() -> T) -> Result<T, Panicked> {
    #[cfg(feature = "planted-panics")]
    let work = planting::with_planted_panic(&activity, work);
    catch(work).inspect_err(|panicked| {
        if has_outlived_its_runtime(&panicked.0) {
            resume_unwind(Box::new(panicked.0.clone()));
        }
        ISOLATED.fetch_add(1, Ordering::Relaxed);
        tracing::error!(%activity, cause = %panicked, "panicked, and the node goes on; please report this bug");
    })
}

/// A future that is polled within [`isolate`].
pub struct Isolated<F> {
    activity: Option<&'static str>,
    future: F,
}

impl<F> Isolated<F> {
    pub fn new(activity: &'static str, future: F) -> Self {
        Self::when(true, activity, future)
    }

    /// Without `only_reads` there is no boundary: a command that was proposed must never be told as failed.
    pub fn when(only_reads: bool, activity: &'static str, future: F) -> Self {
        Self { activity: only_reads.then_some(activity), future }
    }
}

impl<F: Future + Unpin> Future for Isolated<F> {
    type Output = Result<F::Output, Panicked>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { activity, future } = self.get_mut();
        let future = Pin::new(future);
        match *activity {
            Some(activity) => isolate(activity, || future.poll(cx))?.map(Ok),
            None => future.poll(cx).map(Ok),
        }
    }
}

/// A stream that is polled within [`isolate`]. A panic becomes its last item.
pub fn isolate_stream<T, E: From<Panicked>>(
    activity: &'static str,
    items: impl Stream<Item = Result<T, E>> + Unpin,
) -> impl Stream<Item = Result<T, E>> {
    let mut rest = Some(items);
    stream::poll_fn(move |cx| {
        let Some(items) = &mut rest else { return Poll::Ready(None) };
        let polled = isolate(activity, || items.poll_next_unpin(cx));
        polled.unwrap_or_else(|panicked| {
            rest = None;
            Poll::Ready(Some(Err(E::from(panicked))))
        })
    })
}

#[cfg(feature = "planted-panics")]
pub mod planting {
    use std::cell::Cell;
    use std::fmt::Display;

    thread_local! {
        static PLANTED: Cell<Option<&'static str>> = const { Cell::new(None) };
    }

    /// Makes the next step of an activity on this thread panic, once.
    pub fn plant(activity: &'static str) {
        PLANTED.set(Some(activity));
    }

    pub fn is_planted() -> bool {
        PLANTED.get().is_some()
    }

    pub(super) fn with_planted_panic<T>(
        activity: &impl Display,
        work: impl FnOnce() -> T,
    ) -> impl FnOnce() -> T {
        move || {
            if PLANTED.get().is_some_and(|planted| planted == activity.to_string().as_str()) {
                PLANTED.set(None);
                bug();
            }
            work()
        }
    }

    pub fn bug() {
        panic!("planted");
    }
}

#[cfg(all(test, feature = "planted-panics"))]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::Command;

    use rustix::process::{Resource, Rlimit, setrlimit};
    use signal_hook::consts::SIGABRT;

    use super::planting::bug;
    use super::*;
    use crate::long_work::aside;

    #[test]
    fn the_hook_lets_a_caught_panic_unwind_and_aborts_on_any_other() {
        const NAME: &str = "panics::tests::the_hook_lets_a_caught_panic_unwind_and_aborts_on_any_other";
        const CASE: &str = "PANIC_HOOK_CASE";
        // The hook belongs to the process, so each case runs in a child.
        if let Ok(case) = std::env::var(CASE) {
            setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).unwrap();
            abort_unless_caught();
            assert!(isolate("a test", bug).is_err());
            println!("survived the first");
            match case.as_str() {
                "outside" => bug(),
                "fatal" => assert!(catch(|| fatal(bug)).is_err()),
                _ => {
                    let result = catch(|| {
                        fatal(|| ());
                        bug();
                    });
                    assert!(result.is_err());
                }
            }
            return;
        }
        for (case, signal) in [("after fatal", None), ("outside", Some(SIGABRT)), ("fatal", Some(SIGABRT))] {
            let mut child = Command::new(std::env::current_exe().unwrap());
            let output = child.args(["--exact", NAME, "--nocapture"]).env(CASE, case).output().unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains("survived the first"), "{output:?}");
            assert_eq!(
                (output.status.signal(), output.status.success()),
                (signal, signal.is_none()),
                "{case}"
            );
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_boundary_holds_across_a_pause_and_a_blocking_section_but_not_for_other_tasks() {
        let before = isolated_count();
        let read = Box::pin(async {
            assert!(!tokio::spawn(async { is_caught() }).await.unwrap());
            assert!(aside(is_caught));
            aside(bug);
        });
        let result = tokio::spawn(Isolated::new("a test", read)).await.unwrap();
        assert_eq!(result, Err(Panicked("planted".to_owned())));
        assert!(isolated_count() > before);
        assert_eq!(Isolated::when(false, "a command", Box::pin(async { is_caught() })).await, Ok(false));
    }

    #[tokio::test]
    async fn a_panic_is_the_last_item_of_a_stream() {
        let items = stream::iter([1, 2, 3]).map(|number| {
            assert!(number != 2, "planted");
            Ok::<u8, Panicked>(number)
        });
        let seen: Vec<_> = isolate_stream("a test", items).collect().await;
        assert_eq!(seen, [Ok(1), Err(Panicked("planted".to_owned()))]);
    }
}
