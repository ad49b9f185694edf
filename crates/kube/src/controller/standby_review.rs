//! Releases the standbys that their workloads do not shortfall.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_client::v1;
use rust_decimal::Decimal;

use super::reconcile::Reconciler;
use crate::accounting::standby::Standbys;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::holds::{self, TERMS, is_waiting};
use crate::model::usage::growth;
use crate::model::workload::Workload;
use crate::queue::work_queue::GangWorkQueue;

const POLL: Duration = Duration::from_secs(2);

pub(crate) struct StandbyReview {
    pub admission_ttl_ms: u64,
    pub standbys: Arc<Standbys>,
    /// Learns of a restore from this poll.
    pub reconciler: Arc<Reconciler>,
    /// `None` if pods are not queued.
    pub pod_gangs: Option<Arc<GangWorkQueue>>,
    pub metrics: Arc<Metrics>,
}

impl StandbyReview {
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            if let Err(error) = Box::pin(self.review_all()).await {
                self.metrics.report("list standbys", &error);
            }
            let _is_late = tokio::time::timeout(POLL, self.standbys.review_due.notified()).await;
        }
    }

    async fn review_all(&self) -> Result<(), Error> {
        let (epoch_id, by_job) = self.standbys.refresh().await?;
        self.reconciler.note_epoch(epoch_id);
        for (job, standbys) in by_job {
            if let Err(error) = Box::pin(self.review_workload(&job, standbys)).await {
                self.metrics.report(&format!("review the standbys of {job}"), &error);
            }
        }
        Ok(())
    }

    /// Releases the standbys that a workload does not need, and offers the rest to its gated pods.
    async fn review_workload(&self, job: &str, listed: Vec<v1::Hold>) -> Result<(), Error> {
        let Some(workload) = Workload::of_hold(&listed[0]) else {
            return self.standbys.release(&listed).await;
        };
        let shortfall = self.standbys.shortfall(&workload).await?;
        // A pod that has taken a standby meanwhile would count twice.
        if self.standbys.list(job).await?.holds != listed {
            return Ok(());
        }
        let is_queued = listed[0].labels.contains_key(TERMS);
        let oldest_ms = SystemClock.now_ms().saturating_sub(self.admission_ttl_ms / 2);
        let (mut kept, mut surplus): (Vec<_>, Vec<_>) = listed.into_iter().partition(|hold| {
            hold.notice_ends_at_ms == 0
                && (shortfall.lacking.is_some() || !is_queued || hold.created_at_ms > oldest_ms)
        });
        // The rest of a standby that a smaller pod has taken goes first, after the waiters.
        let size = |hold: &v1::Hold| holds::amounts(hold).map_or(Decimal::ZERO, |it| it.values().sum());
        kept.sort_by_key(|hold| (is_waiting(hold), Reverse(size(hold))));
        let wanted = shortfall.lacking.unwrap_or(if is_queued { usize::MAX } else { 1 });
        // Larger pods need several standbys each.
        let mut needed = shortfall.pod_size;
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
        if let Some(gangs) = self.pod_gangs.as_ref().filter(|_| !kept.is_empty()) {
            shortfall.waiting.into_iter().for_each(|gang| gangs.wake(gang));
        }
        self.standbys.release(&surplus).await
    }
}
