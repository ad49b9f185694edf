//! How much of the table of keys each tenant takes. A key's hash ends with a tag of its tenant, so that the rows
//! need not name it.

use std::collections::BTreeMap;

use super::{KeyHash, owned};
use crate::access::Identity;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TenantTag([u8; 3]);

impl TenantTag {
    pub(crate) fn named(tenant: &str) -> Self {
        let [first, second, third, ..] = owned(tenant, &[0; 16]);
        Self([first, second, third])
    }

    pub(crate) fn of(hash: KeyHash) -> Option<Self> {
        hash.last_chunk().copied().filter(|_| hash[11..13] == MARK).map(Self)
    }
}

/// Stands before a tag. A key of nobody has it by chance, which costs an entry and no more.
const MARK: [u8; 2] = *b"pr";

/// The hash of a key as one principal's own.
pub(super) fn own(hash: &KeyHash, identity: &Identity<'_>) -> KeyHash {
    let mut own = owned(identity.principal, hash);
    own[11..13].copy_from_slice(&MARK);
    own[13..].copy_from_slice(&TenantTag::named(identity.tenant()).0);
    own
}

/// Whether `hash` is what [`own`] makes of `unowned` for a principal, whatever its tenant.
pub(super) fn is_own(hash: &KeyHash, unowned: &KeyHash, principal: &str) -> bool {
    hash[..11] == owned(principal, unowned)[..11]
}

#[derive(Debug, Clone, Default)]
pub(super) struct Shares(BTreeMap<TenantTag, u64>);

impl Shares {
    pub(super) fn of(&self, tenant: Option<TenantTag>) -> u64 {
        tenant.and_then(|tenant| self.0.get(&tenant)).copied().unwrap_or(0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TenantTag, &u64)> {
        self.0.iter()
    }

    pub(super) fn add(&mut self, hash: KeyHash, weight: u64) {
        if let Some(tag) = TenantTag::of(hash) {
            *self.0.entry(tag).or_default() += weight;
        }
    }

    pub(super) fn remove(&mut self, hash: KeyHash, weight: u64) {
        let tenant = TenantTag::of(hash);
        match (tenant, self.of(tenant).saturating_sub(weight)) {
            (None, _) => {}
            (Some(tag), 0) => _ = self.0.remove(&tag),
            (Some(tag), left) => _ = self.0.insert(tag, left),
        }
    }
}
