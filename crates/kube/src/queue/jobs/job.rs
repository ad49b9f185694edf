//! The fields, labels and annotations that are read of a Job.

use serde::Deserialize;
use serde_json::Value;

use crate::model::marks::{GangKind, QUEUE, SUSPENDED, parse_mark};
use crate::model::object::{Metadata, Object, Reference, Texts};
use crate::queue::QueueConfig;
use crate::queue::terms::Terms;

/// The time between a grant and the start of the Job's own deadline.
const START_SLACK_MS: u64 = 60_000;

/// A record with this many members fits the 256 KiB of an object's annotations.
pub(super) const MAX_SLOTS: usize = 4_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Job {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    pub suspend: bool,
    pub template: Object,
    pub active_deadline_seconds: Option<i64>,
    pub pod_failure_policy: Value,
    pub pod_replacement_policy: String,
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
    failed_indexes: String,
    conditions: Vec<Condition>,
}

#[derive(Deserialize)]
struct Condition {
    r#type: String,
    status: String,
}

impl Job {
    pub(in crate::queue) fn id(&self) -> Reference {
        GangKind::Jobs.id(&self.metadata.namespace, &self.metadata.name, &self.metadata.uid)
    }

    pub(super) fn opts_in(&self) -> Result<bool, String> {
        Ok(parse_mark(&self.metadata.labels, QUEUE, "true or false")?.unwrap_or(false))
    }

    pub(crate) fn has_queue_label(&self) -> bool {
        self.metadata.labels.contains_key(QUEUE)
    }

    /// Whether another controller decides when it runs.
    pub(super) fn has_other_manager(&self) -> bool {
        self.metadata.labels.contains_key("kueue.x-k8s.io/queue-name")
            || self.spec.managed_by.as_ref().is_some_and(|name| name != "kubernetes.io/job-controller")
    }

    pub(super) fn is_eligible(&self) -> bool {
        self.opts_in() == Ok(true) && !self.has_other_manager()
    }

    /// Its own, over those of its template.
    pub(super) fn annotations(&self) -> Texts {
        self.spec
            .template
            .metadata
            .annotations
            .clone()
            .into_iter()
            .chain(self.metadata.annotations.clone())
            .collect()
    }

    /// Whether its template has its own marks, and not those of a Job that it was copied from.
    pub(super) fn is_adopted(&self) -> bool {
        GangKind::Jobs.gang_of(&self.metadata.namespace, &self.spec.template) == Some(self.id())
    }

    /// Kubernetes freezes the template at the first start.
    pub(super) fn has_mutable_template(&self) -> bool {
        self.spec.suspend && self.status.start_time.is_none()
    }

    pub(super) fn is_suspended_by_queue(&self) -> bool {
        self.spec.suspend && self.metadata.labels.contains_key(SUSPENDED)
    }

    /// Whether the queue manages it, and its owner wants it to run.
    pub(in crate::queue) fn wants_room(&self) -> bool {
        (self.is_adopted() || self.is_eligible() && self.has_mutable_template())
            && (!self.spec.suspend || self.is_suspended_by_queue())
            && !self.has_ended()
    }

    /// Whether it will never create a pod again.
    pub(super) fn has_ended(&self) -> bool {
        let conditions = ["Complete", "Failed", "SuccessCriteriaMet", "FailureTarget"];
        self.metadata.deletion_timestamp.is_some() || conditions.iter().any(|name| self.has_condition(name))
    }

    pub(super) fn succeeded(&self) -> i32 {
        self.status.succeeded
    }

    pub(super) fn has_condition(&self, name: &str) -> bool {
        self.status.conditions.iter().any(|condition| condition.r#type == name && condition.status == "True")
    }

    /// The number of pods that Kubernetes keeps running for it from now on.
    pub(super) fn slots(&self) -> usize {
        let missing = match self.spec.completions {
            Some(completions) => {
                completions.saturating_sub(self.status.succeeded).saturating_sub(self.failed_indexes())
            }
            // A work queue starts no pod after its first success.
            None if self.status.succeeded > 0 => 0,
            None => i32::MAX,
        };
        usize::try_from(self.spec.parallelism.unwrap_or(1).min(missing)).unwrap_or(0)
    }

    pub(super) fn terms(&self, config: &QueueConfig) -> Result<Terms, String> {
        if self.slots() > MAX_SLOTS {
            return Err(format!("a Job with {QUEUE} runs at most {MAX_SLOTS} pods at once"));
        }
        let seconds = self.spec.active_deadline_seconds.and_then(|it| i32::try_from(it).ok());
        let deadline_ms = seconds.map(|it| u64::from(it.unsigned_abs()) * 1_000);
        let run_ms =
            deadline_ms.map(|ms| (ms + START_SLACK_MS).saturating_add(self.spec.template.grace_period_ms()));
        Ok(Terms {
            run_ms,
            deadline_ms,
            ..Terms::read(&config.gpu_types, &self.annotations(), &self.spec.template)?
        })
    }

    /// The number of indexes that have failed for good, from a text like `1,3-5`.
    fn failed_indexes(&self) -> i32 {
        let ranges = self
            .status
            .failed_indexes
            .split(',')
            .map(|range| range.split_once('-').unwrap_or((range, range)));
        let counts = ranges.filter_map(|(first, last)| {
            last.parse::<i32>().ok()?.checked_sub(first.parse().ok()?)?.checked_add(1)
        });
        counts.fold(0, i32::saturating_add)
    }
}
