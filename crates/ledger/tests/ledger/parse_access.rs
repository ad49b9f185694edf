//! Commands of scripts on API keys, grants and roles, and who signs in.

use std::sync::Arc;

use quorate_ledger::access::*;
use quorate_ledger::command::{AccessChange, Assignment, NewKey};
use quorate_ledger::*;
use sha2::{Digest, Sha256};

use super::Result;
use super::arguments::Arguments;

pub fn change(name: &str, arguments: &Arguments, now: LogTime) -> Result<AccessChange> {
    arguments.check_keys(&["token", "expires_in", "overlap"])?;
    let key = || -> Result<NewKey> {
        let name = PrincipalName::of_key("name", arguments.word(0)?)?;
        Ok(NewKey { name, hash: hash(arguments)?, expires_at: arguments.time_in("expires_in", now)? })
    };
    Ok(match name {
        "init_auth" => AccessChange::Init { key: key()?, keep_open: arguments.has_word("keep_open") },
        "api_key" => AccessChange::CreateKey(key()?, arguments.name(1)?, scope(arguments)?),
        "rotate_key" => match arguments.duration("overlap")? {
            Some(ms) => AccessChange::RotateKeyOverlapping(key()?, ms),
            None => AccessChange::RotateKey(key()?),
        },
        "revoke_key" if arguments.has_word("cascade") => AccessChange::RevokeKeyCascading(key()?.name),
        "revoke_key" => AccessChange::RevokeKey(key()?.name),
        "grant" => AccessChange::Grant(assignment(arguments)?),
        "revoke" => AccessChange::Revoke(assignment(arguments)?),
        "role" => {
            let mut permissions = Vec::new();
            for word in (1..).map_while(|position| arguments.word(position).ok()) {
                permissions.push(Permission::parse("permission", word)?);
            }
            AccessChange::PutRole(arguments.name(0)?, Permissions::of(&permissions))
        }
        _ => AccessChange::DeleteRole(arguments.name(0)?),
    })
}

pub fn assignment(arguments: &Arguments) -> Result<Assignment> {
    let principal = PrincipalName::parse("principal", arguments.word(0)?)?;
    Ok(Assignment { principal, role: arguments.name(1)?, scope: scope(arguments)? })
}

/// An empty actor, signed as by a node that accepts the credentials: it may lag behind the log.
pub fn signature(arguments: &Arguments) -> Result<Arc<str>> {
    arguments.check_keys(&["token", "groups"])?;
    let principal = arguments.word(0)?;
    let is_key = PrincipalName::of_key("name", principal).is_ok();
    let credential = if is_key { credential_of(&hash(arguments)?) } else { String::new() };
    let groups = arguments.key("groups").into_iter().flat_map(|groups| groups.split('/')).collect();
    Ok(Identity { principal, credential: &credential, groups }.sign(""))
}

fn scope(arguments: &Arguments) -> Result<Option<Path>> {
    (arguments.word(2)? != "/").then(|| arguments.path(2)).transpose()
}

fn hash(arguments: &Arguments) -> Result<TokenHash> {
    Ok(Sha256::digest(arguments.key("token").unwrap_or(arguments.word(0)?)).into())
}
