//! Jobs that wait in the ledger's queue, each as one *gang*: the pods that carry the Job's marks.
//!
//! A gang has one hold, and a record that divides the hold into slots. Tenants can edit Jobs and pods, so only the
//! record admits a pod. The record never promises more than the ledger holds: it opens after the grant, and shrinks or
//! closes before the hold does.
//!
//! | file | subject |
//! |---|---|
//! | `job`, `member` | the fields, labels and annotations of a Job; those of its pods |
//! | `record`, `ended` | a gang's grant and slots; pods whose slots are free |
//! | `api`, `ledger` | calls to the API server; calls to the ledger |
//! | `mutate`, `draw` | admission of Jobs; admission of their pods |
//! | `watch`, `sync` | when a gang is examined; its next step |

mod api;
mod draw;
mod ended;
mod job;
mod ledger;
mod member;
mod mutate;
mod record;
mod sync;
mod watch;

use prometheus::{IntCounterVec, Opts, Registry};
use serde_json::{Value, json};
use tokio::sync::Mutex;

pub(super) use self::api::check_setup;
pub(super) use self::draw::admit_pod;
use self::ended::EndedPods;
pub(super) use self::job::booking;
pub(super) use self::member::is_member;
pub(super) use self::mutate::mutate;
use self::watch::WorkQueue;
pub(super) use self::watch::run;
use crate::Kube;
use crate::object::{Kind, Reference};

pub(super) struct Jobs {
    /// The namespace of the records.
    namespace: String,
    queue: WorkQueue,
    ended: EndedPods,
    /// Striped by gang, so that one replica's admissions do not conflict with each other.
    draws: [Mutex<()>; 32],
    actions: IntCounterVec,
}

impl Jobs {
    pub(super) fn new(namespace: String, registry: &Registry) -> Self {
        let options = Opts::new("quorate_kube_jobs_total", "Changes to queued Jobs and their holds.");
        let actions = IntCounterVec::new(options, &["action"]).expect("the metric has a valid name");
        registry.register(Box::new(actions.clone())).expect("the metric is registered once");
        for action in ["queue", "resume", "suspend", "shrink", "release", "force"] {
            actions.with_label_values(&[action]).reset();
        }
        Self {
            namespace,
            queue: WorkQueue::new(),
            ended: EndedPods::default(),
            draws: Default::default(),
            actions,
        }
    }
}

/// A handle on one gang, whose Job may be gone or may never have existed.
struct Gang<'a> {
    kube: &'a Kube,
    jobs: &'a Jobs,
    id: &'a Reference,
}

impl Gang<'_> {
    fn count(&self, action: &str) {
        self.jobs.actions.with_label_values(&[action]).inc();
    }
}

fn gang_id(namespace: &str, name: &str, uid: &str) -> Reference {
    let kind = Kind::new("batch", "jobs");
    Reference { kind, namespace: namespace.to_owned(), name: name.to_owned(), uid: uid.to_owned() }
}

fn refusal(code: u16, reason: &str, message: &str) -> Value {
    json!({ "allowed": false, "status": { "code": code, "reason": reason, "message": message } })
}
