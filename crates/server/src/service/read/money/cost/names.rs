//! Gives the rows of a cost report their names.

use std::collections::BTreeMap;

use quorate_engine::projection::ProjectionError;
use quorate_engine::projection::costs::Report;
use quorate_ledger::money::COST;
use quorate_ledger::value::Sum;
use quorate_ledger::{Path, ResourceId, ResourceKind, ScopeId, State};
use quorate_node::Node;

use super::table::{Group, Key, Row};

pub(super) fn resource_name(state: &State, resource: Option<ResourceId>) -> String {
    resource.map_or_else(|| COST.to_owned(), |resource| state.resource(resource).name.to_string())
}

/// It locks the state for one name at a time, so that the ledger does not wait for a large report.
pub(super) struct Names<'a> {
    pub node: &'a Node,
    pub scope: (ScopeId, &'a Path),
}

impl Names<'_> {
    /// Scopes that had the same name one after the other share a row.
    pub(super) fn rows(
        &self,
        report: &Report<'_>,
        rows: BTreeMap<Key<Group>, Row>,
    ) -> Result<Vec<(Key<String>, Row)>, ProjectionError> {
        let (mut named, mut known) = (BTreeMap::<_, Row>::new(), BTreeMap::<Group, String>::new());
        for ((groups, price), row) in rows {
            let mut names = Vec::with_capacity(groups.len());
            for group in groups {
                names.push(match group {
                    Group::Text(text) => text,
                    _ if let Some(name) = known.get(&group) => name.clone(),
                    Group::Child(child) => known.entry(group).or_insert(self.child(report, child)?).clone(),
                    Group::Resource(resource) => {
                        known.entry(group).or_insert(resource_name(&self.node.state(), resource)).clone()
                    }
                });
            }
            *named.entry((names, price)).or_default() += row;
        }
        Ok(named.into_iter().collect())
    }

    /// A child that was moved away or deleted keeps its former path, since the caller may not see where it is now.
    fn child(&self, report: &Report<'_>, child: Option<ScopeId>) -> Result<String, ProjectionError> {
        let (scope, path) = self.scope;
        let Some(child) = child else { return Ok(path.to_string()) };
        if let Some(present) = self.node.state().find_scope(child).filter(|child| child.parent == Some(scope))
        {
            return Ok(present.path.to_string());
        }
        Ok(format!("{path}/{}", report.name_of_child(child)?))
    }

    pub(super) fn exists(&self, path: &str) -> bool {
        quorate_codec::command::path("scope", path)
            .is_ok_and(|path| self.node.state().scope_at(&path).is_some())
    }

    pub(super) fn quantities(&self, quantities: &BTreeMap<ResourceId, Sum>) -> BTreeMap<String, String> {
        let state = self.node.state();
        let mut named = BTreeMap::<_, Sum>::new();
        for (id, quantity) in quantities {
            let resource = state.resource(*id);
            let unit = if resource.kind == ResourceKind::Capacity { " hours" } else { "" };
            *named.entry(format!("{}{unit}", resource.name)).or_default() += *quantity;
        }
        named.into_iter().map(|(name, quantity)| (name, quantity.to_string())).collect()
    }
}
