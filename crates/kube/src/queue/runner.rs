//! Runs the steps of gangs. The watches and the poll of the ledger only say which gang to read again.

use std::collections::{BTreeSet, HashSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kube::api::{DynamicObject, ListParams};
use kube::runtime::scheduler::scheduler;
use kube::runtime::watcher::Event;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::gang::Gang;
use super::jobs::{Job, step_job};
use super::objects::{JOBS, LEASES, PODS};
use super::pods::step_pods;
use super::work_queue::state_of;
use super::{Queue, RECHECK, blocked, budget, lease};
use crate::api::cache::Cache;
use crate::api::watch::Watches;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::ledger::holds;
use crate::model::marks::{GangKind, QUEUE};
use crate::model::object::{Object, Reference};

/// Each step lists the pods, and each pod wakes its gang several times.
const PAUSE_PER_POD: Duration = Duration::from_millis(15);
const POLL: Duration = Duration::from_secs(1);
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Runner {
    pub queue: Arc<Queue>,
    pub watches: Arc<Watches>,
    pub cache: Arc<Cache>,
    pub ready: Flag,
    /// The time between two reports of holds that are not of this cluster.
    pub report_interval: Duration,
}

impl Runner {
    /// Never ends.
    pub(crate) async fn run(self: Arc<Self>) {
        // Until then the ledger may show room that existing objects take.
        self.ready.wait().await;
        let (queue, label) = (&self.queue, self.queue.kind.label());
        let wake = |id: Option<Reference>| id.into_iter().for_each(|id| queue.work.wake(id));
        let jobs = async {
            if queue.kind == GangKind::Jobs {
                self.watches.watch(JOBS.resource(), None, QUEUE, |event| wake(on_job(event))).await;
            }
        };
        let pods = self.watches.watch(PODS.resource(), None, label, |event| wake(on_pod(event, queue)));
        let records = self.watches.watch(LEASES.resource(), Some(&queue.config.namespace), label, |event| {
            wake(on_record(event, queue.kind));
        });
        tokio::join!(
            Box::pin(work(queue)),
            Box::pin(poll_ledger(queue, self.report_interval)),
            Box::pin(blocked::recheck(queue, &self.cache)),
            Box::pin(budget::poll(queue)),
            Box::pin(jobs),
            Box::pin(pods),
            Box::pin(records)
        );
    }
}

async fn work(queue: &Arc<Queue>) {
    let mut receiver = queue.work.receiver.lock().await;
    let mut due = pin!(scheduler(stream::poll_fn(|context| receiver.poll_recv(context))));
    let (mut busy, mut steps) = (HashSet::<Reference>::new(), JoinSet::new());
    loop {
        let mut ready = due.as_mut().hold_unless(|id| !busy.contains(id));
        tokio::select! {
            Some(id) = ready.next() => {
                busy.insert(id.clone());
                steps.spawn(step(Arc::clone(queue), id));
            }
            Some(ended) = steps.join_next() => {
                busy.remove(&ended.expect("no task panics"));
            }
        }
    }
}

async fn step(queue: Arc<Queue>, id: Reference) -> Reference {
    let (gang, permit) = (Gang::new(&queue, &id), queue.work.permits.acquire().await);
    queue.blocked.forget(&id);
    let next = match queue.kind {
        GangKind::Jobs => timeout(STEP_TIMEOUT, Box::pin(step_job(&gang))).await,
        GangKind::Pods => timeout(STEP_TIMEOUT, Box::pin(step_pods(&gang))).await,
    };
    let delay = next.unwrap_or(Err(Error::Later("no answer in time"))).unwrap_or_else(|error| {
        queue.metrics.report(&format!("queue {}", id.job()), &error);
        Some(if error.is_transient() { RETRY } else { RECHECK })
    });
    if let Some(delay) = delay {
        queue.work.schedule(id.clone(), delay);
    }
    drop(permit);
    if delay != Some(Duration::ZERO) {
        let pods = u32::try_from(gang.objects.listed_pods.into_inner()).unwrap_or(u32::MAX);
        sleep((PAUSE_PER_POD * pods).min(RECHECK)).await;
    }
    id
}

/// Polls, since a watch of the ledger would need the permission `events`.
async fn poll_ledger(queue: &Queue, report_interval: Duration) {
    let (consumer, mut before, mut reported_at) =
        (queue.ledger.consumer_of(queue.kind.family()), BTreeSet::new(), None::<Instant>);
    let (client, mut epoch) = (queue.ledger.client.noting_tries(), Some(0));
    loop {
        let (start, seen) = (Instant::now(), queue.work.take_seen());
        let polled = holds::list(&client, &consumer, "").await;
        queue.is_outage.store(polled.is_err() && client.met_outage() == Some(true), Ordering::Relaxed);
        match polled {
            Ok(listed) => {
                let now: BTreeSet<_> = listed
                    .holds
                    .iter()
                    .filter_map(|hold| Some(state_of(queue.ledger.owner(hold)?, hold)))
                    .collect();
                if Some(listed.epoch_id) != epoch {
                    before.clear();
                }
                let changed = now.symmetric_difference(&before).chain(seen.difference(&now));
                changed.for_each(|(id, ..)| queue.work.wake(id.clone()));
                before = now;
                // A restore or an outage also loses the changes that no poll has seen.
                if Some(listed.epoch_id) != epoch && wake_all(queue).await.is_ok() {
                    epoch = Some(listed.epoch_id);
                }
                if reported_at.is_none_or(|at| at.elapsed() > report_interval) {
                    queue.ledger.report_foreign(
                        &consumer,
                        listed.holds.iter().map(|hold| u32::from(queue.ledger.owner(hold).is_none())).sum(),
                    );
                    reported_at = Some(start);
                }
            }
            Err(error) => {
                queue.metrics.report(&format!("list the holds of {consumer}"), &error);
                epoch = None;
            }
        }
        // A long queue must not keep the ledger busy.
        sleep((start.elapsed() * 10).clamp(POLL, RECHECK)).await;
    }
}

async fn wake_all(queue: &Queue) -> kube::Result<()> {
    let records = LEASES
        .api(&queue.api, &queue.config.namespace)
        .list(&ListParams::default().labels(queue.kind.label()))
        .await?;
    records.iter().filter_map(|record| lease::gang_of(queue.kind, record)).for_each(|id| queue.work.wake(id));
    Ok(())
}

fn on_job(event: Event<Job>) -> Option<Reference> {
    match event {
        Event::Apply(job) | Event::Delete(job) => Some(job.id()),
        Event::InitApply(job) => job.wants_room().then(|| job.id()),
        Event::Init | Event::InitDone => None,
    }
}

fn on_pod(event: Event<Object>, queue: &Queue) -> Option<Reference> {
    let (Event::InitApply(pod) | Event::Apply(pod) | Event::Delete(pod)) = &event else { return None };
    if pod.has_finished() || matches!(event, Event::Delete(_)) {
        queue.ended.insert(pod);
        if matches!(event, Event::InitApply(_)) {
            return None;
        }
    }
    queue.kind.gang_of(&pod.metadata.namespace, pod)
}

/// Ignores updates, or a rejected reservation would trigger its own retry.
fn on_record(event: Event<DynamicObject>, kind: GangKind) -> Option<Reference> {
    match event {
        Event::InitApply(lease) | Event::Delete(lease) => lease::gang_of(kind, &lease),
        Event::Apply(_) | Event::Init | Event::InitDone => None,
    }
}
