//! One step of a gang of pods: it stores the planned record, and then makes holds, pods and owners follow it. Any
//! replica may take it, and may die after any write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_client::v1;
use serde_json::{Value, json};

use super::gate;
use super::outage::ungate_replacements;
use super::plan::Demands;
use super::record::{Batch, Phase, Record};
use super::snapshot::{Pod, Snapshot};
use crate::accounting::standby::{self, TakeOutcome};
use crate::common::error::Error;
use crate::ledger::holds;
use crate::model::group::{MAX_PODS, stated_group};
use crate::model::marks::{STATUS, booking, is_gated};
use crate::model::object::Object;
use crate::model::usage::{self, growth};
use crate::model::workload::{OWNER, Workload};
use crate::queue::blocked::BLOCKED_RESYNC;
use crate::queue::gang::Gang;
use crate::queue::holds::notice_text;
use crate::queue::objects::{PODS, State};
use crate::queue::requests::EnqueueOutcome;
use crate::queue::{AGAIN, Next, RECHECK, RESYNC, RUN_OVER, SUSPENSION_MS, is_past, terms, until_first};

const CONCURRENT_WRITES: usize = 16;
/// How long an empty record remembers timeouts, for the pods that an owner creates next.
const TIMEOUT_MEMORY_MS: u64 = 600_000;

pub(in crate::queue) async fn step_pods(gang: &Gang<'_>) -> Result<Next, Error> {
    if gang.queue.config.fails_open && gang.queue.is_outage.load(Ordering::Relaxed) {
        // The poll of the ledger wakes all gangs after the outage.
        return Box::pin(ungate_replacements(gang)).await;
    }
    let Some((now, before)) = Box::pin(Snapshot::read(gang)).await? else { return Ok(AGAIN) };
    // No failure may hold up the rest: a tenant's objects can refuse patches, and a locked quota refuses force.
    let (mut outcome, mut record) = (Box::pin(now.bill(&before)).await, before.clone());
    Box::pin(gang.queue.nodes.catch_up()).await;
    let demands = Box::pin(now.plan(&mut record)).await?;
    if *record != *before && !gang.records.store(&mut record).await? {
        return Ok(AGAIN);
    }
    match Box::pin(now.restore(&record)).await {
        Ok(true) => return Ok(AGAIN),
        restored => outcome = outcome.and(restored.map(drop)),
    }
    let settled = Box::pin(now.settle(&record)).await;
    let may_lack_standby =
        matches!(&settled, Err(error @ (Error::Ledger(_) | Error::Later(_))) if error.is_transient());
    outcome = outcome.and(settled);
    for batch in &record.batches {
        outcome = outcome.and(Box::pin(now.follow_grant(&record, batch)).await);
    }
    outcome = outcome.and(Box::pin(now.follow_unbatched(&record)).await);
    // A replacement that queued without its predecessor's standby would preempt needlessly.
    let taken =
        if may_lack_standby { Ok(AGAIN) } else { Box::pin(now.take_standbys(&mut record, &demands)).await };
    let delay = match taken {
        Ok(None) => Box::pin(now.queue(&mut record, demands)).await,
        taken => taken,
    };
    let next = Box::pin(now.follow_owners(&mut record)).await;
    outcome?;
    Ok(next?.into_iter().chain(delay?).min())
}

impl Snapshot<'_> {
    /// Starts the cost of a hold once one of its pods has had a node.
    async fn bill(&self, record: &Record) -> Result<(), Error> {
        let has_run = |uid: &String| {
            self.pods.get(uid).is_some_and(|pod| !pod.object.spec.node_name.is_empty())
                || self.gang.queue.ended.get(uid).is_some_and(|it| it.was_scheduled)
        };
        for batch in &record.batches {
            if let Some(hold) = self.holds.get(&batch.number)
                && batch.pods.iter().any(has_run)
            {
                self.gang.holds.start_cost(hold).await?;
            }
        }
        for hold in &self.listed.holds {
            if self.gang.holds.is_forced(hold) && self.pods.keys().any(has_run) {
                self.gang.holds.start_cost(hold).await?;
            }
        }
        Ok(())
    }

    /// Forces the lost holds back, and returns whether there were any.
    async fn restore(&self, record: &Record) -> Result<bool, Error> {
        let (epoch, mut restored) = (self.listed.epoch_id, record.clone());
        for batch in restored.batches.iter_mut().filter(|batch| self.has_lost(batch)) {
            let (key, terms) =
                (self.gang.holds.restored_key(&record.unique(batch.number), epoch), self.pod_set(batch));
            let terms = terms.map(|pod_set| pod_set.terms).unwrap_or_default();
            let scope = self.scope_of(self.members(batch).first().copied());
            let hold = self.gang.requests.restore(key, scope.as_ref(), self.usage(batch)?, terms).await?;
            (batch.has_hold, batch.epoch) = (hold.is_some(), epoch);
        }
        if *restored == **record {
            Ok(false)
        } else {
            self.gang.records.store(&mut restored).await.map(|_| true)
        }
    }

    /// Also counts the pods that have lost their gate or their record without a grant.
    async fn settle(&self, record: &Record) -> Result<(), Error> {
        let strays = self.unbatched(record).into_iter().filter(|pod| !is_gated(&pod.object));
        let strays =
            Batch { pods: strays.map(|pod| pod.object.metadata.uid.clone()).collect(), ..Batch::default() };
        let (mut uncovered, mut owned) = (self.usage(&strays)?, BTreeSet::new());
        for batch in &record.batches {
            let hold = self.holds.get(&batch.number);
            owned.extend(hold.map(|hold| hold.hold_id));
            if !batch.is_waiting() {
                usage::add(&mut uncovered, growth(&holds::total(hold)?, &self.usage(batch)?));
            }
            if let Some(hold) = hold.filter(|_| batch.phase == Phase::Shrinking) {
                self.shrink(record, batch, hold).await?;
            }
        }
        // The hold of a batch that ends in this step has no strays.
        let is_lost = |hold_id| self.holds.values().all(|known| known.hold_id != hold_id);
        if self.listed.holds.iter().any(|hold| hold.overdue && is_lost(hold.hold_id)) {
            for pod in self.members(&strays) {
                self.gang.objects.delete(pod, true).await?;
            }
        }
        let any_pod = self.pods.values().next().map(|pod| &pod.object);
        self.gang
            .holds
            .settle_other_holds(
                &self.listed,
                |hold| owned.contains(&hold.hold_id),
                uncovered,
                self.scope_of(self.members(&strays).first().copied().or(any_pod)).as_deref(),
            )
            .await
    }

    /// Keeps the room of departed pods for their replacements, unless it returns to a booking.
    async fn shrink(&self, record: &Record, batch: &Batch, hold: &v1::Hold) -> Result<(), Error> {
        let needed = self.needed(batch, hold)?;
        // Only a replica can start outside its booking.
        let is_of_use = hold.lasting || !terms::is_draw(hold);
        if let Some(workload) = record.workload.as_ref().filter(|_| batch.has_vacancy && is_of_use)
            && Box::pin(self.gang.queue.standbys.keep_room(workload, std::slice::from_ref(hold), &needed))
                .await?
        {
            return Ok(());
        }
        self.gang.holds.trim(hold, &needed).await.map(drop)
    }

    /// Gives the workload's standbys to its waiting batches. `None` if those have to queue.
    async fn take_standbys(&self, record: &mut Record, demands: &Demands) -> Result<Next, Error> {
        let Some(job) = record.workload.as_ref().map(Workload::job) else { return Ok(None) };
        let (queued, new): (Vec<_>, Vec<_>) = record
            .batches
            .iter()
            .filter(|it| it.is_waiting())
            .partition(|it| self.holds.contains_key(&it.number));
        let (mut has_taken, mut is_short, mut spent) = (false, false, None);
        // Of those in the queue, the last gives up its place.
        for batch in new.into_iter().chain(queued.last().copied()) {
            let demand = self.pod_set(batch).ok().and_then(|pod_set| demands[&pod_set].as_ref().ok());
            let Some(demand) = demand.filter(|it| !it.is_empty() && it.terms.booking_id == 0) else {
                continue;
            };
            let mut standbys = self.gang.queue.standbys.list(&job).await?.holds;
            standbys.retain(standby::is_usable);
            if standbys.is_empty() {
                break;
            }
            if self.is_of_another_run(record, &standbys[0]) {
                return self.gang.queue.standbys.release(&standbys[..1]).await.map(|()| AGAIN);
            }
            let fits = demand.fits_into(&holds::total(&standbys)?);
            // The rest of a group's room is about to come free.
            if !fits && batch.pods.len() > 1 && self.leaving(record) > 0 {
                break;
            }
            if self.holds.contains_key(&batch.number) {
                spent = (fits || !is_short).then_some(batch.number);
                break;
            }
            let key = self.gang.holds.attempt_key(&record.unique(batch.number));
            match Box::pin(self.gang.requests.take_room(key, demand, &standbys)).await? {
                TakeOutcome::Swapped(EnqueueOutcome::KeySpent(_)) => {
                    spent = Some(batch.number);
                    break;
                }
                TakeOutcome::Short(denial) => {
                    is_short = true;
                    let detail =
                        format!("it has the room of a smaller pod, and waits for the rest: {denial}");
                    self.show(batch, State::Queued, &detail).await?;
                }
                TakeOutcome::Swapped(EnqueueOutcome::Done) | TakeOutcome::Released => has_taken = true,
            }
        }
        if let Some(number) = spent {
            record.batches.retain(|batch| batch.number != number);
            self.gang.records.store(record).await?;
        }
        Ok(if has_taken || spent.is_some() { AGAIN } else { is_short.then_some(RECHECK) })
    }

    /// The next run of a group queues like any other.
    fn is_of_another_run(&self, record: &Record, standby: &v1::Hold) -> bool {
        let mut owners = self.pods.values().filter_map(|pod| Workload::of(&pod.object));
        !record.batches.iter().any(|batch| batch.is_open() && !batch.pods.is_empty())
            && !owners.any(|it| standby.labels.get(OWNER) == Some(&it.owner))
    }

    /// The number of terminating pods that still have room.
    fn leaving(&self, record: &Record) -> usize {
        let open = record.batches.iter().filter(|batch| batch.is_open());
        open.flat_map(|batch| self.members(batch)).filter(|pod| pod.is_terminating()).count()
    }

    async fn follow_grant(&self, record: &Record, batch: &Batch) -> Result<(), Error> {
        let (hold, members) = (self.holds.get(&batch.number), self.members(batch));
        match (&batch.phase, hold) {
            (Phase::Waiting, _) => Ok(()),
            (Phase::Revoked(reason), _) => {
                let mut outcome = self.show(batch, State::Stopping, reason).await;
                // A deletion by us would count as a failure of an owner that is about to be suspended.
                let is_left_to_owner = !record.suspended.is_empty()
                    && !is_past(record.stopped_at_ms.saturating_add(SUSPENSION_MS));
                for pod in members {
                    if !is_left_to_owner || pod.is_terminating() {
                        outcome = outcome.and(
                            self.gang
                                .objects
                                .delete(pod, hold.map_or(reason == RUN_OVER, |it| it.overdue))
                                .await,
                        );
                    }
                }
                outcome
            }
            (_, Some(hold)) if let Some(notice) = notice_text(hold, batch.budget_notice_ms) => {
                self.show(batch, State::Stopping, &notice).await
            }
            (_, Some(hold)) => {
                let is_booked = |pod: &&Object| booking(&pod.metadata.annotations) != Ok(0);
                let is_outside = !terms::is_draw(hold) && members.iter().any(is_booked);
                let note = if is_outside { ", outside its booking" } else { "" };
                self.show(batch, State::Admitted, &format!("it draws on hold {}{note}", hold.hold_id)).await
            }
            (_, None) => self.show(batch, State::Admitted, "no quota applies").await,
        }
    }

    async fn follow_unbatched(&self, record: &Record) -> Result<(), Error> {
        let is_queued = record.batches.iter().any(Batch::is_waiting);
        let size = self.group_size();
        let is_unstarted = size > 1 && record.batches.is_empty() && record.suspended.is_empty();
        if let Some(workload) = record.workload.as_ref().filter(|it| is_unstarted && it.is_service())
            && let Some(replicas) = Box::pin(self.gang.queue.standbys.shortfall(workload)).await?.too_few
        {
            let all = Batch { pods: self.pods.keys().cloned().collect(), ..Batch::default() };
            let detail = format!("its group has the size {size}, but only {replicas} replicas");
            return self.show(&all, State::Blocked, &detail).await;
        }
        for Pod { object: pod, has_claims, .. } in self.unbatched(record) {
            let status = match stated_group(pod) {
                _ if !is_gated(pod) || !record.suspended.is_empty() => continue,
                _ if !has_claims => "Submitted: it waits for its ResourceClaims".to_owned(),
                Ok(Some((name, _))) if record.excludes(pod) => {
                    format!("Submitted: it waits for the end of another run of the group {name}")
                }
                Ok(Some((name, _))) if is_queued => {
                    format!("Submitted: it waits for the group {name} to start")
                }
                Ok(Some((name, _))) => gate::incomplete(name, size),
                _ => format!("Submitted: at most {MAX_PODS} pods of one owner queue or run at once"),
            };
            self.set_status(pod, &status, None).await?;
        }
        Ok(())
    }

    /// Asks for the room of the waiting batches, and tells their pods why they wait.
    async fn queue(&self, record: &mut Record, mut demands: Demands) -> Result<Next, Error> {
        let mut leaving = self.leaving(record);
        let (mut delays, mut explained, mut spent, mut outcome) =
            (Vec::new(), BTreeMap::new(), Vec::new(), Ok(()));
        for batch in &record.batches {
            if !batch.is_waiting() {
                continue;
            }
            let pod_set = self.pod_set(batch);
            let asked = pod_set.and_then(|it| Ok((demands[&it].clone()?, it)));
            let (state, detail, delay) = match (asked, self.holds.get(&batch.number)) {
                (Err(problem), _) => (State::Blocked, problem, BLOCKED_RESYNC),
                (Ok((_, pod_set)), Some(_)) if let Some(reasons) = explained.get(&pod_set) => {
                    (State::Queued, format!("behind an equal pod{reasons}"), BLOCKED_RESYNC)
                }
                (Ok((_, pod_set)), Some(hold)) => {
                    let Some(explanation) = self.gang.holds.explain(hold.hold_id).await? else {
                        return Ok(AGAIN);
                    };
                    explained.insert(pod_set, explanation.reasons.clone());
                    (State::Queued, explanation.text(), explanation.refresh_delay())
                }
                (Ok((demand, _)), None) if demand.is_empty() => return Ok(AGAIN),
                // Reclaiming would be needless.
                (Ok((demand, _)), None) if leaving > 0 && !self.gang.requests.fits_now(&demand).await => {
                    leaving = leaving.saturating_sub(batch.pods.len());
                    (State::Queued, "it waits for the room of a terminating pod".to_owned(), RECHECK)
                }
                (Ok((demand, pod_set)), None) => {
                    let key = self.gang.holds.attempt_key(&record.unique(batch.number));
                    let asked =
                        Box::pin(self.gang.requests.enqueue(key, &demand)).await.and_then(
                            |asked| match asked {
                                EnqueueOutcome::Done => Ok(()),
                                EnqueueOutcome::KeySpent(rejection) => {
                                    spent.push(batch.number);
                                    rejection.map_or(Ok(()), Err)
                                }
                            },
                        );
                    let Err(problem) = self.gang.queue.blocked.or_blocked(self.gang.id, &pod_set, asked)?
                    else {
                        delays.push(Duration::ZERO);
                        continue;
                    };
                    demands.insert(pod_set, Err(problem.clone()));
                    (State::Blocked, problem, BLOCKED_RESYNC)
                }
            };
            delays.push(delay);
            // The figures change often, so only the first pods follow them.
            let is_due = |(position, pod): &(usize, &Object)| {
                delays.len() + position <= CONCURRENT_WRITES
                    || state != State::Queued
                    || pod
                        .metadata
                        .annotations
                        .get(STATUS)
                        .is_none_or(|it| !it.starts_with(&state.status("")))
            };
            let due = self
                .members(batch)
                .into_iter()
                .enumerate()
                .filter(is_due)
                .map(|(_, pod)| pod.metadata.uid.clone());
            let due = Batch { pods: due.collect(), ..Batch::default() };
            outcome = outcome.and(self.show(&due, state, &detail).await);
        }
        if !spent.is_empty() {
            record.batches.retain(|batch| !spent.contains(&batch.number));
            self.gang.records.store(record).await?;
        }
        outcome.map(|()| delays.into_iter().min())
    }

    /// Suspends or resumes the owners, and deletes a record that has nothing left.
    async fn follow_owners(&self, record: &mut Record) -> Result<Next, Error> {
        if let Some(Phase::Revoked(reason)) =
            record.batches.iter().find(|it| it.is_revoked()).map(|it| &it.phase)
        {
            for owner in &record.suspended {
                self.owners.suspend(owner, reason).await?;
            }
            return Ok(Some(RECHECK));
        }
        if let Some(owner) = record.suspended.pop_first() {
            if self.owners.resume(&owner).await? {
                self.gang.records.store(record).await?;
            }
            return Ok(AGAIN);
        }
        if record.batches.is_empty() {
            if !self.pods.is_empty()
                || record.timeouts > 0 && !is_past(record.stopped_at_ms.saturating_add(TIMEOUT_MEMORY_MS))
            {
                return Ok(Some(RESYNC));
            }
            return Ok(if record.version().is_none() || self.gang.records.delete(record).await? {
                None
            } else {
                AGAIN
            });
        }
        let open: Vec<_> = record.batches.iter().filter(|batch| batch.is_open()).collect();
        let deadlines = open.iter().flat_map(|it| [it.ready_by_ms, self.stop(it).map(|it| it.0)]);
        let delay = until_first(deadlines.chain([record.whole_by_ms]).flatten());
        // No event tells a stranded pod that the pool has lost a node.
        let is_stranded =
            self.pods.values().any(|pod| pod.object.is_replica() && pod.object.is_unschedulable());
        Ok((!open.is_empty()).then(|| if is_stranded { delay.min(RECHECK) } else { delay }))
    }

    /// Shows a state on the pods of a batch, and as an Event of the first. `Admitted` removes their gates.
    async fn show(&self, batch: &Batch, state: State, detail: &str) -> Result<(), Error> {
        let (members, status, mut outcomes) = (self.members(batch), state.status(detail), Vec::new());
        for pods in members.chunks(CONCURRENT_WRITES) {
            let mut writes = Vec::new();
            for pod in pods {
                let spec = (state == State::Admitted && is_gated(pod))
                    .then(|| gate::ungating(&self.gang.queue.config.gpu_types, pod, batch));
                writes.push(self.set_status(pod, &status, spec));
            }
            outcomes.extend(join_all(writes).await);
        }
        if let Some(Ok(true)) = outcomes.first() {
            self.gang.objects.publish(&PODS, &members[0].metadata, state, detail).await?;
        }
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))
    }

    /// Returns whether the pod has changed. After a conflict the watch brings it back.
    async fn set_status(&self, pod: &Object, status: &str, ungating: Option<Value>) -> Result<bool, Error> {
        if pod.is_terminating()
            || ungating.is_none() && pod.metadata.annotations.get(STATUS).is_some_and(|it| it == status)
        {
            return Ok(false);
        }
        let mut patch = json!({ "metadata": { "annotations": { STATUS: status } } });
        if let Some(spec) = &ungating {
            patch["spec"] = spec.clone();
        }
        let has_changed = self.gang.objects.patch(&PODS.resource(), &pod.metadata, patch).await?;
        if has_changed && ungating.is_some() {
            self.gang.queue.actions.count("ungate");
        }
        Ok(has_changed)
    }
}
