//! The labels and the reported cost of live holds of budgets, which their later events may lack.

use quorate_codec::local;
use quorate_ledger::HoldId;
use quorate_proto::storage::v1::CostHold;
use rustc_hash::FxHashMap;

use super::{HOLDS, WHAT, key, number_in};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// Most holds close before the next flush, and are never written.
#[derive(Default)]
pub(super) struct Holds {
    written: FxHashMap<HoldId, CostHold>,
    unwritten: FxHashMap<HoldId, CostHold>,
    closed: Vec<HoldId>,
}

impl Holds {
    pub(super) fn load(views: &Views<'_>) -> Result<Self, ProjectionError> {
        let mut holds = Self::default();
        views.try_scan(&[HOLDS], &[HOLDS + 1], |key, value| {
            holds.written.insert(number_in(key, 0)?, local::message(WHAT, value)?);
            Ok(true)
        })?;
        Ok(holds)
    }

    pub(super) fn records(&self) -> usize {
        self.unwritten.len() + self.closed.len()
    }

    pub(super) fn get(&self, id: HoldId) -> Option<&CostHold> {
        self.unwritten.get(&id).or_else(|| self.written.get(&id))
    }

    pub(super) fn open(&mut self, id: HoldId, hold: CostHold) {
        if hold != CostHold::default() {
            self.unwritten.insert(id, hold);
        }
    }

    pub(super) fn close(&mut self, id: HoldId) {
        self.unwritten.remove(&id);
        if self.written.remove(&id).is_some() {
            self.closed.push(id);
        }
    }

    pub(super) fn write(&mut self, batch: &mut ViewBatch<'_>) {
        self.closed.drain(..).for_each(|id| batch.delete(&key(HOLDS, &[id])));
        let mut opened: Vec<_> = self.unwritten.drain().collect();
        opened.sort_unstable_by_key(|(id, _)| *id);
        for (id, hold) in opened {
            batch.put_message(&key(HOLDS, &[id]), &hold);
            self.written.insert(id, hold);
        }
    }
}
