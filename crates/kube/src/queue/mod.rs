//! Workloads that wait in the ledger's queue. A *gang* is the pods that carry the same marks: those of a Job, of a
//! group, or of one owner. The queue knows nothing of the holds of single objects.
//!
//! Tenants can edit Jobs and pods, so only a gang's record admits a pod. The record never promises more than the ledger
//! holds: it opens after the grant, and shrinks or closes before the hold does.
//!
//! | file | subject |
//! |---|---|
//! | `runner`, `work_queue` | when a gang takes its next step |
//! | `jobs`, `pods` | the steps of Jobs, which wait suspended, and of pods, which wait behind a scheduling gate |
//! | `guard`, `priority_class` | the checks that admission makes of queued pods; the class of preemptible ones |
//! | `gang` | the handles through which a step reaches one gang |
//! | `objects`, `lease` | a gang's objects on the API server; its record |
//! | `holds`, `requests` | a gang's holds; its reservations |
//! | `terms`, `demand` | a workload's priority, booking and GPU types; the amounts that its pods ask for |
//! | `budget` | the budget of a deadline, and the notice after a budget is exhausted |
//! | `blocked`, `ended` | gangs that cannot enter the queue; pods that have left |
//! | `restore` | the stale waiters of a restored ledger |

mod blocked;
mod budget;
pub(crate) mod demand;
mod ended;
mod gang;
pub(crate) mod guard;
mod holds;
pub(crate) mod jobs;
mod lease;
mod objects;
mod packing;
pub(crate) mod pods;
mod priority_class;
mod requests;
pub(crate) mod restore;
pub(crate) mod runner;
mod terms;
pub(crate) mod work_queue;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use prometheus::{IntCounterVec, Opts, Registry};
use quorate_base::clock::{Clock as _, SystemClock};
use serde_json::Value;

use self::blocked::Blocked;
use self::budget::Budgets;
use self::demand::DemandResolver;
use self::ended::EndedPods;
use self::objects::check_access;
use self::restore::Restore;
use self::work_queue::GangWorkQueue;
use crate::accounting::claims::Claims;
use crate::accounting::nodes::NodeFollower;
use crate::accounting::standby::Standbys;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::model::gpu_types::GpuTypes;
use crate::model::marks::{EnabledQueues, GangKind};

/// The delay for changes that no watch reports, such as a raised limit or the deadline of a slot.
const RECHECK: Duration = Duration::from_secs(5);
const RESYNC: Duration = Duration::from_secs(60);
/// How long a suspended owner has to delete its pods.
const SUSPENSION_MS: u64 = 15_000;
const PREEMPTED: &str = "it was preempted";
const RUN_OVER: &str = "its run time is over";
const NOT_READY: &str = "its pods did not become ready in time";

/// The delay until a gang's next step; `None` if nothing is left of it.
type Next = Option<Duration>;
const AGAIN: Next = Some(Duration::ZERO);

/// A JSON Patch, and warnings.
pub(crate) type Mutation = (Option<Value>, Vec<String>);

pub(crate) struct QueueConfig {
    /// The namespace of the records.
    pub namespace: String,
    pub gpu_types: GpuTypes,
    pub enabled: EnabledQueues,
    pub ready_timeout_ms: u64,
    pub admission_ttl_ms: u64,
    pub fails_open: bool,
}

impl QueueConfig {
    /// The deadline for the pods of a grant to be ready. Each timeout of a start doubles the next, so a slow start succeeds in the end.
    fn ready_by_ms(&self, timeouts: u32) -> Option<u64> {
        let timeout_ms = self.ready_timeout_ms.saturating_mul(2u64.saturating_pow(timeouts));
        (timeout_ms > 0).then(|| SystemClock.now_ms().saturating_add(timeout_ms))
    }
}

/// The queue of one kind of gang.
pub(crate) struct Queue {
    pub kind: GangKind,
    pub config: QueueConfig,
    pub api: Arc<Api>,
    pub ledger: Arc<Ledger>,
    pub catalog: Arc<Catalog>,
    pub claims: Arc<Claims>,
    pub standbys: Arc<Standbys>,
    pub nodes: Arc<NodeFollower>,
    pub resolver: DemandResolver,
    pub metrics: Arc<Metrics>,
    pub actions: Actions,
    pub work: Arc<GangWorkQueue>,
    /// Both queues share it.
    pub restore: Arc<Restore>,
    pub ended: EndedPods,
    pub blocked: Blocked,
    /// Whether the last poll found the ledger unreachable.
    pub is_outage: AtomicBool,
}

impl Queue {
    fn budgets(&self) -> Budgets<'_> {
        Budgets { client: &self.ledger.client, catalog: &self.catalog }
    }

    /// Fails at the start, rather than hold back workloads that nothing could release.
    pub(crate) async fn check_setup(&self) -> Result<(), Error> {
        check_access(&self.api, self.kind, &self.config.namespace).await
    }
}

/// The metric of a queue's changes.
pub(crate) struct Actions(IntCounterVec);

impl Actions {
    pub(crate) fn new(kind: GangKind, registry: &Registry) -> Self {
        let options = match kind {
            GangKind::Jobs => Opts::new("quorate_kube_jobs_total", "Changes to queued Jobs and their holds."),
            GangKind::Pods => {
                Opts::new("quorate_kube_pods_total", "Changes to queued pods, their owners and their holds.")
            }
        };
        let actions = IntCounterVec::new(options, &["action"]).expect("the metric has a valid name");
        registry.register(Box::new(actions.clone())).expect("the metric is registered once");
        let own = if kind == GangKind::Jobs { "grow" } else { "ungate" };
        for action in ["queue", "resume", "suspend", "shrink", "release", "force", own] {
            actions.with_label_values(&[action]).reset();
        }
        Self(actions)
    }

    fn count(&self, action: &str) {
        self.0.with_label_values(&[action]).inc();
    }
}

fn is_past(time_ms: u64) -> bool {
    time_ms <= SystemClock.now_ms()
}

/// The delay until the first of some deadlines, or the next resync.
fn until_first(times_ms: impl Iterator<Item = u64>) -> Duration {
    times_ms
        .map(|time| Duration::from_millis(time.saturating_sub(SystemClock.now_ms())))
        .fold(RESYNC, Duration::min)
}
