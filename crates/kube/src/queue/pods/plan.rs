//! The next state of a gang's record, from fresh reads. Nothing here writes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::clock::{Clock as _, SystemClock};

use super::record::{Batch, Batches, Phase, Record, owner_checksum};
use super::snapshot::{Pod, Snapshot, learn_successes};
use crate::common::error::Error;
use crate::ledger::holds::{self, is_waiting};
use crate::model::group::{GroupSize, MAX_PODS};
use crate::model::marks::is_gated;
use crate::model::object::Object;
use crate::model::usage::{Amounts, growth, raise};
use crate::model::workload::Workload;
use crate::queue::demand::{Demand, PodSet};
use crate::queue::{NOT_READY, is_past};

/// The demand of each waiting pod set, or why it is blocked.
pub(super) type Demands = BTreeMap<PodSet, Result<Demand, String>>;

impl Snapshot<'_> {
    pub(super) fn group_size(&self) -> usize {
        let mut size = GroupSize::default();
        self.pods.values().filter(|pod| !pod.object.is_terminating()).for_each(|pod| size.note(&pod.object));
        size.get()
    }

    fn running<'a>(&'a self, record: &'a Batches) -> impl Iterator<Item = &'a Object> {
        let granted = record.batches.iter().filter(|batch| batch.is_open());
        granted.flat_map(|batch| self.members(batch)).filter(|pod| !pod.is_terminating())
    }

    /// A running service gains by each replica, whatever became of the others.
    fn serves(&self, record: &Record) -> bool {
        self.running(record).any(|pod| pod.spec.restart_policy == "Always")
    }

    /// The number of pods that the group lacks.
    fn missing(&self, record: &Record) -> usize {
        let strays = self.unbatched(record).into_iter().map(|pod| &pod.object);
        let strays = strays.filter(|pod| !is_gated(pod) && !pod.is_terminating());
        self.group_size().saturating_sub(self.running(record).chain(strays).count() + record.succeeded)
    }

    /// The pods that the owners of a waiting group will not create again.
    async fn succeeded_earlier(&self) -> Result<usize, Error> {
        let gated = self.pods.values().filter(|pod| is_gated(&pod.object));
        let owners: BTreeSet<_> = gated.filter_map(|pod| Some(&pod.object.controller()?.uid)).collect();
        if owners.is_empty() || self.group_size() == 1 {
            return Ok(0);
        }
        let finished = self.gang.objects.pods_with("status.phase=Succeeded").await?;
        Ok(finished
            .iter()
            .filter(|pod| {
                !pod.is_terminating() && pod.controller().is_some_and(|it| owners.contains(&it.uid))
            })
            .count())
    }

    pub(super) async fn plan(&self, record: &mut Record) -> Result<Demands, Error> {
        learn_successes(self.gang, record, |uid| self.pods.contains_key(uid)).await?;
        self.note_departures(record)?;
        Box::pin(self.note_budgets(record)).await?;
        self.follow_group(record);
        self.revoke(record).await?;
        record.batches.retain(|it| !it.pods.is_empty() || it.has_vacancy && it.is_open());
        if record.batches.iter().all(|batch| !batch.is_open()) {
            record.succeeded = self.succeeded_earlier().await?;
        }
        self.form_batches(record);
        let mut demands = Demands::new();
        for position in 0..record.batches.len() {
            if record.batches[position].is_waiting() {
                Box::pin(self.grant(record, position, &mut demands)).await?;
            }
        }
        self.follow_group(record);
        self.note_largest(record);
        Ok(demands)
    }

    fn note_largest(&self, record: &mut Batches) {
        let granted = record.batches.iter().filter(|batch| batch.is_open()).flat_map(|batch| &batch.pods);
        let mut largest = Amounts::new();
        granted.filter_map(|uid| self.pods.get(uid)).for_each(|pod| raise(&mut largest, pod.size.clone()));
        if !largest.is_empty() {
            record.largest = largest.into_iter().map(|(name, amount)| (name, amount.to_string())).collect();
        }
    }

    fn note_departures(&self, record: &mut Batches) -> Result<(), Error> {
        let is_new_run = record.workload.is_none() || record.batches.iter().all(Batch::is_waiting);
        if let Some(pod) = self.pods.values().find(|_| is_new_run) {
            record.workload = Workload::of(&pod.object);
        }
        for batch in record.batches.iter_mut().filter(|batch| !batch.is_waiting()) {
            let gone: Vec<_> = batch.pods.extract_if(.., |uid| !self.pods.contains_key(uid)).collect();
            let succeeded = gone.iter().filter(|uid| self.gang.queue.ended.has_succeeded(uid)).count();
            record.succeeded += succeeded;
            if succeeded > 0 {
                record.whole_by_ms = None;
            }
            if succeeded > 0 || self.members(batch).iter().all(|pod| pod.is_ready()) {
                batch.ready_by_ms = None;
            }
            let mut has_surplus = false;
            if let Some(hold) = self.holds.get(&batch.number).filter(|it| batch.is_open() && !is_waiting(it))
            {
                has_surplus = !growth(&self.needed(batch, hold)?, &holds::amounts(hold)?).is_empty();
                batch.phase = if has_surplus { Phase::Shrinking } else { Phase::Granted };
                batch.epoch = self.listed.epoch_id;
            }
            batch.has_vacancy = has_surplus && (batch.has_vacancy || gone.len() > succeeded);
        }
        Ok(())
    }

    /// Gives notice to the batches whose budget is exhausted. Services keep running.
    async fn note_budgets(&self, record: &mut Batches) -> Result<(), Error> {
        let mut known = BTreeMap::new();
        for batch in record.batches.iter_mut().filter(|batch| batch.is_open()) {
            let is_service = self.members(batch).iter().all(|pod| pod.is_replica());
            let Some(hold) = self.holds.get(&batch.number).filter(|_| !is_service) else { continue };
            let question =
                (hold.lines.first().map(|line| &line.scope), holds::amounts(hold)?, batch.budget_notice_ms);
            if !known.contains_key(&question) {
                let end_ms = self.gang.queue.budgets().notice_end_ms(hold, batch.budget_notice_ms).await;
                known.insert(question.clone(), end_ms);
            }
            batch.budget_notice_ms = known[&question];
        }
        Ok(())
    }

    /// Notes the owners of a running group that works only whole, and the deadline that runs while it is not whole.
    fn follow_group(&self, record: &mut Record) {
        if self.group_size() == 1 || self.serves(record) || self.running(record).next().is_none() {
            (record.owners, record.whole_by_ms) = (BTreeSet::new(), None);
            return;
        }
        if record.owners.is_empty() {
            record.owners = self.running(record).map(owner_checksum).collect();
        }
        let waits = |pod: &Pod| is_gated(&pod.object) && !record.excludes(&pod.object);
        // After a success, its controller may delete the pods that it no longer needs.
        let lacks_pod = self.missing(record) > 0 && (record.succeeded == 0 || self.pods.values().any(waits));
        let has_started = record.batches.iter().all(|batch| !batch.is_open() || batch.ready_by_ms.is_none());
        let has_hold = record.batches.iter().any(|batch| batch.is_open() && batch.has_hold);
        let is_stuck =
            has_hold && (lacks_pod || has_started && !self.running(record).all(Object::is_running));
        record.whole_by_ms =
            record.whole_by_ms.or(self.gang.queue.config.ready_by_ms(record.timeouts)).filter(|_| is_stuck);
    }

    fn is_stranded_replica(&self, batch: &Batch) -> bool {
        matches!(self.members(batch)[..], [pod] if pod.is_replica() && pod.is_unschedulable() && self.group_size() == 1)
    }

    fn reason_to_revoke(&self, batch: &Batch, whole_by_ms: Option<u64>) -> Option<&'static str> {
        match self.holds.get(&batch.number).filter(|hold| !is_waiting(hold)) {
            _ if let Some((at_ms, reason)) = self.stop(batch)
                && is_past(at_ms) =>
            {
                Some(reason)
            }
            // A hold ends when it has shrunk to nothing.
            None if batch.has_hold && batch.phase != Phase::Shrinking && !self.has_lost(batch) => {
                Some("its hold was released")
            }
            // Its successor queues, and so reclaims the GPUs from a borrower.
            Some(hold) if self.gang.queue.nodes.is_overdrawn(hold) && self.is_stranded_replica(batch) => {
                Some("the nodes have fewer GPUs than are granted")
            }
            _ => batch.ready_by_ms.into_iter().chain(whole_by_ms).any(is_past).then_some(NOT_READY),
        }
    }

    async fn revoke(&self, record: &mut Record) -> Result<(), Error> {
        let (mut cause, mut owners, whole_by_ms) = (None, BTreeMap::new(), record.whole_by_ms);
        let is_starting = record.batches.iter().any(|batch| batch.is_open() && batch.ready_by_ms.is_some());
        for batch in record.batches.iter_mut().filter(|batch| batch.is_open()) {
            let Some(reason) = self.reason_to_revoke(batch, whole_by_ms) else { continue };
            batch.phase = Phase::Revoked(reason.to_owned());
            for pod in self.members(batch) {
                cause = Some(reason);
                owners.extend(pod.controller().map(|owner| (&owner.uid, owner)));
            }
        }
        let Some(reason) = cause else { return Ok(()) };
        let is_firm = |batch: &Batch| {
            batch.is_open() && self.holds.get(&batch.number).is_none_or(|hold| !hold.preemptible)
        };
        if self.missing(record) > 0 || self.group_size() == 1 && !record.batches.iter().any(is_firm) {
            for owner in owners.into_values() {
                record.suspended.extend(self.owners.top_owner(owner).await?);
            }
        }
        record.stopped_at_ms = SystemClock.now_ms();
        record.timeouts += u32::from(reason == NOT_READY && is_starting);
        if !record.suspended.is_empty() || self.missing(record) > 0 {
            record
                .batches
                .iter_mut()
                .filter(|batch| batch.is_open())
                .for_each(|batch| batch.phase = Phase::Revoked(reason.to_owned()));
        }
        Ok(())
    }

    /// One batch completes a group. Any other pod is a batch of its own.
    fn form_batches(&self, record: &mut Record) {
        let size = if self.serves(record) { 1 } else { self.missing(record).max(1) };
        let waits = |pod: &Pod| {
            let is_held_back = !record.suspended.is_empty() || record.excludes(&pod.object);
            is_gated(&pod.object) && !pod.object.is_terminating() && pod.has_claims && !is_held_back
        };
        let waiting: BTreeSet<_> =
            self.pods.iter().filter(|(_, pod)| waits(pod)).map(|(uid, _)| uid).collect();
        record.batches.retain(|it| {
            !it.is_waiting() || it.pods.len() == size && it.pods.iter().all(|uid| waiting.contains(uid))
        });
        let room = MAX_PODS.saturating_sub(record.batches.iter().map(|batch| batch.pods.len().max(1)).sum());
        let mut rest = self.unbatched(record);
        rest.retain(|pod| waiting.contains(&pod.object.metadata.uid));
        // Two runs of one manifest that wait together must not mix.
        let mut owners = BTreeMap::new();
        rest.sort_by_cached_key(|pod| {
            let next = owners.len();
            *owners.entry(owner_checksum(&pod.object)).or_insert(next)
        });
        rest.truncate(room);
        for pods in rest.chunks_exact(size) {
            if size > 1 && record.batches.iter().any(Batch::is_waiting) {
                break;
            }
            let (number, pods) =
                (record.next, pods.iter().map(|pod| pod.object.metadata.uid.clone()).collect());
            record.batches.push(Batch { number, pods, ..Batch::default() });
            record.next += 1;
        }
    }

    /// Grants a waiting batch, or gives it a new number if its waiter is outdated.
    async fn grant(&self, record: &mut Record, position: usize, demands: &mut Demands) -> Result<(), Error> {
        let (hold, pod_set) =
            (self.holds.get(&record.batches[position].number), self.pod_set(&record.batches[position]).ok());
        if let Some(pod_set) = pod_set.as_ref().filter(|it| !demands.contains_key(it)) {
            let demand = self.gang.queue.blocked.or_blocked(
                self.gang.id,
                pod_set,
                Box::pin(self.gang.queue.resolver.demand(pod_set)).await,
            )?;
            demands.insert(pod_set.clone(), demand);
        }
        let mut granted = None;
        if let Some((pod_set, hold)) = pod_set.as_ref().zip(hold)
            && pod_set.service.is_some()
            && !is_waiting(hold)
        {
            let demand = Box::pin(self.gang.queue.resolver.granted_demand(pod_set, hold)).await;
            granted = self.gang.queue.blocked.or_blocked(self.gang.id, pod_set, demand)?.ok();
        }
        let demand = granted.as_ref().or(pod_set.and_then(|pod_set| demands[&pod_set].as_ref().ok()));
        let record = &mut **record;
        let batch = &mut record.batches[position];
        if let Some(hold) = hold
            && (hold.notice_ends_at_ms != 0 || !demand.map_or(Ok(false), |it| it.matches(hold))?)
        {
            batch.number = record.next;
            record.next += 1;
        } else if let Some(demand) = demand.filter(|it| hold.map_or(it.is_empty(), |hold| !is_waiting(hold)))
        {
            (batch.phase, batch.has_hold, batch.gpu_type) =
                (Phase::Granted, hold.is_some(), demand.gpu_type(hold));
            batch.epoch = self.listed.epoch_id;
            batch.ready_by_ms = self
                .gang
                .queue
                .config
                .ready_by_ms(record.timeouts)
                .filter(|_| batch.has_hold && batch.pods.len() > 1);
        }
        Ok(())
    }
}
