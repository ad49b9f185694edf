//! The live holds by id.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use super::{Hold, HoldId, PackedHold};
use crate::value::Rising;

#[derive(Debug, Clone, Default)]
pub(crate) struct HoldTable {
    /// Boxed: a hold that is closed moves those after it in its chunk.
    packed: Rising<HoldId, Box<PackedHold>>,
    /// For the released methods that lend out a [`Hold`]. A node never fills it.
    unpacked: OnceLock<BTreeMap<HoldId, Hold>>,
}

impl HoldTable {
    pub(crate) fn len(&self) -> usize {
        self.packed.len()
    }

    #[inline]
    pub(crate) fn get(&self, id: HoldId) -> Option<&PackedHold> {
        self.packed.get(id).map(Box::as_ref)
    }

    pub(crate) fn iter_from(&self, id: HoldId) -> impl Iterator<Item = &PackedHold> {
        self.packed.iter_from(id).map(|(_, hold)| &**hold)
    }

    pub(crate) fn unpacked(&self) -> &BTreeMap<HoldId, Hold> {
        self.unpacked.get_or_init(|| self.iter_from(0).map(|hold| (hold.id, hold.unpack())).collect())
    }

    pub(crate) fn insert(&mut self, hold: PackedHold) {
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.insert(hold.id, hold.unpack());
        }
        self.packed.insert(hold.id, Box::new(hold));
    }

    pub(crate) fn update<T>(&mut self, id: HoldId, change: impl FnOnce(&mut PackedHold) -> T) -> T {
        let hold = self.packed.get_mut(id).expect("a changed hold is live");
        let result = change(hold);
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.insert(id, hold.unpack());
        }
        result
    }

    pub(crate) fn remove(&mut self, id: HoldId) -> Option<Box<PackedHold>> {
        if let Some(unpacked) = self.unpacked.get_mut() {
            unpacked.remove(&id);
        }
        self.packed.remove(id)
    }
}
