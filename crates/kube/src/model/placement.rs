//! The GPU type of a plain pod that selects none: each that it could get, and then that of its node.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use serde::Deserialize as _;
use serde_json::Value;

use super::gpu_types::gpus;
use super::kind::Kind;
use super::object::{Object, Texts};
use super::usage::Amounts;
use crate::Kube;
use crate::api::cache::Footprint;
use crate::api::client::Lookup;
use crate::api::permissions::NODES;
use crate::common::error::Error;

#[derive(Clone, PartialEq)]
pub(crate) struct Placement {
    /// Empty until the pod is scheduled.
    node: String,
    /// The terms of its required node affinity, of which one has to match.
    terms: Vec<Value>,
}

/// The GPU types of the nodes that were read since the last reconcile.
#[derive(Default)]
pub(crate) struct NodeTypes(Mutex<BTreeMap<String, Vec<String>>>);

impl NodeTypes {
    fn known(&self) -> MutexGuard<'_, BTreeMap<String, Vec<String>>> {
        self.0.lock().expect("nothing panics while it holds the nodes")
    }

    pub(crate) fn forget(&self) {
        self.known().clear();
    }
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

    fn allows(&self, labels: &Texts) -> bool {
        let matches = |term: &Value| {
            term["matchExpressions"].as_array().into_iter().flatten().all(|it| can_meet(labels, it))
        };
        self.terms.is_empty() || self.terms.iter().any(matches)
    }
}

impl Kube {
    /// The amounts under the GPU types that a pod's selector leaves open.
    pub(crate) async fn open_types(&self, footprint: &Footprint) -> Result<Amounts, Error> {
        let (types, usage) = (&self.gpu_types, &footprint.amounts);
        let is_open = types.is_open(usage) && !self.is_left_to_gang(footprint) && self.may_get(NODES);
        let Some(placement) = footprint.placement.as_ref().filter(|_| is_open) else {
            return Ok(Amounts::new());
        };
        let mut names = types.names();
        if placement.node.is_empty() {
            names.retain(|name| types.allows(usage, name) && placement.allows(&types.selector(Some(name))));
        } else {
            names = self.types_of_node(&placement.node).await?;
        }
        Ok(names.into_iter().filter(|it| self.catalog.is_capacity(it)).map(|it| (it, gpus(usage))).collect())
    }

    async fn types_of_node(&self, node: &str) -> Result<Vec<String>, Error> {
        if let Some(known) = self.node_types.known().get(node) {
            return Ok(known.clone());
        }
        let Lookup::Found(found) = self.api.look_up(&Kind::of_name(NODES), None, node).await? else {
            return Ok(Vec::new());
        };
        let labels = Texts::deserialize(&found["metadata"]["labels"]).unwrap_or_default();
        let mut names = self.gpu_types.names();
        names.retain(|name| {
            self.gpu_types.selector(Some(name)).iter().all(|(key, it)| labels.get(key) == Some(it))
        });
        self.node_types.known().insert(node.to_owned(), names.clone());
        Ok(names)
    }
}
