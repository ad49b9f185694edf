//! The fields, labels and annotations that are read of a Job.

use std::num::NonZeroU64;
use std::str::FromStr;

use serde::Deserialize;

use super::{gang_id, member};
use crate::object::{Metadata, Object, Reference, Texts};

/// The label by which a Job opts in.
pub(super) const QUEUE: &str = "quorate.io/queue";
/// The label of a Job that the queue suspended, as opposed to its owner.
pub(super) const SUSPENDED: &str = "quorate.io/suspended";
pub(super) const STATUS: &str = "quorate.io/status";
const PRIORITY: &str = "quorate.io/priority";
const PREEMPTIBLE: &str = "quorate.io/preemptible";
const BOOKING: &str = "quorate.io/booking";

/// A record with this many members fits the 256 KiB of an object's annotations.
pub(super) const MAX_SLOTS: usize = 4_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Job {
    pub metadata: Metadata,
    pub spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    pub suspend: bool,
    pub template: Object,
    /// Signed, since mutating admission precedes validation.
    parallelism: Option<i32>,
    completions: Option<i32>,
    managed_by: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    start_time: Option<String>,
    succeeded: i32,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    r#type: String,
    status: String,
}

/// A Job's standing in the queue.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Terms {
    pub priority: i32,
    pub is_preemptible: bool,
    pub booking_id: u64,
}

impl Job {
    pub(super) fn id(&self) -> Reference {
        gang_id(&self.metadata.namespace, &self.metadata.name, &self.metadata.uid)
    }

    pub(super) fn opts_in(&self) -> Result<bool, String> {
        Ok(parse(&self.metadata.labels, QUEUE, "true or false")?.unwrap_or(false))
    }

    /// Whether it opts in, and no other controller decides when it runs.
    pub(super) fn is_eligible(&self) -> bool {
        self.opts_in() == Ok(true)
            && !self.metadata.labels.contains_key("kueue.x-k8s.io/queue-name")
            && self.spec.managed_by.as_ref().is_none_or(|name| name == "kubernetes.io/job-controller")
    }

    /// Whether its template has its own marks, and not those of a Job that it was copied from.
    pub(super) fn is_adopted(&self) -> bool {
        member::gang_of(&self.metadata.namespace, &self.spec.template) == Some(self.id())
    }

    /// Kubernetes freezes the template at the first start.
    pub(super) fn has_mutable_template(&self) -> bool {
        self.spec.suspend && self.status.start_time.is_none()
    }

    pub(super) fn is_suspended_by_queue(&self) -> bool {
        self.spec.suspend && self.metadata.labels.contains_key(SUSPENDED)
    }

    /// Whether the queue manages it, and its owner wants it to run.
    pub(super) fn wants_room(&self) -> bool {
        (self.is_adopted() || self.is_eligible() && self.has_mutable_template())
            && (!self.spec.suspend || self.is_suspended_by_queue())
            && !self.has_ended()
    }

    /// Whether it will never create a pod again.
    pub(super) fn has_ended(&self) -> bool {
        let conditions = ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"];
        self.metadata.deletion_timestamp.is_some() || conditions.iter().any(|name| self.has_condition(name))
    }

    pub(super) fn has_condition(&self, name: &str) -> bool {
        self.status.conditions.iter().any(|condition| condition.r#type == name && condition.status == "True")
    }

    /// The number of pods that Kubernetes keeps running for it from now on.
    pub(super) fn slots(&self) -> usize {
        let missing = match self.spec.completions {
            Some(completions) => completions.saturating_sub(self.status.succeeded),
            // A work queue starts no pod after its first success.
            None if self.status.succeeded > 0 => 0,
            None => i32::MAX,
        };
        usize::try_from(self.spec.parallelism.unwrap_or(1).min(missing)).unwrap_or(0)
    }

    pub(super) fn terms(&self) -> Result<Terms, String> {
        let annotations = &self.metadata.annotations;
        let terms = Terms {
            priority: parse(annotations, PRIORITY, "a 32-bit integer")?.unwrap_or(0),
            is_preemptible: parse(annotations, PREEMPTIBLE, "true or false")?.unwrap_or(false),
            booking_id: booking(annotations)?,
        };
        if terms.booking_id != 0 && (terms.priority != 0 || terms.is_preemptible) {
            return Err(format!("{BOOKING} does not go with {PRIORITY} or {PREEMPTIBLE}"));
        }
        if self.slots() > MAX_SLOTS {
            return Err(format!("a Job with {QUEUE} runs at most {MAX_SLOTS} pods at once"));
        }
        Ok(terms)
    }
}

/// The booking that a Job or a pod draws on, or 0.
pub(crate) fn booking(annotations: &Texts) -> Result<u64, String> {
    Ok(parse(annotations, BOOKING, "the id of a booking")?.map_or(0, NonZeroU64::get))
}

fn parse<T: FromStr>(texts: &Texts, name: &str, expected: &str) -> Result<Option<T>, String> {
    let Some(text) = texts.get(name) else { return Ok(None) };
    text.parse().map(Some).map_err(|_| format!("{name}: \"{text:.64}\" is not {expected}"))
}
