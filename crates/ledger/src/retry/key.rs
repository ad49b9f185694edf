//! Idempotency keys: texts of the caller under which a command takes effect once.
//!
//! Unlike a request id, a key says nothing of its age, so a forgotten one cannot be refused. A full table therefore
//! refuses new keys, and never evicts old ones.

use std::sync::Arc;

use quorate_base::reason;

use super::{KeyOutcome, KeySlot, KeyUsage, Retries};
use crate::access::Identity;
use crate::value::check_printable;
use crate::{Granted, HoldId, LogTime, Malformed, Rejection, refusal};

/// Most bytes of a key.
pub const MAX_KEY_BYTES: usize = 255;

/// What is remembered of a key: 128 bits of a cryptographic hash.
pub type KeyHash = [u8; 16];

/// Tells a repeat from another command. It is only compared among the commands under one key, so 64 bits suffice.
pub type KeyFingerprint = [u8; 8];

/// An idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    pub(crate) text: Arc<str>,
    pub(crate) hash: KeyHash,
}

/// Checks the text of a key, or the name of a hold. `field` names it in the error.
pub(crate) fn check_key(field: &str, text: &str) -> Result<(), Malformed> {
    if text.is_empty() || text.len() > MAX_KEY_BYTES {
        let problem = format!("has {} bytes; 1 to {MAX_KEY_BYTES} are allowed", text.len());
        return Err(Malformed::new(field, problem));
    }
    check_printable(text).map_err(|problem| Malformed::new(field, problem))
}

impl Key {
    pub fn new(field: &str, text: &str, hash: KeyHash) -> Result<Self, Malformed> {
        check_key(field, text)?;
        Ok(Self { text: text.into(), hash })
    }

    /// Makes it a key of one principal alone.
    pub fn own(&mut self, identity: &Identity<'_>) {
        if !identity.principal.is_empty() {
            self.hash = super::key_shares::own(&self.hash, identity);
        }
    }

    /// Whether this is `unowned` as a principal's own key. The empty principal has the keys of an unsecured cluster.
    pub fn is_of(&self, unowned: &Self, principal: &str) -> bool {
        if principal.is_empty() {
            return self.hash == unowned.hash;
        }
        super::key_shares::is_own(&self.hash, &unowned.hash, principal)
    }

    /// As the caller gave it.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// What it is found by.
    pub fn hash(&self) -> KeyHash {
        self.hash
    }
}

impl Retries {
    /// What was decided under a key, if that still holds at a time.
    pub(crate) fn first_outcome(&self, key: &Key, now: LogTime) -> Option<KeyOutcome> {
        self.hold_keys
            .named(key.hash)
            .map(|(_, named)| named.outcome())
            .or_else(|| self.keys.find(key.hash, now))
    }

    pub(crate) fn hold_with_key(&self, key: &Key, now: LogTime) -> Result<HoldId, Rejection> {
        let first = self.first_outcome(key, now).filter(|first| first.made_hold);
        match first.and_then(|first| first.verdict.ok()).map(|grant| grant.what) {
            // The answer of an atomic batch has the hold among its parts.
            _ if let Some((hold, _)) = self.hold_keys.named(key.hash) => Ok(hold),
            Some(
                Granted::Hold { hold, .. }
                | Granted::Waiting { hold, .. }
                | Granted::Lease { hold, .. }
                | Granted::Alternative { hold, .. },
            ) => Ok(hold),
            _ => Err(refusal(
                reason::UNKNOWN_HOLD_KEY,
                format!("no live hold was reserved with the key \"{}\"", key.text),
            )),
        }
    }

    pub(crate) fn keys_from(&self, slot: KeySlot) -> impl Iterator<Item = (KeySlot, KeyOutcome)> {
        self.keys.iter_from(slot)
    }

    pub(crate) fn key_usage(&self, now: LogTime) -> KeyUsage {
        self.keys.usage(now)
    }
}
