//! `quorate kube`: a validating admission webhook and a controller, as a client of the ledger.
//!
//! Admission only adds holds that expire. The controller makes an object's committed holds add up to what the stored
//! object takes. Any replica can finish the work of another, so replicas need no coordination.
//!
//! It uses the client and the TLS of `quorate-config`, and nothing of a node. Start with `admission`, then `controller`.
//!
//! | file | subject |
//! |---|---|
//! | `kind`, `object`, `usage` | the kinds of objects; the fields that are read of one; what it takes |
//! | `resources`, `catalog`, `uncounted` | usage as lines of a reservation; devices that no quota counts |
//! | `kubeconfig`, `transport`, `api` | credentials; their renewal and `Retry-After`; reads from the API server |
//! | `raw`, `informer`, `cache`, `queue` | the watcher of kube-rs; the objects that it has shown; the work queue |
//! | `holds` | calls to the ledger |
//! | `webhook`, `admission`, `reserve` | the HTTPS server; the decision; its reservation |
//! | `pending`, `confirm` | this replica's unconfirmed admissions; committing and renewing them |
//! | `plan`, `controller` | the next change to an object's holds; making it |
//! | `inventory`, `reconcile` | the full comparison |
//! | `gangs` | Jobs and pods in the ledger's queue |
//! | `workload`, `standby`, `swap` | the pods that a workload lacks; the room that is kept for them; passing room on |
//! | `renewal` | holds that outlive a max-run |
//! | `claims`, `gpu_types`, `placement` | the device claims of pods; GPU types by node labels; the type of a plain pod |
//! | `cleanup` | the holds of a cluster that is gone |
//! | `settings`, `permissions`, `metrics`, `recent`, `error` | as named |

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod accounting;
mod admission;
mod api;
mod common;
mod controller;
mod ledger;
mod model;
mod queue;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use quorate_base::net::Listener;
use quorate_client::{Client, ClientError, v1};
use quorate_process::tls::Tls;
use tokio::sync::watch;
use tokio::task::JoinSet;

use self::accounting::{standby, supply};
use self::admission::{uncounted, webhook};
use self::api::cache::Cache;
use self::api::client::Api;
pub use self::api::kubeconfig::Access;
use self::api::permissions;
pub use self::common::error::Error;
use self::common::metrics::Metrics;
use self::common::recent;
pub use self::common::settings::{ConfigFile, Settings};
use self::controller::pending::Pending;
use self::controller::work_queue::Queue;
use self::controller::{informer, renewal};
use self::ledger::catalog::Catalog;
pub use self::ledger::cleanup::{holds_of_cluster, release_hold};
use self::model::gpu_types::GpuTypes;
use self::model::kind::Kind;
use self::model::marks::Flavor;
use self::model::{placement, workload};
use self::queue::{Gangs, restore};

const MIN_CLUSTER_VERSION: u32 = 16;
/// The pause after a failure.
const RETRY: Duration = Duration::from_secs(1);
/// The resolution of timers.
const TICK: Duration = Duration::from_millis(250);

/// The parts that the webhook and the controller share.
pub struct Kube {
    settings: Settings,
    /// The kinds that are watched and admitted.
    kinds: Vec<Kind>,
    client: Client,
    /// With a timeout that suits a full comparison.
    bulk_client: Client,
    api: Api,
    cache: Cache,
    queue: Queue,
    pending: Pending,
    /// By scope: a quota's `max_ttl` that is below the admission TTL.
    max_ttls: Mutex<BTreeMap<String, u64>>,
    jobs: Option<Gangs>,
    pods: Option<Gangs>,
    gpu_types: GpuTypes,
    ready_timeout_ms: u64,
    standbys: standby::Standbys,
    restore: restore::Restore,
    /// The workloads of the pods that are ending. Only the hold of an admission has that label.
    leaving: recent::Recent<workload::Workload>,
    renewals: renewal::Renewals,
    node_types: placement::NodeTypes,
    schedulable: supply::Schedulable,
    missing_permissions: permissions::Missing,
    catalog: Catalog,
    warning_log: uncounted::WarningLog,
    metrics: Metrics,
    /// The uid of the namespace `kube-system`.
    cluster_uid: OnceLock<String>,
    /// Whether what existed at the start is counted.
    ready: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
}

impl Kube {
    pub fn new(
        settings: Settings,
        access: Access,
        client: Client,
        bulk_client: Client,
    ) -> Result<Arc<Self>, String> {
        let gpu_types = GpuTypes::new(settings.gpu_types.clone());
        let mut kinds = Vec::from(Kind::ALWAYS);
        for name in &settings.count {
            let problem = || format!("--count {name}: write RESOURCE[.GROUP], like secrets or jobs.batch");
            kinds.push(Kind::named(name).ok_or_else(problem)?);
        }
        kinds.sort();
        kinds.dedup();
        let metrics = Metrics::new().expect("the metrics have valid and distinct names");
        Ok(Arc::new(Self {
            catalog: Catalog::new(settings.resources.clone()).counting(kinds.clone(), gpu_types.clone()),
            jobs: settings
                .queue_jobs
                .clone()
                .map(|namespace| Gangs::new(Flavor::Jobs, namespace, &metrics.registry)),
            pods: settings
                .queue_pods
                .clone()
                .map(|namespace| Gangs::new(Flavor::Pods, namespace, &metrics.registry)),
            gpu_types,
            ready_timeout_ms: settings.ready_timeout_ms,
            standbys: standby::Standbys::default(),
            restore: restore::Restore::default(),
            leaving: recent::Recent::default(),
            renewals: renewal::Renewals::default(),
            node_types: placement::NodeTypes::default(),
            schedulable: supply::Schedulable::default(),
            missing_permissions: permissions::Missing::default(),
            warning_log: uncounted::WarningLog::default(),
            settings,
            kinds,
            client,
            bulk_client,
            api: Api::new(access)?,
            cache: Cache::default(),
            queue: Queue::default(),
            pending: Pending::default(),
            max_ttls: Mutex::default(),
            metrics,
            cluster_uid: OnceLock::new(),
            ready: watch::Sender::new(false),
            stopping: watch::Sender::new(false),
        }))
    }

    /// Runs until it is stopped, or finds at the start that it is set up wrongly.
    pub async fn run(self: Arc<Self>, listener: Box<dyn Listener>, tls: Arc<Tls>) -> Result<(), Error> {
        let (mut serving, mut tasks) = (JoinSet::new(), JoinSet::new());
        tasks.spawn(Arc::clone(&tls).keep_current());
        tasks.spawn(Arc::clone(&self.api.transport).keep_current());
        serving.spawn(webhook::serve(Arc::clone(&self), listener, tls));
        let controlling = async {
            while let Err(error) = Box::pin(self.connect()).await {
                if matches!(error, Error::Invalid(_) | Error::Ledger(ClientError::Rejected { .. })) {
                    return Err(error);
                }
                self.report("start", &error);
                tokio::time::sleep(RETRY).await;
            }
            for kind in self.kinds.clone() {
                tasks.spawn(informer::run(Arc::clone(&self), kind));
            }
            tasks.spawn(Arc::clone(&self).keep_catalog_current());
            tasks.spawn(Arc::clone(&self).work());
            tasks.spawn(Arc::clone(&self).keep_reconciling());
            tasks.spawn(Arc::clone(&self).keep_committing());
            tasks.spawn(Arc::clone(&self).keep_renewing());
            tasks.spawn(Arc::clone(&self).keep_time());
            tasks.spawn(Arc::clone(&self).keep_reviewing_standbys());
            tasks.spawn(Arc::clone(&self).keep_outliving_run_times());
            for gangs in self.queues() {
                tasks.spawn(queue::run(Arc::clone(&self), gangs.flavor));
            }
            Ok(tasks.join_next().await)
        };
        let ended = tokio::select! {
            ended = controlling => ended?,
            ended = serving.join_next() => ended,
        };
        // A webhook without its controller would admit what nobody commits.
        ended.transpose().expect("no task panics");
        Box::pin(self.commit_stored()).await;
        Ok(())
    }

    async fn connect(&self) -> Result<(), Error> {
        let system = self.api.get(&Kind::Namespace, "", "kube-system").await?;
        let system = system.ok_or_else(|| Error::Api("there is no namespace kube-system yet".to_owned()))?;
        self.api.discover(&self.kinds).await?;
        self.check_cluster_version().await?;
        self.refresh_catalog().await?;
        Box::pin(queue::check_setup(self)).await?;
        self.check_permissions().await?;
        self.catalog.check_overrides().map_err(Error::Invalid)?;
        // Shows a missing permission at once.
        self.position().await?;
        self.cluster_uid.get_or_init(|| system.metadata.uid);
        Ok(())
    }

    fn queues(&self) -> impl Iterator<Item = &Gangs> {
        self.jobs.iter().chain(&self.pods)
    }

    /// A cluster version never falls, so one check is enough.
    async fn check_cluster_version(&self) -> Result<(), Error> {
        let time = Box::pin(self.client.get_time(v1::GetTimeRequest {})).await?;
        if time.cluster_version < MIN_CLUSTER_VERSION {
            return Err(Error::Invalid(format!(
                "quorate kube needs a ledger at cluster version {MIN_CLUSTER_VERSION} or later; \
                 run: quorate cluster upgrade"
            )));
        }
        Ok(())
    }

    /// A lost watch of a kind of `--count` refuses only that kind.
    fn check_ready(&self) -> Result<(), Error> {
        if !*self.ready.borrow() {
            return Err(Error::Later("existing objects are not counted yet"));
        }
        Kind::ALWAYS.iter().try_for_each(|kind| self.check_watches(kind))
    }

    pub async fn until_ready(&self) {
        until_set(&self.ready).await;
    }

    /// Lets `run` end once the requests under way are answered.
    pub fn stop(&self) {
        self.stopping.send_replace(true);
    }

    fn report(&self, action: &str, error: &Error) {
        self.metrics.errors.inc();
        tracing::warn!("{action}: {error}");
    }
}

async fn until_set(flag: &watch::Sender<bool>) {
    flag.subscribe().wait_for(|is_set| *is_set).await.expect("the sender is borrowed");
}
