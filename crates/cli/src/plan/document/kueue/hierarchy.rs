//! Cohorts and queues as scopes.

use std::collections::HashMap;

use indexmap::IndexMap;
use quorate_ledger::value::MAX_DEPTH;

use super::object::{COHORT, Object, QUEUE};
use crate::call::failure::Failure;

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

    pub(super) fn scopes(&self) -> impl DoubleEndedIterator<Item = (&str, &Object)> {
        self.0.iter().map(|(path, object)| (path.as_str(), object))
    }
}

/// A path and its ancestors.
pub(super) fn upwards(path: &str) -> impl Iterator<Item = &str> {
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
