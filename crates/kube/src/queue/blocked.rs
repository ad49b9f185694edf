//! Gangs that cannot enter the queue. Only the ledger is asked about them again, once for all equal pod sets.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::demand::PodSet;
use super::holds::error_text;
use super::{Gang, Gangs, RECHECK, RESYNC};
use crate::Kube;
use crate::common::error::Error;
use crate::model::object::Reference;

/// The delay until the next step of a blocked gang whose answer stays the same.
pub(super) const BLOCKED_RESYNC: Duration = Duration::from_secs(600);

/// The answer that each pod set of a gang got.
type Answers = BTreeMap<Reference, BTreeMap<PodSet, String>>;

#[derive(Default)]
pub(super) struct Blocked(Mutex<Answers>);

impl Blocked {
    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.0.lock().expect("nothing panics while it holds the blocked gangs")
    }

    pub(super) fn forget(&self, id: &Reference) {
        self.answers().remove(id);
    }
}

/// Without figures, which change with every grant in the pool.
fn gist(error: &Error) -> String {
    error_text(error).replace(|it: char| it.is_ascii_digit() || it == '.', "")
}

impl Gang<'_> {
    /// Turns a lasting failure into its text, and notes the pod set as blocked.
    pub(super) fn or_blocked<T>(
        &self,
        pod_set: &PodSet,
        outcome: Result<T, Error>,
    ) -> Result<Result<T, String>, Error> {
        match outcome {
            Err(error) if !error.is_transient() => {
                self.note_blocked(pod_set, &error);
                Ok(Err(error_text(&error)))
            }
            outcome => outcome.map(Ok),
        }
    }

    pub(super) fn note_blocked(&self, pod_set: &PodSet, error: &Error) {
        self.gangs.blocked.answers().entry(self.id.clone()).or_default().insert(pod_set.clone(), gist(error));
    }
}

/// Wakes the gangs whose answer has changed, and never ends.
pub(super) async fn recheck(kube: &Kube, gangs: &Gangs) {
    // By pod set: the ledger's position, the time and the answer.
    let mut checked = BTreeMap::<PodSet, (_, Instant, Option<String>)>::new();
    loop {
        sleep(RECHECK).await;
        let blocked = gangs.blocked.answers().clone();
        if blocked.is_empty() {
            continue;
        }
        // The poll of the holds reports an outage.
        let Ok(position) = kube.position().await else { continue };
        // A booking opens, and a period turns, without an event.
        checked.retain(|pod_set, (then, at, _)| {
            *then == position && at.elapsed() < RESYNC && pod_set.terms.booking_id == 0
        });
        for (id, answers) in blocked {
            for (pod_set, answer) in answers {
                if !checked.contains_key(&pod_set) {
                    let checking = async { gangs.gang(kube, &id).check(&pod_set.demand(kube).await?).await };
                    let new = Box::pin(checking).await.err().as_ref().map(gist);
                    checked.insert(pod_set.clone(), (position, Instant::now(), new));
                }
                if checked[&pod_set].2 != Some(answer)
                    || kube.cache.scope(&id.namespace).flatten() != pod_set.scope
                {
                    gangs.queue.wake(id.clone());
                }
            }
        }
    }
}
