//! The fields that are read of a node.

use quorate_base::values::kubernetes::quantity;
use rust_decimal::Decimal;
use serde::Deserialize;

use super::gpu_types::is_gpu;
use super::object::{Condition, Texts};
use super::usage::{Amounts, scopes};

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    pub name: String,
    pub labels: Texts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Spec {
    unschedulable: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    allocatable: Texts,
    conditions: Vec<Condition>,
}

impl Node {
    /// Whether it is ready and not cordoned.
    pub(crate) fn is_usable(&self) -> bool {
        !self.spec.unschedulable
            && self.status.conditions.iter().any(|it| it.kind == "Ready" && it.status == "True")
    }

    /// Whether it has the labels that a pod of this size selects.
    pub(crate) fn is_selected_by(&self, size: &Amounts) -> bool {
        let labels = scopes::of_selector(&self.metadata.labels);
        size.keys().all(|name| scopes::selected_label(name).is_none() || labels.contains_key(name))
    }

    /// Its GPUs, as the requests of a pod that takes them all.
    pub(crate) fn gpus(&self) -> Amounts {
        let all = self.status.allocatable.iter();
        let requests = all.filter_map(|(name, amount)| Some((format!("requests.{name}"), quantity(amount)?)));
        requests.filter(|(name, _)| is_gpu(name)).collect()
    }

    pub(crate) fn allocatable(&self, resource: &str) -> Option<Decimal> {
        quantity(self.status.allocatable.get(resource)?)
    }
}
