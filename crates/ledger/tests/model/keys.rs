//! Idempotency keys. Every use is kept and searched; the table is never full.

use quorate_codec::idempotency::text_of;
use quorate_ledger::command::{Action, Command};
use quorate_ledger::{Granted, Rejection};

use super::{Reply, World, precondition};

const DAY_MS: u64 = 86_400_000;

#[derive(Debug)]
struct Use {
    keyed: Command,
    reply: Reply,
    until: u64,
    /// The hold that it made.
    hold: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Keys(Vec<Use>);

fn is_denial(rejection: &Rejection) -> bool {
    match rejection {
        Rejection::PartFailed { rejection, .. } => is_denial(rejection),
        other => matches!(other, Rejection::Denied(_) | Rejection::Locked(_)),
    }
}

impl Keys {
    fn find(&self, key: &str, world: &World) -> Option<&Use> {
        let holds =
            |used: &Use| world.now < used.until || used.hold.is_some_and(|id| world.holds.contains_key(&id));
        self.0.iter().find(|used| text_of(&used.keyed) == key && holds(used))
    }

    pub fn repeat(&self, keyed: &Command, world: &World) -> Option<Reply> {
        let first = self.find(keyed.key.as_ref()?.key.as_str(), world)?;
        Some(if first.keyed == *keyed {
            Reply { replayed: true, ..first.reply.clone() }
        } else {
            Reply { verdict: Err(Box::new(precondition("KEY_REUSED"))), ..first.reply.clone() }
        })
    }

    pub fn remember(&mut self, keyed: &Command, reply: &Reply, world: &World) {
        if world.version >= 17 && reply.verdict.as_ref().is_err_and(|rejection| is_denial(rejection)) {
            return;
        }
        let hold = match (&keyed.action, reply.verdict.as_ref().map(|grant| grant.what)) {
            (Action::Reserve(_), Ok(Granted::Hold { hold, .. })) => Some(hold),
            (Action::Batch(batch), Ok(_)) if world.version >= 16 => {
                let parts = &reply.verdict.as_ref().expect("it was granted").details().parts;
                let made = batch
                    .commands()
                    .iter()
                    .zip(parts)
                    .filter(|(it, _)| matches!(it.action, Action::Reserve(_)));
                match made.map(|(_, part)| part.what).collect::<Vec<_>>()[..] {
                    [Granted::Hold { hold, .. }] => Some(hold).filter(|id| world.holds.contains_key(id)),
                    _ => None,
                }
            }
            _ => None,
        };
        let until = (world.now + world.key_window_ms.unwrap_or(DAY_MS)).next_multiple_of(1_000);
        self.0.push(Use { keyed: keyed.clone(), reply: reply.clone(), until, hold });
    }

    /// The key with which a hold was made, however long ago.
    pub fn of_hold(&self, hold: u64) -> Option<&str> {
        self.0.iter().find(|used| used.hold == Some(hold)).map(|used| text_of(&used.keyed))
    }

    pub fn resolve(&self, key: &str, world: &World) -> Result<u64, Rejection> {
        let used = self.find(key, world);
        let is_batch = used.is_some_and(|used| matches!(used.keyed.action, Action::Batch(_)));
        let hold = used.and_then(|used| used.hold).filter(|id| !is_batch || world.holds.contains_key(id));
        hold.ok_or_else(|| precondition("UNKNOWN_HOLD_KEY"))
    }
}

impl World {
    pub(super) fn set_key_window(&mut self, window_ms: u64) -> quorate_ledger::Grant {
        if self.key_window_ms.unwrap_or(DAY_MS) == window_ms {
            return self.unchanged(0);
        }
        self.key_window_ms = Some(window_ms);
        let before = self.counters();
        self.happen(super::Happened::new("ClusterSettingsUpdated"), &[], &before);
        quorate_ledger::Grant::plain(Granted::Done)
    }
}
