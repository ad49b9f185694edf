//! A denied plain pod cannot wait, so standbys queue in its place and reclaim the guarantee of its scope.

use std::collections::BTreeSet;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;

use crate::Kube;
use crate::api::cache::Footprint;
use crate::common::error::Error;
use crate::ledger::holds;
use crate::model::usage::{self, Amounts, growth};
use crate::model::workload::{NAMESPACE, Need, Workload};

/// Above the default, or a preemptible Job of the pod's own team could keep its guarantee.
const PRIORITY: i32 = 1;
pub(crate) const WAIT_MS: u64 = 24 * 3_600_000;
/// The most waiters that one denial leaves. The next denial goes on.
const MAX_RECLAIMS: usize = 16;

/// The waiter that reclaims for a denied request.
pub(crate) fn claimant(request: v1::ReserveRequest) -> v1::ReserveRequest {
    v1::ReserveRequest { priority: PRIORITY, wait_ms: Some(WAIT_MS), ..request }
}

impl Kube {
    /// Queues a standby for each further pod that the workload lacks, as long as each would preempt something.
    pub(crate) async fn reclaim(
        &self,
        workload: &Workload,
        request: v1::ReserveRequest,
        standbys: &v1::ListHoldsResponse,
    ) -> Result<(), Error> {
        let mut request = self.standby(workload, claimant(request));
        if !self.would_preempt(&mut request).await? {
            return Ok(());
        }
        let (need, queued) = (self.need(workload).await?, standbys.holds.len());
        let mut wanted = need
            .lacking
            .map_or(1, |lacking| lacking.saturating_sub(need.presumed).saturating_sub(need.leaving));
        if need.lacking.is_some() && wanted > queued {
            wanted -= self.absent_pods_with_room(workload, &need, wanted - queued).await?;
            // The hold of such a pod may have become a standby meanwhile. The next denial goes on.
            if self.list_standbys(&request.job).await?.holds != standbys.holds {
                return Ok(());
            }
        }
        for number in (queued..wanted).take(MAX_RECLAIMS) {
            if number > queued && !self.would_preempt(&mut request).await? {
                break;
            }
            // Pods that are denied at one revision leave the same standbys.
            let job = crc32c::crc32c(request.job.as_bytes());
            let key = format!("{}/{job:08x}#{}.{number}", request.consumer, standbys.revision);
            holds::reserve(&self.client, v1::ReserveRequest { key, ..request.clone() }).await?;
            self.standby_jobs().entry(request.job.clone()).or_default();
        }
        Ok(())
    }

    /// Counts up to `most` pods that have ended before their hold became a standby, or were stored too late for `need`.
    async fn absent_pods_with_room(
        &self,
        workload: &Workload,
        need: &Need,
        most: usize,
    ) -> Result<usize, Error> {
        let filter = v1::ListHoldsRequest {
            consumer: self.settings.consumer.clone(),
            labels: [(NAMESPACE.to_owned(), workload.namespace.clone())].into(),
            ..Default::default()
        };
        let mut uids = BTreeSet::new();
        for hold in holds::list_matching(&self.client, filter).await?.holds {
            let Some(pod) = self.owner(&hold).filter(|pod| !need.placed.contains(&pod.uid)) else { continue };
            let own = self.leaving.get(&pod.uid).or_else(|| Workload::of_hold(&hold));
            if uids.len() == most || own.is_none_or(|own| own.owner != workload.owner) {
                continue;
            }
            // A finished pod keeps its `count/pods`.
            let kept = match self.cache.footprint(&pod) {
                // Failed pods can pile up, and must not cost a read each.
                Some(cached) if usage::ended(&cached.amounts) == cached.amounts => self.convert(&cached)?,
                _ => match self.stored(&pod).await? {
                    // A relabelled pod keeps its whole hold.
                    Some(it) if Workload::of(&it).is_none_or(|own| own.owner != workload.owner) => continue,
                    Some(it) if it.has_finished() || it.is_terminating() => {
                        self.convert(&Footprint::of(&pod.kind, &it))?
                    }
                    // An earlier Deployment of this name may have left a pod that the selector misses.
                    Some(it) if !need.selects(&it) => continue,
                    _ => Amounts::new(),
                },
            };
            if !growth(&kept, &holds::amounts(&hold)?).is_empty() {
                uids.insert(pod.uid);
            }
        }
        Ok(uids.len())
    }

    /// Also shortens the TTL to a quota's maximum.
    pub(crate) async fn would_preempt(&self, request: &mut v1::ReserveRequest) -> Result<bool, Error> {
        loop {
            match Box::pin(self.client.check(request.clone())).await.map_err(Error::from) {
                Ok(preview) => return Ok(!preview.displaced.is_empty() || preview.displaced_omitted > 0),
                Err(error) => match error.reason() {
                    Some(Reason::TtlTooLong(limit)) => request.ttl_ms = Some(limit.maximum_ms),
                    Some(Reason::Denied(_)) => return Ok(false),
                    _ => return Err(error),
                },
            }
        }
    }
}
