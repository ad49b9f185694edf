//! A *standby* keeps room for the next pod of a workload, and costs nothing. It is the room of a pod that has ended,
//! or a waiter that reclaims for a denied one.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use rust_decimal::Decimal;
use tokio::sync::Notify;

use crate::Kube;
use crate::admission::reserve::Demand;
use crate::common::error::Error;
use crate::ledger::holds::{self, TERMS, is_waiting};
use crate::model::usage::{Amounts, growth};
use crate::model::workload::Workload;

pub(crate) const FAMILY: &str = "kube-standby";
/// Above the longest backoff of Kubernetes' controllers, 1,000 s.
const TTL_MS: u64 = 20 * 60_000;
const POLL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Standbys {
    /// The jobs that have a standby, with the number of usable ones. Other admissions need no further call.
    jobs: Mutex<BTreeMap<String, usize>>,
    review_due: Notify,
}

type Reserved = Result<v1::ReserveResponse, Error>;

/// The result of offering standbys to a new pod.
pub(crate) enum Taken<T> {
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

impl Kube {
    pub(crate) fn standby_jobs(&self) -> MutexGuard<'_, BTreeMap<String, usize>> {
        self.standbys.jobs.lock().expect("nothing panics while it holds the standbys")
    }

    /// As of the last review.
    pub(crate) fn known_standbys(&self, workload: &Workload) -> usize {
        self.standby_jobs().get(&workload.job()).copied().unwrap_or(0)
    }

    /// This cluster's standbys of a job, or of all for "".
    pub(crate) async fn list_standbys(&self, job: &str) -> Result<v1::ListHoldsResponse, Error> {
        let mut listed = holds::list(&self.client, &self.consumer(FAMILY), job).await?;
        listed.holds.retain(|hold| self.is_own(hold));
        Ok(listed)
    }

    pub(crate) fn standby(&self, workload: &Workload, request: v1::ReserveRequest) -> v1::ReserveRequest {
        v1::ReserveRequest {
            key: String::new(),
            consumer: self.consumer(FAMILY),
            job: workload.job(),
            labels: workload.labels().into_iter().chain(self.owner_labels()).collect(),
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
        if is_only_counted || !old.iter().all(is_usable) || self.still_draws(first).await? {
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
        let mut request = self.standby(workload, request);
        request.labels.extend(terms.map(|(key, value)| (key.clone(), value.clone())));
        match Box::pin(self.swap(old, request)).await {
            Err(error) if error.is_transient() => Err(error),
            Err(error) if error.is_lost_race() => Err(Error::Later("its holds are still changing")),
            Err(_) => Ok(false),
            Ok(_) => {
                self.count_change("standby");
                self.standbys.review_due.notify_one();
                Ok(true)
            }
        }
    }

    /// Swaps standbys into the hold of a new pod.
    pub(crate) async fn take_room(
        &self,
        standbys: &[v1::Hold],
        request: v1::ReserveRequest,
    ) -> Result<Taken<v1::ReserveResponse>, Error> {
        if let Some(denial) = Box::pin(self.queue_growth(standbys, &request)).await? {
            return Ok(Taken::Short(denial));
        }
        match Box::pin(self.swap(standbys, request)).await {
            Err(error) if !error.is_transient() && !error.is_lost_race() => {
                self.release_standbys(standbys).await.map(|()| Taken::Released)
            }
            swapped => swapped.map(Taken::Swapped),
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
        let denial = match Box::pin(self.client.check(more.clone())).await.map_err(Error::from) {
            Err(error) if error.is_transient() => return Err(error),
            Err(error) if matches!(error.reason(), Some(Reason::Denied(_))) => error,
            _ => return Ok(None),
        };
        more.wait_ms = Some(TTL_MS);
        // An amount above the limit cannot wait.
        if Box::pin(self.client.check(more.clone())).await.is_ok() {
            let size = crc32c::crc32c(format!("{lacking:?}").as_bytes());
            more.key = format!("{}/{}+{size:08x}", more.consumer, last.hold_id);
            if let Err(error) = Box::pin(holds::reserve(&self.client, more)).await
                && error.is_transient()
            {
                return Err(error);
            }
        }
        Ok(Some(denial))
    }

    pub(crate) async fn release_standbys(&self, standbys: &[v1::Hold]) -> Result<(), Error> {
        let releases = standbys.iter().map(|hold| holds::resizing(hold, &Amounts::new()));
        for part in self.batch(releases.collect()).await? {
            match holds::outcome(part) {
                Err(error) if !error.is_lost_race() => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    /// Follows up the reservation of a plain pod. A failure here keeps its outcome: a denial must not fail open.
    pub(crate) async fn with_standby(
        &self,
        demand: &Demand<'_>,
        request: v1::ReserveRequest,
        mut reserved: Reserved,
    ) -> Reserved {
        let Some(workload) = &demand.workload else { return reserved };
        let following = async {
            if matches!(reserved.as_ref().err().and_then(Error::reason), Some(Reason::Denied(_)))
                && let Some(grant) = self.after_denial(workload, request).await?
            {
                reserved = Ok(grant);
            }
            // The review cannot tell that such a workload has its pod now.
            if reserved.is_ok()
                && !self.keeps_room(workload)
                && self.standby_jobs().contains_key(&workload.job())
            {
                self.release_standbys(&self.list_standbys(&workload.job()).await?.holds).await?;
            }
            Ok(())
        };
        let followed = tokio::time::timeout_at(demand.waits_until, Box::pin(following)).await;
        if let Err(error) = followed.unwrap_or(Err(Error::Later("no answer in time"))) {
            self.report(&format!("find room for {}", demand.object.job()), &error);
        }
        reserved
    }

    /// Whether the room of a plain pod passes to its replacement.
    pub(crate) fn keeps_room(&self, workload: &Workload) -> bool {
        workload.is_service() && self.may_get(workload.kind_and_name().0)
    }

    async fn after_denial(
        &self,
        workload: &Workload,
        request: v1::ReserveRequest,
    ) -> Result<Option<v1::ReserveResponse>, Error> {
        loop {
            let listed = self.list_standbys(&workload.job()).await?;
            let usable: Vec<_> = listed.holds.iter().filter(|hold| is_usable(hold)).cloned().collect();
            if usable.is_empty() {
                return Box::pin(self.reclaim(workload, request, &listed)).await.map(|()| None);
            }
            usable.iter().for_each(|standby| self.renewals.note(standby));
            let key = format!("{}#s{}", request.key, listed.revision);
            match self.take_room(&usable, v1::ReserveRequest { key, ..request.clone() }).await {
                // A controller creates several pods at once.
                Err(error) if error.is_lost_race() => {}
                Err(error) => return Err(error),
                Ok(Taken::Released) => {}
                Ok(Taken::Short(_)) => return Ok(None),
                Ok(Taken::Swapped(grant)) => return Ok(Some(grant)),
            }
        }
    }

    pub(crate) async fn keep_reviewing_standbys(self: Arc<Self>) {
        loop {
            if let Err(error) = Box::pin(self.review_standbys()).await {
                self.report("list standbys", &error);
            }
            let _is_late = tokio::time::timeout(POLL, self.standbys.review_due.notified()).await;
        }
    }

    async fn review_standbys(&self) -> Result<(), Error> {
        let (before, mut by_job) = (self.standby_jobs().clone(), BTreeMap::<_, Vec<_>>::new());
        let listed = self.list_standbys("").await?;
        self.note_epoch(listed.epoch_id);
        for hold in listed.holds {
            by_job.entry(hold.job.clone()).or_default().push(hold);
        }
        self.standby_jobs().retain(|job, _| !before.contains_key(job) || by_job.contains_key(job));
        let usable = |holds: &[v1::Hold]| holds.iter().filter(|hold| is_usable(hold)).count();
        self.standby_jobs().extend(by_job.iter().map(|(job, holds)| (job.clone(), usable(holds))));
        for (job, standbys) in by_job {
            if let Err(error) = Box::pin(self.review_workload(&job, standbys)).await {
                self.report(&format!("review the standbys of {job}"), &error);
            }
        }
        Ok(())
    }

    /// Releases the standbys that a workload does not need, and offers the rest to its gated pods.
    async fn review_workload(&self, job: &str, listed: Vec<v1::Hold>) -> Result<(), Error> {
        let Some(workload) = Workload::of_hold(&listed[0]) else {
            return self.release_standbys(&listed).await;
        };
        let need = self.need(&workload).await?;
        // A pod that has taken a standby meanwhile would count twice.
        if self.list_standbys(job).await?.holds != listed {
            return Ok(());
        }
        let is_queued = listed[0].labels.contains_key(TERMS);
        let oldest_ms = SystemClock.now_ms().saturating_sub(self.settings.admission_ttl_ms / 2);
        let (mut kept, mut surplus): (Vec<_>, Vec<_>) = listed.into_iter().partition(|hold| {
            hold.notice_ends_at_ms == 0
                && (need.lacking.is_some() || !is_queued || hold.created_at_ms > oldest_ms)
        });
        // The rest of a standby that a smaller pod has taken goes first, after the waiters.
        let size = |hold: &v1::Hold| holds::amounts(hold).map_or(Decimal::ZERO, |it| it.values().sum());
        kept.sort_by_key(|hold| (is_waiting(hold), Reverse(size(hold))));
        let wanted = need.lacking.unwrap_or(if is_queued { usize::MAX } else { 1 });
        // Larger pods need several standbys each.
        let mut needed = need.pod_size;
        needed.values_mut().for_each(|amount| *amount = amount.saturating_mul(wanted.into()));
        let mut count = wanted.min(kept.len());
        while let Some(next) = kept.get(count) {
            let (lacking, offered) = (growth(&holds::total(&kept[..count])?, &needed), holds::amounts(next)?);
            if !offered.keys().any(|resource| lacking.contains_key(resource)) {
                break;
            }
            count += 1;
        }
        surplus.extend(kept.drain(count..).rev());
        if let Some(gangs) = self.pods.as_ref().filter(|_| !kept.is_empty()) {
            need.waiting.into_iter().for_each(|gang| gangs.wake(gang));
        }
        self.release_standbys(&surplus).await
    }
}
