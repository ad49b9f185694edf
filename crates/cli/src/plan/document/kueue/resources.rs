//! The ledger's resource for each resource and flavor of Kueue.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use quorate_base::values::kubernetes;
use quorate_base::values::quantity::Target;
use quorate_client::v1;
use quorate_document::problem::excerpt;
use rust_decimal::Decimal;

use super::object::{Flavored, Object};
use super::unsupported::some_of;
use crate::call::failure::Failure;
use crate::plan::document::plan_files::note;

pub(in crate::plan::document) struct Resource<'a> {
    /// As a `ResourceQuota` names it.
    pub(super) name: &'a str,
    /// Its quotas are the sum of theirs.
    pub(super) flavors: Vec<&'a Flavored>,
    /// Whether it is the one that pods of every flavor count under.
    pub(super) is_total: bool,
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
) -> Result<Vec<Resource<'a>>, Failure> {
    let known: BTreeMap<_, _> = known.map(|resource| (resource.name.clone(), resource)).collect();
    let mut listed: IndexMap<&str, IndexMap<&Flavored, &Object>> = IndexMap::new();
    for object in objects {
        for source in object.quotas.keys() {
            listed.entry(source.resource.as_str()).or_default().entry(source).or_insert(object);
        }
    }
    let mut resources: IndexMap<String, Resource<'a>> = IndexMap::new();
    let mut retired = Vec::new();
    for (name, flavors) in listed {
        let plain =
            kubernetes::resources(name).find_map(|name| known.get(name)).cloned().unwrap_or_else(|| {
                let ((unit, decimals), kind) = (kubernetes::unit(name), v1::ResourceKind::Capacity.into());
                v1::Resource { name: name.to_owned(), unit: unit.to_owned(), decimals, kind }
            });
        let resource = |flavors, first, target: v1::Resource| {
            let (is_total, is_new) = (target.name == plain.name, !known.contains_key(&target.name));
            Resource { name, flavors, is_total, first, target, is_new }
        };
        let mut found = vec![resource(flavors.keys().copied().collect(), flavors[0], plain.clone())];
        for (&source, &first) in &flavors {
            let own = format!("{}.{}", plain.name, source.flavor);
            // A flavor keeps its resource when the others are retired.
            let new = || (flavors.len() > 1).then(|| v1::Resource { name: own.clone(), ..plain.clone() });
            found.extend(known.get(&own).cloned().or_else(new).map(|it| resource(vec![source], first, it)));
        }
        note_uncounted(name, &found);
        if found.len() > 1 {
            // Without a limit of 0, a flavor that no queue lists any more would keep its earlier quota.
            let prefix = format!("{}.", plain.name);
            let earlier = known.values().filter(|it| it.name.starts_with(&prefix) && it.kind == plain.kind);
            retired.extend(earlier.map(|it| resource(Vec::new(), flavors[0], it.clone())));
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
    for resource in retired {
        resources.entry(resource.target.name.clone()).or_insert(resource);
    }
    Ok(resources.into_values().collect())
}

fn note_uncounted(name: &str, resources: &[Resource<'_>]) {
    let is_counted = |it: &&Resource<'_>| it.is_total && kubernetes::counted_kind(name).is_some();
    let names: Vec<_> =
        resources.iter().filter(|it| !is_counted(it)).map(|it| excerpt(&it.target.name)).collect();
    let remark = match resources.iter().find(is_counted) {
        _ if names.is_empty() => return,
        Some(total) if name.ends_with("/gpu") => {
            format!(
                "pods count only under their sum, {}, unless gpu_types of quorate kube names them",
                total.target.name
            )
        }
        Some(total) => format!("pods count only under their sum, {}", total.target.name),
        None => "quorate kube counts no pod there".to_owned(),
    };
    note(&format!(
        "{} is imported as {}: {remark}",
        excerpt(name.trim_start_matches("requests.")),
        some_of(&names)
    ));
}
