//! A denied plain pod cannot wait, so standbys queue in its place and reclaim the guarantee of its scope.

use std::collections::BTreeSet;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;

use crate::workload::{NAMESPACE, Need, Workload};
use crate::{Error, Kube, holds, standby, usage};

/// Above the default, or a preemptible Job of the pod's own team could keep its guarantee.
const PRIORITY: i32 = 1;
pub(super) const WAIT_MS: u64 = 24 * 3_600_000;
/// The most waiters that one denial leaves. The next denial goes on.
const MAX_RECLAIMS: usize = 16;

/// The waiter that reclaims for a denied request.
pub(super) fn claimant(request: v1::ReserveRequest) -> v1::ReserveRequest {
    v1::ReserveRequest { priority: PRIORITY, wait_ms: Some(WAIT_MS), ..request }
}

impl Kube {
    /// Queues a standby for each further pod that the workload lacks, as long as each would preempt something.
    pub(super) async fn reclaim(
        &self,
        workload: &Workload,
        request: v1::ReserveRequest,
    ) -> Result<(), Error> {
        let mut request = self.standby(workload, claimant(request));
        if !self.has_version_15() || !self.would_preempt(&mut request).await? {
            return Ok(());
        }
        // One list for pods and standbys, since room moves between them.
        let mut labels = self.owner_labels();
        labels.insert(NAMESPACE.to_owned(), workload.namespace.clone());
        let filter = v1::ListHoldsRequest { labels: labels.into_iter().collect(), ..Default::default() };
        let listed = holds::list_matching(&self.client, filter).await?;
        let need = self.need(workload).await?;
        let covered = need.leaving + self.absent_pods_with_room(workload, &need, &listed.holds).await?;
        let wanted = need.lacking.map_or(1, |lacking| lacking.saturating_sub(covered));
        let consumer = self.consumer(standby::FAMILY);
        let queued =
            listed.holds.iter().filter(|it| it.consumer == consumer && it.job == request.job).count();
        for number in (queued..wanted).take(MAX_RECLAIMS) {
            if number > queued && !self.would_preempt(&mut request).await? {
                break;
            }
            // Pods that are denied at one revision leave the same standbys.
            let job = crc32c::crc32c(request.job.as_bytes());
            let key = format!("{consumer}/{job:08x}#{}.{number}", listed.revision);
            holds::reserve(&self.client, v1::ReserveRequest { key, ..request.clone() }).await?;
            self.standby_jobs().entry(request.job.clone()).or_default();
        }
        Ok(())
    }

    /// Counts the pods that have ended before their hold became a standby, and those admitted but not yet stored.
    async fn absent_pods_with_room(
        &self,
        workload: &Workload,
        need: &Need,
        listed: &[v1::Hold],
    ) -> Result<usize, Error> {
        let mut uids = BTreeSet::new();
        for hold in listed.iter().filter(|hold| hold.consumer == self.settings.consumer) {
            let Some(pod) = self.owner(hold).filter(|pod| !need.placed.contains(&pod.uid)) else { continue };
            let own = self.leaving.get(&pod.uid).or_else(|| Workload::of_hold(hold));
            // A finished pod may still count under `count/pods`.
            let amounts = holds::amounts(hold)?;
            if own.is_none_or(|own| own.owner != workload.owner) || usage::ended(&amounts) == amounts {
                continue;
            }
            // A pod that was relabelled out of its workload keeps its room.
            let stored = self.api.get(&pod.kind, &pod.namespace, &pod.name).await?;
            if stored.is_none_or(|it| it.metadata.uid != pod.uid || it.has_finished() || it.is_terminating())
            {
                uids.insert(pod.uid);
            }
        }
        Ok(uids.len())
    }

    /// Also shortens the TTL to a quota's maximum.
    pub(super) async fn would_preempt(&self, request: &mut v1::ReserveRequest) -> Result<bool, Error> {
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
