//! Commits, shrinks, releases and repairs the holds of each object that changes.
//!
//! The cache may lag, and other replicas work on the same holds. So the cache is trusted only with what cannot become
//! untrue: that an object was created, was scheduled, or has ended. Every other change is planned from a fresh read.

use std::sync::Arc;

use quorate_client::v1;
use tokio::task::JoinSet;

use super::desired::DesiredState;
use super::work_queue::{Batch, WorkQueue};
use crate::accounting::nodes::NodeFollower;
use crate::accounting::standby::Standbys;
use crate::api::cache::Cache;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::client::{Ledger, Precondition};
use crate::ledger::holds;
use crate::ledger::plan::{self, Desired, Step};
use crate::model::object::Reference;
use crate::model::workload::Workload;

const CONCURRENCY: usize = 16;
/// Steps for one object before others get their turn.
const MAX_STEPS: usize = 16;

pub(crate) struct Syncer {
    pub cache: Arc<Cache>,
    pub ledger: Arc<Ledger>,
    pub standbys: Arc<Standbys>,
    pub nodes: Arc<NodeFollower>,
    pub desired: Arc<DesiredState>,
    pub work: Arc<WorkQueue>,
    pub metrics: Arc<Metrics>,
}

impl Syncer {
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            if !self.sync_all(self.work.take().await).await {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    /// Returns false if some were queued again. A rejected one waits for the next comparison.
    pub(super) async fn sync_all(self: &Arc<Self>, mut batch: Batch) -> bool {
        Box::pin(self.nodes.catch_up()).await;
        let (mut running, mut is_done) = (JoinSet::new(), true);
        loop {
            while running.len() < CONCURRENCY
                && let Some((object, has_ended)) = batch.pop_first()
            {
                let syncer = Arc::clone(self);
                running.spawn(async move {
                    let Err(error) = Box::pin(syncer.sync(&object, has_ended)).await else { return true };
                    syncer.metrics.report(&format!("count {}", object.job()), &error);
                    if error.is_transient() {
                        syncer.work.push(object, has_ended);
                    }
                    !error.is_transient()
                });
            }
            let Some(ended) = running.join_next().await else { return is_done };
            is_done &= ended.expect("no task panics");
        }
    }

    async fn sync(&self, object: &Reference, has_ended: bool) -> Result<(), Error> {
        let mut found = self.ledger.holds_of(&self.ledger.client, object).await?;
        let cached = self.desired.cached(object).await?;
        if has_ended
            && let Some(workload) =
                self.cache.leaving.get(&object.uid).or_else(|| found.holds.iter().find_map(Workload::of_hold))
            && self.standbys.keeps_room(&workload)
        {
            let kept = cached.as_ref().map(|desired| desired.amounts.clone()).unwrap_or_default();
            if Box::pin(self.standbys.keep_room(&workload, &found.holds, &kept)).await? {
                found = self.ledger.holds_of(&self.ledger.client, object).await?;
            }
        }
        // A finished pod may still count under `count/pods`.
        if has_ended && cached.as_ref().is_none_or(|desired| desired.amounts.is_empty()) {
            for hold in found.holds {
                self.ledger.release(hold.hold_id, None).await?;
            }
            return Ok(());
        }
        if let Some(desired) = cached
            && Box::pin(self.sync_from_cache(object, &desired, &found)).await?
        {
            return Ok(());
        }
        let mut has_forced = false;
        for _ in 0..MAX_STEPS {
            // The same holds before and after show that they and the object are of one moment.
            let desired = Box::pin(self.desired.current(object)).await?;
            let before =
                std::mem::replace(&mut found, self.ledger.holds_of(&self.ledger.client, object).await?);
            if before.holds != found.holds {
                continue;
            }
            let condition = self.condition(object, &found);
            match plan::next_step(&desired, &found.holds)? {
                None => return Ok(()),
                Some(Step::Commit(hold_id)) => self.ledger.commit(hold_id).await?,
                Some(Step::StartCost(hold_id)) => self.ledger.start_cost(hold_id).await?,
                Some(Step::Release(hold_id)) => self.ledger.release(hold_id, condition).await?,
                Some(Step::Shrink(hold_id, lines)) => self.ledger.shrink(hold_id, lines, condition).await?,
                Some(Step::Force(amounts)) => {
                    // Replicas that see the same holds choose the same key, and so make one hold. That key may be
                    // spent on an earlier repair, so a second attempt takes a new one.
                    let is_first = !std::mem::replace(&mut has_forced, true);
                    let newest = found.holds.last().map_or(0, |hold| hold.hold_id);
                    let suffix = format!("#r{}", if is_first { newest } else { found.revision + 1 });
                    Box::pin(self.force(
                        object,
                        &Desired { amounts, ..desired },
                        &suffix,
                        condition,
                        is_first,
                    ))
                    .await?
                }
            };
            found = self.ledger.holds_of(&self.ledger.client, object).await?;
        }
        Err(Error::Later("its holds are still changing"))
    }

    /// For a pod that may have ended while no replica was watching.
    pub(super) async fn keep_room_of_unseen_pod(&self, hold: &v1::Hold) -> Result<(), Error> {
        let workload = Workload::of_hold(hold).filter(|workload| self.standbys.keeps_room(workload));
        let Some((workload, pod)) = workload.zip(self.ledger.owner(hold)) else { return Ok(()) };
        match Box::pin(self.desired.current(&pod)).await {
            Ok(now) => {
                self.standbys.keep_room(&workload, std::slice::from_ref(hold), &now.amounts).await.map(drop)
            }
            Err(error) if error.is_transient() => Err(error),
            // The comparison reports a pod that cannot be counted.
            Err(_) => Ok(()),
        }
    }

    /// Returns whether the holds are right now.
    async fn sync_from_cache(
        &self,
        object: &Reference,
        desired: &Desired,
        found: &v1::ListHoldsResponse,
    ) -> Result<bool, Error> {
        match (plan::next_step(desired, &found.holds)?, &found.holds[..]) {
            (None, _) => Ok(true),
            (Some(Step::StartCost(hold_id)), [_]) => self.ledger.start_cost(hold_id).await,
            (Some(Step::Commit(hold_id)), [hold])
                if !hold.labels.contains_key(holds::BASE)
                    && plan::holds_exactly(hold, &desired.scope, &desired.amounts) =>
            {
                let should_start = hold.defer_cost && !desired.defer_cost;
                Ok(self.ledger.commit(hold_id).await?
                    && (!should_start || self.ledger.start_cost(hold_id).await?))
            }
            // Under the key of admission, which is spent if a replica that is ahead has released the object.
            (Some(Step::Force(_)), []) => {
                let is_forced = self.force(object, desired, "", self.condition(object, found), true).await?;
                Ok(is_forced
                    || plan::next_step(
                        desired,
                        &self.ledger.holds_of(&self.ledger.client, object).await?.holds,
                    )?
                    .is_none())
            }
            _ => Ok(false),
        }
    }

    fn condition(&self, object: &Reference, found: &v1::ListHoldsResponse) -> Precondition {
        let hold_ids = found.holds.iter().take(MAX_STEPS).map(|hold| hold.hold_id).collect();
        let epoch_id = Some(found.epoch_id).filter(|id| *id > 0);
        let condition =
            v1::HoldCondition { revision: found.revision, hold_ids, key: self.ledger.key(object), epoch_id };
        Some(Box::new(condition))
    }

    /// The rejection of a key that `may_be_spent` can be a replay, and is no error.
    async fn force(
        &self,
        object: &Reference,
        missing: &Desired,
        suffix: &str,
        if_unchanged: Precondition,
        may_be_spent: bool,
    ) -> Result<bool, Error> {
        let request = v1::ReserveRequest {
            key: self.ledger.key(object) + suffix,
            mode: v1::Mode::Force.into(),
            commit: true,
            lasting: true,
            if_unchanged,
            ..self.ledger.reservation(object, missing)
        };
        match holds::reserve(&self.ledger.client, request).await {
            Ok(grant) if grant.replayed => Ok(false),
            Ok(grant) => {
                tracing::info!(hold = grant.hold_id, "{} lacked a hold, and is counted now", object.job());
                self.ledger.took_effect("force", None)
            }
            Err(error) if may_be_spent && !error.is_transient() => Ok(false),
            Err(error) => self.ledger.took_effect("force", Some(error)),
        }
    }
}
