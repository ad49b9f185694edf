//! The next state of a gang's record, from fresh reads. Nothing here writes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::clock::{Clock as _, SystemClock};

use super::gate;
use super::record::{Batch, MAX_PODS, Phase, Record};
use super::snapshot::{Pod, Snapshot};
use crate::Error;
use crate::gangs::demand::{Demand, TERMS, Workload};
use crate::gangs::{NOT_READY, is_past, ledger};
use crate::holds::is_waiting;
use crate::usage::growth;

/// The demand of each waiting workload, or why it is blocked.
pub(super) type Demands = BTreeMap<Workload, Result<Demand, String>>;

impl Snapshot<'_> {
    fn group_size(&self) -> usize {
        let live = self.pods.values().filter(|pod| !pod.object.is_terminating());
        live.filter_map(|pod| Some(gate::group(&pod.object).ok()??.1)).max().unwrap_or(1)
    }

    /// The number of pods that the group lacks.
    fn missing(&self, record: &Record) -> usize {
        let granted =
            record.batches.iter().filter(|batch| batch.is_open()).flat_map(|batch| self.members(batch));
        let strays =
            self.unbatched(record).into_iter().map(|pod| &pod.object).filter(|pod| !gate::is_gated(pod));
        self.group_size().saturating_sub(
            granted.chain(strays).filter(|pod| !pod.is_terminating()).count() + record.succeeded,
        )
    }

    /// The pods that the owners of a waiting group will not create again.
    async fn succeeded_earlier(&self) -> Result<usize, Error> {
        let gated = self.pods.values().filter(|pod| gate::is_gated(&pod.object));
        let owners: BTreeSet<_> = gated.filter_map(|pod| Some(&pod.object.controller()?.uid)).collect();
        if owners.is_empty() || self.group_size() == 1 {
            return Ok(0);
        }
        let finished = self.gang.pods_with("status.phase=Succeeded").await?;
        Ok(finished
            .iter()
            .filter(|pod| {
                !pod.is_terminating() && pod.controller().is_some_and(|it| owners.contains(&it.uid))
            })
            .count())
    }

    pub(super) async fn plan(&self, record: &mut Record) -> Result<Demands, Error> {
        self.note_departures(record)?;
        self.revoke(record).await?;
        record
            .batches
            .retain(|it| !it.pods.is_empty() || it.vacancy.is_some() && it.is_open() && it.has_hold);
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
        record.batches.retain(|batch| !batch.is_waiting() || !batch.pods.is_empty());
        Ok(demands)
    }

    fn note_departures(&self, record: &mut Record) -> Result<(), Error> {
        let (record, now_ms, ended) = (&mut **record, SystemClock.now_ms(), &self.gang.gangs.ended);
        for batch in record.batches.iter_mut().filter(|batch| !batch.is_waiting()) {
            let (mut gone, mut until_ms) = batch.vacancy.take().unwrap_or_default();
            for uid in batch.pods.extract_if(.., |uid| !self.pods.contains_key(uid)) {
                gone.insert(uid);
                until_ms = now_ms.saturating_add(self.gang.kube.settings.admission_ttl_ms / 2);
            }
            let succeeded =
                gone.extract_if(.., |uid| ended.get(uid).is_some_and(|it| it.has_succeeded)).count();
            record.succeeded += succeeded;
            gone.retain(|uid| until_ms > now_ms && ended.get(uid).is_none_or(|it| it.is_owned));
            batch.vacancy = (!gone.is_empty()).then_some((gone, until_ms));
            if succeeded > 0
                || batch.vacancy.is_none() && self.members(batch).iter().all(|pod| pod.is_ready())
            {
                batch.ready_by_ms = None;
            }
            if let Some(hold) = self.holds.get(&batch.number).filter(|it| batch.is_open() && !is_waiting(it))
            {
                batch.epoch = self.listed.epoch_id;
                if growth(&self.needed(batch, hold)?, &ledger::amounts(hold)?).is_empty() {
                    batch.phase = Phase::Granted;
                } else if batch.vacancy.is_none() {
                    batch.phase = Phase::Shrinking;
                }
            }
        }
        Ok(())
    }

    fn reason_to_revoke(&self, batch: &Batch) -> Option<&'static str> {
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
            _ => batch.ready_by_ms.is_some_and(is_past).then_some(NOT_READY),
        }
    }

    async fn revoke(&self, record: &mut Record) -> Result<(), Error> {
        let (mut cause, mut owners) = (None, BTreeMap::new());
        for batch in record.batches.iter_mut().filter(|batch| batch.is_open()) {
            let Some(reason) = self.reason_to_revoke(batch) else { continue };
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
                record.suspended.extend(self.gang.top_owner(owner).await?);
            }
        }
        record.stopped_at_ms = SystemClock.now_ms();
        record.timeouts += u32::from(reason == NOT_READY);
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
        // A running service gains by each replica, whatever became of the others.
        let granted = record.batches.iter().filter(|batch| batch.is_open());
        let serves = granted
            .flat_map(|batch| self.members(batch))
            .any(|pod| !pod.is_terminating() && pod.spec.restart_policy == "Always");
        let (size, is_paused) =
            (if serves { 1 } else { self.missing(record).max(1) }, !record.suspended.is_empty());
        let waits = |pod: &Pod| {
            gate::is_gated(&pod.object) && !pod.object.is_terminating() && pod.has_claims && !is_paused
        };
        record.batches.retain(|it| {
            !it.is_waiting()
                || it.pods.len() == size && it.pods.iter().all(|uid| self.pods.get(uid).is_some_and(waits))
        });
        let room = MAX_PODS.saturating_sub(record.batches.iter().map(|batch| batch.pods.len().max(1)).sum());
        let waiting: Vec<_> =
            self.unbatched(record).into_iter().filter(|pod| waits(pod)).take(room).collect();
        for pods in waiting.chunks_exact(size) {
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
        let (hold, workload) =
            (self.holds.get(&record.batches[position].number), self.workload(&record.batches[position]).ok());
        if let Some(workload) = workload.as_ref().filter(|it| !demands.contains_key(it)) {
            let demand = self.gang.or_blocked(workload, Box::pin(workload.demand(self.gang.kube)).await)?;
            demands.insert(workload.clone(), demand);
        }
        let demand = workload.and_then(|workload| demands[&workload].as_ref().ok());
        if let Some(demand) = demand
            && self.inherit(record, position, demand).await?
        {
            return Ok(());
        }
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
            batch.ready_by_ms =
                self.gang.ready_by_ms(record.timeouts).filter(|_| batch.has_hold && batch.pods.len() > 1);
        }
        Ok(())
    }

    /// Moves the pods of a waiting batch into room that their predecessors left, and returns whether there was some.
    async fn inherit(&self, record: &mut Record, position: usize, demand: &Demand) -> Result<bool, Error> {
        for host in 0..record.batches.len() {
            let batch = &record.batches[host];
            let Some((hold, (gone, _))) = self.holds.get(&batch.number).zip(batch.vacancy.as_ref()) else {
                continue;
            };
            let Some((_, amounts)) =
                demand.choices.iter().find(|(it, _)| it.is_none() || *it == batch.gpu_type)
            else {
                continue;
            };

            let spare = growth(&self.needed(batch, hold)?, &ledger::amounts(hold)?);
            if batch.phase == Phase::Granted
                && hold.notice_ends_at_ms == 0
                && hold.labels.get(TERMS) == Some(&demand.terms.label())
                && demand.terms.run_ms.is_none()
                && hold.lines.iter().all(|line| line.scope == demand.scope)
                // A pod that has succeeded passes nothing on, and only the watch tells.
                && gone.iter().all(|uid| self.gang.gangs.ended.get(uid).is_some_and(|it| !it.has_succeeded))
                && growth(&spare, amounts).is_empty()
                && !self.gang.lacks_budget(&demand.scope, amounts.clone()).await
            {
                let ready_by_ms = self.gang.ready_by_ms(record.timeouts);
                let (mut heirs, batch) =
                    (std::mem::take(&mut record.batches[position].pods), &mut record.batches[host]);
                let rest = batch.vacancy.take().filter(|(gone, _)| gone.len() > heirs.len());
                batch.vacancy =
                    rest.map(|(gone, until_ms)| (gone.into_iter().skip(heirs.len()).collect(), until_ms));
                if batch.pods.is_empty() && heirs.len() > 1 {
                    batch.ready_by_ms = batch.ready_by_ms.or(ready_by_ms);
                }
                batch.pods.append(&mut heirs);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
