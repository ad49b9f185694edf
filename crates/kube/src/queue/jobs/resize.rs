//! Fits the holds of an open grant to its Job, without stopping a pod. Growth is recorded before it is asked for, and
//! only while no shrink can be under way.

use quorate_client::v1;

use super::Job;
use super::record::{Grant, Growth, Record};
use super::sync::Snapshot;
use crate::common::error::Error;
use crate::ledger::holds::{self, is_waiting};
use crate::model::marks;
use crate::model::usage::{self, Amounts, growth};
use crate::queue::Gang;
use crate::queue::demand::{Demand, Enqueued};

pub(super) enum Fit {
    Exact,
    /// The record or a hold has changed.
    Changed,
    /// With the reasons why the growth waits.
    Waiting(String),
    Blocked(Error),
}

impl Gang<'_> {
    /// `record` is as stored, with `grant`.
    pub(super) async fn fit(
        &self,
        now: &Snapshot,
        job: &Job,
        record: &Record,
        grant: &Grant,
    ) -> Result<Fit, Error> {
        let mut needed = marks::share(self.kube, &grant.size, grant.slots)?;
        if let Some(Growth { size, slots }) = &grant.growth {
            usage::raise(&mut needed, marks::share(self.kube, size, *slots)?);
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
            Some(scope) => self.kube.governed(&self.kube.client, scope, missing).await?,
            None => Amounts::new(),
        };
        let key = self.growth_key(record, grant.growths);
        if let Some(request) = Box::pin(self.in_place_of_forced(now, job, grant, &missing)).await? {
            let request = v1::ReserveRequest { key: key.clone(), mode: v1::Mode::Force.into(), ..request };
            if now.holds.iter().all(|hold| hold.key != key) {
                self.changed("grow", holds::reserve(&self.kube.client, request).await.err())?;
            }
            return self.regrant(record, next).await;
        }
        match (now.holds.iter().find(|hold| hold.key == key), wanted) {
            (Some(hold), _) if is_waiting(hold) && holds::amounts(hold)? == missing => {
                Ok(self.explain(hold.hold_id).await?.map_or(Fit::Changed, |it| Fit::Waiting(it.text())))
            }
            (Some(_), _) => self.regrant(record, next).await,
            (None, None) if missing.is_empty() => Ok(Fit::Exact),
            (None, Some(Growth { size, slots })) if missing.is_empty() => {
                self.regrant(record, Grant { size, slots, growth: None, ..next }).await
            }
            (None, _) => match Box::pin(self.grow(now, job, grant, key, missing)).await {
                Ok(Enqueued::Done) => Ok(Fit::Changed),
                Ok(Enqueued::KeySpent(error)) => {
                    self.regrant(record, next).await.map(|fit| error.map_or(fit, Fit::Blocked))
                }
                Err(error) if error.is_transient() => Err(error),
                Err(error) => Ok(Fit::Blocked(error)),
            },
        }
    }

    pub(super) fn growth_key(&self, record: &Record, number: impl std::fmt::Display) -> String {
        format!("{}+{number}", self.attempt_key(&record.attempt_id()))
    }

    async fn regrant(&self, record: &Record, grant: Grant) -> Result<Fit, Error> {
        let mut record = record.clone();
        record.grant = Some(grant);
        self.store(&mut record).await.map(|_| Fit::Changed)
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
            if self.trim(hold, &needed).await? {
                return Ok(None);
            }
            needed = growth(&holds::amounts(hold)?, &needed);
        }
        Ok(Some(needed))
    }

    fn further(&self, now: &Snapshot, job: &Job, grant: &Grant, amounts: Amounts) -> Result<Demand, Error> {
        let mut terms = job.terms(self.kube).map_err(Error::Invalid)?;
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
        let forced: Vec<_> = now.listed.holds.iter().filter(|hold| self.is_forced(hold)).collect();
        if forced.is_empty() || missing.is_empty() {
            return Ok(None);
        }
        let trying = async {
            let request = v1::ReserveRequest {
                wait_ms: None,
                ..self.check(&self.further(now, job, grant, missing.clone())?).await?
            };
            let ended = now.holds.iter().filter(|hold| is_waiting(hold)).chain(forced);
            Ok::<_, Error>(
                self.kube
                    .fits_without(ended.map(|hold| hold.hold_id).collect(), &request)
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
    ) -> Result<Enqueued, Error> {
        if let Some(hold) = now.holds.first() {
            let mut grown = holds::amounts(hold)?;
            usage::add(&mut grown, missing.clone());
            if grown.len() == hold.lines.len() {
                match self.resize(hold, &grown, "grow").await {
                    Err(error) if !error.is_transient() => {}
                    resized => return resized.map(|()| Enqueued::Done),
                }
            }
        }
        let demand = |amounts| self.further(now, job, grant, amounts);
        let further = demand(missing.clone())?;
        if further.terms.booking_id == 0 {
            // The growth alone might wait for ever for the room that the Job itself has.
            let mut whole = holds::total(&now.holds)?;
            usage::add(&mut whole, missing);
            self.check(&demand(whole)?).await?;
        } else {
            // A booking refuses that check, so the growth of a draw stays out of the queue.
            let request = v1::ReserveRequest { wait_ms: None, ..self.check(&further).await? };
            Box::pin(self.kube.client.check(request)).await?;
        }
        self.enqueue(key, &further).await
    }
}
