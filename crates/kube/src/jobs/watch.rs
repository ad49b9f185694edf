//! The work queue of gangs, and the watches that feed it. They only say which gang to read again.

use std::collections::{BTreeSet, HashSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kube::api::DynamicObject;
use kube::runtime::scheduler::{ScheduleRequest, scheduler};
use kube::runtime::watcher::Event;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::api::{JOBS, LEASES, PODS};
use super::ended::EndedPods;
use super::job::{Job, QUEUE};
use super::member::{self, JOB_UID};
use super::sync::RECHECK;
use super::{Gang, Jobs, ledger, record};
use crate::informer::watch;
use crate::object::{Object, Reference};
use crate::{Error, Kube, RETRY};

const CONCURRENCY: usize = 8;
/// Lets a burst of events cause one step.
const DEBOUNCE: Duration = Duration::from_millis(50);
const POLL: Duration = Duration::from_secs(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct WorkQueue {
    sender: mpsc::UnboundedSender<ScheduleRequest<Reference>>,
    receiver: Mutex<mpsc::UnboundedReceiver<ScheduleRequest<Reference>>>,
}

impl WorkQueue {
    pub(super) fn new() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self { sender, receiver: Mutex::new(receiver) }
    }

    pub(super) fn wake(&self, id: Reference) {
        self.schedule(id, DEBOUNCE);
    }

    fn schedule(&self, id: Reference, delay: Duration) {
        let request = ScheduleRequest { message: id, run_at: Instant::now() + delay };
        self.sender.send(request).expect("the queue owns its receiver");
    }
}

/// Never ends.
pub(crate) async fn run(kube: Arc<Kube>) {
    // Until then the ledger may show room that existing objects take.
    kube.until_ready().await;
    let Jobs { namespace, queue, ended, .. } = jobs(&kube);
    let wake = |id: Option<Reference>| id.into_iter().for_each(|id| queue.wake(id));
    tokio::join!(
        Box::pin(work(&kube)),
        Box::pin(poll_ledger(&kube)),
        Box::pin(watch(&kube, JOBS.resource(), None, QUEUE, |event| wake(on_job(event)))),
        Box::pin(watch(&kube, PODS.resource(), None, JOB_UID, |event| wake(on_pod(event, ended)))),
        Box::pin(watch(&kube, LEASES.resource(), Some(namespace), JOB_UID, |event| wake(on_record(event)))),
    );
}

fn jobs(kube: &Kube) -> &Jobs {
    kube.jobs.as_ref().expect("the controller runs only if Jobs are queued")
}

async fn work(kube: &Arc<Kube>) {
    let mut receiver = jobs(kube).queue.receiver.lock().await;
    let mut due = pin!(scheduler(stream::poll_fn(|context| receiver.poll_recv(context))));
    let (mut busy, mut steps) = (HashSet::<Reference>::new(), JoinSet::new());
    loop {
        let mut ready = due.as_mut().hold_unless(|id| busy.len() < CONCURRENCY && !busy.contains(id));
        tokio::select! {
            Some(id) = ready.next() => {
                busy.insert(id.clone());
                steps.spawn(step(Arc::clone(kube), id));
            }
            Some(ended) = steps.join_next() => {
                busy.remove(&ended.expect("no task panics"));
            }
        }
    }
}

async fn step(kube: Arc<Kube>, id: Reference) -> Reference {
    let gang = Gang { kube: &kube, jobs: jobs(&kube), id: &id };
    let next = timeout(STEP_TIMEOUT, Box::pin(gang.step())).await;
    let delay = next.unwrap_or(Err(Error::Later("no answer in time"))).unwrap_or_else(|error| {
        kube.report(&format!("queue {}", id.job()), &error);
        Some(if error.is_transient() { RETRY } else { RECHECK })
    });
    if let Some(delay) = delay {
        gang.jobs.queue.schedule(id.clone(), delay);
    }
    id
}

/// Polls, since a watch of the ledger would need the permission `events`.
async fn poll_ledger(kube: &Kube) {
    let mut before = BTreeSet::new();
    loop {
        let start = Instant::now();
        match ledger::list(kube, "").await {
            Ok(listed) => {
                let states = listed.holds.iter().filter_map(|hold| {
                    Some((kube.owner(hold)?, hold.revision, hold.state, hold.notice_ends_at_ms, hold.overdue))
                });
                let now: BTreeSet<_> = states.collect();
                now.symmetric_difference(&before).for_each(|(id, ..)| jobs(kube).queue.wake(id.clone()));
                before = now;
            }
            Err(error) => kube.report("list the holds of Jobs", &error),
        }
        // A long queue must not keep the ledger busy.
        sleep((start.elapsed() * 10).clamp(POLL, RECHECK)).await;
    }
}

fn on_job(event: Event<Job>) -> Option<Reference> {
    match event {
        Event::Apply(job) | Event::Delete(job) => Some(job.id()),
        Event::InitApply(job) => job.wants_room().then(|| job.id()),
        Event::Init | Event::InitDone => None,
    }
}

fn on_pod(event: Event<Object>, ended: &EndedPods) -> Option<Reference> {
    let (Event::InitApply(pod) | Event::Apply(pod) | Event::Delete(pod)) = &event else { return None };
    if pod.has_finished() || matches!(event, Event::Delete(_)) {
        ended.insert(pod);
        if matches!(event, Event::InitApply(_)) {
            return None;
        }
    }
    member::gang_of(&pod.metadata.namespace, pod)
}

/// Ignores updates, or a rejected reservation would trigger its own retry.
fn on_record(event: Event<DynamicObject>) -> Option<Reference> {
    match event {
        Event::InitApply(lease) | Event::Delete(lease) => record::gang_of(&lease),
        Event::Apply(_) | Event::Init | Event::InitDone => None,
    }
}
