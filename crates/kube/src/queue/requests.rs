//! The reservations of a gang: one request with an alternative for each GPU type.

use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};

use super::demand::Demand;
use super::holds::Holds;
use super::terms::Terms;
use crate::accounting::standby::{self, Standbys, TakeOutcome};
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::ledger::holds::{self, TERMS};
use crate::model::usage::{Amounts, growth};

/// A gang that has waited this long queues anew.
const WAIT_MS: u64 = 365 * 24 * 3_600_000;

pub(super) enum EnqueueOutcome {
    Done,
    /// The key would replay an earlier outcome, or this rejection.
    KeySpent(Option<Error>),
}

pub(super) struct Requests<'a> {
    pub holds: Holds<'a>,
    pub client: &'a Client,
    pub catalog: &'a Catalog,
    pub standbys: &'a Standbys,
}

impl Requests<'_> {
    fn request(&self, Demand { scope, choices, terms }: &Demand) -> v1::ReserveRequest {
        let alternatives =
            choices[1..].iter().map(|(_, amounts)| v1::Alternative { lines: holds::lines(scope, amounts) });
        let mut request = v1::ReserveRequest {
            priority: terms.priority,
            preemptible: terms.is_preemptible,
            confirm_release: terms.is_preemptible,
            booking_id: terms.booking_id,
            wait_ms: (terms.booking_id == 0).then_some(WAIT_MS),
            run_ms: terms.run_ms,
            lasting: terms.is_lasting && !terms.is_preemptible,
            alternatives: alternatives.collect(),
            ..self.holds.reservation(scope, &choices[0].1)
        };
        request.labels.insert(TERMS.to_owned(), terms.label());
        request
    }

    /// Only a waiter or a preemptible hold has a priority.
    fn immediate_request(&self, demand: &Demand) -> v1::ReserveRequest {
        let request = self.request(demand);
        let priority = if request.preemptible { request.priority } else { 0 };
        v1::ReserveRequest { wait_ms: None, priority, ..request }
    }

    /// Forces a grant that a restore of the ledger has lost back, with its terms. Returns the new hold, unless no quota
    /// governs the amounts.
    pub(super) async fn restore(
        &self,
        key: String,
        scope: Option<&String>,
        amounts: Amounts,
        terms: Terms,
    ) -> Result<Option<u64>, Error> {
        let (Some(scope), client) = (scope.cloned(), self.client) else { return Ok(None) };
        let choices = vec![(None, self.catalog.governed_now(client, &scope, amounts).await?)];
        let demand = Demand { scope, choices, terms };
        if demand.is_empty() {
            return Ok(None);
        }
        let mut request =
            v1::ReserveRequest { mode: v1::Mode::Force.into(), ..self.immediate_request(&demand) };
        // The booking may be lost too, and a max-run may be shorter than the deadline.
        match Box::pin(client.check(request.clone())).await.map_err(Error::from) {
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => {
                (request.booking_id, request.run_ms) = (0, None);
                // The key would replay a rejection, as by a lock, for the whole epoch.
                Box::pin(client.check(request.clone())).await?;
            }
            Ok(_) => {}
        }
        let grant = Box::pin(holds::reserve(client, v1::ReserveRequest { key, ..request })).await?;
        self.holds.changed("force", None).map(|()| Some(grant.hold_id))
    }

    /// The reservation, if it may enter the queue. A check costs neither a key nor an event.
    pub(super) async fn check(&self, demand: &Demand) -> Result<v1::ReserveRequest, Error> {
        let mut request = self.request(demand);
        loop {
            match Box::pin(self.client.check(request.clone())).await.map_err(Error::from) {
                // A deadline is only an upper bound, so the quota's max-run takes its place.
                Err(error) if error.precondition() == reason::RUN_TOO_LONG && request.run_ms.is_some() => {
                    request.run_ms = None;
                }
                // A draw queues for the amounts that are not booked.
                Err(denial)
                    if request.wait_ms.is_none() && matches!(denial.reason(), Some(Reason::Denied(_))) =>
                {
                    request.wait_ms = Some(WAIT_MS);
                    return match Box::pin(self.client.check(request.clone())).await.map_err(Error::from) {
                        Err(error) if error.is_transient() => Err(error),
                        queued => queued.map(|_| request).or(Err(denial)),
                    };
                }
                checked => return checked.map(|_| request),
            }
        }
    }

    pub(super) async fn fits_now(&self, demand: &Demand) -> bool {
        let Ok(request) = self.check(demand).await else { return false };
        Box::pin(self.client.check(v1::ReserveRequest { wait_ms: None, ..request })).await.is_ok()
    }

    pub(super) async fn enqueue(&self, key: String, demand: &Demand) -> Result<EnqueueOutcome, Error> {
        let request = v1::ReserveRequest { key: key.clone(), ..self.check(demand).await? };
        let reserved = Box::pin(holds::reserve(self.client, request)).await;
        self.enqueued(&key, reserved).await
    }

    /// Swaps standbys into the hold of a demand.
    pub(super) async fn take_room(
        &self,
        key: String,
        demand: &Demand,
        standbys: &[v1::Hold],
    ) -> Result<TakeOutcome<EnqueueOutcome>, Error> {
        let (room, choices) = (holds::total(standbys)?, &demand.choices);
        let choice = choices.iter().min_by_key(|(_, amounts)| growth(&room, amounts).len());
        let demand = Demand { choices: choice.into_iter().cloned().collect(), ..demand.clone() };
        let request = v1::ReserveRequest {
            key: key.clone(),
            run_ms: standby::run_left_ms(standbys),
            ..self.immediate_request(&demand)
        };
        let swapped = match Box::pin(self.standbys.take_room(standbys, request)).await {
            Ok(TakeOutcome::Short(denial)) => return Ok(TakeOutcome::Short(denial)),
            Ok(TakeOutcome::Released) => return Ok(TakeOutcome::Released),
            Ok(TakeOutcome::Swapped(grant)) => Ok(grant),
            Err(error) => Err(error),
        };
        self.enqueued(&key, swapped).await.map(TakeOutcome::Swapped)
    }

    async fn enqueued(
        &self,
        key: &str,
        reserved: Result<v1::ReserveResponse, Error>,
    ) -> Result<EnqueueOutcome, Error> {
        match reserved {
            Ok(response) if !response.replayed => {
                self.holds.changed("queue", None).map(|()| EnqueueOutcome::Done)
            }
            Err(error) if error.is_transient() => Err(error),
            // Another replica may be granted under this key next, and a new key would disown its hold. Where a denial
            // does use up the key, as at cluster version 16, the next try gets a replay.
            Err(error) if error.is_denial() && !error.is_replayed() => Err(error),
            Err(error) if !error.is_denial() && !error.is_lost_race() => {
                Ok(EnqueueOutcome::KeySpent(Some(error)))
            }
            _ if self.holds.list().await?.holds.iter().any(|hold| hold.key == key) => {
                Ok(EnqueueOutcome::Done)
            }
            _ => Ok(EnqueueOutcome::KeySpent(None)),
        }
    }
}
