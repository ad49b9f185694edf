//! API keys, grants and roles, for people.

use quorate_ledger::access::Principal;
use quorate_ledger::command::{AccessChange, Assignment};
use quorate_ledger::*;

use super::{joined, time};

pub fn change(change: &AccessChange) -> String {
    match change {
        AccessChange::Init { key, keep_open } => {
            let open = if *keep_open { "; anonymous stays an administrator" } else { "" };
            format!("authentication is on, with the key {}{open}", key.name)
        }
        AccessChange::CreateKey(key, role, scope) => {
            format!("key {} made{}: {}", key.name, until(key.expires_at), role_at(role, scope.as_ref()))
        }
        AccessChange::RotateKey(key) => format!("key {} rotated{}", key.name, until(key.expires_at)),
        AccessChange::RotateKeyOverlapping(key, ms) => {
            format!("key {} rotated{}, overlapping {ms} ms", key.name, until(key.expires_at))
        }
        AccessChange::RevokeKeyCascading(name) => format!("key {name} revoked with its descendants"),
        AccessChange::RevokeKey(name) => format!("key {name} revoked"),
        AccessChange::Grant(Assignment { principal, role, scope }) => {
            format!("{principal} is {}", role_at(role, scope.as_ref()))
        }
        AccessChange::Revoke(Assignment { principal, role, scope }) => {
            format!("{principal} is no longer {}", role_at(role, scope.as_ref()))
        }
        AccessChange::PutRole(name, permissions) => {
            format!("role {name} has {}", joined(permissions.names(), String::from))
        }
        AccessChange::DeleteRole(name) => format!("role {name} deleted"),
    }
}

pub fn principals(state: &State) -> String {
    let line = |principal: &Principal| {
        let key =
            principal.key.as_ref().map_or(String::new(), |key| format!(" (key{})", until(key.expires_at)));
        let grants = joined(state.grants_of(principal), |(scope, role)| role_at(role, scope));
        format!("{}{key}: {}\n", principal.name, if grants.is_empty() { "no grant" } else { &grants })
    };
    state.principals_after("").map(line).collect()
}

fn role_at(role: &Name, scope: Option<&Path>) -> String {
    format!("{role} at {}", scope.map_or("/", Path::as_str))
}

fn until(end: Option<LogTime>) -> String {
    end.map_or(String::new(), |end| format!(" until {}", time(end)))
}
