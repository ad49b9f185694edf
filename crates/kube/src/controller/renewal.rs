//! A quota's max-run ends every hold, but nothing stops a plain object. Its hold is replaced halfway through the run.

use std::sync::Arc;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_client::v1;
use tokio::sync::Notify;

use super::work_queue::WorkQueue;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::common::{RETRY, TICK};
use crate::ledger::client::Ledger;
use crate::ledger::renewal_timer::part_over_ms;
use crate::ledger::swap::swap;
use crate::ledger::{holds, plan};

pub(crate) struct Renewer {
    pub ledger: Arc<Ledger>,
    pub work: Arc<WorkQueue>,
    pub metrics: Arc<Metrics>,
    pub reconcile_due: Arc<Notify>,
}

impl Renewer {
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            if !self.ledger.renewals.take_due() {
                continue;
            }
            if let Err(error) = Box::pin(self.replace_ending_holds()).await {
                self.metrics.report("renew holds under a max-run", &error);
                // A hold may end meanwhile.
                self.reconcile_due.notify_one();
                self.ledger.renewals.look_now();
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn replace_ending_holds(&self) -> Result<(), Error> {
        // Those that are nearly due go along, so that the holds are listed rarely.
        let is_due = |hold: &v1::Hold| part_over_ms(hold, 3).is_some_and(|at| at <= SystemClock.now_ms());
        let mut outcome = Ok(());
        for hold in self
            .ledger
            .list_holds(&self.ledger.client, "", |it| is_due(it) && !plan::is_pending(it))
            .await?
            .holds
        {
            let Some((object, line)) = self.ledger.owner(&hold).zip(hold.lines.first()) else { continue };
            let request = v1::ReserveRequest {
                key: format!("{}#m{}", self.ledger.key(&object), hold.hold_id),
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
            match Box::pin(swap(&self.ledger, &[hold], request)).await {
                Err(error) if !error.is_lost_race() => outcome = Err(error),
                Err(_) => {}
                Ok(_) => self.metrics.count_change("renew"),
            }
            // The object may have ended while its hold was being replaced.
            self.work.push(object, false);
        }
        outcome
    }
}
