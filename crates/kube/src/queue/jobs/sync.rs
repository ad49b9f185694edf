//! The next step of a Job, from fresh reads. Any replica may take it, and may die after any write.
//!
//! The order is: mark the template, create the record, reserve, record the grant, resume. The way back is: revoke the
//! grant, suspend, wait for the pods to go, end the attempt, release.

use quorate_client::v1;

use super::Job;
use super::api::JobApi;
use super::draw::{NO_BUDGET, slot_lacks_budget};
use super::record::{Grant, Record, Slots};
use super::resize::{Fit, Resizer, growth_key};
use super::snapshot::Snapshot;
use crate::common::error::Error;
use crate::ledger::holds::{self, is_waiting};
use crate::model::node_filter::NodeFilter;
use crate::model::scope;
use crate::model::usage::{self, Amounts, growth};
use crate::queue::blocked::BLOCKED_RESYNC;
use crate::queue::demand::{PodSet, share};
use crate::queue::gang::Gang;
use crate::queue::holds::{error_text, notice_text, restores};
use crate::queue::objects::State;
use crate::queue::requests::EnqueueOutcome;
use crate::queue::{AGAIN, Next, Queue, RECHECK, RESYNC, until_first};

pub(in crate::queue) async fn step_job(gang: &Gang<'_>) -> Result<Next, Error> {
    let Gang { id, queue, objects, records, holds, requests } = gang;
    let Queue { config, ledger, catalog, actions, .. } = queue;
    let jobs = JobApi { id, objects, config, actions };
    let resizer = Resizer { records, holds, requests, client: &ledger.client, catalog, config };
    JobStep { gang, jobs, resizer }.run().await
}

struct JobStep<'a> {
    gang: &'a Gang<'a>,
    jobs: JobApi<'a>,
    resizer: Resizer<'a>,
}

impl JobStep<'_> {
    async fn run(&self) -> Result<Next, Error> {
        let Some(now) = Box::pin(self.snapshot()).await? else { return Ok(AGAIN) };
        // No failure may hold up the rest: a tenant's Job can refuse patches, and a locked quota refuses force.
        let mut outcome = Box::pin(self.bill(&now)).await;
        Box::pin(self.gang.queue.nodes.catch_up()).await;
        if now.must_fail_lost_pods() {
            for pod in &now.lost_pods {
                outcome = outcome.and(Box::pin(self.gang.objects.mark_failed(pod)).await);
            }
        }
        let is_open = now.record.as_ref().and_then(Record::open_grant).is_some();
        if !is_open {
            outcome = outcome.and(Box::pin(self.cover_pods(&now)).await);
        }
        let next = Box::pin(self.advance(&now)).await;
        // An open grant first gets the chance to grow without force.
        if is_open && !matches!(next, Ok(delay) if delay == AGAIN) {
            outcome = outcome.and(Box::pin(self.cover_pods(&now)).await);
        }
        if now.must_delete_pods() {
            for pod in &now.pods {
                outcome = outcome.and(Box::pin(self.gang.objects.delete(pod, true)).await);
            }
        }
        outcome.and(next)
    }

    /// Starts the cost once a pod has had a node.
    async fn bill(&self, now: &Snapshot) -> Result<(), Error> {
        let has_run = |record: &Record| {
            record.members.keys().any(|uid| self.gang.queue.ended.get(uid).is_some_and(|it| it.was_scheduled))
        };
        if now.pods.iter().any(|pod| !pod.spec.node_name.is_empty())
            || now.record.as_ref().is_some_and(has_run)
        {
            for hold in &now.listed.holds {
                self.gang.holds.start_cost(hold).await?;
            }
        }
        Ok(())
    }

    async fn snapshot(&self) -> Result<Option<Snapshot>, Error> {
        let record = self.gang.records.load::<Slots>().await?;
        let listed = self.gang.holds.list().await?;
        let (job, (pods, lost_pods)) =
            (self.jobs.get().await?, self.gang.objects.live_and_lost_pods().await?);
        let stamped = job.as_ref().map(|job| &job.spec.template).or(pods.first());
        let submitter = stamped.and_then(scope::submitter).map(str::to_owned);
        let scope =
            self.gang.objects.mapped_scope().await?.map(|it| scope::resolve(&it, submitter.as_deref()));
        let phase = |record: &Record| (record.attempt_id(), record.grant.clone());
        if self.gang.records.load::<Slots>().await?.as_ref().map(phase) != record.as_ref().map(phase) {
            return Ok(None);
        }
        let owned =
            listed.holds.iter().filter(|hold| record.as_ref().is_some_and(|record| self.owns(record, hold)));
        let mut now = Snapshot {
            holds: owned.cloned().collect(),
            record,
            listed,
            job,
            pods,
            lost_pods,
            submitter,
            scope,
        };
        now.holds.sort_by_key(|hold| hold.hold_id);
        let granted = now.record.as_ref().and_then(Record::open_grant).map(|grant| now.granted_scope(grant));
        // A mistyped or outdated mapping must not stop a Job, which could not queue there.
        if let (Some(mapped), Some(granted)) = (&now.scope, granted)
            && granted != now.scope
            && !self.gang.holds.has_scope(mapped).await?
        {
            now.scope = granted;
        }
        Ok(Some(now))
    }

    fn owns(&self, record: &Record, hold: &v1::Hold) -> bool {
        match &record.grant {
            None => hold.key == self.gang.holds.attempt_key(&record.attempt_id()),
            Some(grant) if is_waiting(hold) => {
                grant.revoked.is_none() && hold.key == growth_key(&self.gang.holds, record, grant.growths)
            }
            Some(grant) => {
                grant.hold_id == Some(hold.hold_id)
                    || restores(hold) == Some(&self.gang.holds.attempt_key(&record.attempt_id()))
                    || hold.key.starts_with(&growth_key(&self.gang.holds, record, ""))
            }
        }
    }

    async fn cover_pods(&self, now: &Snapshot) -> Result<(), Error> {
        let mut used = Amounts::new();
        for pod in &now.pods {
            usage::add(
                &mut used,
                share(&self.gang.queue.catalog, &self.gang.queue.claims.stored_size(pod).await?.0, 1)?,
            );
        }
        let uncovered = growth(&holds::total(&now.holds)?, &used);
        self.gang
            .holds
            .settle_other_holds(&now.listed, |hold| now.holds.contains(hold), uncovered, now.scope.as_deref())
            .await
    }

    async fn advance(&self, now: &Snapshot) -> Result<Next, Error> {
        if let Some(record) = &now.record
            && let Some(grant) = &record.grant
        {
            return Box::pin(self.follow_grant(now, record.clone(), grant)).await;
        }
        match (now.active_job(), &now.record) {
            (Some(job), _) if !job.is_adopted() => self.jobs.adopt(job).await?,
            (Some(_), None) => self.gang.records.store(&mut Record::default()).await?,
            (Some(job), Some(record)) => return Box::pin(self.wait_in_queue(now, job, record)).await,
            (None, Some(record)) => self.gang.records.delete(record).await?,
            (None, None) => {
                if let Some(job) = now.job.as_ref().filter(|job| !job.has_ended()) {
                    self.jobs.clear_state(job).await?;
                }
                return Ok(now.pods.first().map(|_| RESYNC));
            }
        };
        Ok(AGAIN)
    }

    async fn wait_in_queue(&self, now: &Snapshot, job: &Job, record: &Record) -> Result<Next, Error> {
        let (error, delay) = match self.pod_set(now, job, record).await {
            Ok(pod_set) => match Box::pin(self.seek_grant(now, job, record, &pod_set)).await {
                Err(error) if !error.is_transient() => {
                    self.gang.queue.blocked.note(self.gang.id, &pod_set, &error);
                    (error, BLOCKED_RESYNC)
                }
                next => return next,
            },
            Err(error) if error.is_transient() => return Err(error),
            // No watch reports a new claim template.
            Err(error) => (error, RESYNC / 4),
        };
        self.jobs.set_state(job, State::Blocked, &error_text(&error)).await?;
        if now.holds.is_empty() { Ok(Some(delay)) } else { self.next_attempt(record).await.map(|_| AGAIN) }
    }

    async fn pod_set(&self, now: &Snapshot, job: &Job, record: &Record) -> Result<PodSet, Error> {
        if let Some(refusal) = &record.refusal {
            return Err(Error::Invalid(refusal.clone()));
        }
        let terms = job.terms(&self.gang.queue.config).map_err(Error::Invalid)?;
        let size = match record.real_size.is_empty() {
            true => self.gang.queue.claims.planned_size(&self.gang.id.namespace, &job.spec.template).await?,
            false => record.real_size.clone(),
        };
        let size =
            if terms.gpu_types.is_empty() { size } else { self.gang.queue.config.gpu_types.deselect(size) };
        let (sizes, nodes) = (
            [(size, job.slots())].into(),
            [NodeFilter::of(&self.gang.queue.config.gpu_types, &job.spec.template)].into(),
        );
        Ok(PodSet {
            scope: now.scope.clone(),
            submitter: now.submitter.clone(),
            sizes,
            nodes,
            service: None,
            terms,
        })
    }

    async fn seek_grant(
        &self,
        now: &Snapshot,
        job: &Job,
        record: &Record,
        pod_set: &PodSet,
    ) -> Result<Next, Error> {
        let demand = Box::pin(self.gang.queue.resolver.demand(pod_set)).await?;
        match now.holds.first() {
            Some(hold) if hold.notice_ends_at_ms != 0 || !demand.matches(hold)? => {
                self.next_attempt(record).await?;
            }
            Some(hold) if is_waiting(hold) => {
                let Some(explanation) = self.gang.holds.explain(hold.hold_id).await? else {
                    return Ok(AGAIN);
                };
                self.jobs.set_state(job, State::Queued, &explanation.text()).await?;
                return Ok(Some(explanation.refresh_delay()));
            }
            None if !demand.is_empty() => {
                if !now.pods.is_empty() {
                    self.jobs.set_state(job, State::Stopping, "it has pods but no grant").await?;
                    return Ok(Some(RESYNC));
                }
                if let EnqueueOutcome::KeySpent(rejection) = Box::pin(
                    self.gang.requests.enqueue(self.gang.holds.attempt_key(&record.attempt_id()), &demand),
                )
                .await?
                {
                    self.next_attempt(record).await?;
                    return rejection.map_or(Ok(AGAIN), Err);
                }
            }
            hold => {
                let (gpu_type, mut record) = (demand.gpu_type(hold), record.clone());
                let size = self
                    .gang
                    .queue
                    .config
                    .gpu_types
                    .select(pod_set.sizes.keys().next().cloned().unwrap_or_default(), gpu_type.as_ref());
                if !record.real_size.is_empty() {
                    record.real_size = size.clone();
                }
                record.grant = Some(Grant {
                    hold_id: hold.map(|hold| hold.hold_id),
                    epoch: now.listed.epoch_id,
                    scope: now.scope.clone(),
                    size,
                    slots: job.slots(),
                    revoked: None,
                    gpu_type,
                    ready_by_ms: hold.and(self.gang.queue.config.ready_by_ms(record.timeouts)),
                    was_ready: false,
                    budget_notice_ms: None,
                    submitter: now.submitter.clone(),
                    succeeded_before: job.succeeded(),
                    growth: None,
                    growths: 0,
                });
                record.refresh_members(&now.pods, &self.gang.queue.ended);
                self.gang.records.store(&mut record).await?;
            }
        }
        Ok(AGAIN)
    }

    async fn follow_grant(&self, now: &Snapshot, mut record: Record, grant: &Grant) -> Result<Next, Error> {
        let is_overdrawn =
            record.is_overdrawn || now.listed.holds.iter().any(|hold| self.gang.holds.is_forced(hold));

        let has_changed =
            record.refresh_members(&now.pods, &self.gang.queue.ended) || record.is_overdrawn != is_overdrawn;
        record.is_overdrawn = is_overdrawn;
        if let Some(reason) = &grant.revoked {
            if let Some(job) = now.active_job()
                && let Err(error) = self.jobs.set_state(job, State::Stopping, reason).await
            {
                // The room must pass on even so.
                self.gang.queue.metrics.report(&format!("suspend {}", self.gang.id.job()), &error);
            }
            if record.members.is_empty() {
                return self.next_attempt(&record).await.map(|_| AGAIN);
            }
            if has_changed {
                self.gang.records.store(&mut record).await?;
            }
            return Ok(Some(RECHECK));
        }
        let epoch = now.listed.epoch_id;
        let is_lost = grant.epoch != epoch && now.lacks_hold(grant);
        let has_first_scope = grant.scope.is_none() && now.scope.is_some() && grant.slots > 0;
        // In both cases the pods run already, so they get a forced hold and are not stopped.
        if let Some(job) = now.active_job().filter(|_| is_lost || has_first_scope) {
            let scope = grant.scope.clone().or_else(|| now.scope.clone());
            let (key, terms) = (
                self.gang.holds.restored_key(&record.attempt_id(), epoch),
                job.terms(&self.gang.queue.config).unwrap_or_default(),
            );
            let amounts = share(&self.gang.queue.catalog, &grant.size, grant.slots)?;
            let hold_id = match now.holds.iter().find(|hold| hold.key == key) {
                Some(hold) => Some(hold.hold_id),
                None => Box::pin(self.gang.requests.restore(key, scope.as_ref(), amounts, terms)).await?,
            };
            record.grant = Some(Grant { hold_id, epoch, scope, ..grant.clone() });
            return self.gang.records.store(&mut record).await.map(|_| AGAIN);
        }
        let Some(job) = now.active_job() else {
            return self.revoke(&record, "its owner suspended it").await.map(|()| AGAIN);
        };
        let new_deadline_ms = self.gang.queue.config.ready_by_ms(record.timeouts);
        let mut current = Grant { epoch, ..now.with_readiness(grant, job, new_deadline_ms) };
        if let Some(hold) = now.holds.first() {
            current.budget_notice_ms =
                Box::pin(self.gang.queue.budgets().notice_end_ms(hold, grant.budget_notice_ms)).await;
        }
        if let Some(reason) = now.reason_to_revoke(job, &current) {
            return self.revoke(&record, reason).await.map(|()| AGAIN);
        }
        if !job.is_adopted() {
            return self.jobs.adopt(job).await.map(|_| AGAIN);
        }
        (current.slots, current.scope) =
            (job.slots().max(record.members.len()).min(grant.slots), now.granted_scope(grant));
        record.grant = Some(current.clone());
        if (has_changed || current != *grant) && !self.gang.records.store(&mut record).await? {
            return Ok(AGAIN);
        }
        Box::pin(self.run_job(now, job, record, &current)).await
    }

    async fn run_job(
        &self,
        now: &Snapshot,
        job: &Job,
        mut record: Record,
        grant: &Grant,
    ) -> Result<Next, Error> {
        let is_idle = record.members.is_empty() && grant.slots > 0;
        if is_idle && slot_lacks_budget(self.gang, grant).await? {
            return self.revoke(&record, NO_BUDGET).await.map(|()| AGAIN);
        }
        let delay = until_first(now.stop(job, grant).map(|(at, _)| at).into_iter().chain(grant.ready_by_ms));
        let growth = match Box::pin(self.resizer.fit(now, job, &record, grant)).await? {
            Fit::Changed => return Ok(AGAIN),
            Fit::Exact
                if record.is_overdrawn
                    && !now.listed.holds.iter().any(|hold| self.gang.holds.is_forced(hold)) =>
            {
                record.is_overdrawn = false;
                return self.gang.records.store(&mut record).await.map(|_| AGAIN);
            }
            Fit::Exact => String::new(),
            Fit::Waiting(reasons) => format!("; it waits to grow {reasons}"),
            Fit::Blocked(_) if is_idle => {
                return self.revoke(&record, "its pods need more than it was granted").await.map(|()| AGAIN);
            }
            Fit::Blocked(error) => format!("; it cannot grow\n{}", error_text(&error)),
        };
        if let Some(notice) = now.holds.iter().find_map(|hold| notice_text(hold, grant.budget_notice_ms)) {
            return self.jobs.show_notice(job, &notice).await.map(|()| Some(delay));
        }
        if job.spec.suspend && self.jobs.prepare(job, grant).await? {
            return Ok(AGAIN);
        }
        let detail = now
            .holds
            .first()
            .map_or("no quota applies".to_owned(), |hold| format!("its pods draw on hold {}", hold.hold_id));
        let is_stranded = now.pods.iter().any(|pod| pod.is_unschedulable() && !pod.is_terminating());
        let stranded = if is_stranded { ", but a pod fits no node; the pod's events say why" } else { "" };
        self.jobs.set_state(job, State::Admitted, &(detail + stranded + &growth)).await?;
        Ok(Some(if growth.is_empty() { delay } else { delay.min(2 * RECHECK) }))
    }

    /// Reads the record anew, so that a stream of admissions cannot keep the grant open by conflicts.
    async fn revoke(&self, seen: &Record, reason: &str) -> Result<(), Error> {
        while let Some(mut record) =
            self.gang.records.load::<Slots>().await?.filter(|new| new.attempt_id() == seen.attempt_id())
        {
            record.revoke(reason);
            if self.gang.records.store(&mut record).await? {
                break;
            }
        }
        Ok(())
    }

    /// Disowns the attempt's hold, which the next step releases.
    async fn next_attempt(&self, record: &Record) -> Result<bool, Error> {
        let mut record = record.clone();
        record.attempt += 1;
        record.grant = None;
        record.is_overdrawn = false;
        self.gang.records.store(&mut record).await
    }
}
