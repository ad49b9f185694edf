//! The next step of a gang, from fresh reads. Any replica may take it, and may die after any write.
//!
//! The order is: mark the template, create the record, reserve, record the grant, resume. The way back is: revoke the
//! grant, suspend, wait for the pods to go, end the attempt, release.

use std::time::Duration;

use quorate_client::v1;

use super::api::State;
use super::job::Job;
use super::ledger::{self, Demand, is_waiting};
use super::record::{Grant, Record};
use super::{Gang, member};
use crate::Error;
use crate::object::{Kind, Object};
use crate::usage::{Amounts, Usage, growth};

/// The delay for changes that no watch reports, such as a raised limit or the deadline of a slot.
pub(super) const RECHECK: Duration = Duration::from_secs(5);
const RESYNC: Duration = Duration::from_secs(60);
/// How long an overdue Job has to become suspended.
const SUSPENSION_MS: u64 = 15_000;
/// Waiters behind this position are explained equally often.
const MAX_POSITION: u32 = 60;

/// The delay until a gang's next step; `None` if nothing is left of it.
type Next = Option<Duration>;
const AGAIN: Next = Some(Duration::ZERO);

/// The state of a gang, read while its attempt and its grant did not change.
struct Snapshot {
    record: Option<Record>,
    listed: v1::ListHoldsResponse,
    /// The hold or waiter of the current attempt.
    hold: Option<v1::Hold>,
    job: Option<Box<Job>>,
    pods: Vec<Object>,
    scope: Option<String>,
}

impl Snapshot {
    fn active_job(&self) -> Option<&Job> {
        self.job.as_deref().filter(|job| job.wants_room())
    }

    /// Until the Job is suspended, a deleted pod counts against `backoffLimit`. But its owner can obstruct that patch.
    fn must_delete_pods(&self) -> bool {
        self.listed.holds.iter().any(|hold| hold.overdue)
            && (self.active_job().is_none_or(|job| job.has_condition("Suspended"))
                || self.record.as_ref().is_some_and(|record| record.has_been_revoked_for(SUSPENSION_MS)))
    }

    /// A hold follows the moves of its scope, and the record does not.
    fn granted_scope(&self, grant: &Grant) -> Option<String> {
        let line = self.hold.as_ref().and_then(|hold| hold.lines.first());
        line.map(|line| &line.scope).or(grant.scope.as_ref()).cloned()
    }

    fn reason_to_revoke(&self, grant: &Grant) -> Option<&'static str> {
        let Some(job) = self.active_job() else { return Some("its owner suspended it") };
        let is_held = self.hold.as_ref().is_some_and(|hold| !is_waiting(hold));
        if self.hold.as_ref().is_some_and(|hold| hold.notice_ends_at_ms != 0) {
            Some("it was preempted")
        } else if job.slots() > grant.slots {
            Some("it wants more pods than it was granted")
        } else if grant.hold_id.is_some() && grant.slots > 0 && !is_held {
            Some("its hold was released")
        } else if self.scope.is_some() && self.scope != self.granted_scope(grant) {
            Some("its namespace has another scope")
        } else {
            None
        }
    }
}

impl Gang<'_> {
    pub(super) async fn step(&self) -> Result<Next, Error> {
        let Some(now) = Box::pin(self.snapshot()).await? else { return Ok(AGAIN) };
        // No failure may hold up the rest: a tenant's Job can refuse patches, and a locked quota refuses force.
        let mut outcome = Box::pin(self.bill(&now)).await;
        outcome = outcome.and(Box::pin(self.settle_other_holds(&now)).await);
        let next = Box::pin(self.advance(&now)).await;
        if now.must_delete_pods() {
            for pod in &now.pods {
                outcome = outcome.and(Box::pin(self.kill(pod)).await);
            }
        }
        outcome.and(next)
    }

    /// Starts the cost once a pod has had a node.
    async fn bill(&self, now: &Snapshot) -> Result<(), Error> {
        let has_run = |record: &Record| record.members.keys().any(|uid| self.jobs.ended.was_scheduled(uid));
        if now.pods.iter().any(|pod| !pod.spec.node_name.is_empty())
            || now.record.as_ref().is_some_and(has_run)
        {
            for hold in now.listed.holds.iter().filter(|hold| hold.defer_cost && !is_waiting(hold)) {
                self.start_cost(hold.hold_id).await?;
            }
        }
        Ok(())
    }

    async fn snapshot(&self) -> Result<Option<Snapshot>, Error> {
        let record = self.record().await?;
        let listed = self.holds().await?;
        let (job, pods) = (self.job().await?, self.pods().await?);
        // Replicas whose caches disagreed would revoke each other's grants.
        let namespace = self.kube.api.get(&Kind::Namespace, "", &self.id.namespace).await?;
        let scope = namespace.and_then(|namespace| namespace.scope());
        let phase = |record: &Record| (record.attempt_id(), record.grant.clone());
        if self.record().await?.as_ref().map(phase) != record.as_ref().map(phase) {
            return Ok(None);
        }
        let hold = record.as_ref().and_then(|record| {
            listed.holds.iter().find(|hold| match &record.grant {
                Some(grant) => grant.hold_id == Some(hold.hold_id),
                None => hold.key == self.attempt_key(record),
            })
        });
        let mut now = Snapshot { hold: hold.cloned(), record, listed, job, pods, scope };
        let granted = now.record.as_ref().and_then(Record::open_grant).map(|grant| now.granted_scope(grant));
        // A mistyped or outdated mapping must not stop a Job, which could not queue there.
        if let (Some(mapped), Some(granted)) = (&now.scope, granted)
            && granted != now.scope
            && !self.has_scope(mapped).await?
        {
            now.scope = granted;
        }
        Ok(Some(now))
    }

    /// Makes the holds outside the current attempt equal the usage of the pods that its hold does not cover.
    /// Normally that is nothing, so this releases the holds of ended attempts.
    async fn settle_other_holds(&self, now: &Snapshot) -> Result<(), Error> {
        let mut uncovered = Amounts::new();
        for pod in &now.pods {
            for (resource, amount) in member::share(self.kube, &Usage::of(&Kind::Pod, pod).amounts, 1)? {
                *uncovered.entry(resource).or_default() += amount;
            }
        }
        if let Some(hold) = now.hold.as_ref().filter(|hold| !is_waiting(hold)) {
            uncovered = growth(&ledger::amounts(hold)?, &uncovered);
        }
        for hold in now.listed.holds.iter().filter(|hold| Some(*hold) != now.hold.as_ref()) {
            if is_waiting(hold) {
                self.shrink(hold, &Amounts::new()).await?;
            } else {
                self.trim(hold, &uncovered).await?;
                uncovered = growth(&ledger::amounts(hold)?, &uncovered);
            }
        }
        let Some(scope) = &now.scope else { return Ok(()) };
        let missing = self.kube.governed(&self.kube.client, scope, uncovered).await?;
        if missing.is_empty() { Ok(()) } else { self.force(&now.listed, scope, &missing).await }
    }

    /// Gives back the part of a hold that exceeds `needed`.
    async fn trim(&self, hold: &v1::Hold, needed: &Amounts) -> Result<(), Error> {
        let held = ledger::amounts(hold)?;
        let surplus = growth(needed, &held);
        if surplus.is_empty() { Ok(()) } else { self.shrink(hold, &growth(&surplus, &held)).await }
    }

    async fn advance(&self, now: &Snapshot) -> Result<Next, Error> {
        if let Some(record) = &now.record
            && let Some(grant) = &record.grant
        {
            return Box::pin(self.follow_grant(now, record.clone(), grant)).await;
        }
        match (now.active_job(), &now.record) {
            (Some(job), _) if !job.is_adopted() => self.adopt(job).await?,
            (Some(_), None) => self.store(&Record::default()).await?,
            (Some(job), Some(record)) => match Box::pin(self.seek_grant(now, job, record)).await {
                Err(error) if !error.is_transient() => {
                    if now.hold.is_some() {
                        self.next_attempt(record).await?;
                    }
                    self.set_state(job, State::Blocked, &ledger::error_text(&error)).await?;
                    return Ok(Some(RECHECK));
                }
                next => return next,
            },
            (None, Some(record)) => self.delete_record(record).await?,
            (None, None) => {
                if let Some(job) = now.job.as_ref().filter(|job| !job.has_ended()) {
                    self.clear_state(job).await?;
                }
                return Ok(now.pods.first().map(|_| RESYNC));
            }
        };
        Ok(AGAIN)
    }

    async fn seek_grant(&self, now: &Snapshot, job: &Job, record: &Record) -> Result<Next, Error> {
        let size = match record.real_size.is_empty() {
            true => member::size(&job.spec.template)?,
            false => record.real_size.clone(),
        };
        let demand = Box::pin(self.demand(now, job, &size)).await?;
        match &now.hold {
            Some(hold) if hold.notice_ends_at_ms != 0 || !demand.matches(hold)? => {
                self.next_attempt(record).await?;
            }
            Some(hold) if is_waiting(hold) => {
                let Some((position, reasons)) = self.explain(hold.hold_id).await? else { return Ok(AGAIN) };
                self.set_state(job, State::Queued, &reasons).await?;
                return Ok(Some(
                    RECHECK * u32::try_from(position).unwrap_or(u32::MAX).clamp(1, MAX_POSITION),
                ));
            }
            None if !demand.amounts.is_empty() => {
                if !now.pods.is_empty() {
                    self.set_state(job, State::Stopping, "it has pods but no grant").await?;
                    return Ok(Some(RESYNC));
                }
                let key = self.attempt_key(record);
                if !Box::pin(self.enqueue(record, &demand)).await?
                    && self.holds().await?.holds.iter().all(|hold| hold.key != key)
                {
                    self.next_attempt(record).await?;
                }
            }
            hold => {
                let (hold_id, mut record) = (hold.as_ref().map(|hold| hold.hold_id), record.clone());
                record.grant = Some(Grant {
                    hold_id,
                    scope: now.scope.clone(),
                    size,
                    slots: job.slots(),
                    revoked: None,
                });
                record.refresh_members(&now.pods, &self.jobs.ended);
                self.store(&record).await?;
            }
        }
        Ok(AGAIN)
    }

    async fn demand(&self, now: &Snapshot, job: &Job, size: &Amounts) -> Result<Demand, Error> {
        let terms = job.terms().map_err(Error::Invalid)?;
        let Some(scope) = now.scope.clone() else {
            return Ok(Demand { scope: String::new(), amounts: Amounts::new(), terms });
        };
        self.kube.refresh_catalog().await?;
        let amounts = member::share(self.kube, size, job.slots())?;
        Ok(Demand {
            amounts: self.kube.governed_now(&self.kube.client, &scope, amounts).await?,
            scope,
            terms,
        })
    }

    async fn follow_grant(&self, now: &Snapshot, mut record: Record, grant: &Grant) -> Result<Next, Error> {
        let is_overdrawn = record.is_overdrawn || now.listed.holds.iter().any(|hold| self.is_forced(hold));
        let has_changed =
            record.refresh_members(&now.pods, &self.jobs.ended) || record.is_overdrawn != is_overdrawn;
        record.is_overdrawn = is_overdrawn;
        if let Some(reason) = &grant.revoked {
            if let Some(job) = now.active_job()
                && let Err(error) = self.set_state(job, State::Stopping, reason).await
            {
                // The room must pass on even so.
                self.kube.report(&format!("suspend {}", self.id.job()), &error);
            }
            if record.members.is_empty() {
                return self.next_attempt(&record).await.map(|_| AGAIN);
            }
            if has_changed {
                self.store(&record).await?;
            }
            return Ok(Some(RECHECK));
        }
        if let Some(reason) = now.reason_to_revoke(grant) {
            return self.revoke(&record, reason).await.map(|()| AGAIN);
        }
        let job = now.active_job().expect("the grant of any other Job is revoked");
        if !job.is_adopted() {
            return self.adopt(job).await.map(|_| AGAIN);
        }
        let slots = job.slots().max(record.members.len()).min(grant.slots);
        record.grant = Some(Grant { slots, scope: now.granted_scope(grant), ..grant.clone() });
        if (has_changed || record.grant.as_ref() != Some(grant)) && !self.store(&record).await? {
            return Ok(AGAIN);
        }
        if let Some(hold) = &now.hold {
            // A resource that this replica's catalog lacks so far is kept.
            let mut needed = if slots == 0 { Amounts::new() } else { ledger::amounts(hold)? };
            needed.append(&mut member::share(self.kube, &grant.size, slots)?);
            self.trim(hold, &needed).await?;
        }
        let detail =
            grant.hold_id.map_or("no quota applies".to_owned(), |id| format!("its pods draw on hold {id}"));
        self.set_state(job, State::Admitted, &detail).await?;
        Ok(Some(RESYNC))
    }

    /// Reads the record anew, so that a stream of admissions cannot keep the grant open by conflicts.
    async fn revoke(&self, seen: &Record, reason: &str) -> Result<(), Error> {
        while let Some(mut record) = self.record().await?.filter(|new| new.attempt_id() == seen.attempt_id())
        {
            record.revoke(reason);
            if self.store(&record).await? {
                break;
            }
        }
        Ok(())
    }

    /// Disowns the attempt's hold, which the next step releases.
    pub(super) async fn next_attempt(&self, record: &Record) -> Result<bool, Error> {
        let mut record = record.clone();
        record.attempt += 1;
        record.grant = None;
        record.is_overdrawn = false;
        self.store(&record).await
    }
}
