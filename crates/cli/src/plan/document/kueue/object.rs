//! Reads one of Kueue's objects, in any version of its API.

use std::collections::BTreeSet;
use std::fmt;

use indexmap::IndexMap;
use quorate_base::text_file::closest;
use quorate_base::values::kubernetes;
use quorate_document::problem::{Position, Problem, excerpt};
use quorate_document::tree::{Node, Value};
use rust_decimal::Decimal;

use super::unsupported;
use crate::call::failure::Failure;
use crate::plan::document::InFile as _;
use crate::plan::document::manifest::{amount, check_fields, entries};
use crate::plan::document::read::{expected, text_of};

pub(super) const QUEUE: &str = "ClusterQueue";
pub(super) const COHORT: &str = "Cohort";

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Flavored {
    /// As a `ResourceQuota` names it.
    pub(super) resource: String,
    pub(super) flavor: String,
}

/// In bytes, CPUs or objects.
#[derive(Debug)]
pub(super) struct Quota {
    pub(super) at: Position,
    pub(super) nominal: Decimal,
    pub(super) borrowing: Option<Decimal>,
    pub(super) lending: Option<Decimal>,
}

#[derive(Debug, Default)]
pub(in crate::plan::document) struct Object {
    pub(in crate::plan::document) file: String,
    pub(in crate::plan::document) at: Position,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) parent: Option<String>,
    pub(super) weight: Option<Decimal>,
    /// A queue without a `namespaceSelector` takes no jobs.
    pub(super) admits: bool,
    /// Whether its jobs preempt those that have borrowed its quota.
    pub(super) reclaims: bool,
    pub(super) quotas: IndexMap<Flavored, Quota>,
    pub(super) notes: Vec<Problem>,
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", excerpt(&self.kind), excerpt(&self.name)).trim_end())
    }
}

impl Object {
    /// `None` if it is not Kueue's. Kinds without quotas have only a name and a note.
    pub(in crate::plan::document) fn read(kind: &str, node: &Node) -> Result<Option<Self>, Problem> {
        let is_read = [QUEUE, COHORT].contains(&kind);
        let version = node.get("apiVersion").and_then(Node::text);
        if !version.map_or(is_read, |version| version.contains("kueue.x-k8s.io/")) {
            return Ok(None);
        }
        let mut object = Self { at: node.at, kind: kind.to_owned(), ..Self::default() };
        if is_read {
            object.name = required(node, "metadata", |metadata| required(metadata, "name", name))?;
            let empty = Node::from_entries(node.at, []);
            object.spec(node.get("spec").unwrap_or(&empty)).map_err(|problem| {
                Problem { text: format!("{} ({object})", problem.text), ..problem }.under("spec")
            })?;
        } else if let Some(meant) = resembled(kind, &[QUEUE, COHORT]) {
            return Err(node
                .at
                .problem(format!("is {}; did you mean {meant}?", excerpt(kind)))
                .under("kind"));
        } else {
            let parts = ["namespace", "name"].map(|key| node.get("metadata")?.get(key)?.text());
            object.name = parts.into_iter().flatten().collect::<Vec<_>>().join("/");
            object.notes.push(node.at.problem(unsupported::kind(kind)));
        }
        Ok(Some(object))
    }

    pub(in crate::plan::document) fn has_quotas(&self) -> bool {
        !self.quotas.is_empty()
    }

    pub(super) fn lists(&self, resource: &str) -> bool {
        self.quotas.keys().any(|listed| listed.resource == resource)
    }

    pub(super) fn failure(&self, text: &str) -> Failure {
        self.at.problem(format!("{self} {text}")).in_file(&self.file)
    }

    fn spec(&mut self, spec: &Node) -> Result<(), Problem> {
        let (of_queue, of_cohort) = (["cohortName", "cohort"], ["parentName", "parent"]);
        let (parents, misplaced) =
            if self.kind == QUEUE { (of_queue, of_cohort) } else { (of_cohort, of_queue) };
        let read = [parents[0], parents[1], "resourceGroups", "fairSharing"];
        for (key, _) in entries(spec)?.iter().filter(|(key, _)| !read.contains(&&*key.name)) {
            // Other unknown fields get a note: a newer Kueue may add them by default.
            let meant = resembled(&key.name, &misplaced).map(|_| parents[0]);
            if let Some(meant) = meant.or_else(|| resembled(&key.name, &read)) {
                return Err(key
                    .at
                    .problem(format!("is an unknown field; did you mean {meant}?"))
                    .under(&key.name));
            }
        }
        for key in parents.into_iter().filter(|key| spec.get(key).is_some_and(|it| it.text() != Some(""))) {
            let parent = required(spec, key, name)?;
            if self.parent.replace(parent.clone()).is_some_and(|other| other != parent) {
                return Err(spec.at.problem(format!("contradicts {}: keep one", parents[0])).under(key));
            }
        }
        optional(spec, "resourceGroups", |groups| each(groups, |group| self.group(group)))?;
        optional(spec, "fairSharing", |sharing| {
            check_fields(sharing, "fairSharing", &["weight"])?;
            optional(sharing, "weight", |weight| self.weight(weight))
        })?;
        let reclaim = spec.get("preemption").and_then(|it| it.get("reclaimWithinCohort")?.text());
        self.admits = spec.get("namespaceSelector").is_some();
        self.reclaims = self.admits && reclaim.is_some_and(|policy| policy != "Never");
        unsupported::note_settings(self, spec, &read)
    }

    fn weight(&mut self, node: &Node) -> Result<(), Problem> {
        let exact = kubernetes::quantity(text_of(node)?.trim())
            .ok_or_else(|| expected("a quantity of 0 or more", node))?;
        let weight = exact.round_dp(3).clamp(Decimal::new(1, 3), Decimal::from(1_000_000)).normalize();
        if weight != exact {
            let text = format!("{} becomes {weight}, the nearest weight", exact.normalize());
            self.notes.push(node.at.problem(text).under("spec.fairSharing.weight"));
        }
        self.weight = (weight != Decimal::ONE).then_some(weight);
        Ok(())
    }

    fn group(&mut self, group: &Node) -> Result<(), Problem> {
        check_fields(group, "a resource group", &["coveredResources", "flavors"])?;
        let covered = BTreeSet::from_iter(required(group, "coveredResources", |list| each(list, text_of))?);
        required(group, "flavors", |list| each(list, |flavor| self.flavor(flavor, &covered))).map(drop)
    }

    fn flavor(&mut self, node: &Node, covered: &BTreeSet<&str>) -> Result<(), Problem> {
        check_fields(node, "a flavor", &["name", "resources"])?;
        let flavor = required(node, "name", name)?;
        let listed = required(node, "resources", |list| each(list, |quota| self.quota(quota, &flavor)))?;
        let listed = BTreeSet::from_iter(listed);
        covered.symmetric_difference(&listed).next().map_or(Ok(()), |odd| {
            Err(node.at.problem(format!("{} must be in both resources and coveredResources", excerpt(odd))))
        })
    }

    /// Returns Kueue's name of the resource.
    fn quota<'a>(&mut self, node: &'a Node, flavor: &str) -> Result<&'a str, Problem> {
        check_fields(node, "a resource", &["name", "nominalQuota", "borrowingLimit", "lendingLimit"])?;
        let written = required(node, "name", text_of)?;
        let request = format!("requests.{written}");
        let resource =
            if kubernetes::counted_kind(&request) == Some("pods") { request } else { written.to_owned() };
        let mut quantity = |key: &str| {
            let mut notes = Vec::new();
            let found = optional(node, key, |value| match amount(&resource, value, &mut notes)? {
                found if found < Decimal::ZERO => Err(value.at.problem("is negative")),
                found => Ok(found),
            });
            if key != "nominalQuota" && self.parent.is_none() {
                notes
                    .extend(node.get(key).map(|value| value.at.problem("is ignored without a cohort above")));
            }
            self.notes.extend(notes.into_iter().map(|note| note.under(key)));
            found
        };
        let quota = Quota {
            at: node.at,
            nominal: quantity("nominalQuota")?.ok_or_else(|| missing(node, "nominalQuota"))?,
            borrowing: quantity("borrowingLimit")?,
            lending: quantity("lendingLimit")?,
        };
        match self.quotas.insert(Flavored { resource, flavor: flavor.to_owned() }, quota) {
            Some(_) => {
                Err(node.at.problem(format!("{} of {} is given twice", excerpt(written), excerpt(flavor))))
            }
            None => Ok(written),
        }
    }
}

fn resembled<'a>(written: &str, names: &[&'a str]) -> Option<&'a str> {
    names.iter().copied().find(|name| closest(written, [name.to_lowercase().as_str()]).is_some())
}

/// Names become segments of paths, so a slash would change the tree.
fn name(node: &Node) -> Result<String, Problem> {
    let text = text_of(node)?;
    if text.len() > 253 || !kubernetes::is_dns_name(text) {
        let rule = "up to 253 lowercase letters, digits, '-' and '.'";
        return Err(node.at.problem(format!("\"{}\" is not a Kubernetes name: use {rule}", excerpt(text))));
    }
    Ok(text.to_owned())
}

fn missing(node: &Node, key: &str) -> Problem {
    node.at.problem("is missing").under(key)
}

fn optional<'a, T>(
    node: &'a Node,
    key: &str,
    read: impl FnOnce(&'a Node) -> Result<T, Problem>,
) -> Result<Option<T>, Problem> {
    entries(node)?;
    node.get(key).map(read).transpose().map_err(|problem| problem.under(key))
}

fn required<'a, T>(
    node: &'a Node,
    key: &str,
    read: impl FnOnce(&'a Node) -> Result<T, Problem>,
) -> Result<T, Problem> {
    optional(node, key, read)?.ok_or_else(|| missing(node, key))
}

fn each<'a, T>(
    list: &'a Node,
    mut read: impl FnMut(&'a Node) -> Result<T, Problem>,
) -> Result<Vec<T>, Problem> {
    let Value::List(items) = &list.value else { return Err(expected("a list", list)) };
    items.iter().enumerate().map(|(index, item)| read(item).map_err(|bad| bad.at_index(index))).collect()
}
