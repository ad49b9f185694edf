//! Principals, and the commands on their keys, grants and roles. Unsigned requests stay those of an administrator.

use std::sync::Arc;

use quorate_ledger::access::{Identity, Permissions, PrincipalName, credential_of};
use quorate_ledger::command::{AccessChange, Action, Assignment, NewKey, Plan};
use quorate_ledger::{Command, LogTime, State};

use super::source::Source;
use super::steps::{PATHS, name, path, span};

const KEYS: [&str; 4] = ["root", "boss@a", "ci@a/x", "new@a"];

const PRINCIPALS: [&str; 7] = ["root", "root", "boss@a", "ci@a/x", "new@a", "oidc:ann", "group:ml"];

const ROLES: [&str; 6] = ["consumer", "viewer", "manager", "admin", "custom", "spare"];

/// Turns authentication on, and makes the keys of a tenant.
pub fn furniture() -> Vec<Command> {
    let key = |at: u8| NewKey { name: principal(KEYS[usize::from(at)]), hash: [at; 32], expires_at: None };
    let changes = [
        AccessChange::Init { key: key(0), keep_open: true },
        AccessChange::CreateKey(key(1), name("admin"), Some(path("a"))),
        AccessChange::CreateKey(key(2), name("consumer"), Some(path("a/x"))),
    ];
    changes.map(|change| Action::Access(Box::new(change)).into()).into()
}

/// Of somebody whose token is current, if it has one.
pub fn signed_actor(source: &mut Source<'_>, state: &State) -> Arc<str> {
    let principal = source.pick(&PRINCIPALS[..PRINCIPALS.len() - 1]);
    let key = state.principal(principal).and_then(|found| found.key.as_ref());
    let credential = key.map(|key| credential_of(&key.hash)).unwrap_or_default();
    let groups = Vec::from_iter(principal.starts_with("oidc:").then_some("ml"));
    Identity { principal, credential: &credential, groups }.sign("alice")
}

/// `None` for one that cannot be made.
pub fn command(source: &mut Source<'_>, now: LogTime) -> Option<Command> {
    let grant = Assignment {
        principal: principal(source.pick(&PRINCIPALS)),
        role: name(source.pick(&ROLES)),
        scope: (!source.one_in(4)).then(|| path(source.pick(&PATHS))),
    };
    let mut key = || NewKey {
        name: principal(source.pick(&KEYS)),
        hash: [source.byte(); 32],
        expires_at: source.one_in(3).then(|| now + span(source)),
    };
    let (key, choice) = (key(), source.byte());
    let change = match choice % 10 {
        0 => AccessChange::CreateKey(key, grant.role, grant.scope),
        1 => AccessChange::RotateKey(key),
        2 => AccessChange::RevokeKey(key.name),
        3 | 4 => AccessChange::Grant(grant),
        5 | 6 => AccessChange::Revoke(grant),
        7 => {
            let bits = u16::from_le_bytes([source.byte(), source.byte()]).max(1);
            // There is one permission more than two bytes have bits.
            let bits = u32::from(bits) | u32::from(choice >= 128) << 16;
            AccessChange::PutRole(grant.role, Permissions::from_bits(bits)?)
        }
        8 => AccessChange::DeleteRole(grant.role),
        _ => return Some(Action::ApplyPlan(Plan { grants: vec![grant], ..Plan::default() }.into()).into()),
    };
    Some(Action::Access(Box::new(change)).into())
}

fn principal(text: &str) -> PrincipalName {
    PrincipalName::parse("principal", text).expect("a principal")
}
