//! GPU types. Each is a resource of the ledger, in which a pod counts its GPUs if it selects the type's node labels.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes::DEVICES_SUFFIX;
use rust_decimal::Decimal;

use super::kind::Kind;
use super::object::{Object, Texts};
use super::usage::{Amounts, Usage, scopes};

#[derive(Clone, Default)]
pub(crate) struct GpuTypes(BTreeMap<String, Texts>);

/// The built-in resource for the GPUs of all vendors and types.
pub(crate) const ALL_GPUS: &str = "concurrent_gpus";

/// The requests that count under [`ALL_GPUS`] without a mapping.
pub(crate) const WHOLE_GPUS: [&str; 4] = [
    "requests.nvidia.com/gpu",
    "requests.amd.com/gpu",
    "requests.gpu.intel.com/i915",
    "requests.gpu.intel.com/xe",
];

/// The names of partitions that lack the word `gpu`: NVIDIA's MIG, and AMD's compute partitions.
const PARTITIONS: [&str; 6] =
    ["/mig-", "mig.nvidia.com", "amd.com/spx", "amd.com/dpx", "amd.com/qpx", "amd.com/cpx"];

/// Whether a request or a device class is for GPUs, or for parts of one.
pub(crate) fn is_gpu(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    is_device(&name) && (name.contains("gpu") || PARTITIONS.iter().any(|part| name.contains(part)))
}

/// An extended resource, or a device class of dynamic resource allocation.
pub(crate) fn is_device(name: &str) -> bool {
    name.ends_with(DEVICES_SUFFIX) || name.starts_with("requests.") && name.contains('/')
}

/// The number of whole GPUs.
pub(crate) fn gpus(usage: &Amounts) -> Decimal {
    let is_whole =
        |name: &str| name.starts_with("requests.") && name.ends_with("/gpu") || WHOLE_GPUS.contains(&name);
    usage.iter().filter(|(name, _)| is_whole(name)).map(|(_, count)| count).sum()
}

impl GpuTypes {
    pub(crate) fn new(types: BTreeMap<String, Texts>) -> Self {
        Self(types)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// The node labels that tell types apart.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &String> {
        self.0.values().flat_map(Texts::keys)
    }

    pub(crate) fn selector(&self, name: Option<&String>) -> Texts {
        name.and_then(|name| self.0.get(name)).cloned().unwrap_or_default()
    }

    /// The amounts of the types that a pod selects.
    pub(crate) fn convert(&self, usage: &Amounts) -> Amounts {
        let selected = self.0.iter().filter(|(_, labels)| {
            scopes::of_selector(labels).keys().all(|marker| usage.contains_key(marker))
        });
        selected.map(|(name, _)| (name.clone(), gpus(usage))).filter(|(_, count)| !count.is_zero()).collect()
    }

    fn is_selection(&self, marker: &str) -> bool {
        scopes::selected_label(marker).is_some_and(|label| self.keys().any(|key| key == label))
    }

    /// Whether a pod has GPUs, and leaves the choice of their type open.
    pub(crate) fn is_open(&self, usage: &Amounts) -> bool {
        !gpus(usage).is_zero()
            && self.convert(usage).is_empty()
            && self.0.keys().any(|name| self.allows(usage, name))
    }

    pub(crate) fn is_open_for(&self, pod: &Object) -> bool {
        self.is_open(&Usage::of(&Kind::Pod, pod).amounts)
    }

    /// Whether a pod's node selector does not contradict a type.
    pub(crate) fn allows(&self, usage: &Amounts, name: &String) -> bool {
        let labels = self.selector(Some(name));
        let mut shared = usage
            .keys()
            .filter(|it| scopes::selected_label(it).is_some_and(|label| labels.contains_key(label)));
        shared.all(|marker| scopes::of_selector(&labels).contains_key(marker))
    }

    /// A pod's own choice stays.
    pub(crate) fn select(&self, mut usage: Amounts, name: Option<&String>) -> Amounts {
        if self.is_open(&usage) {
            usage.append(&mut scopes::of_selector(&self.selector(name)));
        }
        usage
    }

    pub(crate) fn deselect(&self, mut usage: Amounts) -> Amounts {
        usage.retain(|name, _| !self.is_selection(name));
        usage
    }

    /// A label of the types that a pod's required node affinity tests.
    pub(crate) fn in_affinity(&self, pod: &Object) -> Option<&String> {
        let required = pod
            .spec
            .affinity
            .node_affinity
            .get("requiredDuringSchedulingIgnoredDuringExecution")?
            .to_string();
        self.keys().find(|key| required.contains(&format!("\"key\":\"{key}\"")))
    }
}
