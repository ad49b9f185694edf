//! Commits, shrinks, releases and repairs the holds of each object that changes.
//!
//! The cache may lag, and other replicas work on the same holds. So the cache is trusted only with what cannot become
//! untrue: that an object was created, was scheduled, or has ended. Every other change is planned from a fresh read.

use std::sync::Arc;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use tokio::task::JoinSet;

use super::work_queue::Batch;
use crate::Kube;
use crate::RETRY;
use crate::TICK;
use crate::api::cache::Footprint;
use crate::common::error::Error;
use crate::ledger::holds;
use crate::ledger::plan::{self, Desired, Step};
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};
use crate::model::usage::{self, Amounts};
use crate::model::workload::Workload;

const CONCURRENCY: usize = 16;
/// Steps for one object before others get their turn.
const MAX_STEPS: usize = 16;

/// That the holds of an object are as they were read.
type Condition = Option<Box<v1::HoldCondition>>;

impl Kube {
    pub(crate) async fn work(self: Arc<Self>) {
        loop {
            if !self.sync_all(self.queue.take().await).await {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    pub(crate) async fn keep_time(self: Arc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            self.pending.expire();
            self.cache.end_graces().into_iter().for_each(|pod| self.queue.push(pod, true));
            if self.queue.tick() {
                self.cache.reconcile_due.notify_one();
            }
        }
    }

    /// Returns false if some were queued again. A rejected one waits for the next comparison.
    pub(crate) async fn sync_all(self: &Arc<Self>, mut queue: Batch) -> bool {
        let (mut running, mut is_done) = (JoinSet::new(), true);
        loop {
            while running.len() < CONCURRENCY
                && let Some((object, has_ended)) = queue.pop_first()
            {
                let kube = Arc::clone(self);
                running.spawn(async move {
                    let Err(error) = Box::pin(kube.sync(&object, has_ended)).await else { return true };
                    kube.report(&format!("count {}", object.job()), &error);
                    if error.is_transient() {
                        kube.queue.push(object, has_ended);
                    }
                    !error.is_transient()
                });
            }
            let Some(ended) = running.join_next().await else { return is_done };
            is_done &= ended.expect("no task panics");
        }
    }

    async fn sync(&self, object: &Reference, has_ended: bool) -> Result<(), Error> {
        let mut found = self.holds_of(&self.client, object).await?;
        let cached = self.cached(object).await?;
        if has_ended
            && let Some(workload) =
                self.leaving.get(&object.uid).or_else(|| found.holds.iter().find_map(Workload::of_hold))
            && self.keeps_room(&workload)
        {
            let kept = cached.as_ref().map(|desired| desired.amounts.clone()).unwrap_or_default();
            if Box::pin(self.keep_room(&workload, &found.holds, &kept)).await? {
                found = self.holds_of(&self.client, object).await?;
            }
        }
        // A finished pod may still count under `count/pods`.
        if has_ended && cached.as_ref().is_none_or(|desired| desired.amounts.is_empty()) {
            for hold in found.holds {
                self.release(hold.hold_id, None).await?;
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
            let desired = Box::pin(self.current(object)).await?;
            let before = std::mem::replace(&mut found, self.holds_of(&self.client, object).await?);
            if before.holds != found.holds {
                continue;
            }
            let condition = self.condition(object, &found);
            match plan::next_step(&desired, &found.holds)? {
                None => return Ok(()),
                Some(Step::Commit(hold_id)) => self.commit(hold_id).await?,
                Some(Step::StartCost(hold_id)) => self.start_cost(hold_id).await?,
                Some(Step::Release(hold_id)) => self.release(hold_id, condition).await?,
                Some(Step::Shrink(hold_id, lines)) => self.shrink(hold_id, lines, condition).await?,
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
            found = self.holds_of(&self.client, object).await?;
        }
        Err(Error::Later("its holds are still changing"))
    }

    /// For a pod that may have ended while no replica was watching.
    pub(crate) async fn keep_room_of_unseen_pod(&self, hold: &v1::Hold) -> Result<(), Error> {
        let workload = Workload::of_hold(hold).filter(|workload| self.keeps_room(workload));
        let Some((workload, pod)) = workload.zip(self.owner(hold)) else { return Ok(()) };
        match Box::pin(self.current(&pod)).await {
            Ok(now) => self.keep_room(&workload, std::slice::from_ref(hold), &now.amounts).await.map(drop),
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
            (Some(Step::StartCost(hold_id)), [_]) => self.start_cost(hold_id).await,
            (Some(Step::Commit(hold_id)), [hold])
                if !hold.labels.contains_key(holds::BASE)
                    && plan::holds_exactly(hold, &desired.scope, &desired.amounts) =>
            {
                let should_start = hold.defer_cost && !desired.defer_cost;
                Ok(self.commit(hold_id).await? && (!should_start || self.start_cost(hold_id).await?))
            }
            // Under the key of admission, which is spent if a replica that is ahead has released the object.
            (Some(Step::Force(_)), []) => {
                let is_forced = self.force(object, desired, "", self.condition(object, found), true).await?;
                Ok(is_forced
                    || plan::next_step(desired, &self.holds_of(&self.client, object).await?.holds)?.is_none())
            }
            _ => Ok(false),
        }
    }

    pub(crate) fn is_left_to_gang(&self, footprint: &Footprint) -> bool {
        let gang = footprint.gang.or_else(|| self.cache.footprint(footprint.claimant.as_ref()?)?.gang);
        self.queues().any(|gangs| Some(gangs.flavor) == gang)
    }

    /// The amounts of an object's own holds, in the ledger's resources.
    pub(crate) fn convert(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        let rest = self.is_left_to_gang(footprint).then(|| usage::ended(&footprint.amounts));
        self.catalog.convert(rest.as_ref().unwrap_or(&footprint.amounts)).map_err(Error::Invalid)
    }

    /// The same, with the GPU types that a pod leaves open.
    pub(crate) async fn convert_placed(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        Ok(self.convert(footprint)?.into_iter().chain(Box::pin(self.open_types(footprint)).await?).collect())
    }

    pub(crate) async fn desired(&self, scope: &str, footprint: &Footprint) -> Result<Desired, Error> {
        let amounts = self.governed(&self.client, scope, self.convert_placed(footprint).await?).await?;
        Ok(Desired { scope: scope.to_owned(), amounts, defer_cost: footprint.is_unscheduled })
    }

    /// `None` if the namespace, or the pod of a claim, is newer than the cache.
    pub(crate) async fn cached(&self, object: &Reference) -> Result<Option<Desired>, Error> {
        match (self.cache.footprint(object), self.cache.scope(&object.namespace)) {
            (None, _) | (_, Some(None)) => Ok(Some(Desired::default())),
            (_, None) => Ok(None),
            (Some(it), _) if it.claimant.as_ref().is_some_and(|pod| self.cache.footprint(pod).is_none()) => {
                Ok(None)
            }
            (Some(footprint), Some(Some(scope))) => self.desired(&scope, &footprint).await.map(Some),
        }
    }

    pub(crate) async fn stored(&self, object: &Reference) -> Result<Option<Object>, Error> {
        let stored = self.api.get(&object.kind, &object.namespace, &object.name).await?;
        Ok(stored.filter(|stored| stored.metadata.uid == object.uid))
    }

    async fn current(&self, object: &Reference) -> Result<Desired, Error> {
        if !self.kinds.contains(&object.kind) {
            return Ok(Desired::default());
        }
        let Some(stored) = self.stored(object).await? else { return Ok(Desired::default()) };
        let namespace = self.api.get(&Kind::Namespace, "", &object.namespace).await?;
        let Some(scope) = namespace.and_then(|namespace| namespace.scope()) else {
            return Ok(Desired::default());
        };
        self.refresh_catalog().await?;
        let footprint = self.with_claimant(Footprint::of(&object.kind, &stored)).await?;
        let amounts = self.governed_now(&self.client, &scope, self.convert_placed(&footprint).await?).await?;
        Ok(Desired { scope, amounts, defer_cost: footprint.is_unscheduled })
    }

    fn condition(&self, object: &Reference, found: &v1::ListHoldsResponse) -> Condition {
        let hold_ids = found.holds.iter().take(MAX_STEPS).map(|hold| hold.hold_id).collect();
        let epoch_id = Some(found.epoch_id).filter(|id| *id > 0);
        let condition =
            v1::HoldCondition { revision: found.revision, hold_ids, key: self.key(object), epoch_id };
        Some(Box::new(condition))
    }

    /// A booking may deny the commit of a hold that is not lasting. Its object exists all the same.
    async fn commit(&self, hold_id: u64) -> Result<bool, Error> {
        let mut error = None;
        for force in [false, true] {
            let id = Box::pin(self.client.new_request_id()).await?;
            let request = v1::CommitRequest { hold_id, force, ..Default::default() };
            error = Box::pin(self.client.commit(id, request)).await.err().map(Error::from);
            if !matches!(error.as_ref().and_then(Error::reason), Some(Reason::Denied(_))) {
                break;
            }
        }
        self.count("commit", error)
    }

    async fn start_cost(&self, hold_id: u64) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::StartCostRequest { hold_id, ..Default::default() };
        self.count("start_cost", Box::pin(self.client.start_cost(id, request)).await.err().map(Error::from))
    }

    pub(crate) async fn release(&self, hold_id: u64, if_unchanged: Condition) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ReleaseRequest { hold_id, if_unchanged, ..Default::default() };
        self.count("release", Box::pin(self.client.release(id, request)).await.err().map(Error::from))
    }

    async fn shrink(
        &self,
        hold_id: u64,
        lines: Vec<v1::HoldAmount>,
        if_unchanged: Condition,
    ) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ResizeRequest { hold_id, lines, if_unchanged, ..Default::default() };
        self.count("shrink", Box::pin(self.client.resize_with(id, request)).await.err().map(Error::from))
    }

    /// The rejection of a key that `may_be_spent` can be a replay, and is no error.
    async fn force(
        &self,
        object: &Reference,
        missing: &Desired,
        suffix: &str,
        if_unchanged: Condition,
        may_be_spent: bool,
    ) -> Result<bool, Error> {
        let request = v1::ReserveRequest {
            key: self.key(object) + suffix,
            mode: v1::Mode::Force.into(),
            commit: true,
            lasting: true,
            if_unchanged,
            ..self.reservation(object, missing)
        };
        match holds::reserve(&self.client, request).await {
            Ok(grant) if grant.replayed => Ok(false),
            Ok(grant) => {
                tracing::info!(hold = grant.hold_id, "{} lacked a hold, and is counted now", object.job());
                self.count("force", None)
            }
            Err(error) if may_be_spent && !error.is_transient() => Ok(false),
            Err(error) => self.count("force", Some(error)),
        }
    }

    pub(crate) fn count_change(&self, action: &str) {
        self.metrics.changes.with_label_values(&[action]).inc();
    }

    /// Whether a change took effect: another replica or the hold's expiry may have come first.
    fn count(&self, action: &str, error: Option<Error>) -> Result<bool, Error> {
        let Some(error) = error else {
            self.count_change(action);
            return Ok(true);
        };
        if error.is_lost_race() { Ok(false) } else { Err(error) }
    }
}
