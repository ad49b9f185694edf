//! Which resources are budgets. An event names its resources, but not their kinds.

use std::collections::BTreeMap;

use quorate_ledger::money::COST;
use quorate_ledger::{ResourceKind, State};

use super::{BUDGETS, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// The ids of the budgets of a ledger, with their names.
pub(super) fn budgets_of(state: &State) -> Vec<(u32, String)> {
    let budgets =
        (0..).zip(state.resources().iter()).filter(|(_, resource)| resource.kind == ResourceKind::Budget);
    budgets.map(|(id, resource)| (id, resource.name.to_string())).collect()
}

/// Ids are never reused, and a resource never changes its kind.
#[derive(Default)]
pub(super) struct Budgets {
    /// By id, whether the budget is `cost_usd`.
    all: BTreeMap<u32, bool>,
    unwritten: Vec<u32>,
}

impl Budgets {
    pub(super) fn load(views: &Views<'_>) -> Result<Self, ProjectionError> {
        let built_in = budgets_of(&State::default()).into_iter();
        let mut all: BTreeMap<_, _> = built_in.map(|(id, name)| (id, name == COST)).collect();
        views.try_scan(&[BUDGETS], &[BUDGETS + 1], |key, value| {
            all.extend(u32::try_from(number_in(key, 0)?).map(|id| (id, value == [1])));
            Ok(true)
        })?;
        Ok(Self { all, unwritten: Vec::new() })
    }

    pub(super) fn contains(&self, id: u32) -> bool {
        self.all.contains_key(&id)
    }

    pub(super) fn is_cost(&self, id: u32) -> bool {
        self.all.get(&id) == Some(&true)
    }

    pub(super) fn register(&mut self, id: u32, name: &str) {
        self.all.insert(id, name == COST);
        self.unwritten.push(id);
    }

    pub(super) fn write(&mut self, batch: &mut ViewBatch<'_>) {
        for id in self.unwritten.drain(..) {
            batch.put(&key(BUDGETS, &[id.into()]), vec![self.all[&id].into()]);
        }
    }
}
