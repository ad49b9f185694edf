//! Commits, shrinks, releases and repairs holds: for each object that changes, and periodically for all.
//!
//! The cache may lag, and other replicas work on the same holds. So the cache is trusted only with what cannot become
//! untrue: that an object was created, or has ended. Every other change is planned from a fresh read.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use tokio::task::JoinSet;

use super::cache::Queue;
use super::object::{Kind, Reference};
use super::plan::{Desired, Step};
use super::usage::Usage;
use super::{Error, Kube, RETRY, holds, plan};

const CONCURRENCY: usize = 16;
/// Steps for one object before others get their turn.
const MAX_STEPS: usize = 16;

impl Kube {
    pub(super) async fn work(self: Arc<Self>) {
        loop {
            self.cache.work_due.notified().await;
            if !self.sync_all(self.cache.take_queue()).await {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    pub(super) async fn keep_reconciling(self: Arc<Self>) {
        loop {
            tokio::select! {
                () = self.cache.reconcile_due.notified() => {}
                () = tokio::time::sleep(self.settings.reconcile_interval) => {}
            }
            if !self.cache.is_complete() {
                continue;
            }
            while let Err(error) = Box::pin(self.reconcile()).await {
                self.report("reconcile", &error);
                tokio::time::sleep(RETRY).await;
            }
            self.metrics.reconciles.inc();
            self.ready.send_replace(true);
        }
    }

    async fn reconcile(self: &Arc<Self>) -> Result<(), Error> {
        let (mut all, mut foreign) = (BTreeMap::<Reference, Vec<v1::Hold>>::new(), 0_usize);
        for hold in self.list_holds(&self.client, "").await?.holds {
            match self.owner(&hold) {
                Some(object) => all.entry(object).or_default().push(hold),
                None => foreign += 1,
            }
        }
        if foreign > 0 {
            let problem = format!(
                "{foreign} holds of {} are not of this cluster, and are left alone; does another have the same --cluster?",
                self.settings.consumer
            );
            self.report("reconcile", &Error::Invalid(problem));
        }
        for object in self.cache.objects() {
            all.entry(object).or_default();
        }
        self.catalog.forget_quotas();
        let mut drifted = Queue::new();
        for (object, holds) in all {
            match self.cached(&object).await {
                Ok(Some(desired)) if plan::next_step(&desired, &holds)?.is_none() => {}
                Err(error) if error.is_transient() => return Err(error),
                _ => {
                    drifted.insert(object, false);
                }
            }
            // Admissions share the thread.
            tokio::task::coop::consume_budget().await;
        }
        if self.sync_all(drifted).await { Ok(()) } else { Err(Error::Later("some repairs are outstanding")) }
    }

    /// Returns false if some were queued again. A rejected one waits for the next comparison.
    async fn sync_all(self: &Arc<Self>, mut queue: Queue) -> bool {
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
                        kube.cache.enqueue(object, has_ended);
                    }
                    !error.is_transient()
                });
            }
            let Some(ended) = running.join_next().await else { return is_done };
            is_done &= ended.expect("no task panics");
        }
    }

    async fn sync(&self, object: &Reference, has_ended: bool) -> Result<(), Error> {
        let mut holds = self.holds_of(&self.client, object).await?;
        let cached = self.cached(object).await?;
        // A finished pod may still count under `count/pods`.
        if has_ended && cached.as_ref().is_none_or(|desired| desired.amounts.is_empty()) {
            for hold in holds {
                self.release(hold.hold_id).await?;
            }
            return Ok(());
        }
        if let Some(desired) = cached {
            if plan::next_step(&desired, &holds)?.is_none() {
                return Ok(());
            }
            if let [hold] = &holds[..]
                && hold.key == self.key(object)
                && plan::holds_exactly(hold, &desired.scope, &desired.amounts)
                && self.commit(hold.hold_id).await?
            {
                return Ok(());
            }
        }
        let mut has_forced = false;
        for _ in 0..MAX_STEPS {
            // The same holds before and after show that they and the object are of one moment.
            let desired = Box::pin(self.current(object)).await?;
            let before = std::mem::replace(&mut holds, self.holds_of(&self.client, object).await?);
            if before != holds {
                continue;
            }
            match plan::next_step(&desired, &holds)? {
                None => return Ok(()),
                Some(Step::Commit(hold_id)) => self.commit(hold_id).await?,
                Some(Step::Release(hold_id)) => self.release(hold_id).await?,
                Some(Step::Shrink(hold_id, lines)) => self.shrink(hold_id, lines).await?,
                Some(Step::Force(amounts)) => {
                    let newest = holds.last().map_or(0, |hold| hold.hold_id);
                    let number = (!std::mem::replace(&mut has_forced, true)).then_some(newest);
                    Box::pin(self.force(object, holds::lines(&desired.scope, &amounts), number)).await?
                }
            };
            holds = self.holds_of(&self.client, object).await?;
        }
        Err(Error::Later("its holds are still changing"))
    }

    /// `None` if the namespace is newer than the cache.
    async fn cached(&self, object: &Reference) -> Result<Option<Desired>, Error> {
        match (self.cache.usage(object), self.cache.scope(&object.namespace)) {
            (None, _) | (_, Some(None)) => Ok(Some(Desired::default())),
            (_, None) => Ok(None),
            (Some(usage), Some(Some(scope))) => {
                let amounts = self.catalog.convert(&usage).map_err(Error::Invalid)?;
                Ok(Some(Desired { amounts: self.governed(&self.client, &scope, amounts).await?, scope }))
            }
        }
    }

    async fn current(&self, object: &Reference) -> Result<Desired, Error> {
        let stored = self.api.get(object.kind, &object.namespace, &object.name).await?;
        let Some(stored) = stored.filter(|stored| stored.metadata.uid == object.uid) else {
            return Ok(Desired::default());
        };
        let namespace = self.api.get(Kind::Namespace, "", &object.namespace).await?;
        let Some(scope) = namespace.and_then(|namespace| namespace.scope()) else {
            return Ok(Desired::default());
        };
        self.refresh_catalog().await?;
        let amounts =
            self.catalog.convert(&Usage::of(object.kind, &stored).amounts).map_err(Error::Invalid)?;
        Ok(Desired { amounts: self.governed_now(&self.client, &scope, amounts).await?, scope })
    }

    async fn commit(&self, hold_id: u64) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::CommitRequest { hold_id, ..Default::default() };
        self.count("commit", Box::pin(self.client.commit(id, request)).await.err().map(Error::from))
    }

    async fn release(&self, hold_id: u64) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ReleaseRequest { hold_id, ..Default::default() };
        self.count("release", Box::pin(self.client.release(id, request)).await.err().map(Error::from))
    }

    async fn shrink(&self, hold_id: u64, lines: Vec<v1::HoldAmount>) -> Result<bool, Error> {
        let id = Box::pin(self.client.new_request_id()).await?;
        let request = v1::ResizeRequest { hold_id, lines, ..Default::default() };
        self.count("shrink", Box::pin(self.client.resize_with(id, request)).await.err().map(Error::from))
    }

    /// Replicas that see the same holds give the same `number`, and so make one hold. That key may be spent on an earlier
    /// repair, so a second attempt gives none, and gets a new key.
    async fn force(
        &self,
        object: &Reference,
        lines: Vec<v1::Line>,
        number: Option<u64>,
    ) -> Result<bool, Error> {
        let suffix = match number {
            Some(number) => number,
            None => self.list_holds(&self.client, &object.job()).await?.revision + 1,
        };
        let request = v1::ReserveRequest {
            key: format!("{}#r{suffix}", self.key(object)),
            mode: v1::Mode::Force.into(),
            commit: true,
            ..self.reservation(object, lines)
        };
        match holds::reserve(&self.client, request).await {
            Ok(grant) if grant.replayed => Ok(false),
            Ok(grant) => {
                tracing::info!(hold = grant.hold_id, "{} lacked a hold, and is counted now", object.job());
                self.count("force", None)
            }
            Err(error) if number.is_some() && !error.is_transient() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Whether a change took effect: another replica or the hold's expiry may have come first.
    fn count(&self, action: &str, error: Option<Error>) -> Result<bool, Error> {
        let Some(error) = error else {
            self.metrics.changes.with_label_values(&[action]).inc();
            return Ok(true);
        };
        match error.reason() {
            Some(Reason::HoldClosed(_) | Reason::UnknownHold(_) | Reason::HoldTooSmall(_)) => Ok(false),
            _ => Err(error),
        }
    }
}
