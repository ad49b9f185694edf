//! The work queue: objects whose holds may have to change.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;

use crate::model::object::Reference;

/// Beyond so many queued objects, a full comparison finds the rest.
const MAX_QUEUED: usize = 100_000;

/// Objects, each with whether it is known to have finished or to be gone.
pub(crate) type Batch = BTreeMap<Reference, bool>;

#[derive(Default)]
pub(crate) struct WorkQueue {
    state: Mutex<State>,
    work_due: Notify,
}

#[derive(Default)]
struct State {
    due: Batch,
    next_tick: Vec<Reference>,
    second_tick: Vec<Reference>,
    has_overflowed: bool,
}

impl WorkQueue {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the queue")
    }

    pub(crate) fn push(&self, object: Reference, has_ended: bool) {
        let mut state = self.state();
        if state.due.len() < MAX_QUEUED {
            *state.due.entry(object).or_default() |= has_ended;
            self.work_due.notify_one();
        } else {
            state.has_overflowed = true;
        }
    }

    /// Waits a whole tick, in which the replica that admitted the object commits its hold.
    pub(crate) fn push_later(&self, object: Reference) {
        self.state().second_tick.push(object);
    }

    /// Returns whether objects were dropped since the last tick.
    pub(crate) fn tick(&self) -> bool {
        let later = std::mem::take(&mut self.state().second_tick);
        let due = std::mem::replace(&mut self.state().next_tick, later);
        due.into_iter().for_each(|object| self.push(object, false));
        std::mem::take(&mut self.state().has_overflowed)
    }

    pub(crate) async fn take(&self) -> Batch {
        self.work_due.notified().await;
        std::mem::take(&mut self.state().due)
    }
}
