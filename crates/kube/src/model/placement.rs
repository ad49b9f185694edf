//! Where a pod runs, or may run: this decides the GPU type of a pod that selects none.

use serde_json::Value;

use super::object::{Object, Texts};

#[derive(Clone, PartialEq)]
pub(crate) struct Placement {
    /// Empty until the pod is scheduled.
    pub node: String,
    /// The terms of its required node affinity, of which one has to match.
    terms: Vec<Value>,
}

/// Whether a node with these labels, and any others, can meet a requirement.
fn can_meet(labels: &Texts, requirement: &Value) -> bool {
    let Some(value) = requirement["key"].as_str().and_then(|key| labels.get(key)) else { return true };
    let is_listed =
        requirement["values"].as_array().is_some_and(|values| values.iter().any(|it| it == value));
    match requirement["operator"].as_str() {
        Some("In") => is_listed,
        Some("NotIn") => !is_listed,
        operator => operator != Some("DoesNotExist"),
    }
}

impl Placement {
    pub(crate) fn of(pod: &Object) -> Self {
        let required = &pod.spec.affinity.node_affinity["requiredDuringSchedulingIgnoredDuringExecution"];
        let terms = required["nodeSelectorTerms"].as_array().cloned().unwrap_or_default();
        Self { node: pod.spec.node_name.clone(), terms }
    }

    pub(crate) fn allows(&self, labels: &Texts) -> bool {
        let matches = |term: &Value| {
            term["matchExpressions"].as_array().into_iter().flatten().all(|it| can_meet(labels, it))
        };
        self.terms.is_empty() || self.terms.iter().any(matches)
    }
}
