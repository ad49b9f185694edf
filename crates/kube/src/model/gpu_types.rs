//! GPU types. Each is a resource of the ledger, in which a pod counts its GPUs if it selects the type's node labels.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use super::kind::Kind;
use super::object::{Object, Texts};
use super::usage::{Amounts, Usage, scopes};

#[derive(Clone, Default)]
pub(crate) struct GpuTypes(BTreeMap<String, Texts>);

pub(crate) fn gpus(usage: &Amounts) -> Decimal {
    let gpus = usage.iter().filter(|(name, _)| name.starts_with("requests.") && name.ends_with("/gpu"));
    gpus.map(|(_, count)| count).sum()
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
