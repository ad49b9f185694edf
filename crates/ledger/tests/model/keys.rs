//! Idempotency keys. Every use is kept and searched; the table is never full.

use quorate_ledger::command::{ByHoldKey, Command, Keyed};
use quorate_ledger::{Granted, Rejection};

use super::{Reply, World, precondition};

const DAY_MS: u64 = 86_400_000;

#[derive(Debug)]
struct Use {
    keyed: Keyed,
    reply: Reply,
    until: u64,
    /// The hold that it made.
    hold: Option<u64>,
}

#[derive(Debug, Default)]
pub struct Keys(Vec<Use>);

impl Keys {
    fn find(&self, key: &str, world: &World) -> Option<&Use> {
        let holds =
            |used: &Use| world.now < used.until || used.hold.is_some_and(|id| world.holds.contains_key(&id));
        self.0.iter().find(|used| used.keyed.key().as_str() == key && holds(used))
    }

    pub fn repeat(&self, keyed: &Keyed, world: &World) -> Option<Reply> {
        let first = self.find(keyed.key().as_str(), world)?;
        Some(if first.keyed == *keyed {
            Reply { replayed: true, ..first.reply.clone() }
        } else {
            Reply { verdict: Err(Box::new(precondition("KEY_REUSED"))), ..first.reply.clone() }
        })
    }

    pub fn remember(&mut self, keyed: &Keyed, reply: &Reply, world: &World) {
        let hold = match (keyed.command(), reply.verdict.as_ref().map(|grant| grant.what)) {
            (Command::Reserve(_), Ok(Granted::Hold { hold, .. })) => Some(hold),
            (Command::Batch(batch), Ok(_)) if world.version >= 16 => {
                let parts = &reply.verdict.as_ref().expect("it was granted").details().parts;
                let made =
                    batch.commands().iter().zip(parts).filter(|(it, _)| matches!(it, Command::Reserve(_)));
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
        self.0.iter().find(|used| used.hold == Some(hold)).map(|used| used.keyed.key().as_str())
    }

    pub fn resolve(&self, by_key: &ByHoldKey, world: &World) -> Result<Command, Rejection> {
        let used = self.find(by_key.key().as_str(), world);
        let is_batch = used.is_some_and(|used| matches!(used.keyed.command(), Command::Batch(_)));
        let hold = used.and_then(|used| used.hold).filter(|id| !is_batch || world.holds.contains_key(id));
        let mut command = by_key.command().clone();
        *hold_of(&mut command).expect("a command on a hold") =
            hold.ok_or_else(|| precondition("UNKNOWN_HOLD_KEY"))?;
        Ok(command)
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

pub fn hold_of(command: &mut Command) -> Option<&mut u64> {
    match command {
        Command::Commit(command) => Some(&mut command.hold),
        Command::Release(command) => Some(&mut command.hold),
        Command::Renew(command) => Some(&mut command.hold),
        Command::Resize(command) => Some(&mut command.hold),
        _ => None,
    }
}
