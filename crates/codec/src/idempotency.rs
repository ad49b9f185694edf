//! Idempotency keys: their hash, and where they stand in the messages of commands.

use quorate_ledger::command::{Action, HoldRef, IdempotencyKey};
pub use quorate_ledger::retry::MAX_KEY_BYTES;
use quorate_ledger::retry::{Key, KeyHash};
use quorate_ledger::{Command, Fingerprint, Malformed, Path};
use quorate_proto::v1;

use super::batch::{fingerprint, fingerprint_of};
use super::command;
use super::command::{Logged, Message};
use super::sha256::sha256;

/// Reads a key; `field` names it in the error. Keys are compared byte for byte.
pub fn key(field: &str, text: &str) -> Result<Key, Malformed> {
    Key::new(field, text, hash(text))
}

/// The one place where a key becomes what is remembered of it.
fn hash(text: &str) -> KeyHash {
    *sha256(&[b"quorate key\0", text.as_bytes()]).first_chunk().expect("SHA-256 is longer")
}

/// A command under a key; without one if `text` is empty.
pub fn keyed(text: &str, command: Command) -> Result<Command, Malformed> {
    Keys { key: text.to_owned(), ..Keys::default() }.add_to(command)
}

/// The text of a command's key; empty without one.
#[inline]
pub fn text_of(command: &Command) -> &str {
    command.key.as_ref().map_or("", |idempotency| idempotency.key.as_str())
}

/// Reads the field `hold_scope` of a request; `None` unless the request finds its hold by name.
pub fn scope_of_name(scope: &str, name: &str, hold_key: &str) -> Result<Option<Path>, Malformed> {
    match (scope, name, hold_key) {
        ("", "", _) => Ok(None),
        (_, "", _) => Err(Malformed::new("hold_name", "is missing; hold_scope is the scope of a name")),
        ("", ..) => Err(Malformed::new("hold_scope", "is missing; a name is looked up in a scope")),
        (.., "") => command::path("hold_scope", scope).map(Some),
        _ => Err(Malformed::new("hold_name", "is given together with hold_key; give one of them")),
    }
}

/// What the message of a command says about keys.
#[derive(Default)]
pub(super) struct Keys {
    key: String,
    hold_key: String,
    hold_name: Option<(Path, String)>,
    from_now_ms: [u64; 2],
}

impl Keys {
    pub(super) fn take(message: &mut Message) -> Result<Self, Malformed> {
        let mut from_now_ms = [0; 2];
        for (taken, (field, time, from_now)) in from_now_ms.iter_mut().zip(times(message)) {
            if *time == 0 && *from_now > 0 {
                return Err(Malformed::new(
                    field,
                    "is missing: a distance from now only describes it, so give both",
                ));
            }
            *taken = std::mem::take(from_now);
        }
        let key = message.key_mut().map(std::mem::take).unwrap_or_default();
        let hold_key = message.hold_key_mut().map(std::mem::take).unwrap_or_default();
        let name = message.hold_name_mut().map(std::mem::take).unwrap_or_default();
        let scope = message.hold_scope_mut().map(std::mem::take).unwrap_or_default();
        let hold_name = scope_of_name(&scope, &name, &hold_key)?.map(|scope| (scope, name));
        Ok(Self { key, hold_key, hold_name, from_now_ms })
    }

    pub(super) fn add_to(self, mut command: Command) -> Result<Command, Malformed> {
        if !self.hold_key.is_empty() {
            replace_hold(&mut command, "hold_key", HoldRef::Key(key("hold_key", &self.hold_key)?))?;
        }
        if let Some((scope, name)) = self.hold_name {
            replace_hold(&mut command, "hold_name", HoldRef::named(scope, &name)?)?;
        }
        if self.key.is_empty() {
            return Ok(command);
        }
        if command.key.is_some() || matches!(command.action, Action::UpgradeCluster(_)) {
            return Err(Malformed::new("key", "cannot be given to this command"));
        }
        let (key, from_now_ms) = (key("key", &self.key)?, self.from_now_ms);
        let fingerprint =
            *fingerprint_as_meant(&command, from_now_ms).first_chunk().expect("a fingerprint is longer");
        Ok(Command { key: Some(Box::new(IdempotencyKey { key, fingerprint, from_now_ms })), ..command })
    }
}

fn replace_hold(command: &mut Command, field: &str, named: HoldRef) -> Result<(), Malformed> {
    match &mut command.action {
        Action::Settle(hold @ HoldRef::Id(0), _) => *hold = named,
        Action::Settle(..) => {
            return Err(Malformed::new(field, "is given together with hold_id; give one of them"));
        }
        _ => return Err(Malformed::new(field, "is for commands on a hold")),
    }
    Ok(())
}

/// Without the parts in which a repeat may differ.
fn fingerprint_as_meant(command: &Command, from_now_ms: [u64; 2]) -> Fingerprint {
    if command::plain_reserve(command).is_some() {
        return fingerprint(command);
    }
    let mut meant = command::encode_logged(command);
    if let Logged::One(v1::BatchCommand { command: Some(message), .. }) = &mut meant {
        // A repeat may have read a later revision.
        if let Some(condition) = command::condition_mut(message) {
            *condition = None;
        }
        for ((_, time, from_now), ms) in times(message).into_iter().zip(from_now_ms).filter(|(_, ms)| *ms > 0)
        {
            (*time, *from_now) = (0, ms);
        }
    }
    fingerprint_of(meant)
}

// Each time in a command, with its name and the field that says how far from now it was meant.
quorate_proto::relative_times!();

pub(super) fn encode_key(message: &mut Message, idempotency: &IdempotencyKey) {
    idempotency.key.as_str().clone_into(message.key_mut().expect("the command came with a key"));
    times(message).into_iter().zip(idempotency.from_now_ms).for_each(|((.., from_now), ms)| *from_now = ms);
}

pub(super) fn encode_hold_ref(message: &mut Message, hold: &HoldRef) {
    let set =
        |field: Option<&mut String>, text: &str| text.clone_into(field.expect("it is a command on a hold"));
    match hold {
        HoldRef::Id(_) => {}
        HoldRef::Key(key) => set(message.hold_key_mut(), key.as_str()),
        HoldRef::Name(scope, name) => {
            set(message.hold_scope_mut(), scope.as_str());
            set(message.hold_name_mut(), name);
        }
    }
}
