//! The ledger's resources that stand for the names of Kubernetes.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes;
use quorate_base::values::kubernetes::selector;
use quorate_base::values::kubernetes::selector::Requirement;
use quorate_base::values::quantity::Target;
use quorate_client::v1;

use crate::model::gpu_types::{ALL_GPUS, WHOLE_GPUS};
use crate::model::object::Texts;
use crate::model::usage::{Amounts, scopes};

#[derive(Default, PartialEq)]
pub(crate) struct Resources {
    overrides: Texts,
    pub capacities: BTreeMap<String, v1::Resource>,
    /// The names with quota scopes, each with its plain name and its requirements.
    scoped: BTreeMap<String, (String, Vec<Requirement>)>,
}

impl Resources {
    pub(crate) fn new(overrides: Texts, all: Vec<v1::Resource>) -> Self {
        let capacities = all.into_iter().filter(|resource| resource.kind() == v1::ResourceKind::Capacity);
        let capacities = capacities.map(|resource| (resource.name.clone(), resource)).collect();
        let resources = Self { overrides, capacities, scoped: BTreeMap::new() };
        let scoped = resources.names().filter_map(|(name, _)| {
            let (plain, requirements) = selector::split(name)?;
            (!requirements.is_empty()).then(|| (name.to_owned(), (plain.to_owned(), requirements)))
        });
        let scoped = scoped.collect();
        Self { scoped, ..resources }
    }

    /// The names of Kubernetes that are registered or mapped, each with the kind that has usage under it.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&str, &str)> {
        let names = self.capacities.keys().chain(self.overrides.keys());
        let mapped = names.filter(|name| self.find(name).is_some());
        mapped.filter_map(|name| Some((name.as_str(), kubernetes::counted_kind(name)?)))
    }

    fn find(&self, name: &str) -> Option<&v1::Resource> {
        let bandwidth = kubernetes::BANDWIDTHS.contains(&name).then_some("bandwidth_mbps");
        let built_in = bandwidth.or(WHOLE_GPUS.contains(&name).then_some(ALL_GPUS));
        match self.overrides.get(name) {
            Some(resource) => self.capacities.get(resource),
            None => kubernetes::resources(name).chain(built_in).find_map(|name| self.capacities.get(name)),
        }
    }

    /// The resource whose quota counts a name, registered or not. `None` if the configuration exempts the name.
    pub(crate) fn resource_for(&self, name: &str) -> Option<String> {
        let resource = self.overrides.get(name).or_else(|| Some(&self.find(name)?.name));
        Some(resource.map_or(name, String::as_str).to_owned()).filter(|resource| !resource.is_empty())
    }

    pub(crate) fn is_object_count(&self, resource: &str) -> bool {
        let mapped = self.overrides.iter().filter(|(_, it)| *it == resource).map(|(name, _)| name.as_str());
        mapped.chain([resource]).any(|name| name.starts_with("count/"))
    }

    /// The usage of one object, in the names and units of the ledger.
    pub(crate) fn convert(&self, usage: &Amounts) -> Result<Amounts, String> {
        let scoped = self.scoped.iter().filter_map(|(name, (plain, requirements))| {
            let amount = usage.get(plain)?;
            requirements.iter().all(|requirement| scopes::meets(usage, requirement)).then_some((name, amount))
        });
        let mut amounts = Amounts::new();
        for (name, amount) in usage.iter().chain(scoped) {
            let Some(v1::Resource { name: resource, unit, decimals, .. }) = self.find(name) else { continue };
            let amount = kubernetes::convert(name, *amount, Target { resource, unit, decimals: *decimals });
            *amounts.entry(resource.clone()).or_default() += amount
                .ok_or_else(|| format!("{name} cannot be counted as {resource}, whose unit is {unit}"))?;
        }
        Ok(amounts)
    }
}
