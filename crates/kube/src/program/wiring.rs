//! Builds the parts from the bottom up, and gives each the parts that it uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use quorate_client::Client;
use tokio::sync::Notify;

use super::Kube;
use super::startup::Startup;
use crate::accounting::claims::Claims;
use crate::accounting::nodes::NodeFollower;
use crate::accounting::sizer::Sizer;
use crate::accounting::standby::Standbys;
use crate::accounting::supply::GpuSupply;
use crate::admission::claims::ClaimGuard;
use crate::admission::labels::LabelWarnings;
use crate::admission::mutate::Mutator;
use crate::admission::namespaces::Namespaces;
use crate::admission::place::Placer;
use crate::admission::reclaim::Reclaimer;
use crate::admission::reserve::Reserver;
use crate::admission::submitter::Submitters;
use crate::admission::uncounted::{DeviceWarnings, WarningLog};
use crate::admission::validate::Validator;
use crate::admission::webhook::Webhook;
use crate::admission::workload::WorkloadCheck;
use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::api::kubeconfig::Access;
use crate::api::permissions::Permissions;
use crate::api::watch::Watches;
use crate::common::flag::Flag;
use crate::common::metrics::Metrics;
use crate::common::settings::Settings;
use crate::controller::Controller;
use crate::controller::confirm::Confirmer;
use crate::controller::desired::DesiredState;
use crate::controller::informer::Informer;
use crate::controller::pending::PendingAdmissions;
use crate::controller::reconcile::Reconciler;
use crate::controller::renewal::Renewer;
use crate::controller::standby_review::StandbyReview;
use crate::controller::sync::Syncer;
use crate::controller::work_queue::WorkQueue;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::marks::{EnabledQueues, GangKind};
use crate::queue::demand::DemandResolver;
use crate::queue::guard::Guard;
use crate::queue::restore::Restore;
use crate::queue::runner::Runner;
use crate::queue::work_queue::GangWorkQueue;
use crate::queue::{Actions, Queue, QueueConfig};

/// The parts that several others share. It lives only until all are built.
pub(super) struct Wiring {
    settings: Settings,
    /// The kinds that are watched and admitted.
    kinds: Vec<Kind>,
    gpu_types: GpuTypes,
    enabled_queues: EnabledQueues,
    metrics: Arc<Metrics>,
    ready: Flag,
    reconcile_due: Arc<Notify>,
    api: Arc<Api>,
    cache: Arc<Cache>,
    watches: Arc<Watches>,
    permissions: Arc<Permissions>,
    ledger: Arc<Ledger>,
    catalog: Arc<Catalog>,
    claims: Arc<Claims>,
    sizer: Arc<Sizer>,
    supply: Arc<GpuSupply>,
    standbys: Arc<Standbys>,
    nodes: Arc<NodeFollower>,
    restore: Arc<Restore>,
    pending: Arc<PendingAdmissions>,
}

fn counted_kinds(more: &[String]) -> Result<Vec<Kind>, String> {
    let mut kinds = Vec::from(Kind::ALWAYS);
    for name in more {
        let problem = || format!("--count {name}: write RESOURCE[.GROUP], like secrets or jobs.batch");
        kinds.push(Kind::named(name).ok_or_else(problem)?);
    }
    kinds.sort();
    kinds.dedup();
    Ok(kinds)
}

impl Wiring {
    pub(super) fn new(settings: Settings, access: Access, client: Client) -> Result<Self, String> {
        let kinds = counted_kinds(&settings.count)?;
        let gpu_types = GpuTypes::new(settings.gpu_types.clone());
        let enabled_queues =
            EnabledQueues { jobs: settings.queue_jobs.is_some(), pods: settings.queue_pods.is_some() };
        let metrics = Arc::new(Metrics::new().expect("the metrics have valid and distinct names"));
        let reconcile_due = Arc::new(Notify::new());

        let api = Arc::new(Api::new(access)?);
        let cache = Arc::new(Cache::default());
        let watches = Arc::new(Watches {
            api: api.clone(),
            cache: cache.clone(),
            metrics: metrics.clone(),
            admission_ttl_ms: settings.admission_ttl_ms,
        });
        let permissions =
            Arc::new(Permissions::new(api.clone(), metrics.clone(), &gpu_types, enabled_queues));

        let ledger = Arc::new(Ledger::new(client.clone(), settings.consumer.clone(), metrics.clone()));
        let catalog = Arc::new(Catalog::new(
            settings.resources.clone(),
            kinds.clone(),
            gpu_types.clone(),
            reconcile_due.clone(),
        ));

        let are_queued = kinds.contains(&Kind::ResourceClaim) && enabled_queues.any();
        let claims = Arc::new(Claims { api: api.clone(), cache: cache.clone(), are_queued });
        let sizer = Arc::new(Sizer::new(
            api.clone(),
            cache.clone(),
            catalog.clone(),
            permissions.clone(),
            gpu_types.clone(),
            enabled_queues,
        ));
        let supply = Arc::new(GpuSupply::new(api.clone(), client, gpu_types.clone()));
        let standbys = Arc::new(Standbys::new(
            api.clone(),
            permissions.clone(),
            ledger.clone(),
            catalog.clone(),
            metrics.clone(),
        ));
        let nodes = Arc::new(NodeFollower::new(&settings, watches.clone(), ledger.clone(), catalog.clone())?);
        Ok(Self {
            settings,
            kinds,
            gpu_types,
            enabled_queues,
            metrics,
            ready: Flag::default(),
            reconcile_due,
            api,
            cache,
            watches,
            permissions,
            ledger,
            catalog,
            claims,
            sizer,
            supply,
            standbys,
            nodes,
            restore: Arc::default(),
            pending: Arc::default(),
        })
    }

    pub(super) fn build(self, bulk_client: Client) -> Kube {
        let jobs = self.settings.queue_jobs.clone().map(|namespace| self.queue(GangKind::Jobs, namespace));
        let pods = self.settings.queue_pods.clone().map(|namespace| self.queue(GangKind::Pods, namespace));
        let queues: Vec<_> = jobs.iter().chain(&pods).cloned().collect();
        let controller = self.controller(bulk_client, pods.as_ref().map(|queue| queue.work.clone()));
        let mutator = Mutator {
            jobs,
            pods,
            cache: self.cache.clone(),
            permissions: self.permissions.clone(),
            metrics: self.metrics.clone(),
        };
        let stopping = Flag::default();
        Kube {
            transport: self.api.transport.clone(),
            webhook: Arc::new(self.webhook(mutator, &queues, stopping.clone())),
            controller,
            runners: queues.iter().map(|queue| self.runner(queue.clone())).collect(),
            startup: Startup {
                kinds: self.kinds,
                api: self.api,
                permissions: self.permissions,
                ledger: self.ledger,
                catalog: self.catalog,
                nodes: self.nodes,
                queues,
                metrics: self.metrics,
            },
            ready: self.ready,
            stopping,
        }
    }

    fn queue(&self, kind: GangKind, namespace: String) -> Arc<Queue> {
        let config = QueueConfig {
            namespace,
            gpu_types: self.gpu_types.clone(),
            enabled: self.enabled_queues,
            ready_timeout_ms: self.settings.ready_timeout_ms,
            admission_ttl_ms: self.settings.admission_ttl_ms,
            fails_open: self.settings.fails_open,
        };
        let resolver = DemandResolver {
            gpu_types: self.gpu_types.clone(),
            client: self.ledger.client.clone(),
            catalog: self.catalog.clone(),
            supply: self.supply.clone(),
            standbys: self.standbys.clone(),
            nodes: self.nodes.clone(),
        };
        Arc::new(Queue {
            kind,
            config,
            api: self.api.clone(),
            ledger: self.ledger.clone(),
            catalog: self.catalog.clone(),
            claims: self.claims.clone(),
            standbys: self.standbys.clone(),
            nodes: self.nodes.clone(),
            resolver,
            metrics: self.metrics.clone(),
            actions: Actions::new(kind, &self.metrics.registry),
            work: Arc::new(GangWorkQueue::new()),
            restore: self.restore.clone(),
            ended: Default::default(),
            blocked: Default::default(),
            is_outage: AtomicBool::new(false),
        })
    }

    fn runner(&self, queue: Arc<Queue>) -> Arc<Runner> {
        Arc::new(Runner {
            queue,
            watches: self.watches.clone(),
            cache: self.cache.clone(),
            ready: self.ready.clone(),
            report_interval: self.settings.reconcile_interval,
        })
    }

    fn controller(&self, bulk_client: Client, pod_gangs: Option<Arc<GangWorkQueue>>) -> Controller {
        let work = Arc::new(WorkQueue::default());
        let desired = Arc::new(DesiredState {
            kinds: self.kinds.clone(),
            api: self.api.clone(),
            cache: self.cache.clone(),
            client: self.ledger.client.clone(),
            catalog: self.catalog.clone(),
            claims: self.claims.clone(),
            sizer: self.sizer.clone(),
        });
        let syncer = Arc::new(Syncer {
            cache: self.cache.clone(),
            ledger: self.ledger.clone(),
            standbys: self.standbys.clone(),
            nodes: self.nodes.clone(),
            desired: desired.clone(),
            work: work.clone(),
            metrics: self.metrics.clone(),
        });
        let reconciler = self.reconciler(bulk_client, desired.clone(), syncer.clone());
        Controller {
            kinds: self.kinds.clone(),
            informer: Arc::new(Informer {
                watches: self.watches.clone(),
                cache: self.cache.clone(),
                pending: self.pending.clone(),
                work: work.clone(),
                reconcile_due: self.reconcile_due.clone(),
            }),
            confirmer: Arc::new(Confirmer {
                api: self.api.clone(),
                watches: self.watches.clone(),
                ledger: self.ledger.clone(),
                desired,
                pending: self.pending.clone(),
                work: work.clone(),
                metrics: self.metrics.clone(),
            }),
            standby_review: Arc::new(StandbyReview {
                admission_ttl_ms: self.settings.admission_ttl_ms,
                standbys: self.standbys.clone(),
                reconciler: reconciler.clone(),
                pod_gangs,
                metrics: self.metrics.clone(),
            }),
            renewer: Arc::new(Renewer {
                ledger: self.ledger.clone(),
                work,
                metrics: self.metrics.clone(),
                reconcile_due: self.reconcile_due.clone(),
            }),
            syncer,
            reconciler,
        }
    }

    fn reconciler(
        &self,
        bulk_client: Client,
        desired: Arc<DesiredState>,
        syncer: Arc<Syncer>,
    ) -> Arc<Reconciler> {
        Arc::new(Reconciler {
            kinds: self.kinds.clone(),
            interval: self.settings.reconcile_interval,
            api: self.api.clone(),
            cache: self.cache.clone(),
            permissions: self.permissions.clone(),
            ledger: self.ledger.clone(),
            bulk_client,
            catalog: self.catalog.clone(),
            sizer: self.sizer.clone(),
            desired,
            syncer,
            metrics: self.metrics.clone(),
            reconcile_due: self.reconcile_due.clone(),
            ready: self.ready.clone(),
            reconciled_epoch: AtomicU64::new(0),
        })
    }

    fn webhook(&self, mutator: Mutator, queues: &[Arc<Queue>], stopping: Flag) -> Webhook {
        let namespaces = Arc::new(Namespaces {
            api: self.api.clone(),
            cache: self.cache.clone(),
            metrics: self.metrics.clone(),
        });
        let devices = Arc::new(DeviceWarnings {
            gpu_types: self.gpu_types.clone(),
            queues: self.enabled_queues,
            counts_claims: self.kinds.contains(&Kind::ResourceClaim),
            cache: self.cache.clone(),
            namespaces: namespaces.clone(),
            client: self.ledger.client.clone(),
            catalog: self.catalog.clone(),
            claims: self.claims.clone(),
            ready: self.ready.clone(),
            log: WarningLog::default(),
        });
        let submitters = Arc::new(Submitters { namespaces: namespaces.clone() });
        let placer = Placer {
            gpu_types: self.gpu_types.clone(),
            queues: self.enabled_queues,
            cache: self.cache.clone(),
            namespaces: namespaces.clone(),
            client: self.ledger.client.clone(),
            catalog: self.catalog.clone(),
            sizer: self.sizer.clone(),
            supply: self.supply.clone(),
            standbys: self.standbys.clone(),
            metrics: self.metrics.clone(),
        };
        Webhook {
            needs_client_certificate: self.settings.needs_client_certificate,
            path_secret: self.settings.path_secret.clone(),
            fails_open: self.settings.fails_open,
            validator: self.validator(queues, namespaces, devices.clone(), submitters.clone()),
            mutator,
            placer,
            workloads: WorkloadCheck {
                needs_requests: self.settings.needs_requests,
                devices,
                submitters: submitters.clone(),
            },
            submitters,
            watches: self.watches.clone(),
            metrics: self.metrics.clone(),
            ready: self.ready.clone(),
            stopping,
        }
    }

    fn validator(
        &self,
        queues: &[Arc<Queue>],
        namespaces: Arc<Namespaces>,
        devices: Arc<DeviceWarnings>,
        submitters: Arc<Submitters>,
    ) -> Validator {
        let reclaimer = Reclaimer {
            api: self.api.clone(),
            cache: self.cache.clone(),
            ledger: self.ledger.clone(),
            sizer: self.sizer.clone(),
            standbys: self.standbys.clone(),
            metrics: self.metrics.clone(),
        };
        let reserver = Reserver {
            admission_ttl_ms: self.settings.admission_ttl_ms,
            fails_open: self.settings.fails_open,
            watches: self.watches.clone(),
            ledger: self.ledger.clone(),
            catalog: self.catalog.clone(),
            sizer: self.sizer.clone(),
            standbys: self.standbys.clone(),
            pending: self.pending.clone(),
            reclaimer,
        };
        let labels = LabelWarnings {
            gpu_types: self.gpu_types.clone(),
            queues: self.enabled_queues,
            cache: self.cache.clone(),
            permissions: self.permissions.clone(),
        };
        Validator {
            kinds: self.kinds.clone(),
            gpu_types: self.gpu_types.clone(),
            fails_open: self.settings.fails_open,
            needs_requests: self.settings.needs_requests,
            api: self.api.clone(),
            cache: self.cache.clone(),
            namespaces,
            client: self.ledger.client.clone(),
            catalog: self.catalog.clone(),
            claims: self.claims.clone(),
            sizer: self.sizer.clone(),
            guards: queues.iter().map(|queue| Guard::new(queue.clone(), self.ready.clone())).collect(),
            claim_guard: ClaimGuard { claims: self.claims.clone(), sizer: self.sizer.clone() },
            reserver,
            labels,
            devices,
            submitters,
            metrics: self.metrics.clone(),
            ready: self.ready.clone(),
        }
    }
}
