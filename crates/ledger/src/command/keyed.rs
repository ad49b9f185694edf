//! Commands that carry a key of the caller: their own idempotency key, or that of the hold they are about.

use super::{Command, HoldRef};
use crate::access::Identity;
use crate::retry::{Key, KeyFingerprint};
use crate::{HoldId, Malformed, Path};

/// A command under an idempotency key. Made by `codec::idempotency`, which knows how to hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyed {
    pub key: Key,
    #[doc(hidden)]
    pub fingerprint: KeyFingerprint,
    /// For each time in the command: how far from now the caller meant it, or 0. The fingerprint covers these in place
    /// of the times.
    #[doc(hidden)]
    pub from_now_ms: [u64; 2],
    /// Never keyed itself.
    pub command: Command,
}

impl Keyed {
    /// The idempotency key.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// What is asked.
    pub fn command(&self) -> &Command {
        &self.command
    }
}

/// A commit, release, renewal or resizing of the hold that was reserved under a key or a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ByHoldKey {
    key: Key,
    /// With a scope, `key` is a name in it.
    scope: Option<Path>,
    command: Command,
}

impl ByHoldKey {
    /// The hold id in `command` must be 0.
    pub fn new(key: Key, mut command: Command) -> Result<Self, Malformed> {
        match hold_mut(&mut command) {
            Some(0) => Ok(Self { key, scope: None, command }),
            Some(_) => Err(Malformed::new("hold_key", "is given together with hold_id; give one of them")),
            None => Err(Malformed::new("hold_key", "is for commands on a hold")),
        }
    }

    #[doc(hidden)]
    pub fn named(scope: Path, name: &str, command: Command) -> Result<Self, Malformed> {
        let by_key = Self::new(Key::unhashed("hold_name", name)?, command)
            .map_err(|error| Malformed::new("hold_name", error.problem))?;
        Ok(Self { scope: Some(scope), ..by_key })
    }

    #[doc(hidden)]
    pub fn scope(&self) -> Option<&Path> {
        self.scope.as_ref()
    }

    pub(crate) fn hold(&self) -> HoldRef<'_> {
        self.scope().map_or(HoldRef::Key(&self.key), |scope| HoldRef::Name(scope, &self.key))
    }

    /// The key of the reservation.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// What is asked, of hold 0.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// The same command with the id of the hold.
    pub(crate) fn on(&self, hold: HoldId) -> Command {
        let mut command = self.command.clone();
        *hold_mut(&mut command).expect("it is a command on a hold") = hold;
        command
    }
}

pub(crate) fn hold_mut(command: &mut Command) -> Option<&mut HoldId> {
    match command {
        Command::Commit(command) | Command::CommitAndClose(command) => Some(&mut command.hold),
        Command::Forced(forced) => hold_mut(&mut forced.0),
        Command::Conditional(conditional) => hold_mut(&mut conditional.command),
        Command::UpdateHold(command) => Some(&mut command.hold),
        Command::StartCost(hold) => Some(hold),
        Command::CommitActual(command) => Some(&mut command.hold),
        Command::Release(command) => Some(&mut command.hold),
        Command::Renew(command) => Some(&mut command.hold),
        Command::Resize(command) => Some(&mut command.hold),
        Command::ReportLease(command) => Some(&mut command.hold),
        _ => None,
    }
}

impl Command {
    /// Without its idempotency key.
    #[inline]
    pub fn unkeyed(&self) -> &Self {
        match self {
            Self::Keyed(keyed) => &keyed.command,
            command => command,
        }
    }

    /// Makes its keys those of one principal.
    pub(crate) fn own_keys(&mut self, identity: &Identity<'_>) {
        match self {
            Self::Keyed(keyed) => {
                keyed.key.own(identity);
                keyed.command.own_keys(identity);
            }
            Self::ByHoldKey(by_key) if by_key.scope.is_none() => by_key.key.own(identity),
            Self::Batch(batch) => batch.commands.iter_mut().for_each(|command| command.own_keys(identity)),
            _ => {}
        }
    }

    /// The name of what is asked, whatever keys it carries.
    #[doc(hidden)]
    pub fn verb(&self) -> &'static str {
        match self.unkeyed() {
            Self::ByHoldKey(by_key) => by_key.command.verb(),
            Self::Forced(forced) => forced.0.verb(),
            Self::Conditional(conditional) => conditional.command.verb(),
            Self::CommitAndClose(_) | Self::CommitActual(_) => "Commit",
            Self::Access(change) => change.name(),
            Self::Automation(change) => change.name(),
            Self::ApplyWithGrants(command) => command.plan().name(),
            Self::ReserveBooked(_) | Self::ReserveShared(_) => "Reserve",
            Self::DeleteIdleScope(_) => "DeleteScope",
            Self::AddDiscount(_) => "AddCredit",
            Self::PatchScope(_) => "UpdateScope",
            command => command.name(),
        }
    }
}
