//! Gangs that cannot enter the queue. Only the ledger is asked about them again, once for all equal pod sets.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::demand::PodSet;
use super::gang::Gang;
use super::holds::error_text;
use super::{Queue, RECHECK, RESYNC};
use crate::api::cache::Cache;
use crate::common::error::Error;
use crate::model::object::Reference;
use crate::model::scope;

/// The delay until the next step of a blocked gang whose answer stays the same.
pub(super) const BLOCKED_RESYNC: Duration = Duration::from_secs(600);

/// The answer that each pod set of a gang got.
type Answers = BTreeMap<Reference, BTreeMap<PodSet, String>>;

#[derive(Default)]
pub(crate) struct Blocked(Mutex<Answers>);

impl Blocked {
    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.0.lock().expect("nothing panics while it holds the blocked gangs")
    }

    pub(super) fn forget(&self, id: &Reference) {
        self.answers().remove(id);
    }

    /// Turns a lasting failure into its text, and notes the pod set as blocked.
    pub(super) fn or_blocked<T>(
        &self,
        id: &Reference,
        pod_set: &PodSet,
        outcome: Result<T, Error>,
    ) -> Result<Result<T, String>, Error> {
        match outcome {
            Err(error) if !error.is_transient() => {
                self.note(id, pod_set, &error);
                Ok(Err(error_text(&error)))
            }
            outcome => outcome.map(Ok),
        }
    }

    pub(super) fn note(&self, id: &Reference, pod_set: &PodSet, error: &Error) {
        self.answers().entry(id.clone()).or_default().insert(pod_set.clone(), without_figures(error));
    }
}

/// Figures change with every grant in the pool.
fn without_figures(error: &Error) -> String {
    error_text(error).replace(|it: char| it.is_ascii_digit() || it == '.', "")
}

/// Wakes the gangs whose answer has changed, and never ends.
pub(super) async fn recheck(queue: &Queue, cache: &Cache) {
    // By pod set: the ledger's position and whether a node fits, the time and the answer.
    let mut checked = BTreeMap::<PodSet, (_, Instant, Option<String>)>::new();
    loop {
        sleep(RECHECK).await;
        let blocked = queue.blocked.answers().clone();
        if blocked.is_empty() {
            continue;
        }
        // The poll of the holds reports an outage.
        let Ok(position) = queue.ledger.position().await else { continue };
        let basis = |pod_set: &PodSet| (position, queue.resolver.check_fit(pod_set).is_ok());
        // A booking opens, and a period turns, without an event.
        checked.retain(|pod_set, (then, at, _)| {
            *then == basis(pod_set) && at.elapsed() < RESYNC && pod_set.terms.booking_id == 0
        });
        for (id, answers) in blocked {
            for (pod_set, answer) in answers {
                if !checked.contains_key(&pod_set) {
                    let basis = basis(&pod_set);
                    let checking = async {
                        Gang::new(queue, &id).requests.check(&queue.resolver.demand(&pod_set).await?).await
                    };
                    let new = Box::pin(checking).await.err().as_ref().map(without_figures);
                    checked.insert(pod_set.clone(), (basis, Instant::now(), new));
                }
                let mapped = cache.scope(&id.namespace).flatten();
                if checked[&pod_set].2 != Some(answer)
                    || mapped.map(|it| scope::resolve(&it, pod_set.submitter.as_deref())) != pod_set.scope
                {
                    queue.work.wake(id.clone());
                }
            }
        }
    }
}
