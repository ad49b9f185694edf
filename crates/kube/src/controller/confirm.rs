//! Commits the holds of this replica's own admissions, and renews them while a watch is lost.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use tokio::time::sleep;

use super::desired::DesiredState;
use super::pending::{Grant, PendingAdmissions};
use super::work_queue::WorkQueue;
use crate::api::client::Api;
use crate::api::watch::Watches;
use crate::common::TICK;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::client::Ledger;

/// Commits wait for each other: with a log entry and a flush each, they would delay the reservations of admission.
const LINGER: Duration = Duration::from_millis(200);
const MAX_BATCH: usize = 256;

pub(crate) struct Confirmer {
    pub api: Arc<Api>,
    pub watches: Arc<Watches>,
    pub ledger: Arc<Ledger>,
    pub desired: Arc<DesiredState>,
    pub pending: Arc<PendingAdmissions>,
    pub work: Arc<WorkQueue>,
    pub metrics: Arc<Metrics>,
}

impl Confirmer {
    pub(super) async fn keep_committing(self: Arc<Self>) {
        loop {
            self.pending.commit_due.notified().await;
            sleep(LINGER).await;
            Box::pin(self.commit_stored()).await;
        }
    }

    pub(crate) async fn commit_stored(&self) {
        for grants in self.pending.take_stored().chunks(MAX_BATCH) {
            if let Err(error) = self.commit_all(grants).await {
                self.metrics.report("commit admissions", &error);
                grants.iter().for_each(|grant| self.work.push(grant.object.clone(), false));
            }
        }
    }

    /// Leaves every surprise to the controller.
    async fn commit_all(&self, grants: &[Grant]) -> Result<(), Error> {
        let (mut commands, mut sent) = (Vec::new(), Vec::new());
        for &Grant { ref object, hold_id, ref held, .. } in grants {
            let desired = self.desired.cached(object).await?;
            let Some(desired) = desired.filter(|now| now.scope == held.scope && now.amounts == held.amounts)
            else {
                self.work.push(object.clone(), false);
                continue;
            };
            commands.push(Command::Commit(v1::CommitRequest { hold_id, ..Default::default() }));
            sent.push((object, "commit"));
            if held.defer_cost && !desired.defer_cost {
                commands.push(Command::StartCost(v1::StartCostRequest { hold_id, ..Default::default() }));
                sent.push((object, "start_cost"));
            }
        }
        for ((object, action), result) in sent.into_iter().zip(self.ledger.batch(commands).await?) {
            match result.code {
                0 => self.metrics.count_change(action),
                _ => self.work.push(object.clone(), false),
            }
        }
        Ok(())
    }

    /// An admitted object may be running unseen, so its hold expires only under a working watch.
    pub(super) async fn keep_renewing(self: Arc<Self>) {
        loop {
            sleep(TICK).await;
            let due = self.pending.unconfirmed(|Grant { object, ttl_ms, admitted_at, at, .. }| {
                at.elapsed() > Duration::from_millis(ttl_ms / 2)
                    && (self.api.watched_at(&object.kind) < Some(*admitted_at)
                        || self.watches.check(&object.kind).is_err())
            });
            for grants in due.chunks(MAX_BATCH) {
                if let Err(error) = self.renew_all(grants).await {
                    self.metrics.report("renew admissions", &error);
                }
            }
        }
    }

    async fn renew_all(&self, grants: &[Grant]) -> Result<(), Error> {
        let renew = |&Grant { hold_id, ttl_ms, .. }: &Grant| {
            Command::Renew(v1::RenewRequest { hold_id, ttl_ms, ..Default::default() })
        };
        let results = self.ledger.batch(grants.iter().map(renew).collect()).await?;
        for (grant, result) in grants.iter().zip(results) {
            match (result.code, result.result) {
                (0, _) => self.pending.note_renewed(&grant.id),
                (_, Some(v1::batch_result::Result::Rejection(_))) => self.pending.forget(&grant.id),
                _ => {}
            }
        }
        Ok(())
    }
}
