//! The keys of live holds. They lie beside the holds, so that a hold without a key pays nothing.

use std::collections::BTreeMap;

use super::{Key, KeyFingerprint, KeyHash, KeyOutcome, Retries};
use crate::value::Rising;
use crate::{Grant, HoldId, Revision};

/// The key under which a live hold was reserved, with what a repeat is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldKey {
    /// The key.
    pub key: Key,
    /// Of the reservation.
    pub fingerprint: KeyFingerprint,
    /// Of its event.
    pub revision: Revision,
    /// Its answer.
    pub grant: Grant,
}

impl HoldKey {
    pub fn from_fields(key: Key, fingerprint: KeyFingerprint, revision: Revision, grant: Grant) -> Self {
        Self { key, fingerprint, revision, grant }
    }

    pub(super) fn outcome(&self) -> KeyOutcome {
        let Self { key, fingerprint, revision, grant } = self.clone();
        KeyOutcome { hash: key.hash, fingerprint, revision, verdict: Ok(grant), made_hold: true }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct HoldKeys {
    by_hold: Rising<HoldId, HoldKey, 32>,
    by_hash: BTreeMap<KeyHash, HoldId>,
}

impl HoldKeys {
    pub(crate) fn named(&self, hash: KeyHash) -> Option<(HoldId, &HoldKey)> {
        let hold = *self.by_hash.get(&hash)?;
        Some((hold, self.by_hold.get(hold).expect("the index names keys that are there")))
    }

    pub(crate) fn insert(&mut self, hold: HoldId, key: HoldKey) {
        self.by_hash.insert(key.key.hash, hold);
        self.by_hold.insert(hold, key);
    }

    pub(crate) fn remove(&mut self, hold: HoldId) {
        if let Some(removed) = self.by_hold.remove(hold) {
            self.by_hash.remove(&removed.key.hash);
        }
    }
}

impl Retries {
    pub(crate) fn hold_key(&self, hold: HoldId) -> Option<&HoldKey> {
        self.hold_keys.by_hold.get(hold)
    }

    pub(crate) fn hold_keys_from(&self, hold: HoldId) -> impl Iterator<Item = (HoldId, &HoldKey)> {
        self.hold_keys.by_hold.iter_from(hold)
    }
}
