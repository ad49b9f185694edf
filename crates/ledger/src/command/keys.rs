//! The caller's keys in a command: its own idempotency key, and the key of the hold that it changes.

use super::{Action, Command, HoldRef};
use crate::access::Identity;
use crate::retry::{Key, KeyFingerprint};

/// Made by `codec::idempotency`, which knows how to hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdempotencyKey {
    pub key: Key,
    pub fingerprint: KeyFingerprint,
    /// For each time in the command: how far from now the caller meant it, or 0. The fingerprint covers these in place
    /// of the times.
    pub from_now_ms: [u64; 2],
}

impl Command {
    #[inline]
    pub(super) fn has_keys(&self) -> bool {
        self.key.is_some()
            || self.parts().iter().any(|part| matches!(part.action, Action::Settle(HoldRef::Key(_), _)))
    }

    /// Makes its keys those of one principal.
    pub(super) fn own_keys(&mut self, identity: &Identity<'_>) {
        if let Some(idempotency) = &mut self.key {
            idempotency.key.own(identity);
        }
        match &mut self.action {
            Action::Settle(HoldRef::Key(key), _) => key.own(identity),
            Action::Batch(batch) => batch.commands.iter_mut().for_each(|command| command.own_keys(identity)),
            _ => {}
        }
    }
}
