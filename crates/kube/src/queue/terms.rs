//! The terms on which a workload queues, from the annotations of its users.

use quorate_client::v1;

use crate::ledger::holds::TERMS;
use crate::model::gpu_types::GpuTypes;
use crate::model::marks::{BOOKING, GPU_TYPES, PREEMPTIBLE, PRIORITY, booking, parse_mark};
use crate::model::object::{Object, Texts};

/// A workload's standing in the queue.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Terms {
    pub priority: i32,
    pub is_preemptible: bool,
    pub booking_id: u64,
    /// In order of preference; empty for any.
    pub gpu_types: Vec<String>,
    pub run_ms: Option<u64>,
    /// A Job's `activeDeadlineSeconds`, which its budget must cover.
    pub deadline_ms: Option<u64>,
    /// Whether it is a service, for whose end no head should wait.
    pub is_lasting: bool,
}

impl Terms {
    /// `pod` is the annotated pod itself, or the template of a Job.
    pub(super) fn read(gpu_types: &GpuTypes, annotations: &Texts, pod: &Object) -> Result<Self, String> {
        let types = annotations.get(GPU_TYPES).into_iter().flat_map(|text| text.split(','));
        let terms = Self {
            priority: parse_mark(annotations, PRIORITY, "a 32-bit integer")?.unwrap_or(0),
            is_preemptible: parse_mark(annotations, PREEMPTIBLE, "true or false")?.unwrap_or(false),
            booking_id: booking(annotations)?,
            gpu_types: types.map(|name| name.trim().to_owned()).collect(),
            run_ms: None,
            deadline_ms: None,
            is_lasting: false,
        };
        if terms.booking_id != 0 && (terms.priority != 0 || terms.is_preemptible) {
            return Err(format!("{BOOKING} does not go with {PRIORITY} or {PREEMPTIBLE}"));
        }
        let known = gpu_types.names();
        if let Some(name) = terms.gpu_types.iter().find(|name| !known.contains(name)) {
            return Err(format!(
                "{GPU_TYPES}: \"{name:.64}\" is not among this cluster's GPU types, {known:?}"
            ));
        }
        if let Some(label) =
            gpu_types.in_affinity(pod).filter(|_| terms.gpu_types.is_empty() && gpu_types.is_open_for(pod))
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
