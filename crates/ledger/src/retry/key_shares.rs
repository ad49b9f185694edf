//! How much of the table of keys each tenant takes. A key's hash ends with a tag of its tenant, so that the rows
//! need not name it.

use std::collections::BTreeMap;

use super::{KeyHash, owned};
use crate::access::Identity;

type Tag = [u8; 3];

/// Stands before a tag. A key of nobody has it by chance, which costs an entry and no more.
const MARK: [u8; 2] = *b"pr";

/// The hash of a key as one principal's own.
pub(super) fn own(hash: &KeyHash, identity: &Identity<'_>) -> KeyHash {
    let (mut own, tag) = (owned(identity.principal, hash), owned(identity.tenant(), &[0; 16]));
    own[11..13].copy_from_slice(&MARK);
    own[13..].copy_from_slice(&tag[..3]);
    own
}

fn tag(hash: KeyHash) -> Option<Tag> {
    hash.last_chunk().copied().filter(|_| hash[11..13] == MARK)
}

#[derive(Debug, Clone, Default)]
pub(super) struct Shares(BTreeMap<Tag, u64>);

impl Shares {
    pub(super) fn of(&self, hash: KeyHash) -> u64 {
        tag(hash).and_then(|tag| self.0.get(&tag)).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, hash: KeyHash, weight: u64) {
        if let Some(tag) = tag(hash) {
            *self.0.entry(tag).or_default() += weight;
        }
    }

    pub(super) fn remove(&mut self, hash: KeyHash, weight: u64) {
        match (tag(hash), self.of(hash).saturating_sub(weight)) {
            (None, _) => {}
            (Some(tag), 0) => _ = self.0.remove(&tag),
            (Some(tag), left) => _ = self.0.insert(tag, left),
        }
    }
}
