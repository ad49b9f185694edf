//! Fits the holds of an open grant to its Job, without stopping a pod. Growth is recorded before it is asked for, and
//! only while no shrink can be under way.

use quorate_client::{Client, v1};

use super::Job;
use super::record::{Grant, Growth, Record};
use super::snapshot::Snapshot;
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::ledger::dry_run::fits_without;
use crate::ledger::holds::{self, is_waiting};
use crate::model::usage::{self, Amounts, growth};
use crate::queue::QueueConfig;
use crate::queue::demand::{Demand, share};
use crate::queue::holds::Holds;
use crate::queue::lease::Records;
use crate::queue::requests::{EnqueueOutcome, Requests};

pub(super) enum Fit {
    Exact,
    /// The record or a hold has changed.
    Changed,
    /// With the reasons why the growth waits.
    Waiting(String),
    Blocked(Error),
}

pub(super) fn growth_key(holds: &Holds<'_>, record: &Record, number: impl std::fmt::Display) -> String {
    format!("{}+{number}", holds.attempt_key(&record.attempt_id()))
}

pub(super) struct Resizer<'a> {
    pub records: &'a Records<'a>,
    pub holds: &'a Holds<'a>,
    pub requests: &'a Requests<'a>,
    pub client: &'a Client,
    pub catalog: &'a Catalog,
    pub config: &'a QueueConfig,
}

impl Resizer<'_> {
    /// `record` is as stored, with `grant`.
    pub(super) async fn fit(
        &self,
        now: &Snapshot,
        job: &Job,
        record: &Record,
        grant: &Grant,
    ) -> Result<Fit, Error> {
        let mut needed = share(self.catalog, &grant.size, grant.slots)?;
        if let Some(Growth { size, slots }) = &grant.growth {
            usage::raise(&mut needed, share(self.catalog, size, *slots)?);
        }
        let Some(missing) = self.trim_all(now, grant, needed).await? else { return Ok(Fit::Changed) };
        let size = if record.real_size.is_empty() { &grant.size } else { &record.real_size };
        let wanted = Some(Growth { size: size.clone(), slots: job.slots().max(grant.slots) });
        let wanted = wanted.filter(|it| it.size != grant.size || it.slots != grant.slots);
        let next = Grant { growths: grant.growths + 1, ..grant.clone() };
        if wanted != grant.growth {
            return self.regrant(record, Grant { growth: wanted, ..next }).await;
        }
        let missing = match &grant.scope {
            Some(scope) => self.catalog.governed(self.client, scope, missing).await?,
            None => Amounts::new(),
        };
        let key = growth_key(self.holds, record, grant.growths);
        if let Some(request) = Box::pin(self.in_place_of_forced(now, job, grant, &missing)).await? {
            let request = v1::ReserveRequest { key: key.clone(), mode: v1::Mode::Force.into(), ..request };
            if now.holds.iter().all(|hold| hold.key != key) {
                self.holds.changed("grow", holds::reserve(self.client, request).await.err())?;
            }
            return self.regrant(record, next).await;
        }
        match (now.holds.iter().find(|hold| hold.key == key), wanted) {
            (Some(hold), _) if is_waiting(hold) && holds::amounts(hold)? == missing => {
                Ok(self.holds.explain(hold.hold_id).await?.map_or(Fit::Changed, |it| Fit::Waiting(it.text())))
            }
            (Some(_), _) => self.regrant(record, next).await,
            (None, None) if missing.is_empty() => Ok(Fit::Exact),
            (None, Some(Growth { size, slots })) if missing.is_empty() => {
                self.regrant(record, Grant { size, slots, growth: None, ..next }).await
            }
            (None, _) => match Box::pin(self.grow(now, job, grant, key, missing)).await {
                Ok(EnqueueOutcome::Done) => Ok(Fit::Changed),
                Ok(EnqueueOutcome::KeySpent(error)) => {
                    self.regrant(record, next).await.map(|fit| error.map_or(fit, Fit::Blocked))
                }
                Err(error) if error.is_transient() => Err(error),
                Err(error) => Ok(Fit::Blocked(error)),
            },
        }
    }

    async fn regrant(&self, record: &Record, grant: Grant) -> Result<Fit, Error> {
        let mut record = record.clone();
        record.grant = Some(grant);
        self.records.store(&mut record).await.map(|_| Fit::Changed)
    }

    /// The amounts that the holds lack, or `None` if one had a surplus.
    async fn trim_all(
        &self,
        now: &Snapshot,
        grant: &Grant,
        mut needed: Amounts,
    ) -> Result<Option<Amounts>, Error> {
        // A resource that this replica's catalog or configuration lacks so far is kept.
        for (name, amount) in holds::total(&now.holds)?.into_iter().filter(|_| grant.slots > 0) {
            needed.entry(name).or_insert(amount);
        }
        for hold in now.holds.iter().filter(|hold| !is_waiting(hold)) {
            if self.holds.trim(hold, &needed).await? {
                return Ok(None);
            }
            needed = growth(&holds::amounts(hold)?, &needed);
        }
        Ok(Some(needed))
    }

    fn further(&self, now: &Snapshot, job: &Job, grant: &Grant, amounts: Amounts) -> Result<Demand, Error> {
        let mut terms = job.terms(self.config).map_err(Error::Invalid)?;
        // With other terms, the growth could preempt its own Job.
        if let Some(hold) = now.holds.first() {
            terms.is_preemptible = hold.preemptible;
            if hold.preemptible {
                terms.priority = hold.priority;
            }
        }
        Ok(Demand { scope: grant.scope.clone().unwrap_or_default(), choices: vec![(None, amounts)], terms })
    }

    /// The reservation of a growth that only the Job's own forced holds keep out.
    async fn in_place_of_forced(
        &self,
        now: &Snapshot,
        job: &Job,
        grant: &Grant,
        missing: &Amounts,
    ) -> Result<Option<v1::ReserveRequest>, Error> {
        let forced: Vec<_> = now.listed.holds.iter().filter(|hold| self.holds.is_forced(hold)).collect();
        if forced.is_empty() || missing.is_empty() {
            return Ok(None);
        }
        let trying = async {
            let request = v1::ReserveRequest {
                wait_ms: None,
                ..self.requests.check(&self.further(now, job, grant, missing.clone())?).await?
            };
            let ended = now.holds.iter().filter(|hold| is_waiting(hold)).chain(forced);
            Ok::<_, Error>(
                fits_without(self.client, ended.map(|hold| hold.hold_id).collect(), &request)
                    .await?
                    .then_some(request),
            )
        };
        trying.await.or_else(|error| if error.is_transient() { Err(error) } else { Ok(None) })
    }

    /// A resize can neither wait nor add a resource; a further hold can.
    async fn grow(
        &self,
        now: &Snapshot,
        job: &Job,
        grant: &Grant,
        key: String,
        missing: Amounts,
    ) -> Result<EnqueueOutcome, Error> {
        if let Some(hold) = now.holds.first() {
            let mut grown = holds::amounts(hold)?;
            usage::add(&mut grown, missing.clone());
            if grown.len() == hold.lines.len() {
                match self.holds.resize(hold, &grown, "grow").await {
                    Err(error) if !error.is_transient() => {}
                    resized => return resized.map(|()| EnqueueOutcome::Done),
                }
            }
        }
        let demand = |amounts| self.further(now, job, grant, amounts);
        let further = demand(missing.clone())?;
        if further.terms.booking_id == 0 {
            // The growth alone might wait for ever for the room that the Job itself has.
            let mut whole = holds::total(&now.holds)?;
            usage::add(&mut whole, missing);
            self.requests.check(&demand(whole)?).await?;
        } else {
            // A booking refuses that check, so the growth of a draw stays out of the queue.
            let request = v1::ReserveRequest { wait_ms: None, ..self.requests.check(&further).await? };
            Box::pin(self.client.check(request)).await?;
        }
        self.requests.enqueue(key, &further).await
    }
}
