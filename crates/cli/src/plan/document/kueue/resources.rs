//! The ledger's resource for each resource and flavor of Kueue.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use quorate_base::values::kubernetes;
use quorate_base::values::quantity::Target;
use quorate_client::v1;
use quorate_document::problem::excerpt;
use rust_decimal::Decimal;

use super::notes::Remarks;
use super::object::{Flavored, Object};
use crate::call::failure::Failure;

pub(in crate::plan::document) struct Resource<'a> {
    /// As a `ResourceQuota` names it.
    pub(super) name: &'a str,
    /// Its quotas are the sum of theirs.
    pub(super) flavors: Vec<&'a Flavored>,
    /// The first object that lists it.
    pub(in crate::plan::document) first: &'a Object,
    pub(in crate::plan::document) target: v1::Resource,
    pub(in crate::plan::document) is_new: bool,
}

impl Resource<'_> {
    pub(super) fn convert(&self, amount: Decimal) -> Result<Decimal, Failure> {
        let v1::Resource { name, unit, decimals, .. } = &self.target;
        let target = Target { resource: name, unit, decimals: *decimals };
        kubernetes::convert(self.name, amount, target).ok_or_else(|| {
            self.first.failure(&format!("has a quota that cannot be converted to {unit}, the unit of {name}"))
        })
    }
}

pub(in crate::plan::document) fn resources<'a>(
    objects: impl Iterator<Item = &'a Object>,
    known: impl Iterator<Item = v1::Resource>,
    remarks: &mut Remarks,
) -> Result<Vec<Resource<'a>>, Failure> {
    let known: BTreeMap<_, _> = known.map(|resource| (resource.name.clone(), resource)).collect();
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
        let resource = |flavors, first, target: v1::Resource| {
            let is_new = !known.contains_key(&target.name);
            Resource { name, flavors, first, target, is_new }
        };
        let mut found = vec![resource(flavors.keys().copied().collect(), flavors[0], plain.clone())];
        for (&source, &first) in &flavors {
            let own = format!("{}.{}", plain.name, source.flavor);
            // A flavor keeps its resource when the others are retired.
            let new = || (flavors.len() > 1).then(|| v1::Resource { name: own.clone(), ..plain.clone() });
            found.extend(known.get(&own).cloned().or_else(new).map(|it| resource(vec![source], first, it)));
        }
        if kubernetes::counted_kind(name).is_none() {
            remarks.add("quorate kube counts no pod there, so requests must name them", &plain.name);
        }
        let of_flavors = match name.ends_with("/gpu") {
            true => {
                "pods count only under the sum of these flavors, unless gpu_types of quorate kube names them"
            }
            false => "pods count only under the sum of these flavors",
        };
        found[1..].iter().for_each(|it| remarks.add(of_flavors, &it.target.name));
        let prefix = format!("{}.", plain.name);
        for other in known.keys().filter(|it| it.starts_with(&prefix)) {
            if found.iter().all(|it| it.target.name != *other) {
                remarks
                    .add("no manifest lists them, so their quotas stay; set a retired flavor's to 0", other);
            }
        }
        for new in found {
            let first = new.first;
            if let Some(other) = resources.insert(new.target.name.clone(), new) {
                return Err(first.failure(&format!(
                    "lists {}, which collides with {} of {}: both would be the resource {}",
                    excerpt(name),
                    excerpt(other.name),
                    other.first,
                    excerpt(&other.target.name)
                )));
            }
        }
    }
    Ok(resources.into_values().collect())
}
