//! A *standby* keeps room for the next pod of a workload, and costs nothing. It is the room of a pod that has ended,
//! or a waiter that reclaims for a denied one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::reason;
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use tokio::sync::Notify;

use super::shortfall::{Shortfall, shortfall_of};
use super::standby;
use crate::api::client::Api;
use crate::api::permissions::Permissions;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::booking::still_draws;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::ledger::holds::{self, STANDBY_FAMILY, TERMS, is_waiting};
use crate::ledger::swap::swap;
use crate::model::usage::{Amounts, growth};
use crate::model::workload::Workload;

/// Above the longest backoff of Kubernetes' controllers, 1,000 s.
const TTL_MS: u64 = 20 * 60_000;
/// How long a standby waits to reclaim.
pub(crate) const RECLAIM_WAIT_MS: u64 = 24 * 3_600_000;

pub(crate) struct Standbys {
    api: Arc<Api>,
    permissions: Arc<Permissions>,
    ledger: Arc<Ledger>,
    catalog: Arc<Catalog>,
    metrics: Arc<Metrics>,
    /// The jobs that have a standby, with the number of usable ones. Other admissions need no further call.
    jobs: Mutex<BTreeMap<String, usize>>,
    pub review_due: Notify,
}

/// The result of offering standbys to a new pod.
pub(crate) enum TakeOutcome<T> {
    Swapped(T),
    /// The pod is larger, and the difference was denied for this reason. The standbys stay, as a rollback needs them.
    Short(Error),
    /// The ledger refused the swap, so the standbys were of no use.
    Released,
}

/// The time until the first of some holds ends.
pub(crate) fn run_left_ms(holds: &[v1::Hold]) -> Option<u64> {
    let ending = holds.iter().filter(|hold| hold.ends_at_ms != 0);
    // The ledger's clock may be ahead of this one.
    ending.map(|it| it.ends_at_ms.saturating_sub(SystemClock.now_ms().max(it.created_at_ms)).max(1)).min()
}

pub(crate) fn is_usable(hold: &v1::Hold) -> bool {
    !is_waiting(hold) && hold.notice_ends_at_ms == 0
}

impl Standbys {
    pub(crate) fn new(
        api: Arc<Api>,
        permissions: Arc<Permissions>,
        ledger: Arc<Ledger>,
        catalog: Arc<Catalog>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self { api, permissions, ledger, catalog, metrics, jobs: Mutex::default(), review_due: Notify::new() }
    }

    fn jobs(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.jobs.lock().expect("nothing panics while it holds the standbys")
    }

    pub(crate) fn note_job(&self, job: &str) {
        self.jobs().entry(job.to_owned()).or_default();
    }

    pub(crate) fn may_exist(&self, workload: &Workload) -> bool {
        self.jobs().contains_key(&workload.job())
    }

    /// As of the last review.
    pub(crate) fn known_usable(&self, workload: &Workload) -> usize {
        self.jobs().get(&workload.job()).copied().unwrap_or(0)
    }

    /// This cluster's standbys of a job, or of all for "".
    pub(crate) async fn list(&self, job: &str) -> Result<v1::ListHoldsResponse, Error> {
        let mut listed =
            holds::list(&self.ledger.client, &self.ledger.consumer_of(STANDBY_FAMILY), job).await?;
        listed.holds.retain(|hold| self.ledger.is_own(hold));
        Ok(listed)
    }

    /// Reads all standbys and remembers their jobs. Returns the ledger's epoch, and the standbys by job.
    pub(crate) async fn refresh(&self) -> Result<(u64, BTreeMap<String, Vec<v1::Hold>>), Error> {
        let (before, mut by_job) = (self.jobs().clone(), BTreeMap::<_, Vec<_>>::new());
        let listed = self.list("").await?;
        for hold in listed.holds {
            by_job.entry(hold.job.clone()).or_default().push(hold);
        }
        self.jobs().retain(|job, _| !before.contains_key(job) || by_job.contains_key(job));
        let usable = |holds: &[v1::Hold]| holds.iter().filter(|hold| is_usable(hold)).count();
        self.jobs().extend(by_job.iter().map(|(job, holds)| (job.clone(), usable(holds))));
        Ok((listed.epoch_id, by_job))
    }

    pub(crate) async fn shortfall(&self, workload: &Workload) -> Result<Shortfall, Error> {
        shortfall_of(&self.api, &self.catalog, workload).await
    }

    /// Makes a reservation that of a workload's standby.
    pub(crate) fn request(&self, workload: &Workload, request: v1::ReserveRequest) -> v1::ReserveRequest {
        v1::ReserveRequest {
            key: String::new(),
            consumer: self.ledger.consumer_of(STANDBY_FAMILY),
            job: workload.job(),
            labels: workload.labels().into_iter().chain(self.ledger.owner_labels()).collect(),
            ttl_ms: Some(TTL_MS),
            ..request
        }
    }

    /// Swaps the part of `old` that exceeds `kept` into a standby, and returns whether it did. The review then
    /// releases the standby if the workload lacks no pod.
    pub(crate) async fn keep_room(
        &self,
        workload: &Workload,
        old: &[v1::Hold],
        kept: &Amounts,
    ) -> Result<bool, Error> {
        let freed = growth(kept, &holds::total(old)?);
        let Some((first, line)) = old.first().and_then(|hold| Some((hold, hold.lines.first()?))) else {
            return Ok(false);
        };
        let is_only_counted = freed.keys().all(|resource| self.catalog.is_object_count(resource));
        if is_only_counted || !old.iter().all(is_usable) || still_draws(&self.ledger.client, first).await? {
            return Ok(false);
        }
        let terms = first.labels.get_key_value(TERMS);
        let request = v1::ReserveRequest {
            lines: holds::lines(&line.scope, &freed),
            priority: if first.preemptible { first.priority } else { 0 },
            preemptible: first.preemptible,
            lasting: first.lasting,
            defer_cost: true,
            // Or replacing its pods would carry a queued workload past a max-run.
            run_ms: run_left_ms(old).filter(|_| terms.is_some()),
            ..Default::default()
        };
        let mut request = self.request(workload, request);
        request.labels.extend(terms.map(|(key, value)| (key.clone(), value.clone())));
        match Box::pin(swap(&self.ledger, old, request)).await {
            Err(error) if error.is_transient() => Err(error),
            Err(error) if error.is_lost_race() => Err(Error::Later("its holds are still changing")),
            Err(_) => Ok(false),
            Ok(_) => {
                self.metrics.count_change("standby");
                self.review_due.notify_one();
                Ok(true)
            }
        }
    }

    /// Swaps standbys into the hold of a new pod.
    pub(crate) async fn take_room(
        &self,
        standbys: &[v1::Hold],
        request: v1::ReserveRequest,
    ) -> Result<TakeOutcome<v1::ReserveResponse>, Error> {
        if let Some(denial) = Box::pin(self.queue_growth(standbys, &request)).await? {
            return Ok(TakeOutcome::Short(denial));
        }
        match Box::pin(swap(&self.ledger, standbys, request)).await {
            Err(error) if !error.is_transient() && !error.is_lost_race() => {
                self.release(standbys).await.map(|()| TakeOutcome::Released)
            }
            swapped => swapped.map(TakeOutcome::Swapped),
        }
    }

    /// If the room that a pod needs beyond its standbys is denied, queues a further standby for it. Returns the denial.
    async fn queue_growth(
        &self,
        standbys: &[v1::Hold],
        request: &v1::ReserveRequest,
    ) -> Result<Option<Error>, Error> {
        let (room, scope) = (holds::total(standbys)?, request.lines.first().map(|line| &line.scope));
        let lacking = growth(&room, &holds::requested(request)?);
        let is_there = |hold: &&v1::Hold| hold.lines.first().map(|line| &line.scope) == scope;
        let Some((last, scope)) = standbys.last().filter(is_there).zip(scope).filter(|_| !lacking.is_empty())
        else {
            return Ok(None);
        };
        let mut more = v1::ReserveRequest {
            key: String::new(),
            lines: holds::lines(scope, &lacking),
            consumer: last.consumer.clone(),
            job: last.job.clone(),
            labels: last.labels.clone(),
            commit: false,
            ttl_ms: Some(last.expires_at_ms.saturating_sub(last.created_at_ms).clamp(1_000, TTL_MS)),
            ..request.clone()
        };
        let denial = match Box::pin(self.ledger.client.check(more.clone())).await.map_err(Error::from) {
            Err(error) if error.is_transient() => return Err(error),
            Err(error) if matches!(error.reason(), Some(Reason::Denied(_))) => error,
            _ => return Ok(None),
        };
        more.wait_ms = Some(TTL_MS);
        // An amount above the limit cannot wait.
        if Box::pin(self.ledger.client.check(more.clone())).await.is_ok() {
            let size = crc32c::crc32c(format!("{lacking:?}").as_bytes());
            more.key = format!("{}/{}+{size:08x}", more.consumer, last.hold_id);
            if let Err(error) = Box::pin(holds::reserve(&self.ledger.client, more)).await
                && error.is_transient()
            {
                return Err(error);
            }
        }
        Ok(Some(denial))
    }

    pub(crate) async fn release(&self, standbys: &[v1::Hold]) -> Result<(), Error> {
        let releases = standbys.iter().map(|hold| holds::resizing(hold, &Amounts::new()));
        for part in self.ledger.batch(releases.collect()).await? {
            match holds::outcome(part) {
                Err(error) if !error.is_lost_race() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether the room of a plain pod passes to its replacement.
    pub(crate) fn keeps_room(&self, workload: &Workload) -> bool {
        workload.is_service() && self.permissions.may_get(workload.kind_and_name().0)
    }

    /// Whether a replica whose draw was refused takes ordinary room.
    pub(crate) async fn leaves_booking(&self, workload: &Workload, refusal: &Error) -> Result<bool, Error> {
        match refusal.precondition() {
            reason::UNKNOWN_BOOKING | reason::BOOKING_EXCEEDED => Ok(true),
            // A service that started early would take its room twice during the window.
            reason::BOOKING_NOT_OPEN => {
                Ok(Box::pin(self.shortfall(workload)).await?.may_run || self.has_standby(workload).await?)
            }
            // Its own standby may be in the way.
            _ if matches!(refusal.reason(), Some(Reason::Denied(_))) => self.has_standby(workload).await,
            _ => Ok(false),
        }
    }

    async fn has_standby(&self, workload: &Workload) -> Result<bool, Error> {
        Ok(self.list(&workload.job()).await?.holds.iter().any(standby::is_usable))
    }
}
