//! Cohorts and queues as scopes, and their quotas as guarantees and limits.

use std::collections::HashMap;

use indexmap::IndexMap;
use quorate_document::tree::Node;
use quorate_ledger::value::MAX_DEPTH;
use rust_decimal::Decimal;

use super::object::{COHORT, Object, QUEUE};
use super::resources::Resource;
use crate::call::failure::Failure;
use crate::plan::document::plan_files::note;
use crate::plan::document::table::Row;

/// By path, so a cohort comes before its members.
pub(in crate::plan::document) struct Hierarchy(IndexMap<String, Object>);

impl Hierarchy {
    pub(in crate::plan::document) fn new(mut objects: Vec<Object>) -> Result<Self, Failure> {
        objects.retain(|object| [QUEUE, COHORT].contains(&object.kind.as_str()));
        let place = |object: &Object| format!("{}:{}", object.file, object.at.line);
        let mut named = HashMap::new();
        for object in &objects {
            if let Some(first) = named.insert((object.kind.as_str(), object.name.as_str()), object) {
                return Err(object.failure(&format!("is defined twice, first at {}: keep one", place(first))));
            }
        }
        let paths = objects.iter().map(|object| path(object, &named)).collect::<Result<Vec<_>, _>>()?;
        // A cohort that is only referred to is a root without quotas of its own.
        let mut scopes: IndexMap<String, Object> = IndexMap::new();
        for Object { parent, file, at, .. } in &objects {
            if let Some(name) = parent.as_ref().filter(|name| !named.contains_key(&(COHORT, name.as_str()))) {
                let (kind, name, file) = (COHORT.to_owned(), name.clone(), file.clone());
                scopes.entry(name.clone()).or_insert(Object {
                    kind,
                    name,
                    file,
                    at: *at,
                    ..Object::default()
                });
            }
        }
        for (path, object) in paths.into_iter().zip(objects) {
            if let Some(other) = scopes.get(&path) {
                let text =
                    format!("and {other} ({}) would both be the scope {path}: rename one", place(other));
                return Err(object.failure(&text));
            }
            scopes.insert(path, object);
        }
        scopes.sort_keys();
        Ok(Self(scopes))
    }

    pub(in crate::plan::document) fn objects(&self) -> impl Iterator<Item = &Object> {
        self.0.values()
    }

    /// The quotas on a resource, each with its file.
    pub(in crate::plan::document) fn rows(
        &self,
        resource: &Resource<'_>,
    ) -> Result<Vec<(&str, Row)>, Failure> {
        let guarantees = self.guarantees(resource)?;
        let convert = |amount: Option<Decimal>| amount.map(|amount| resource.convert(amount)).transpose();
        // Kueue counts pods only in the queues that list them, and admits them freely elsewhere.
        let is_pods = resource.source.resource == "pods";
        let (mut rows, mut limits) = (Vec::new(), HashMap::<&str, Decimal>::new());
        for (path, object) in &self.0 {
            let is_unlimited = is_pods && !upwards(path).any(|scope| guarantees.contains_key(scope));
            let quota = object.quotas.get(resource.source);
            let guarantee = guarantees.get(path.as_str()).copied().unwrap_or_default();
            let above = upwards(path).find_map(|scope| limits.get(scope).copied());
            let (limit, lend) = match (above, quota) {
                _ if is_unlimited => (None, None),
                (None, _) => (Some(guarantee), None),
                // Limits must nest, and nobody could borrow beyond the one above anyway.
                (Some(above), Some(quota)) => (
                    convert(quota.borrowing)?.map(|more| guarantee.saturating_add(more).min(above)),
                    convert(quota.lending)?.map(|lend| lend.min(guarantee)),
                ),
                _ if object.kind == COHORT => (None, None),
                _ if is_pods => {
                    note(&object.failure("does not list pods, but its pods count in its cohort").to_string());
                    (None, None)
                }
                _ => (Some(Decimal::ZERO), None),
            };
            limits.extend(limit.map(|limit| (path.as_str(), limit)));
            let at = quota.map_or(object.at, |quota| quota.at);
            let cell = |amount: Option<Decimal>, absent: &str| {
                Node::from_text(at, &amount.map_or(absent.to_owned(), |it| it.normalize().to_string()))
            };
            // An empty cell clears what an earlier import has set.
            let policy = vec![
                ("limit", cell(limit, if object.parent.is_some() { "inherit" } else { "unlimited" })),
                ("guarantee", cell((!is_unlimited).then_some(guarantee), "")),
                ("lend", cell(lend, "")),
                ("weight", cell(object.weight, "")),
            ];
            let row = Row { at, scope: path.clone(), resource: resource.target.name.clone(), policy };
            rows.push((object.file.as_str(), row));
        }
        Ok(rows)
    }

    /// The sum of the nominal quotas in each subtree that lists the resource.
    fn guarantees(&self, resource: &Resource<'_>) -> Result<HashMap<&str, Decimal>, Failure> {
        let mut sums = HashMap::<&str, Decimal>::new();
        for (path, object) in &self.0 {
            let Some(quota) = object.quotas.get(resource.source) else { continue };
            // Rounded before it is added, so that the members fit into their cohort.
            let nominal = resource.convert(quota.nominal)?;
            for scope in upwards(path) {
                let sum = sums.entry(scope).or_default();
                *sum = sum.saturating_add(nominal);
            }
        }
        Ok(sums)
    }
}

/// A path and its ancestors.
fn upwards(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |&path| path.rsplit_once('/').map(|(parent, _)| parent))
}

fn path<'a>(object: &'a Object, named: &HashMap<(&'a str, &'a str), &'a Object>) -> Result<String, Failure> {
    let (mut names, mut next) = (Vec::<&str>::new(), object.parent.as_deref());
    while let Some(name) = next {
        if let Some(start) = names.iter().position(|seen| *seen == name) {
            let cycle = names[start..].join(" → ");
            return Err(object.failure(&format!("is in a cycle of cohorts: {cycle} → {name}")));
        }
        names.push(name);
        if names.len() == MAX_DEPTH {
            return Err(object.failure(&format!("is nested deeper than the limit of {MAX_DEPTH} scopes")));
        }
        next = named.get(&(COHORT, name)).and_then(|cohort| cohort.parent.as_deref());
    }
    names.reverse();
    names.push(&object.name);
    Ok(names.join("/"))
}
