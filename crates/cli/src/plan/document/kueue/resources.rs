//! The ledger's resource for each resource and flavor of Kueue.

use std::collections::HashMap;

use indexmap::IndexMap;
use quorate_base::values::kubernetes;
use quorate_base::values::quantity::Target;
use quorate_client::v1;
use quorate_document::problem::excerpt;
use rust_decimal::Decimal;

use super::object::{Flavored, Object};
use crate::call::failure::Failure;
use crate::plan::document::plan_files::note;

pub(in crate::plan::document) struct Resource<'a> {
    pub(super) source: &'a Flavored,
    /// The first object that lists it.
    pub(in crate::plan::document) first: &'a Object,
    pub(in crate::plan::document) target: v1::Resource,
    pub(in crate::plan::document) is_new: bool,
}

impl Resource<'_> {
    pub(super) fn convert(&self, amount: Decimal) -> Result<Decimal, Failure> {
        let v1::Resource { name, unit, decimals, .. } = &self.target;
        let target = Target { resource: name, unit, decimals: *decimals };
        kubernetes::convert(&self.source.resource, amount, target).ok_or_else(|| {
            self.first.failure(&format!("has a quota that cannot be converted to {unit}, the unit of {name}"))
        })
    }
}

pub(in crate::plan::document) fn resources<'a>(
    objects: impl Iterator<Item = &'a Object>,
    known: impl Iterator<Item = v1::Resource>,
) -> Result<Vec<Resource<'a>>, Failure> {
    let known: HashMap<_, _> = known.map(|resource| (resource.name.clone(), resource)).collect();
    let mut listed: IndexMap<&str, IndexMap<&Flavored, &Object>> = IndexMap::new();
    for object in objects {
        for source in object.quotas.keys() {
            listed.entry(source.resource.as_str()).or_default().entry(source).or_insert(object);
        }
    }
    let mut resources: IndexMap<String, Resource<'a>> = IndexMap::new();
    for (name, flavors) in listed {
        let plain =
            kubernetes::resources(name).find_map(|name| known.get(name)).cloned().unwrap_or_else(|| {
                let ((unit, decimals), kind) = (kubernetes::unit(name), v1::ResourceKind::Capacity.into());
                v1::Resource { name: name.to_owned(), unit: unit.to_owned(), decimals, kind }
            });
        let mut uncounted = Vec::new();
        for (&source, &first) in &flavors {
            let own = format!("{}.{}", plain.name, source.flavor);
            let target = match known.get(&own) {
                // A flavor keeps its resource when the others are retired.
                Some(resource) => resource.clone(),
                None if flavors.len() > 1 => v1::Resource { name: own, ..plain.clone() },
                None => plain.clone(),
            };
            if target.name != plain.name || kubernetes::counted_kind(name).is_none() {
                uncounted.push(excerpt(&target.name));
            }
            let is_new = !known.contains_key(&target.name);
            if let Some(other) =
                resources.insert(target.name.clone(), Resource { source, first, target, is_new })
            {
                return Err(first.failure(&format!(
                    "lists {}, which collides with {} of {}: both would be the resource {}",
                    excerpt(name),
                    excerpt(&other.source.resource),
                    other.first,
                    excerpt(&other.target.name)
                )));
            }
        }
        if !uncounted.is_empty() {
            let unless =
                if name.ends_with("/gpu") { ", unless gpu_types in its --config names them" } else { "" };
            note(&format!(
                "{} is imported as {}, which requests must name: quorate kube counts no pod there{unless}",
                excerpt(name.trim_start_matches("requests.")),
                uncounted.join(", ")
            ));
        }
    }
    Ok(resources.into_values().collect())
}
