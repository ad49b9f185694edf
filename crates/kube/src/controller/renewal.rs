//! A quota's max-run ends every hold, but nothing stops a plain object. Its hold is replaced halfway through the run.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_client::v1;

use crate::Kube;
use crate::RETRY;
use crate::TICK;
use crate::common::error::Error;
use crate::ledger::{holds, plan};

/// The time of the next renewal among the holds that this replica has seen.
pub(crate) struct Renewals(AtomicU64);

impl Default for Renewals {
    fn default() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }
}

/// When the nth part of a hold's run time is over.
fn part_over_ms(hold: &v1::Hold, nth: u64) -> Option<u64> {
    Some(hold.created_at_ms + hold.ends_at_ms.checked_sub(hold.created_at_ms)? / nth)
}

impl Renewals {
    pub(crate) fn note(&self, hold: &v1::Hold) {
        self.0.fetch_min(part_over_ms(hold, 2).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// For holds that were made unseen.
    pub(crate) fn look_now(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

impl Kube {
    pub(crate) async fn keep_outliving_run_times(self: Arc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            if self.renewals.0.load(Ordering::Relaxed) > SystemClock.now_ms() {
                continue;
            }
            self.renewals.0.store(u64::MAX, Ordering::Relaxed);
            if let Err(error) = Box::pin(self.replace_ending_holds()).await {
                self.report("renew holds under a max-run", &error);
                // A hold may end meanwhile.
                self.cache.reconcile_due.notify_one();
                self.renewals.look_now();
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn replace_ending_holds(&self) -> Result<(), Error> {
        // Those that are nearly due go along, so that the holds are listed rarely.
        let is_due = |hold: &v1::Hold| part_over_ms(hold, 3).is_some_and(|at| at <= SystemClock.now_ms());
        let mut outcome = Ok(());
        for hold in self.list_holds(&self.client, "", |it| is_due(it) && !plan::is_pending(it)).await?.holds {
            let Some((object, line)) = self.owner(&hold).zip(hold.lines.first()) else { continue };
            let request = v1::ReserveRequest {
                key: format!("{}#m{}", self.key(&object), hold.hold_id),
                lines: holds::lines(&line.scope, &holds::amounts(&hold)?),
                mode: v1::Mode::Force.into(),
                commit: true,
                lasting: true,
                defer_cost: hold.defer_cost,
                job: hold.job.clone(),
                consumer: hold.consumer.clone(),
                labels: hold.labels.clone(),
                ..Default::default()
            };
            match Box::pin(self.swap(&[hold], request)).await {
                Err(error) if !error.is_lost_race() => outcome = Err(error),
                Err(_) => {}
                Ok(_) => self.count_change("renew"),
            }
            // The object may have ended while its hold was being replaced.
            self.queue.push(object, false);
        }
        outcome
    }
}
