//! The request ids of a principal are its own: they are remembered under numbers that no other caller can make.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};

use super::{Fingerprint, RequestId};
use crate::access::identity_of;

/// A tenant as the table of request ids knows it: 64 bits of the hash of its name.
pub(crate) type Owner = u64;

/// The last bits of a request id stay, so that the numbered ids of a batch stay neighbours.
const NUMBERED: u128 = (1 << 13) - 1;

/// Hashes something together with whose it is.
pub(crate) fn owned(principal: &str, bytes: &[u8; 16]) -> [u8; 16] {
    let hash = Sha256::new().chain_update(bytes).chain_update(principal).finalize();
    *hash.first_chunk().expect("SHA-256 is longer")
}

fn last_half(bytes: Fingerprint) -> u64 {
    u64::from_be_bytes(*bytes.last_chunk().expect("it is longer"))
}

pub(crate) fn owner_of(principal: &str) -> Owner {
    last_half(owned(principal, &[0; 16]))
}

/// How a request is remembered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Remembered {
    pub id: RequestId,
    /// That of a principal's request ends with the [`Owner`], so that the row need not name it.
    pub fingerprint: Fingerprint,
}

impl Remembered {
    #[inline]
    pub(crate) fn owner(self) -> Option<Owner> {
        self.id.is_owned().then(|| last_half(self.fingerprint))
    }
}

/// Finds how requests are remembered. Those in a row mostly share their hashes.
#[derive(Default)]
pub(crate) struct IdSpaces {
    last: Option<Last>,
}

struct Last {
    signed: Arc<str>,
    owner: Owner,
    /// The id without its last bits, and what became of it.
    base: u128,
    hashed: u128,
}

impl IdSpaces {
    #[inline]
    pub(crate) fn own(
        &mut self,
        id: RequestId,
        mut fingerprint: Fingerprint,
        signed: &Arc<str>,
    ) -> Remembered {
        let number = u128::from_be_bytes(id.to_bytes());
        let base = number & !NUMBERED;
        let (owner, hashed) = match self.last.as_ref().filter(|last| last.signed == *signed) {
            Some(last) if last.base == base => (last.owner, last.hashed),
            last => {
                let Some(identity) = identity_of(signed) else { return Remembered { id, fingerprint } };
                let owner = last.map_or_else(|| owner_of(identity.tenant()), |last| last.owner);
                let hashed = u128::from_be_bytes(owned(identity.principal, &base.to_be_bytes())) & !NUMBERED;
                self.last = Some(Last { signed: Arc::clone(signed), owner, base, hashed });
                (owner, hashed)
            }
        };
        fingerprint[8..].copy_from_slice(&owner.to_be_bytes());
        Remembered { id: RequestId::owned_at(id.time_ms(), hashed | number & NUMBERED), fingerprint }
    }
}
