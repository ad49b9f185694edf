//! The full comparison of all objects with all holds.
//!
//! `Reconcile` needs an inventory that is newer than its revision, and the cache may lag. So the cache only finds
//! drift. The namespaces that have some are listed anew before anything is repaired.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kube::runtime::watcher::DefaultBackoff;
use quorate_client::v1::{HoldDriftKind, RepairOutcome};
use quorate_client::{Client, v1};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::desired::DesiredState;
use super::inventory::{Item, inventory, reconcile_request, shards};
use super::sync::Syncer;
use super::work_queue::Batch;
use crate::accounting::sizer::Sizer;
use crate::api::cache::{Cache, View};
use crate::api::client::Api;
use crate::api::permissions::Permissions;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::common::metrics::Metrics;
use crate::ledger::catalog::{self, Catalog};
use crate::ledger::client::Ledger;
use crate::ledger::plan;
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};

/// With more drift than either of these, the whole cluster is listed.
const MAX_NAMESPACES: usize = 16;
const MAX_LEAKED: u32 = 256;
const MAX_PAUSE: Duration = Duration::from_secs(8);

pub(crate) struct Reconciler {
    pub kinds: Vec<Kind>,
    pub interval: Duration,
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub permissions: Arc<Permissions>,
    pub ledger: Arc<Ledger>,
    /// With a timeout that suits a full comparison.
    pub bulk_client: Client,
    pub catalog: Arc<Catalog>,
    pub sizer: Arc<Sizer>,
    pub desired: Arc<DesiredState>,
    pub syncer: Arc<Syncer>,
    pub metrics: Arc<Metrics>,
    pub reconcile_due: Arc<Notify>,
    /// Set by the first comparison.
    pub ready: Flag,
    /// The ledger's epoch at the last comparison.
    pub reconciled_epoch: AtomicU64,
}

impl Reconciler {
    pub(super) async fn run(self: Arc<Self>) {
        let mut pause = self.interval;
        loop {
            let is_triggered = tokio::time::timeout(pause, self.reconcile_due.notified()).await.is_ok();
            if self.kinds.iter().any(|kind| self.cache.listed_at(kind).is_none()) {
                continue;
            }
            let mut backoff = DefaultBackoff::default();
            let is_whole = loop {
                match Box::pin(self.reconcile()).await {
                    Ok(is_whole) => break is_whole,
                    Err(error) => self.metrics.report("reconcile", &error),
                }
                sleep(backoff.next().unwrap_or(RETRY).min(MAX_PAUSE)).await;
            };
            // A hold that changed meanwhile may still follow the mapping or the quotas from before the trigger.
            pause = if is_triggered && !is_whole { RETRY } else { self.interval };
            self.ledger.renewals.look_now();
            self.metrics.reconciles.inc();
            self.ready.set();
        }
    }

    pub(super) async fn keep_catalog_current(self: Arc<Self>) {
        loop {
            sleep(catalog::FRESH).await;
            if let Err(error) = self.catalog.refresh(&self.ledger.client).await {
                self.metrics.report("list resources", &error);
            }
        }
    }

    /// A restore starts an epoch, and loses the holds that were made since its backup.
    pub(super) fn note_epoch(&self, epoch_id: u64) {
        if self.reconciled_epoch.load(Ordering::Relaxed) != epoch_id && self.ready.is_set() {
            self.reconcile_due.notify_one();
        }
    }

    /// Returns whether no hold was too new to compare.
    async fn reconcile(&self) -> Result<bool, Error> {
        let position = self.ledger.position().await?;
        self.reconciled_epoch.store(position.1.unwrap_or(0), Ordering::Relaxed);
        self.catalog.refresh(&self.ledger.client).await?;
        self.catalog.forget_quotas();
        self.catalog.forget_max_ttls();
        self.sizer.forget_nodes();
        self.permissions.check().await?;
        let items = inventory(&self.desired, &self.metrics, self.cache.snapshot()).await?;
        let (rest, is_whole) = self.repair_in_ledger(position, items).await?;
        if self.syncer.sync_all(rest).await {
            Ok(is_whole)
        } else {
            Err(Error::Later("some repairs are outstanding"))
        }
    }

    /// Returns the objects that `Reconcile` cannot repair, and whether no hold was too new.
    async fn repair_in_ledger(
        &self,
        position: (u64, Option<u64>),
        mut items: Vec<Item>,
    ) -> Result<(Batch, bool), Error> {
        let mut answers = self.call_reconcile(position, &items, false).await?;
        if answers.iter().any(|answer| answer.leaked + answer.missing + answer.differing > 0) {
            let namespaces = self.drifted_namespaces(&items, &answers).await?;
            items.retain(|item| namespaces.as_ref().is_some_and(|set| !set.contains(&item.object.namespace)));
            items.extend(inventory(&self.desired, &self.metrics, self.list(namespaces).await?).await?);
            answers = self.call_reconcile(position, &items, true).await?;
            answers.iter().for_each(|answer| self.count_repairs(answer));
        }
        let skipped = |count: fn(v1::ReconcileSkipped) -> u32| -> u32 {
            answers.iter().filter_map(|answer| answer.skipped).map(count).sum()
        };
        self.ledger.report_foreign(&self.ledger.consumer, skipped(|skipped| skipped.other_owner));
        // A reservation of our own may still pass, since a rule can create its scope. Otherwise it is reported.
        let mut rest: Batch = matching(&items, &answers, |drift| drift.outcome() == RepairOutcome::Rejected)
            .map(|object| (object.clone(), false))
            .collect();
        if skipped(|skipped| skipped.expiring + skipped.newer) > 0 {
            // Their objects may have been stored while no replica was watching.
            for hold in self.ledger.list_holds(&self.ledger.client, "", plan::is_pending).await?.holds {
                let stored = self.ledger.owner(&hold).filter(|object| self.cache.footprint(object).is_some());
                rest.extend(stored.map(|object| (object, false)));
            }
        }
        let is_whole = skipped(|skipped| skipped.newer + skipped.expiring) == 0;
        Ok((rest, is_whole && answers.iter().all(|answer| answer.superseded == 0)))
    }

    async fn call_reconcile(
        &self,
        (revision, epoch_id): (u64, Option<u64>),
        items: &[Item],
        apply: bool,
    ) -> Result<Vec<v1::ReconcileResponse>, Error> {
        let mut answers = Vec::new();
        for prefix in shards(items) {
            let request = v1::ReconcileRequest {
                revision,
                epoch_id,
                apply,
                ..reconcile_request(&self.ledger, items, &prefix)
            };
            answers.push(Box::pin(self.bulk_client.reconcile(request)).await?);
        }
        Ok(answers)
    }

    /// `None` stands for all.
    async fn drifted_namespaces(
        &self,
        items: &[Item],
        answers: &[v1::ReconcileResponse],
    ) -> Result<Option<BTreeSet<String>>, Error> {
        let leaked: u32 = answers.iter().map(|answer| answer.leaked).sum();
        if leaked > MAX_LEAKED || answers.iter().any(|answer| answer.drift_omitted > 0) {
            return Ok(None);
        }
        let mut namespaces: BTreeSet<_> =
            matching(items, answers, |_| true).map(|object| object.namespace.clone()).collect();
        for answer in answers {
            for drift in &answer.drift {
                let (HoldDriftKind::Leaked, Some(&hold_id)) = (drift.kind(), drift.hold_ids.first()) else {
                    continue;
                };
                match Box::pin(self.ledger.client.get_hold(hold_id)).await.map_err(Error::from) {
                    // Released meanwhile, which makes its key newer than the inventory.
                    Err(error) if error.is_lost_race() => {}
                    found => {
                        let Some(hold) = found?.hold else { continue };
                        Box::pin(self.syncer.keep_room_of_unseen_pod(&hold)).await?;
                        namespaces.extend(hold.labels.get("namespace").cloned());
                    }
                }
            }
        }
        Ok((namespaces.len() <= MAX_NAMESPACES).then_some(namespaces))
    }

    /// Reads these namespaces, or all, from the API server.
    async fn list(&self, namespaces: Option<BTreeSet<String>>) -> Result<View, Error> {
        let mut view = View::default();
        let places: Vec<_> = namespaces.map_or_else(|| vec![None], |set| set.into_iter().map(Some).collect());
        for namespace in places {
            for kind in &self.kinds {
                let mut add = |object: &Object| {
                    view.update(kind, object, false);
                };
                match (kind, namespace.as_deref()) {
                    (Kind::Namespace, Some(name)) => {
                        self.api.get(kind, "", name).await?.iter().for_each(&mut add);
                    }
                    (_, namespace) => self.api.list(kind, namespace, "", add).await?,
                }
            }
        }
        Ok(view)
    }

    fn count_repairs(&self, answer: &v1::ReconcileResponse) {
        let (mut forced, mut released) = (u64::from(answer.missing), u64::from(answer.leaked));
        let count = |action: &str, by: u64| self.metrics.changes.with_label_values(&[action]).inc_by(by);
        for drift in &answer.drift {
            let grows =
                |line: &v1::LineDrift| plan::amount(&line.inventory).ok() > plan::amount(&line.ledger).ok();
            match (drift.kind(), drift.outcome() == RepairOutcome::Repaired) {
                (HoldDriftKind::Missing, false) => forced -= 1,
                (HoldDriftKind::Leaked, false) => released -= 1,
                (HoldDriftKind::Differing, true) if drift.lines.is_empty() => count("start_cost", 1),
                (HoldDriftKind::Differing, true) if drift.lines.iter().any(grows) => forced += 1,
                (HoldDriftKind::Differing, true) => count("shrink", 1),
                _ => {}
            }
            if (drift.kind(), drift.outcome()) == (HoldDriftKind::Leaked, RepairOutcome::Rejected) {
                self.metrics
                    .report(&format!("release {}", drift.key), &Error::Invalid(drift.message.clone()));
            }
        }
        count("force", forced);
        count("release", released);
        if answer.repaired > 0 {
            tracing::info!(forced, released, "repaired the holds of {} objects", answer.repaired);
        }
    }
}

/// The countable objects that have such drift.
fn matching<'a>(
    items: &'a [Item],
    answers: &'a [v1::ReconcileResponse],
    is_wanted: fn(&v1::HoldDrift) -> bool,
) -> impl Iterator<Item = &'a Reference> {
    let drift = answers.iter().flat_map(|answer| &answer.drift).filter(|drift| is_wanted(drift));
    let uids: BTreeSet<_> = drift.filter_map(|drift| drift.key.rsplit('/').next()).collect();
    let countable = items.iter().filter(|item| item.desired.is_some()).map(|item| &*item.object);
    countable.filter(move |object| uids.contains(object.uid.as_str()))
}
