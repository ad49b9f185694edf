//! The work queue of gangs, and the watches that feed it. They only say which gang to read again.

use std::collections::{BTreeSet, HashSet};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kube::api::{DynamicObject, ListParams};
use kube::runtime::scheduler::{ScheduleRequest, scheduler};
use kube::runtime::watcher::Event;
use quorate_client::v1;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::jobs::Job;
use super::objects::{JOBS, LEASES, PODS};
use super::{Gangs, QUEUE, RECHECK, blocked, lease};
use crate::Kube;
use crate::RETRY;
use crate::common::error::Error;
use crate::controller::informer::watch;
use crate::ledger::holds;
use crate::model::marks::Flavor;
use crate::model::object::{Object, Reference};

const CONCURRENCY: usize = 8;
/// Lets a burst of events cause one step.
const DEBOUNCE: Duration = Duration::from_millis(50);
/// Each step lists the pods, and each pod wakes its gang several times.
const PAUSE_PER_POD: Duration = Duration::from_millis(15);
const POLL: Duration = Duration::from_secs(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// A hold's gang, revision, state, end of notice, and whether it is overdue.
type HoldState = (Reference, u64, i32, u64, bool);

fn state_of(id: Reference, hold: &v1::Hold) -> HoldState {
    (id, hold.revision, hold.state, hold.notice_ends_at_ms, hold.overdue)
}

pub(super) struct WorkQueue {
    /// The holds that steps have seen since the last poll. One may come and go between two polls.
    seen: std::sync::Mutex<BTreeSet<HoldState>>,
    permits: Semaphore,
    sender: mpsc::UnboundedSender<ScheduleRequest<Reference>>,
    receiver: Mutex<mpsc::UnboundedReceiver<ScheduleRequest<Reference>>>,
}

impl WorkQueue {
    pub(super) fn new() -> Self {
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

    pub(super) fn note_seen(&self, id: &Reference, holds: &[v1::Hold]) {
        self.seen().extend(holds.iter().map(|hold| state_of(id.clone(), hold)));
    }

    pub(super) fn wake(&self, id: Reference) {
        self.schedule(id, DEBOUNCE);
    }

    pub(super) fn schedule(&self, id: Reference, delay: Duration) {
        let request = ScheduleRequest { message: id, run_at: Instant::now() + delay };
        self.sender.send(request).expect("the queue owns its receiver");
    }
}

/// Never ends.
pub(crate) async fn run(kube: Arc<Kube>, flavor: Flavor) {
    // Until then the ledger may show room that existing objects take.
    kube.until_ready().await;
    let (gangs, label) = (gangs(&kube, flavor), flavor.label());
    let wake = |id: Option<Reference>| id.into_iter().for_each(|id| gangs.queue.wake(id));
    let jobs = async {
        if flavor == Flavor::Jobs {
            watch(&kube, JOBS.resource(), None, QUEUE, |event| wake(on_job(event))).await;
        }
    };
    let pods = watch(&kube, PODS.resource(), None, label, |event| wake(on_pod(event, gangs)));
    let records = watch(&kube, LEASES.resource(), Some(&gangs.namespace), label, |event| {
        wake(on_record(event, flavor));
    });
    tokio::join!(
        Box::pin(work(&kube, gangs)),
        Box::pin(poll_ledger(&kube, gangs)),
        Box::pin(blocked::recheck(&kube, gangs)),
        Box::pin(jobs),
        Box::pin(pods),
        Box::pin(records)
    );
}

fn gangs(kube: &Kube, flavor: Flavor) -> &Gangs {
    kube.queues().find(|gangs| gangs.flavor == flavor).expect("only a queue that is switched on runs")
}

async fn work(kube: &Arc<Kube>, gangs: &Gangs) {
    let mut receiver = gangs.queue.receiver.lock().await;
    let mut due = pin!(scheduler(stream::poll_fn(|context| receiver.poll_recv(context))));
    let (mut busy, mut steps) = (HashSet::<Reference>::new(), JoinSet::new());
    loop {
        let mut ready = due.as_mut().hold_unless(|id| !busy.contains(id));
        tokio::select! {
            Some(id) = ready.next() => {
                busy.insert(id.clone());
                steps.spawn(step(Arc::clone(kube), gangs.flavor, id));
            }
            Some(ended) = steps.join_next() => {
                busy.remove(&ended.expect("no task panics"));
            }
        }
    }
}

async fn step(kube: Arc<Kube>, flavor: Flavor, id: Reference) -> Reference {
    let gangs = gangs(&kube, flavor);
    let (gang, permit) = (gangs.gang(&kube, &id), gangs.queue.permits.acquire().await);
    gangs.blocked.forget(&id);
    let next = match flavor {
        Flavor::Jobs => timeout(STEP_TIMEOUT, Box::pin(gang.step_job())).await,
        Flavor::Pods => timeout(STEP_TIMEOUT, Box::pin(gang.step_pods())).await,
    };
    let delay = next.unwrap_or(Err(Error::Later("no answer in time"))).unwrap_or_else(|error| {
        kube.report(&format!("queue {}", id.job()), &error);
        Some(if error.is_transient() { RETRY } else { RECHECK })
    });
    if let Some(delay) = delay {
        gangs.queue.schedule(id.clone(), delay);
    }
    drop(permit);
    if delay != Some(Duration::ZERO) {
        let pods = u32::try_from(gang.listed_pods.into_inner()).unwrap_or(u32::MAX);
        sleep((PAUSE_PER_POD * pods).min(RECHECK)).await;
    }
    id
}

/// Polls, since a watch of the ledger would need the permission `events`.
async fn poll_ledger(kube: &Kube, gangs: &Gangs) {
    let (consumer, mut before, mut reported_at) =
        (kube.consumer(gangs.flavor.family()), BTreeSet::new(), None::<Instant>);
    let (client, mut epoch) = (kube.client.noting_tries(), Some(0));
    loop {
        let (start, seen) = (Instant::now(), std::mem::take(&mut *gangs.queue.seen()));
        let polled = holds::list(&client, &consumer, "").await;
        gangs.is_outage.store(polled.is_err() && client.met_outage() == Some(true), Ordering::Relaxed);
        match polled {
            Ok(listed) => {
                let now: BTreeSet<_> =
                    listed.holds.iter().filter_map(|hold| Some(state_of(kube.owner(hold)?, hold))).collect();
                if Some(listed.epoch_id) != epoch {
                    before.clear();
                }
                let changed = now.symmetric_difference(&before).chain(seen.difference(&now));
                changed.for_each(|(id, ..)| gangs.queue.wake(id.clone()));
                before = now;
                // A restore or an outage also loses the changes that no poll has seen.
                if Some(listed.epoch_id) != epoch && wake_all(kube, gangs).await.is_ok() {
                    epoch = Some(listed.epoch_id);
                }
                if reported_at.is_none_or(|at| at.elapsed() > kube.settings.reconcile_interval) {
                    kube.report_foreign(
                        &consumer,
                        listed.holds.iter().map(|hold| u32::from(kube.owner(hold).is_none())).sum(),
                    );
                    reported_at = Some(start);
                }
            }
            Err(error) => {
                kube.report(&format!("list the holds of {consumer}"), &error);
                epoch = None;
            }
        }
        // A long queue must not keep the ledger busy.
        sleep((start.elapsed() * 10).clamp(POLL, RECHECK)).await;
    }
}

async fn wake_all(kube: &Kube, gangs: &Gangs) -> kube::Result<()> {
    let records =
        LEASES.api(kube, &gangs.namespace).list(&ListParams::default().labels(gangs.flavor.label())).await?;
    records
        .iter()
        .filter_map(|record| lease::gang_of(gangs.flavor, record))
        .for_each(|id| gangs.queue.wake(id));
    Ok(())
}

fn on_job(event: Event<Job>) -> Option<Reference> {
    match event {
        Event::Apply(job) | Event::Delete(job) => Some(job.id()),
        Event::InitApply(job) => job.wants_room().then(|| job.id()),
        Event::Init | Event::InitDone => None,
    }
}

fn on_pod(event: Event<Object>, gangs: &Gangs) -> Option<Reference> {
    let (Event::InitApply(pod) | Event::Apply(pod) | Event::Delete(pod)) = &event else { return None };
    if pod.has_finished() || matches!(event, Event::Delete(_)) {
        gangs.ended.insert(pod);
        if matches!(event, Event::InitApply(_)) {
            return None;
        }
    }
    gangs.flavor.gang_of(&pod.metadata.namespace, pod)
}

/// Ignores updates, or a rejected reservation would trigger its own retry.
fn on_record(event: Event<DynamicObject>, flavor: Flavor) -> Option<Reference> {
    match event {
        Event::InitApply(lease) | Event::Delete(lease) => lease::gang_of(flavor, &lease),
        Event::Apply(_) | Event::Init | Event::InitDone => None,
    }
}
