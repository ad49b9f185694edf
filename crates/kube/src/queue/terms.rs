//! The labels and annotations by which users put Jobs and pods into the queue.

use std::num::NonZeroU64;
use std::str::FromStr;

use quorate_client::v1;
use serde::Deserialize as _;
use serde_json::Value;

use crate::Kube;
use crate::api::permissions::NODES;
use crate::ledger::holds::TERMS;
use crate::model::kind::Kind;
use crate::model::marks::Flavor;
use crate::model::object::{Metadata, Object, Texts, nested};
use crate::model::usage::Usage;

/// The label that opts in, and the name of the scheduling gate.
pub(crate) const QUEUE: &str = "quorate.io/queue";
/// The label of a workload that the queue suspended, as opposed to its owner.
pub(super) const SUSPENDED: &str = "quorate.io/suspended";
pub(super) const STATUS: &str = "quorate.io/status";
pub(super) const GPU_TYPES: &str = "quorate.io/gpu-types";
pub(super) const GROUP: &str = "quorate.io/group";
pub(super) const GROUP_SIZE: &str = "quorate.io/group-size";
const PRIORITY: &str = "quorate.io/priority";
const PREEMPTIBLE: &str = "quorate.io/preemptible";
const BOOKING: &str = "quorate.io/booking";

/// A workload's standing in the queue.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Terms {
    pub priority: i32,
    pub is_preemptible: bool,
    pub booking_id: u64,
    /// In order of preference; empty for any.
    pub gpu_types: Vec<String>,
    pub run_ms: Option<u64>,
    /// Whether it is a service, for whose end no head should wait.
    pub is_lasting: bool,
}

impl Terms {
    /// `pod` is the annotated pod itself, or the template of a Job.
    pub(super) fn read(kube: &Kube, annotations: &Texts, pod: &Object) -> Result<Self, String> {
        let types = annotations.get(GPU_TYPES).into_iter().flat_map(|text| text.split(','));
        let terms = Self {
            priority: parse(annotations, PRIORITY, "a 32-bit integer")?.unwrap_or(0),
            is_preemptible: parse(annotations, PREEMPTIBLE, "true or false")?.unwrap_or(false),
            booking_id: booking(annotations)?,
            gpu_types: types.map(|name| name.trim().to_owned()).collect(),
            run_ms: None,
            is_lasting: false,
        };
        if terms.booking_id != 0 && (terms.priority != 0 || terms.is_preemptible) {
            return Err(format!("{BOOKING} does not go with {PRIORITY} or {PREEMPTIBLE}"));
        }
        let known = kube.gpu_types.names();
        if let Some(name) = terms.gpu_types.iter().find(|name| !known.contains(name)) {
            return Err(format!(
                "{GPU_TYPES}: \"{name:.64}\" is not among this cluster's GPU types, {known:?}"
            ));
        }
        if let Some(label) =
            kube.gpu_types.in_affinity(pod).filter(|_| terms.gpu_types.is_empty() && has_open_type(kube, pod))
        {
            return Err(format!(
                "name the GPU types in {GPU_TYPES}, and not only by a node affinity on {label}"
            ));
        }
        Ok(terms)
    }

    /// For the label of a hold, which does not show all terms.
    pub(super) fn label(&self) -> String {
        let Self { priority, is_preemptible, booking_id, .. } = self;
        format!("priority {priority}, preemptible {is_preemptible}, booking {booking_id}")
    }
}

/// Whether a hold draws on a booking, by its [`Terms::label`].
pub(super) fn is_draw(hold: &v1::Hold) -> bool {
    hold.labels.get(TERMS).is_some_and(|terms| !terms.ends_with(" booking 0"))
}

pub(super) fn has_open_type(kube: &Kube, pod: &Object) -> bool {
    kube.gpu_types.is_open(&Usage::of(&Kind::Pod, pod).amounts)
}

/// `None` without the label.
pub(crate) fn opts_in(object: &Object) -> Result<Option<bool>, String> {
    parse(&object.metadata.labels, QUEUE, "true or false")
}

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
            (_, "gang" | "job-uid" | "job-name" | "status" | "suspended") => return None,
            _ => "the name is unknown",
        };
        Some(format!("the {place} {name} is ignored: {problem}"))
    });
    warnings.collect()
}

/// The labels and annotations that have no effect on a workload of any kind, or in its templates.
pub(super) fn owner_warnings(kube: &Kube, owner: &Value) -> Vec<String> {
    let metadata = |object: &Value| Metadata::deserialize(&object["metadata"]).unwrap_or_default();
    let mut found: Vec<_> = nested(owner).flat_map(|value| misplaced(&metadata(value))).collect();
    let (Metadata { labels, annotations, .. }, spec) = (metadata(owner), owner["spec"].to_string());
    let is_queued_job = owner["kind"] == "Job" && kube.jobs.is_some() && labels.contains_key(QUEUE);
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

/// The labels and annotations of a pod that have no effect. An update is told only of new ones.
pub(crate) fn warnings(kube: &Kube, pod: &Object, old: Option<&Object>) -> Vec<String> {
    let (Metadata { labels, annotations, namespace, .. }, mut found) =
        (&pod.metadata, misplaced(&pod.metadata));
    if kube.queues().all(|gangs| Some(gangs.flavor) != Flavor::of(pod)) {
        let unused = [PRIORITY, PREEMPTIBLE, GPU_TYPES, GROUP, GROUP_SIZE].into_iter();
        let unused = unused.filter(|name| annotations.contains_key(*name) || labels.contains_key(*name));
        found
            .extend(unused.map(|name| format!("{name} is ignored: it applies to queued Jobs and pods only")));
        let problem = match opts_in(pod).map(|own| own.unwrap_or_else(|| kube.cache.is_queued(namespace))) {
            Ok(false) => None,
            Err(_) => Some("it is not true or false"),
            Ok(true) if kube.pods.is_none() => Some("pods queue only under quorate kube --queue-pods"),
            Ok(true) => Some("only the mutating webhook queues a pod, when it is created"),
        };
        found.extend(problem.map(|problem| format!("{QUEUE} is ignored: {problem}")));
        found.extend((has_open_type(kube, pod) && !kube.may_get(NODES)).then(|| {
            "its GPUs count under no type: queue the pod, or select a type by nodeSelector".to_owned()
        }));
    }
    let known = old.map(|old| warnings(kube, old, None)).unwrap_or_default();
    found.retain(|warning| !known.contains(warning));
    found
}

/// The booking that a Job or a pod draws on, or 0.
pub(crate) fn booking(annotations: &Texts) -> Result<u64, String> {
    Ok(parse(annotations, BOOKING, "the id of a booking")?.map_or(0, NonZeroU64::get))
}

pub(super) fn parse<T: FromStr>(texts: &Texts, name: &str, expected: &str) -> Result<Option<T>, String> {
    let Some(text) = texts.get(name) else { return Ok(None) };
    text.parse().map(Some).map_err(|_| format!("{name}: \"{text:.64}\" is not {expected}"))
}
