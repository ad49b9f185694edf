//! Commands on API keys, grants and roles.

use crate::access::{Permissions, PrincipalName, TokenHash};
use crate::{LogTime, Name, Path};

/// A token for an API key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewKey {
    /// Of the key.
    pub name: PrincipalName,
    /// Of the token.
    pub hash: TokenHash,
    /// When absent: never, or for a rotation as before.
    pub expires_at: Option<LogTime>,
}

/// A role for a principal on a subtree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Who.
    pub principal: PrincipalName,
    /// What.
    pub role: Name,
    /// Where; `None` is the top.
    pub scope: Option<Path>,
}

/// A change of who may do what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// Turns authentication on, with the key of an administrator.
    Init {
        /// That key.
        key: NewKey,
        /// Whether "anonymous" becomes an administrator too.
        keep_open: bool,
    },
    /// Makes an API key with its first role; `None` is the top.
    CreateKey(NewKey, Name, Option<Path>),
    /// Replaces the token of a key.
    RotateKey(NewKey),
    /// Removes a key with its grants.
    RevokeKey(PrincipalName),
    /// Adds a grant.
    Grant(Assignment),
    /// Removes a grant.
    Revoke(Assignment),
    /// Makes or replaces a custom role.
    PutRole(Name, Permissions),
    /// Removes a custom role.
    DeleteRole(Name),
    /// Removes a key, and the keys that descend from it.
    RevokeKeyCascading(PrincipalName),
    /// Replaces the token of a key, and keeps the old one valid for so many milliseconds.
    RotateKeyOverlapping(NewKey, u64),
}

impl AccessChange {
    /// Its name, as in the protocol.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init { .. } => "InitAuth",
            Self::CreateKey(..) => "CreateApiKey",
            Self::RotateKey(_) | Self::RotateKeyOverlapping(..) => "RotateApiKey",
            Self::RevokeKey(_) | Self::RevokeKeyCascading(_) => "RevokeApiKey",
            Self::Grant(_) => "GrantRole",
            Self::Revoke(_) => "RevokeRole",
            Self::PutRole(..) => "PutRole",
            Self::DeleteRole(_) => "DeleteRole",
        }
    }
}
