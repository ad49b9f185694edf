//! The gangs that are due for a step.

use std::collections::BTreeSet;
use std::sync::MutexGuard;
use std::time::Duration;

use kube::runtime::scheduler::ScheduleRequest;
use quorate_client::v1;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::time::Instant;

use crate::model::object::Reference;

const CONCURRENCY: usize = 8;
/// Lets a burst of events cause one step.
const DEBOUNCE: Duration = Duration::from_millis(50);

/// A hold's gang, revision, state, end of notice, and whether it is overdue.
pub(super) type HoldState = (Reference, u64, i32, u64, bool);

pub(super) fn state_of(id: Reference, hold: &v1::Hold) -> HoldState {
    (id, hold.revision, hold.state, hold.notice_ends_at_ms, hold.overdue)
}

pub(crate) struct GangWorkQueue {
    /// The holds that steps have seen since the last poll. One may come and go between two polls.
    seen: std::sync::Mutex<BTreeSet<HoldState>>,
    pub(super) permits: Semaphore,
    sender: mpsc::UnboundedSender<ScheduleRequest<Reference>>,
    pub(super) receiver: Mutex<mpsc::UnboundedReceiver<ScheduleRequest<Reference>>>,
}

impl GangWorkQueue {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self {
            seen: std::sync::Mutex::default(),
            permits: Semaphore::new(CONCURRENCY),
            sender,
            receiver: Mutex::new(receiver),
        }
    }

    fn seen(&self) -> MutexGuard<'_, BTreeSet<HoldState>> {
        self.seen.lock().expect("nothing panics while it holds the states")
    }

    pub(super) fn take_seen(&self) -> BTreeSet<HoldState> {
        std::mem::take(&mut *self.seen())
    }

    pub(super) fn note_seen(&self, id: &Reference, holds: &[v1::Hold]) {
        self.seen().extend(holds.iter().map(|hold| state_of(id.clone(), hold)));
    }

    pub(crate) fn wake(&self, id: Reference) {
        self.schedule(id, DEBOUNCE);
    }

    pub(super) fn schedule(&self, id: Reference, delay: Duration) {
        let request = ScheduleRequest { message: id, run_at: Instant::now() + delay };
        self.sender.send(request).expect("the queue owns its receiver");
    }
}
