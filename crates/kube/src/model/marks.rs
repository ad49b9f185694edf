//! The labels, annotations and scheduling gate of queued workloads. Users write some of them. The others mark the pods
//! of a *gang*, which start together.

use std::num::NonZeroU64;
use std::str::FromStr;

use quorate_base::values::kubernetes::is_dns_name;

use super::kind::Kind;
use super::object::{Object, Reference, Texts};

/// The label that opts in, and the name of the scheduling gate.
pub(crate) const QUEUE: &str = "quorate.io/queue";
/// The label of a workload that the queue suspended, as opposed to its owner.
pub(crate) const SUSPENDED: &str = "quorate.io/suspended";
pub(crate) const STATUS: &str = "quorate.io/status";
pub(crate) const GPU_TYPES: &str = "quorate.io/gpu-types";
pub(crate) const GROUP: &str = "quorate.io/group";
pub(crate) const GROUP_SIZE: &str = "quorate.io/group-size";
pub(crate) const PRIORITY: &str = "quorate.io/priority";
pub(crate) const PREEMPTIBLE: &str = "quorate.io/preemptible";
pub(crate) const BOOKING: &str = "quorate.io/booking";
/// The annotation of a pod or a pod template that names its submitter. Only the webhook writes it.
pub(crate) const SUBMITTER: &str = "quorate.io/submitter";
/// A label, for selectors.
pub(crate) const JOB_UID: &str = "quorate.io/job-uid";
/// An annotation, since a name can be too long for a label.
pub(crate) const JOB_NAME: &str = "quorate.io/job-name";
/// The label of a pod that queues by itself. It is both the name and the uid of its gang.
pub(crate) const GANG: &str = "quorate.io/gang";
/// The label of a queued pod with GPUs, beside which others prefer to run.
pub(crate) const PACKED: &str = "quorate.io/packed";
const MAX_NAME_BYTES: usize = 253;

/// Each kind has its own queue.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum GangKind {
    Jobs,
    Pods,
}

impl GangKind {
    pub(crate) fn of(pod: &Object) -> Option<Self> {
        [Self::Jobs, Self::Pods].into_iter().find(|kind| kind.gang_of("", pod).is_some())
    }

    /// The start of its consumer and its keys.
    pub(crate) fn family(self) -> &'static str {
        match self {
            Self::Jobs => "kube-jobs",
            Self::Pods => "kube-pods",
        }
    }

    /// The label of its pods and Leases.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Jobs => JOB_UID,
            Self::Pods => GANG,
        }
    }

    pub(crate) fn id(self, namespace: &str, name: &str, uid: &str) -> Reference {
        let kind = match self {
            Self::Jobs => Kind::new("batch", "jobs"),
            Self::Pods => Kind::Pod,
        };
        Reference { kind, namespace: namespace.to_owned(), name: name.to_owned(), uid: uid.to_owned() }
    }

    /// The gang that a pod claims to be in. Its marks go into URLs, so malformed ones make it a plain pod.
    pub(crate) fn gang_of(self, namespace: &str, pod: &Object) -> Option<Reference> {
        pod.spec.containers.as_ref()?;
        let uid = pod.metadata.labels.get(self.label())?;
        let name = match self {
            Self::Jobs => pod.metadata.annotations.get(JOB_NAME)?,
            Self::Pods => Self::Jobs.gang_of(namespace, pod).is_none().then_some(uid)?,
        };
        (is_dns_name(uid) && is_dns_name(name) && name.len() <= MAX_NAME_BYTES)
            .then(|| self.id(namespace, name, uid))
    }
}

/// The queues that are switched on.
#[derive(Clone, Copy)]
pub(crate) struct EnabledQueues {
    pub jobs: bool,
    pub pods: bool,
}

impl EnabledQueues {
    pub(crate) fn any(self) -> bool {
        self.jobs || self.pods
    }

    /// Whether a queue manages the pods with these marks.
    pub(crate) fn manages(self, gang: Option<GangKind>) -> bool {
        match gang {
            Some(GangKind::Jobs) => self.jobs,
            Some(GangKind::Pods) => self.pods,
            None => false,
        }
    }
}

/// `None` without the label.
pub(crate) fn opts_in(object: &Object) -> Result<Option<bool>, String> {
    parse_mark(&object.metadata.labels, QUEUE, "true or false")
}

/// The booking that a Job or a pod draws on, or 0.
pub(crate) fn booking(annotations: &Texts) -> Result<u64, String> {
    Ok(parse_mark(annotations, BOOKING, "the id of a booking")?.map_or(0, NonZeroU64::get))
}

pub(crate) fn parse_mark<T: FromStr>(texts: &Texts, name: &str, expected: &str) -> Result<Option<T>, String> {
    let Some(text) = texts.get(name) else { return Ok(None) };
    text.parse().map(Some).map_err(|_| format!("{name}: \"{text:.64}\" is not {expected}"))
}

pub(crate) fn is_queue_gate(gate: &Texts) -> bool {
    gate.get("name").is_some_and(|name| name == QUEUE)
}

pub(crate) fn is_gated(pod: &Object) -> bool {
    pod.spec.scheduling_gates.iter().any(is_queue_gate)
}

/// The gang of a gated pod.
pub(crate) fn waiting_gang(pod: &Object) -> Option<Reference> {
    GangKind::Pods.gang_of(&pod.metadata.namespace, pod).filter(|_| is_gated(pod))
}
