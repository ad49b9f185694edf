//! A denied plain pod cannot wait, so standbys queue in its place and reclaim the guarantee of its scope.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;

use super::reserve::AdmissionDemand;
use crate::accounting::shortfall::Shortfall;
use crate::accounting::sizer::Sizer;
use crate::accounting::standby::{RECLAIM_WAIT_MS, Standbys, TakeOutcome, is_usable};
use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::client::Ledger;
use crate::ledger::dry_run::would_preempt;
use crate::ledger::holds;
use crate::model::footprint::Footprint;
use crate::model::usage::{self, Amounts, growth};
use crate::model::workload::{NAMESPACE, Workload};

/// Above the default, or a preemptible Job of the pod's own team could keep its guarantee.
const PRIORITY: i32 = 1;
/// The most waiters that one denial leaves. The next denial goes on.
const MAX_RECLAIMS: usize = 16;

/// The waiter that reclaims for a denied request.
pub(super) fn preemptor(request: v1::ReserveRequest) -> v1::ReserveRequest {
    v1::ReserveRequest { priority: PRIORITY, wait_ms: Some(RECLAIM_WAIT_MS), ..request }
}

type Reserved = Result<v1::ReserveResponse, Error>;

pub(crate) struct Reclaimer {
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub ledger: Arc<Ledger>,
    pub sizer: Arc<Sizer>,
    pub standbys: Arc<Standbys>,
    pub metrics: Arc<Metrics>,
}

impl Reclaimer {
    /// Follows up the reservation of a plain pod. A failure here keeps its outcome: a denial must not fail open.
    pub(super) async fn with_standby(
        &self,
        demand: &AdmissionDemand<'_>,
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
            if reserved.is_ok() && !self.standbys.keeps_room(workload) && self.standbys.may_exist(workload) {
                self.standbys.release(&self.standbys.list(&workload.job()).await?.holds).await?;
            }
            Ok(())
        };
        let followed = tokio::time::timeout_at(demand.waits_until, Box::pin(following)).await;
        if let Err(error) = followed.unwrap_or(Err(Error::Later("no answer in time"))) {
            self.metrics.report(&format!("find room for {}", demand.object.job()), &error);
        }
        reserved
    }

    async fn after_denial(
        &self,
        workload: &Workload,
        request: v1::ReserveRequest,
    ) -> Result<Option<v1::ReserveResponse>, Error> {
        loop {
            let listed = self.standbys.list(&workload.job()).await?;
            let usable: Vec<_> = listed.holds.iter().filter(|hold| is_usable(hold)).cloned().collect();
            if usable.is_empty() {
                return Box::pin(self.reclaim(workload, request, &listed)).await.map(|()| None);
            }
            usable.iter().for_each(|standby| self.ledger.renewals.note(standby));
            let key = format!("{}#s{}", request.key, listed.revision);
            match self.standbys.take_room(&usable, v1::ReserveRequest { key, ..request.clone() }).await {
                // A controller creates several pods at once.
                Err(error) if error.is_lost_race() => {}
                Err(error) => return Err(error),
                Ok(TakeOutcome::Released) => {}
                Ok(TakeOutcome::Short(_)) => return Ok(None),
                Ok(TakeOutcome::Swapped(grant)) => return Ok(Some(grant)),
            }
        }
    }

    /// Queues a standby for each further pod that the workload lacks, as long as each would preempt something.
    async fn reclaim(
        &self,
        workload: &Workload,
        request: v1::ReserveRequest,
        standbys: &v1::ListHoldsResponse,
    ) -> Result<(), Error> {
        let mut request = self.standbys.request(workload, preemptor(request));
        if !would_preempt(&self.ledger.client, &mut request).await? {
            return Ok(());
        }
        let (shortfall, queued) = (self.standbys.shortfall(workload).await?, standbys.holds.len());
        let mut wanted = shortfall.lacking.map_or(1, |lacking| {
            lacking.saturating_sub(shortfall.presumed).saturating_sub(shortfall.leaving)
        });
        if shortfall.lacking.is_some() && wanted > queued {
            wanted -= self.absent_pods_with_room(workload, &shortfall, wanted - queued).await?;
            // The hold of such a pod may have become a standby meanwhile. The next denial goes on.
            if self.standbys.list(&request.job).await?.holds != standbys.holds {
                return Ok(());
            }
        }
        for number in (queued..wanted).take(MAX_RECLAIMS) {
            if number > queued && !would_preempt(&self.ledger.client, &mut request).await? {
                break;
            }
            // Pods that are denied at one revision leave the same standbys.
            let job = crc32c::crc32c(request.job.as_bytes());
            let key = format!("{}/{job:08x}#{}.{number}", request.consumer, standbys.revision);
            holds::reserve(&self.ledger.client, v1::ReserveRequest { key, ..request.clone() }).await?;
            self.standbys.note_job(&request.job);
        }
        Ok(())
    }

    /// Counts up to `most` pods that have ended before their hold became a standby, or were stored too late for
    /// `shortfall`.
    async fn absent_pods_with_room(
        &self,
        workload: &Workload,
        shortfall: &Shortfall,
        most: usize,
    ) -> Result<usize, Error> {
        let filter = v1::ListHoldsRequest {
            consumer: self.ledger.consumer.clone(),
            labels: [(NAMESPACE.to_owned(), workload.namespace.clone())].into(),
            ..Default::default()
        };
        let mut uids = BTreeSet::new();
        for hold in holds::list_matching(&self.ledger.client, filter).await?.holds {
            let Some(pod) = self.ledger.owner(&hold).filter(|pod| !shortfall.placed.contains(&pod.uid))
            else {
                continue;
            };
            let own = self.cache.leaving.get(&pod.uid).or_else(|| Workload::of_hold(&hold));
            if uids.len() == most || own.is_none_or(|own| own.owner != workload.owner) {
                continue;
            }
            // A finished pod keeps its `count/pods`.
            let kept = match self.cache.footprint(&pod) {
                // Failed pods can pile up, and must not cost a read each.
                Some(cached) if usage::ended(&cached.amounts) == cached.amounts => {
                    self.sizer.convert(&cached)?
                }
                _ => match self.api.stored(&pod).await? {
                    // A relabelled pod keeps its whole hold.
                    Some(it) if Workload::of(&it).is_none_or(|own| own.owner != workload.owner) => continue,
                    Some(it) if it.has_finished() || it.is_terminating() => {
                        self.sizer.convert(&Footprint::of(&pod.kind, &it))?
                    }
                    // An earlier Deployment of this name may have left a pod that the selector misses.
                    Some(it) if !shortfall.selects(&it) => continue,
                    _ => Amounts::new(),
                },
            };
            if !growth(&kept, &holds::amounts(&hold)?).is_empty() {
                uids.insert(pod.uid);
            }
        }
        Ok(uids.len())
    }
}
