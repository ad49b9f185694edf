//! Idempotency keys: texts of the caller under which a command takes effect once.
//!
//! | file | subject |
//! |---|---|
//! | `table` | the outcome under each key, until its window ends |
//! | `shares` | how much of it each principal takes |
//! | `holds` | the keys of live holds, which outlast that window |
//!
//! Unlike a request id, a key says nothing of its age, so a forgotten one cannot be refused. A full table therefore
//! refuses new keys, and never evicts old ones.

mod holds;
mod shares;
mod table;

use std::sync::Arc;

use crate::LogTime;
use crate::access::Identity;
use crate::command::{Action, Command, HoldRef, Keyed, Operation};
use crate::hold::HoldId;
use crate::outcome::{Granted, Outcome, Verdict};
use crate::rejection::{Malformed, Rejection, refusal};
use crate::request::{Fingerprint, RequestId};
use crate::rows::RowKey;
use crate::settings::Setting;
use crate::state::State;
use crate::text::check_printable;

pub use self::holds::HoldKey;
pub(super) use self::holds::HoldKeys;
pub(super) use self::table::KeyTable;
pub use self::table::{KeyOutcome, KeySlot, KeyUsage};

/// Most bytes of a key.
pub const MAX_KEY_BYTES: usize = 255;

/// The reason of a rejection: the key was used for another command.
pub const KEY_REUSED: &str = "KEY_REUSED";
/// The reason of a rejection: there is no room for a new key.
pub const KEY_TABLE_FULL: &str = "KEY_TABLE_FULL";
/// The reason of a rejection: no hold was reserved under the key.
pub const UNKNOWN_HOLD_KEY: &str = "UNKNOWN_HOLD_KEY";

/// How many expired keys each decided request removes. More than one, so that the table shrinks under any load.
const FORGOTTEN_PER_REQUEST: usize = 8;

/// What is remembered of a key: 128 bits of a cryptographic hash.
pub type KeyHash = [u8; 16];

/// Tells a repeat from another command. It is only compared among the commands under one key, so 64 bits suffice.
pub type KeyFingerprint = [u8; 8];

/// An idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key {
    text: Arc<str>,
    hash: KeyHash,
}

impl Key {
    /// Checks the text; `field` names it in the error.
    #[doc(hidden)]
    pub fn new(field: &str, text: &str, hash: KeyHash) -> Result<Self, Malformed> {
        if text.is_empty() || text.len() > MAX_KEY_BYTES {
            let problem = format!("has {} bytes; 1 to {MAX_KEY_BYTES} are allowed", text.len());
            return Err(Malformed::new(field, problem));
        }
        check_printable(text).map_err(|problem| Malformed::new(field, problem))?;
        Ok(Self { text: text.into(), hash })
    }

    /// Makes it a key of one principal alone.
    #[doc(hidden)]
    pub fn own(&mut self, identity: &Identity<'_>) {
        if !identity.principal.is_empty() {
            self.hash = shares::own(&self.hash, identity);
        }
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

/// The request that an event answers, when that has an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyedCause {
    /// The request.
    pub id: RequestId,
    /// Of its command, key included.
    pub fingerprint: Fingerprint,
    /// Who asked.
    pub actor: Arc<str>,
    /// The idempotency key.
    pub key: Key,
    /// What a repeat under the key must match.
    pub key_fingerprint: KeyFingerprint,
}

impl KeyedCause {
    #[doc(hidden)]
    pub fn from_fields(
        id: RequestId,
        fingerprint: Fingerprint,
        actor: Arc<str>,
        key: Key,
        key_fingerprint: KeyFingerprint,
    ) -> Self {
        Self { id, fingerprint, actor, key, key_fingerprint }
    }
}

/// A wait in words, rounded up.
fn wait_text(ms: u64) -> String {
    match ms.div_ceil(1_000) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h", seconds.div_ceil(3_600)),
    }
}

impl State {
    #[inline]
    pub(crate) fn hold_named(&self, hold: HoldRef<'_>, now: LogTime) -> Result<HoldId, Rejection> {
        match hold {
            HoldRef::Id(id) => Ok(id),
            HoldRef::Key(key) => self.hold_with_key(key, now),
        }
    }

    /// What was decided under a key, if that still holds at a time.
    fn first_outcome(&self, key: &Key, now: LogTime) -> Option<KeyOutcome> {
        self.hold_keys
            .named(key.hash)
            .map(|(_, named)| named.outcome())
            .or_else(|| self.keys.find(key.hash, now))
    }

    /// Whether a command has a key that is remembered, so that it changes nothing.
    pub fn knows_key_of(&self, command: &Command) -> bool {
        command.operation().key.is_some_and(|keyed| self.first_outcome(&keyed.key, self.time).is_some())
    }

    /// The answer to a command whose key is remembered.
    pub(super) fn repeat_of(&self, keyed: &Keyed, now: LogTime) -> Option<Outcome> {
        let KeyOutcome { fingerprint, revision, verdict, .. } = self.first_outcome(&keyed.key, now)?;
        if fingerprint == keyed.fingerprint {
            return Some(Outcome { revision, replayed: true, verdict });
        }
        let violation = format!(
            "the key \"{}\" was used for another command, at revision {revision}; send that command unchanged, or use \
             a new key",
            keyed.key.text
        );
        Some(Outcome { revision, replayed: false, verdict: Err(Box::new(refusal(KEY_REUSED, violation))) })
    }

    /// Refuses a new key while the table is full, or the share of a tenant, unless its command gives back.
    pub(super) fn check_room_for_key(
        &self,
        operation: &Operation<'_>,
        is_tenant: bool,
        now: LogTime,
    ) -> Result<(), Rejection> {
        let Operation { key: Some(keyed), action, .. } = *operation else { return Ok(()) };
        let capacity = self.settings().get(Setting::KeyCapacity);
        // Its reservation may just have been refused here; remembering that it has no hold would outlast the retry.
        let lacks_hold = || matches!(action, Action::Settle(hold, _) if self.hold_named(hold, now).is_err());
        let takes = || !self.gives_back(keyed.command()) || lacks_hold();
        match self.keys.full_until(capacity, now) {
            None if is_tenant && self.keys.is_share_taken(keyed.key.hash, capacity, now) && takes() => {
                let violation = "this principal has used its share of the table of idempotency keys, so nothing was \
                     done or recorded; retry when its older keys have expired";
                Err(refusal(KEY_TABLE_FULL, violation.to_owned()))
            }
            Some(until) if takes() => {
                let violation = format!(
                    "the table of idempotency keys is full (capacity {capacity}), so nothing was done or recorded; \
                     retry in {}, when its oldest key expires, or make room: quorate cluster settings --key-capacity N",
                    wait_text(until - now)
                );
                Err(refusal(KEY_TABLE_FULL, violation))
            }
            _ => Ok(()),
        }
    }

    /// The hold that was reserved under a key: a live one, or a closed one within the key's window.
    pub fn hold_with_key(&self, key: &Key, now: LogTime) -> Result<HoldId, Rejection> {
        let first = self.first_outcome(key, now).filter(|first| first.made_hold);
        match first.and_then(|first| first.verdict.ok()).map(|grant| grant.what) {
            Some(
                Granted::Hold { hold, .. } | Granted::Waiting { hold, .. } | Granted::Lease { hold, .. },
            ) => Ok(hold),
            _ => Err(refusal(
                UNKNOWN_HOLD_KEY,
                format!("no live hold was reserved with the key \"{}\"", key.text),
            )),
        }
    }

    /// Remembers the outcome under a key, for the window that holds now. Its last event was just folded.
    pub(super) fn remember_key(&mut self, key: &Key, fingerprint: KeyFingerprint, verdict: Verdict) {
        let revision = self.revision;
        let made_hold = self.hold_keys.named(key.hash).is_some();
        let until = self.time.saturating_add(self.settings().get(Setting::KeyWindow));
        let slot =
            self.keys.insert(until, KeyOutcome { hash: key.hash, fingerprint, revision, verdict, made_hold });
        self.changed.note(RowKey::Key(slot));
    }

    /// Removes a few keys whose window has ended. Lookups ignore them already.
    #[inline]
    pub(super) fn forget_expired_keys(&mut self) {
        for _ in 0..FORGOTTEN_PER_REQUEST {
            let Some(slot) = self.keys.pop_expired(self.time) else { return };
            self.changed.note(RowKey::Key(slot));
        }
    }

    /// The rows of keys from a slot on, ascending.
    pub fn keys_from(&self, slot: KeySlot) -> impl Iterator<Item = (KeySlot, KeyOutcome)> {
        self.keys.iter_from(slot)
    }

    /// How much of the table is taken by keys that have not expired at a time.
    pub fn key_usage(&self, now: LogTime) -> KeyUsage {
        self.keys.usage(now)
    }

    /// Milliseconds until the table is full at its recent rate; `None` if it holds that rate.
    #[doc(hidden)]
    pub fn key_table_full_in(&self, now: LogTime) -> Option<u64> {
        let settings = self.settings();
        self.keys.full_in(settings.get(Setting::KeyCapacity), settings.get(Setting::KeyWindow), now)
    }
}
