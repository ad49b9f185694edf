//! The reads that an older role lacks. Without one, a feature is off, and the log and a metric say so.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use super::client::Lookup;
use crate::Kube;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::node_filter::Term;
use crate::model::workload::SERVICES;

pub(crate) const NODES: &str = "nodes";
const NODE_LIST: &str = "the list of nodes";
pub(crate) const PRIORITY_CLASSES: &str = "priorityclasses.scheduling.k8s.io";
pub(crate) const PREEMPTIBLE_CLASS: &str = "quorate-preemptible";

/// The kinds that this replica may not get.
#[derive(Default)]
pub(crate) struct Missing(Mutex<BTreeSet<&'static str>>);

impl Kube {
    fn missing(&self) -> MutexGuard<'_, BTreeSet<&'static str>> {
        self.missing_permissions.0.lock().expect("nothing panics while it holds the permissions")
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

    pub(crate) async fn check_permissions(&self) -> Result<(), Error> {
        let services =
            SERVICES.map(|kind| (kind, Some("default"), "their pods can lose their room when replaced"));
        let nodes = (NODES, None, "a pod that selects no GPU type counts under none");
        let classes = (PRIORITY_CLASSES, None, "preemptible pods get no PriorityClass");
        let needed = services
            .into_iter()
            .chain(self.gpu_types.keys().next().map(|_| nodes))
            .chain(self.queues().next().map(|_| classes));
        for (kind, namespace, effect) in needed {
            // The API server authorizes a read before it looks for the name.
            let found = self.api.look_up(&Kind::of_name(kind), namespace, PREEMPTIBLE_CLASS).await?;
            self.note_permission(kind, !matches!(found, Lookup::Forbidden), effect);
        }
        if !self.gpu_types.names().is_empty() {
            let is_granted = self.api.has_node(&Term::default(), true).await?.is_some();
            self.note_permission(NODE_LIST, is_granted, "a pod can get a GPU type that has no usable node");
        }
        self.metrics.missing_permissions.set(i64::try_from(self.missing().len()).unwrap_or(i64::MAX));
        Ok(())
    }
}
