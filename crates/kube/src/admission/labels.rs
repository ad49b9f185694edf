//! Warns of our labels and annotations where they have no effect.

use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::Value;

use crate::api::cache::Cache;
use crate::api::permissions::{NODES, Permissions};
use crate::model::gpu_types::GpuTypes;
use crate::model::marks::{
    BOOKING, EnabledQueues, GPU_TYPES, GROUP, GROUP_SIZE, GangKind, PREEMPTIBLE, PRIORITY, QUEUE, opts_in,
};
use crate::model::object::{Metadata, Object, nested};

/// Our names that are misspelt, or are labels in place of annotations or the reverse.
fn misplaced(Metadata { labels, annotations, .. }: &Metadata) -> Vec<String> {
    let places = [("label", labels), ("annotation", annotations)];
    let names = places.into_iter().flat_map(|(place, texts)| texts.keys().map(move |name| (place, name)));
    let warnings = names.filter_map(|(place, name)| {
        let problem = match (place, name.strip_prefix("quorate.io/")?) {
            ("label", "priority" | "preemptible" | "booking" | "gpu-types") => "make it an annotation",
            ("annotation", "queue") => "make it a label",
            (_, "scope") => "it belongs on the namespace",
            (_, "priority" | "preemptible" | "booking" | "gpu-types" | "queue" | "group" | "group-size") => {
                return None;
            }
            (_, "gang" | "job-uid" | "job-name" | "status" | "submitter" | "suspended") => return None,
            _ => "the name is unknown",
        };
        Some(format!("the {place} {name} is ignored: {problem}"))
    });
    warnings.collect()
}

/// The labels and annotations that have no effect on a workload of any kind, or in its templates.
pub(super) fn owner_warnings(is_queued_job: bool, owner: &Value) -> Vec<String> {
    let metadata = |object: &Value| Metadata::deserialize(&object["metadata"]).unwrap_or_default();
    let mut found: Vec<_> = nested(owner).flat_map(|value| misplaced(&metadata(value))).collect();
    let (Metadata { labels, annotations, .. }, spec) = (metadata(owner), owner["spec"].to_string());
    let names = [QUEUE, PRIORITY, PREEMPTIBLE, BOOKING, GPU_TYPES]
        .into_iter()
        .filter(|_| !is_queued_job)
        .chain([GROUP, GROUP_SIZE]);
    let unused = names.filter(|name| {
        (labels.contains_key(*name) || annotations.contains_key(*name)) && !spec.contains(name)
    });
    found.extend(unused.map(|name| format!("{name} is ignored here: put it on the pod template")));
    found
}

pub(crate) struct LabelWarnings {
    pub gpu_types: GpuTypes,
    pub queues: EnabledQueues,
    pub cache: Arc<Cache>,
    pub permissions: Arc<Permissions>,
}

impl LabelWarnings {
    /// The labels and annotations of a pod that have no effect. An update is told only of new ones.
    pub(super) fn of_pod(&self, pod: &Object, old: Option<&Object>) -> Vec<String> {
        let (Metadata { labels, annotations, namespace, .. }, mut found) =
            (&pod.metadata, misplaced(&pod.metadata));
        if !self.queues.manages(GangKind::of(pod)) {
            let unused = [PRIORITY, PREEMPTIBLE, GPU_TYPES, GROUP, GROUP_SIZE].into_iter();
            let unused = unused.filter(|name| annotations.contains_key(*name) || labels.contains_key(*name));
            found.extend(
                unused.map(|name| format!("{name} is ignored: it applies to queued Jobs and pods only")),
            );
            // The label of a namespace may be meant for its Jobs alone.
            let of_namespace = || self.cache.is_queued(namespace) && (self.queues.pods || !self.queues.jobs);
            let problem = match opts_in(pod).map(|own| own.unwrap_or_else(of_namespace)) {
                Ok(false) => None,
                Err(_) => Some("it is not true or false"),
                Ok(true) if !self.queues.pods => Some("pods queue only under quorate kube --queue-pods"),
                Ok(true) => Some("only the mutating webhook queues a pod, when it is created"),
            };
            found.extend(problem.map(|problem| format!("{QUEUE} is ignored: {problem}")));
            found.extend((self.gpu_types.is_open_for(pod) && !self.permissions.may_get(NODES)).then(|| {
                "its GPUs count under no type: queue the pod, or select a type by nodeSelector".to_owned()
            }));
        }
        let known = old.map(|old| self.of_pod(old, None)).unwrap_or_default();
        found.retain(|warning| !known.contains(warning));
        found
    }
}
