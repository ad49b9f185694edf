//! Changes of keys, roles and grants in words.

use quorate_client::v1::access_changed::Change;

/// An event in words.
pub(crate) fn change_text(change: &Change) -> String {
    match change {
        Change::InitAuth(init) => {
            let open = if init.keep_open { ", and kept the cluster open" } else { "" };
            format!("turned authentication on with the API key {}{open}", init.name)
        }
        Change::CreateApiKey(key) => format!("created API key {} as {} on {}", key.name, key.role, key.scope),
        Change::RotateApiKey(key) if key.overlap_ms > 0 => format!(
            "rotated API key {}, with an overlap of {}",
            key.name,
            quorate_describe::span_text(key.overlap_ms)
        ),
        Change::RotateApiKey(key) => format!("rotated API key {}", key.name),
        Change::RevokeApiKey(key) if key.cascade => {
            format!("revoked API key {} and the keys that it made", key.name)
        }
        Change::RevokeApiKey(key) => format!("revoked API key {}", key.name),
        Change::GrantRole(grant) => {
            format!("granted {} on {} to {}", grant.role, grant.scope, grant.principal)
        }
        Change::RevokeRole(grant) => {
            format!("revoked {} on {} from {}", grant.role, grant.scope, grant.principal)
        }
        Change::PutRole(role) => format!("put role {}: {}", role.name, role.permissions.join(", ")),
        Change::DeleteRole(role) => format!("deleted role {}", role.name),
    }
}
