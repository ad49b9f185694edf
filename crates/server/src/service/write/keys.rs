//! Completes the requests that make a token.

use quorate_codec::command::Message;
use quorate_config::auth::token;
use quorate_ledger::access::{Permission, Permissions, Rights};
use quorate_proto::v1;

use super::finish::CommandResult;
use super::prepare::Door;
use crate::service::Caller;

/// What the response says of the key.
#[derive(Debug, Default)]
pub(super) struct IssuedKey {
    name: String,
    /// Empty if the caller has made it.
    token: String,
}

impl IssuedKey {
    /// Gives a request the hash of a new token unless it has one; `None` for any other request.
    #[inline]
    pub(super) fn complete(caller: &Caller, door: Door, message: &mut Message) -> Option<Box<Self>> {
        let (name, token_hash) = match message {
            Message::InitAuth(init) => {
                (if init.name.is_empty() { "admin" } else { &init.name }, &mut init.token_hash)
            }
            Message::RotateApiKey(rotate) => (rotate.name.as_str(), &mut rotate.token_hash),
            Message::CreateApiKey(create) => {
                qualify(&caller.session.rights, &mut create.name, &create.scope);
                (create.name.as_str(), &mut create.token_hash)
            }
            _ => return None,
        };
        // Clients repeat batches and show their results in brief, which would lose the only copy of a token.
        let token =
            if token_hash.is_empty() && door == Door::Single { token::generate() } else { String::new() };
        if !token.is_empty() {
            *token_hash = token::hash_text(&token);
        }
        Some(Box::new(Self { name: name.to_owned(), token }))
    }
}

/// A tenant's keys are named NAME@SCOPE.
fn qualify(rights: &Rights, name: &mut String, scope: &str) {
    let administered = rights.narrowed(Permissions::of(&[Permission::Grants]));
    let is_within =
        |root: &str| scope.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
    let root = administered.roots().find(|root| is_within(root.as_str()));
    if let Some(root) = root.filter(|_| administered.is_confined() && !name.is_empty() && !name.contains('@'))
    {
        *name = format!("{name}@{root}");
    }
}

impl From<CommandResult> for v1::ApiKeyResponse {
    fn from(mut done: CommandResult) -> Self {
        let IssuedKey { name, token } = *done.key.take().unwrap_or_default();
        let token = if done.preview.is_some() { String::new() } else { token };
        let v1::ChangeResponse { revision, replayed, would_write, would_write_omitted, notes, .. } =
            done.into();
        Self { revision, replayed, would_write, would_write_omitted, name, token, notes }
    }
}
