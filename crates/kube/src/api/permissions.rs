//! The reads that the role may lack. Without one, a feature is off, and the log and a metric say so.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use super::client::{Api, Lookup};
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::marks::EnabledQueues;
use crate::model::node_filter::Term;
use crate::model::workload::SERVICES;

pub(crate) const NODES: &str = "nodes";
const NODE_LIST: &str = "the list of nodes";
pub(crate) const PRIORITY_CLASSES: &str = "priorityclasses.scheduling.k8s.io";
pub(crate) const PREEMPTIBLE_CLASS: &str = "quorate-preemptible";

pub(crate) struct Permissions {
    api: Arc<Api>,
    metrics: Arc<Metrics>,
    has_gpu_types: bool,
    has_queue: bool,
    /// The kinds that this replica may not get.
    missing: Mutex<BTreeSet<&'static str>>,
}

impl Permissions {
    pub(crate) fn new(
        api: Arc<Api>,
        metrics: Arc<Metrics>,
        gpu_types: &GpuTypes,
        queues: EnabledQueues,
    ) -> Self {
        Self {
            api,
            metrics,
            has_gpu_types: !gpu_types.is_empty(),
            has_queue: queues.any(),
            missing: Mutex::default(),
        }
    }

    fn missing(&self) -> MutexGuard<'_, BTreeSet<&'static str>> {
        self.missing.lock().expect("nothing panics while it holds the permissions")
    }

    pub(crate) fn may_get(&self, kind: &str) -> bool {
        !self.missing().contains(kind)
    }

    fn note_permission(&self, kind: &'static str, is_granted: bool, effect: &str) {
        if is_granted {
            self.missing().remove(kind);
        } else if self.missing().insert(kind) {
            tracing::warn!("the role may not get {kind}, so {effect}; apply this release's rbac.yaml");
        }
    }

    pub(crate) async fn check(&self) -> Result<(), Error> {
        let services =
            SERVICES.map(|kind| (kind, Some("default"), "their pods can lose their room when replaced"));
        let nodes = (NODES, None, "a pod that selects no GPU type counts under none");
        let classes = (PRIORITY_CLASSES, None, "preemptible pods get no PriorityClass");
        let needed = services
            .into_iter()
            .chain(self.has_gpu_types.then_some(nodes))
            .chain(self.has_queue.then_some(classes));
        for (kind, namespace, effect) in needed {
            // The API server authorizes a read before it looks for the name.
            let found = self.api.look_up(&Kind::of_name(kind), namespace, PREEMPTIBLE_CLASS).await?;
            self.note_permission(kind, !matches!(found, Lookup::Forbidden), effect);
        }
        if self.has_gpu_types {
            let is_granted = self.api.has_node(&Term::default(), true).await?.is_some();
            self.note_permission(NODE_LIST, is_granted, "a pod can get a GPU type that has no usable node");
        }
        self.metrics.missing_permissions.set(i64::try_from(self.missing().len()).unwrap_or(i64::MAX));
        Ok(())
    }
}
