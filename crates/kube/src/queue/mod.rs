//! Workloads that wait in the ledger's queue. A *gang* is the pods that carry the same marks: those of a Job, of a
//! group, or of one owner.
//!
//! Tenants can edit Jobs and pods, so only a gang's record admits a pod. The record never promises more than the ledger
//! holds: it opens after the grant, and shrinks or closes before the hold does.
//!
//! | file | subject |
//! |---|---|
//! | `jobs`, `pods` | Jobs, which wait suspended; pods, which wait behind a scheduling gate |
//! | `terms`, `member` | the labels and annotations of users; the marks of a gang's pods |
//! | `lease`, `ended` | the storage of records; pods that have left |
//! | `api`, `ledger` | calls to the API server; calls to the ledger |
//! | `demand`, `blocked` | a gang's request; gangs that cannot enter the queue |
//! | `admission`, `watch` | both webhooks; when a gang is examined |

mod admission;
mod blocked;
mod demand;
mod ended;
mod holds;
mod jobs;
mod lease;
mod objects;
mod pods;
pub(crate) mod restore;
mod runner;
mod terms;

use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use prometheus::{IntCounterVec, Opts, Registry};
use quorate_base::clock::{Clock as _, SystemClock};

pub(crate) use self::admission::{admit_pod, mutate};
pub(crate) use self::objects::check_setup;
use crate::Kube;
use crate::model::marks::Flavor;
use crate::model::object::Reference;

pub(crate) use self::pods::{GroupSize, group_of, waiting_gang};
pub(crate) use self::runner::run;
pub(crate) use self::terms::{QUEUE, booking, opts_in, warnings};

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

/// The queue of one flavor.
pub(crate) struct Gangs {
    pub flavor: Flavor,
    /// The namespace of the records.
    namespace: String,
    queue: runner::WorkQueue,
    ended: ended::EndedPods,
    blocked: blocked::Blocked,
    draws: jobs::Draws,
    /// Whether the last poll found the ledger unreachable.
    is_outage: AtomicBool,
    actions: IntCounterVec,
}

impl Gangs {
    pub(crate) fn new(flavor: Flavor, namespace: String, registry: &Registry) -> Self {
        let options = match flavor {
            Flavor::Jobs => Opts::new("quorate_kube_jobs_total", "Changes to queued Jobs and their holds."),
            Flavor::Pods => {
                Opts::new("quorate_kube_pods_total", "Changes to queued pods, their owners and their holds.")
            }
        };
        let actions = IntCounterVec::new(options, &["action"]).expect("the metric has a valid name");
        registry.register(Box::new(actions.clone())).expect("the metric is registered once");
        let own = if flavor == Flavor::Jobs { "grow" } else { "ungate" };
        for action in ["queue", "resume", "suspend", "shrink", "release", "force", own] {
            actions.with_label_values(&[action]).reset();
        }
        Self {
            flavor,
            namespace,
            queue: runner::WorkQueue::new(),
            ended: ended::EndedPods::default(),
            blocked: blocked::Blocked::default(),
            draws: jobs::Draws::default(),
            is_outage: AtomicBool::new(false),
            actions,
        }
    }

    pub(crate) fn wake(&self, id: Reference) {
        self.queue.wake(id);
    }

    fn gang<'a>(&'a self, kube: &'a Kube, id: &'a Reference) -> Gang<'a> {
        Gang { kube, gangs: self, id, listed_pods: AtomicUsize::new(0) }
    }
}

/// A handle on one gang, which may be gone or may never have existed.
struct Gang<'a> {
    kube: &'a Kube,
    gangs: &'a Gangs,
    id: &'a Reference,
    /// The cost of a step, for its rate limit.
    listed_pods: AtomicUsize,
}

impl Gang<'_> {
    fn count(&self, action: &str) {
        self.gangs.actions.with_label_values(&[action]).inc();
    }

    /// The deadline of a new grant. Each timeout doubles the next, so a slow start succeeds in the end.
    fn ready_by_ms(&self, timeouts: u32) -> Option<u64> {
        let timeout_ms = self.kube.ready_timeout_ms.saturating_mul(2u64.saturating_pow(timeouts));
        (timeout_ms > 0).then(|| SystemClock.now_ms().saturating_add(timeout_ms))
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
