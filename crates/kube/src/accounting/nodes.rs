//! Makes a pool follow its nodes. The GPUs that no usable node has are *withheld* by forced holds that cost nothing, so
//! the pool's limit stays as its plan declares it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use kube::runtime::watcher::Event;
use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::values::kubernetes::DEVICES_SUFFIX;
use quorate_client::v1::batch_command::Command;
use quorate_client::{ClientError, v1};
use rust_decimal::Decimal;
use tokio::time::sleep;

use crate::api::cache::Cache;
use crate::api::permissions::NODES;
use crate::api::watch::Watches;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::common::settings::Settings;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::ledger::holds::{self, NODES_FAMILY};
use crate::ledger::plan::{self, Desired, Step};
use crate::ledger::renewal_timer::part_over_ms;
use crate::model::gpu_types::is_gpu;
use crate::model::kind::Kind;
use crate::model::node::Node;
use crate::model::node_filter::Term;
use crate::model::usage::{self, Amounts, growth, scopes};

/// A changed limit has no event that this role may read.
const POLL: Duration = Duration::from_secs(1);
/// One adjustment forces, shrinks and releases at most so many holds.
const MAX_STEPS: usize = 16;

type Nodes = BTreeMap<String, Node>;

pub(crate) struct NodeFollower {
    /// `None` without `--follow-nodes`.
    pool: Option<String>,
    share: Amounts,
    watches: Arc<Watches>,
    cache: Arc<Cache>,
    ledger: Arc<Ledger>,
    catalog: Arc<Catalog>,
    metrics: Arc<Metrics>,
    /// `None` until they have been listed.
    nodes: Mutex<Option<Nodes>>,
    /// The resources that were over their limit at the last poll.
    overdrawn: Mutex<BTreeSet<String>>,
    /// The supply at the last adjustment. It is locked during one.
    followed: tokio::sync::Mutex<Option<Amounts>>,
}

impl NodeFollower {
    pub(crate) fn new(
        settings: &Settings,
        watches: Arc<Watches>,
        ledger: Arc<Ledger>,
        catalog: Arc<Catalog>,
    ) -> Result<Self, String> {
        let pool = settings.followed_pool.as_ref().map(|pool| pool.trim_end_matches('/').to_owned());
        if pool.is_none() && !settings.pool_share.is_empty() {
            return Err("pool_share has no effect without --follow-nodes".to_owned());
        }
        let mut mapped =
            settings.resources.iter().filter(|(_, resource)| pool.is_some() && !resource.is_empty());
        if let Some((class, _)) = mapped.find(|(name, _)| name.ends_with(DEVICES_SUFFIX) && is_gpu(name)) {
            return Err(format!("--follow-nodes counts only the GPUs of device plugins, and not {class}"));
        }
        Ok(Self {
            pool,
            share: settings
                .pool_share
                .iter()
                .map(|(name, gpus)| (name.clone(), Decimal::from(*gpus)))
                .collect(),
            cache: Arc::clone(&watches.cache),
            metrics: Arc::clone(&watches.metrics),
            watches,
            ledger,
            catalog,
            nodes: Mutex::default(),
            overdrawn: Mutex::default(),
            followed: tokio::sync::Mutex::default(),
        })
    }

    fn nodes(&self) -> MutexGuard<'_, Option<Nodes>> {
        self.nodes.lock().expect("nothing panics while it holds the nodes")
    }

    fn overdrawn(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.overdrawn.lock().expect("nothing panics while it holds the resources")
    }

    /// Whether more of a hold's GPUs are granted than the nodes have.
    pub(crate) fn is_overdrawn(&self, hold: &v1::Hold) -> bool {
        hold.lines.iter().any(|line| self.overdrawn().contains(&line.resource))
    }

    /// Refuses a GPU pod of the pool that fits no node. It would preempt other work, and then never start. Outside the
    /// pool, an autoscaler may still add such a node.
    pub(crate) fn check_fit(&self, scope: &str, size: &Amounts) -> Result<(), Error> {
        let nodes = self.nodes();
        let Some(nodes) =
            nodes.as_ref().filter(|_| self.pool.as_ref().is_some_and(|pool| is_within(scope, pool)))
        else {
            return Ok(());
        };
        let requests = || size.iter().filter(|(_, count)| !count.is_zero());
        let has_gpu = requests().any(|(name, _)| is_gpu(name));
        let is_checked =
            |name: &str| is_gpu(name) || has_gpu && ["requests.cpu", "requests.memory"].contains(&name);
        for (name, count) in requests().filter(|(name, _)| is_checked(name)) {
            let Some(resource) = name.strip_prefix("requests.") else { continue };
            let selected = nodes.values().filter(|node| node.is_selected_by(size));
            // While its device plugin restarts, a node reports 0.
            if selected
                .filter_map(|node| node.allocatable(resource))
                .max()
                .is_none_or(|most| !most.is_zero() && most < *count)
            {
                return Err(Error::Invalid(format!(
                    "one pod asks for {count} {resource}, and no node that matches its nodeSelector has that much"
                )));
            }
        }
        Ok(())
    }

    pub(crate) async fn check_setup(&self) -> Result<(), Error> {
        let Some(pool) = &self.pool else { return Ok(()) };
        let invalid = |problem: &str| Err(Error::Invalid(format!("--follow-nodes {pool}: {problem}")));
        let limits = self.limits(pool).await?;
        if limits.is_empty() {
            return invalid("that scope does not exist, has no limit on GPUs, or is outside the key's role");
        }
        if let Some(name) = self.share.keys().find(|name| !limits.contains_key(*name)) {
            return invalid(&format!(
                "pool_share names {name}, which is not one of the pool's limits on GPUs"
            ));
        }
        if let Some(name) =
            limits.keys().find(|name| !self.share.is_empty() && !self.share.contains_key(*name))
        {
            return invalid(&format!("pool_share lacks {name}; write 0 if this cluster has none"));
        }
        match self.watches.api.has_node(&Term::default(), true).await? {
            Some(_) => Ok(()),
            None => invalid("the role may not list nodes; apply this release's rbac.yaml"),
        }
    }

    /// Never ends.
    pub(crate) async fn run(self: Arc<Self>) {
        if self.pool.is_none() {
            // An earlier run with the flag may have left its holds.
            while let Err(error) = Box::pin(self.withhold(&Desired::default())).await {
                self.metrics.report("release withheld GPUs", &error);
                sleep(RETRY).await;
            }
            return std::future::pending().await;
        }
        let mut listed = Nodes::new();
        let watching = self.watches.watch(
            self.watches.api.resource(&Kind::of_name(NODES)),
            None,
            "",
            |event| match event {
                Event::Init => listed.clear(),
                Event::InitApply(node) => insert(&mut listed, node),
                Event::InitDone => *self.nodes() = Some(std::mem::take(&mut listed)),
                Event::Apply(node) => insert(self.nodes().get_or_insert_default(), node),
                Event::Delete(node) => drop(self.nodes().get_or_insert_default().remove(&node.metadata.name)),
            },
        );
        let polling = async {
            loop {
                Box::pin(self.follow(true)).await;
                sleep(POLL).await;
            }
        };
        tokio::join!(Box::pin(watching), polling);
    }

    /// Call this before a pod's hold is given back. If the pod ran on a cordoned node, its GPUs must be withheld first,
    /// or a waiter would get them.
    pub(crate) async fn catch_up(&self) {
        if self.nodes().iter().flatten().any(|(_, node)| !node.is_usable()) {
            Box::pin(self.follow(false)).await;
        }
    }

    async fn follow(&self, reads_limits: bool) {
        let Some(pool) = &self.pool else { return };
        let following = async {
            // Only a change is worth a wait for the lock, which an outage of the ledger can keep for seconds.
            let is_known = |followed: &Option<Amounts>| self.supply(pool).is_ok_and(|now| now == *followed);
            if !reads_limits && self.followed.try_lock().is_ok_and(|followed| is_known(&followed)) {
                return Ok(());
            }
            let mut followed = self.followed.lock().await;
            let Some(supply) = self.supply(pool)?.filter(|_| reads_limits || !is_known(&followed)) else {
                return Ok(());
            };
            let mut expected = self.limits(pool).await?;
            expected.extend(self.share.clone());
            let desired =
                Desired { scope: pool.clone(), amounts: growth(&supply, &expected), defer_cost: true };
            Box::pin(self.withhold(&desired)).await?;
            *followed = Some(supply);
            Ok(())
        };
        if let Err(error) = following.await {
            self.metrics.report("follow the nodes", &error);
        }
    }

    /// The GPUs of the usable nodes, and those that pods still hold on the others. `None` until both are listed.
    fn supply(&self, pool: &str) -> Result<Option<Amounts>, Error> {
        let nodes = self.nodes();
        let Some(nodes) = nodes.as_ref().filter(|_| self.cache.listed_at(&Kind::Pod).is_some()) else {
            return Ok(None);
        };
        let mut held = BTreeMap::<_, Amounts>::new();
        for (scope, pod) in self.cache.gpu_pods() {
            if let Some(placement) = pod.placement.as_ref().filter(|_| is_within(&scope, pool)) {
                let gpus = pod.amounts.iter().filter(|(name, _)| is_gpu(name));
                let gpus = gpus.map(|(name, count)| (name.clone(), *count)).collect();
                usage::add(held.entry(placement.node.clone()).or_default(), gpus);
            }
        }
        let mut supply = Amounts::new();
        for (name, node) in nodes {
            // While its device plugin restarts, a ready node reports fewer GPUs than its pods have.
            let mut gpus = held.remove(name).unwrap_or_default();
            if node.is_usable() {
                usage::raise(&mut gpus, node.gpus());
            }
            gpus.extend(scopes::of_selector(&node.metadata.labels));
            usage::add(&mut supply, self.catalog.convert(&gpus).map_err(Error::Invalid)?);
        }
        Ok(Some(supply))
    }

    /// The present limits of a pool on GPUs. It also notes which of them are exceeded.
    async fn limits(&self, pool: &str) -> Result<Amounts, Error> {
        let (mut limits, mut overdrawn) = (Amounts::new(), BTreeSet::new());
        for resource in self.catalog.gpu_resources() {
            let quota = match Box::pin(self.ledger.client.get_quota(pool, &resource)).await {
                Err(ClientError::Rejected { status, .. }) if status.code() == tonic::Code::NotFound => None,
                found => found?.quota,
            };
            let counters = quota.and_then(|quota| quota.counters);
            if let Some(v1::Counters { effective_limit: Some(limit), over_by: Some(excess), .. }) = counters {
                overdrawn.extend((!plan::amount(&excess)?.is_zero()).then(|| resource.clone()));
                limits.insert(resource, plan::amount(&limit)?);
            }
        }
        *self.overdrawn() = overdrawn;
        Ok(limits)
    }

    /// Every change is conditional, so replicas that work at the same time do not double it.
    async fn withhold(&self, desired: &Desired) -> Result<(), Error> {
        let consumer = self.ledger.consumer_of(NODES_FAMILY);
        for _ in 0..MAX_STEPS {
            let mut listed = holds::list(&self.ledger.client, &consumer, "").await?;
            listed.holds.retain(|hold| self.ledger.is_own(hold));
            // A pool's max-run ends these holds too, so each is replaced halfway through.
            let is_ending =
                |hold: &v1::Hold| part_over_ms(hold, 2).is_some_and(|at| at <= SystemClock.now_ms());
            let (ending, lasting): (Vec<_>, Vec<_>) = listed.holds.iter().cloned().partition(is_ending);
            let command = match (plan::next_step(desired, &lasting)?, ending.first()) {
                (Some(Step::Force(more)), _) => {
                    tracing::info!("no usable node has these GPUs of {}: {more:?}", desired.scope);
                    self.forcing(&consumer, &listed, holds::lines(&desired.scope, &more))
                }
                (Some(Step::Shrink(hold_id, _) | Step::Release(hold_id)), _) => {
                    let (others, own): (Vec<_>, Vec<_>) =
                        lasting.iter().partition(|it| it.hold_id != hold_id);
                    let is_placed =
                        |hold: &&v1::Hold| hold.lines.iter().all(|line| line.scope == desired.scope);
                    let needed =
                        growth(&holds::total(others.into_iter().filter(is_placed))?, &desired.amounts);
                    let held = holds::total(own.iter().copied().filter(is_placed))?;
                    holds::resizing(own[0], &growth(&growth(&needed, &held), &held))
                }
                (_, Some(hold)) => holds::resizing(hold, &Amounts::new()),
                (_, None) => return Ok(()),
            };
            match self.ledger.send(command).await {
                Err(error) if !error.is_lost_race() => return Err(error),
                _ => {}
            }
        }
        Err(Error::Later("the withheld GPUs are still changing"))
    }

    fn forcing(&self, consumer: &str, listed: &v1::ListHoldsResponse, lines: Vec<v1::Line>) -> Command {
        let condition = v1::HoldCondition {
            revision: listed.revision,
            epoch_id: Some(listed.epoch_id).filter(|id| *id > 0),
            hold_ids: listed.holds.iter().take(MAX_STEPS).map(|hold| hold.hold_id).collect(),
            key: consumer.to_owned(),
        };
        Command::Reserve(v1::ReserveRequest {
            key: format!("{consumer}#r{}", listed.revision),
            lines,
            consumer: consumer.to_owned(),
            job: "missing-gpus".to_owned(),
            labels: self.ledger.owner_labels(),
            mode: v1::Mode::Force.into(),
            commit: true,
            defer_cost: true,
            if_unchanged: Some(Box::new(condition)),
            ..Default::default()
        })
    }
}

fn is_within(scope: &str, pool: &str) -> bool {
    scope.strip_prefix(pool).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn insert(nodes: &mut Nodes, node: Node) {
    nodes.insert(node.metadata.name.clone(), node);
}
