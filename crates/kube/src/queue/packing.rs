//! Packs the GPU pods of the queue onto few nodes.
//!
//! The ledger grants amounts, and kube-scheduler spreads pods by default. Four notebooks on four nodes of 8 GPUs would
//! then leave 28 GPUs free, but no node for a pod of 8. A preferred affinity keeps nodes whole, and needs no access to
//! the scheduler's profile.

use serde_json::{Value, json};

use crate::model::gpu_types::is_gpu;
use crate::model::marks::PACKED;
use crate::model::object::{Object, Texts};

/// Adds the label to `labels`, and returns the patch of the affinity. `spec` is the path of the pod's spec, or the template's.
pub(super) fn pack(pod: &Object, labels: &mut Texts, spec: &str) -> Option<Value> {
    let affinity = &pod.spec.affinity;
    let has_own = [&affinity.pod_affinity, &affinity.pod_anti_affinity]
        .into_iter()
        .any(|terms| !terms.required.is_empty() || !terms.preferred.is_empty());
    // The replicas of a Deployment are spread so that they do not fail together.
    let is_spread = pod.controller().is_some_and(|owner| owner.kind == "ReplicaSet");
    if has_own || is_spread || !asks_for_gpu(pod) {
        return None;
    }
    labels.insert(PACKED.to_owned(), "true".to_owned());
    let term = json!({
        "labelSelector": { "matchLabels": { PACKED: "true" } },
        "namespaceSelector": {},
        "topologyKey": "kubernetes.io/hostname",
    });
    let preferred = json!([{ "weight": 1, "podAffinityTerm": term }]);
    let value = json!({
        "nodeAffinity": affinity.node_affinity,
        "podAffinity": { "preferredDuringSchedulingIgnoredDuringExecution": preferred },
    });
    Some(json!({ "op": "add", "path": format!("{spec}/affinity"), "value": value }))
}

fn asks_for_gpu(pod: &Object) -> bool {
    let mut limits = pod.spec.all_containers().flat_map(|container| &container.resources.limits);
    limits.any(|(name, count)| is_gpu(&format!("requests.{name}")) && count != "0")
}
