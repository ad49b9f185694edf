//! API keys, grants and roles: as commands, events and rows.

pub(crate) use quorate_ledger::access::Permission;
use quorate_ledger::access::{ApiKey, KeyOrigin, Permissions, Principal, PrincipalName, TokenHash};
use quorate_ledger::command::{AccessChange, Assignment, NewKey};
use quorate_ledger::value::MAX_DURATION_MS;
use quorate_ledger::{Malformed, Path, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_proto::v1::access_changed::Change;

use super::command::{Message, name, path};
use super::{Corrupt, array};

const WHAT: &str = "a principal";

/// How the top is written: an omitted scope must not grant everything.
pub const TOP: &str = "/";

pub(crate) fn scope(field: &str, text: &str) -> Result<Option<Path>, Malformed> {
    match text {
        TOP => Ok(None),
        "" => Err(Malformed::new(field, "is missing; give a path, or / for everything")),
        text => path(field, text).map(Some),
    }
}

pub fn encode_scope(scope: Option<&Path>) -> String {
    scope.map_or(TOP, Path::as_str).to_owned()
}

pub fn encode_hash(hash: &TokenHash) -> String {
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub fn hash(field: &str, text: &str) -> Result<TokenHash, Malformed> {
    let digits: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c.to_digit(16)?).ok()).collect();
    let digits = digits.filter(|digits| digits.len() == 64);
    // It is not quoted: it may be a token by mistake.
    let digits = digits.ok_or_else(|| Malformed::new(field, "is not a SHA-256: 64 hexadecimal digits"))?;
    Ok(std::array::from_fn(|at| digits[2 * at] << 4 | digits[2 * at + 1]))
}

fn new_key(name: &str, token_hash: &str, expires_at_ms: u64) -> Result<NewKey, Malformed> {
    let (name, hash) = (PrincipalName::of_key("name", name)?, hash("token_hash", token_hash)?);
    Ok(NewKey { name, hash, expires_at: Some(expires_at_ms).filter(|ms| *ms > 0) })
}

pub(super) fn assignment(principal: &str, role: &str, place: &str) -> Result<Assignment, Malformed> {
    let principal = PrincipalName::parse("principal", principal)?;
    Ok(Assignment { principal, role: name("role", role)?, scope: scope("scope", place)? })
}

pub(super) fn encode_assignment(grant: &Assignment) -> v1::RoleGrant {
    let (principal, role) = (grant.principal.to_string(), grant.role.to_string());
    v1::RoleGrant { principal, role, scope: encode_scope(grant.scope.as_ref()) }
}

fn permissions(names: &[String]) -> Result<Permissions, Malformed> {
    let parse = |(at, text): (usize, &String)| Permission::parse(&format!("permissions[{at}]"), text);
    match names.iter().enumerate().map(parse).collect::<Result<Vec<_>, _>>()? {
        all if all.is_empty() => Err(Malformed::new("permissions", "is empty; give at least one")),
        all => Ok(all.into_iter().fold(Permissions::default(), |sum, one| sum.with(Permissions::of(&[one])))),
    }
}

pub(super) fn decode(change: &Change) -> Result<AccessChange, Malformed> {
    Ok(match change {
        Change::InitAuth(init) => {
            let name = if init.name.is_empty() { "admin" } else { &init.name };
            AccessChange::Init { key: new_key(name, &init.token_hash, 0)?, keep_open: init.keep_open }
        }
        Change::CreateApiKey(create) => AccessChange::CreateKey(
            new_key(&create.name, &create.token_hash, create.expires_at_ms)?,
            name("role", &create.role)?,
            scope("scope", &create.scope)?,
        ),
        Change::RotateApiKey(rotate) => {
            let key = new_key(&rotate.name, &rotate.token_hash, rotate.expires_at_ms)?;
            match rotate.overlap_ms {
                0 => AccessChange::RotateKey(key),
                1..=MAX_DURATION_MS => AccessChange::RotateKeyOverlapping(key, rotate.overlap_ms),
                _ => return Err(Malformed::new("overlap_ms", "is over 100 years")),
            }
        }
        Change::RevokeApiKey(revoke) if revoke.cascade => {
            AccessChange::RevokeKeyCascading(PrincipalName::of_key("name", &revoke.name)?)
        }
        Change::RevokeApiKey(revoke) => AccessChange::RevokeKey(PrincipalName::of_key("name", &revoke.name)?),
        Change::GrantRole(grant) => {
            AccessChange::Grant(assignment(&grant.principal, &grant.role, &grant.scope)?)
        }
        Change::RevokeRole(grant) => {
            AccessChange::Revoke(assignment(&grant.principal, &grant.role, &grant.scope)?)
        }
        Change::PutRole(put) => {
            AccessChange::PutRole(name("name", &put.name)?, permissions(&put.permissions)?)
        }
        Change::DeleteRole(delete) => AccessChange::DeleteRole(name("name", &delete.name)?),
    })
}

pub(super) fn encode(change: &AccessChange) -> Change {
    let parts = |key: &NewKey| (key.name.to_string(), encode_hash(&key.hash), key.expires_at.unwrap_or(0));
    match change {
        AccessChange::Init { key, keep_open } => {
            let ((name, token_hash, _), keep_open) = (parts(key), *keep_open);
            Change::InitAuth(v1::InitAuthRequest { name, token_hash, keep_open, ..Default::default() })
        }
        AccessChange::CreateKey(key, role, scope) => {
            let (name, token_hash, expires_at_ms) = parts(key);
            let (role, scope) = (role.to_string(), encode_scope(scope.as_ref()));
            Change::CreateApiKey(v1::CreateApiKeyRequest {
                name,
                token_hash,
                role,
                scope,
                expires_at_ms,
                ..Default::default()
            })
        }
        AccessChange::RotateKey(key) | AccessChange::RotateKeyOverlapping(key, _) => {
            let (name, token_hash, expires_at_ms) = parts(key);
            Change::RotateApiKey(v1::RotateApiKeyRequest {
                overlap_ms: if let AccessChange::RotateKeyOverlapping(_, ms) = change { *ms } else { 0 },
                name,
                token_hash,
                expires_at_ms,
                ..Default::default()
            })
        }
        AccessChange::RevokeKey(name) | AccessChange::RevokeKeyCascading(name) => {
            let cascade = matches!(change, AccessChange::RevokeKeyCascading(_));
            Change::RevokeApiKey(v1::RevokeApiKeyRequest {
                name: name.to_string(),
                cascade,
                ..Default::default()
            })
        }
        AccessChange::Grant(grant) => {
            let v1::RoleGrant { principal, role, scope } = encode_assignment(grant);
            Change::GrantRole(v1::GrantRoleRequest { principal, role, scope, ..Default::default() })
        }
        AccessChange::Revoke(grant) => {
            let v1::RoleGrant { principal, role, scope } = encode_assignment(grant);
            Change::RevokeRole(v1::RevokeRoleRequest { principal, role, scope, ..Default::default() })
        }
        AccessChange::PutRole(name, permissions) => {
            let permissions = permissions.names().map(str::to_owned).collect();
            Change::PutRole(v1::PutRoleRequest { name: name.to_string(), permissions, ..Default::default() })
        }
        AccessChange::DeleteRole(name) => {
            Change::DeleteRole(v1::DeleteRoleRequest { name: name.to_string(), ..Default::default() })
        }
    }
}

pub(super) fn into_command(change: Change) -> Message {
    match change {
        Change::InitAuth(request) => Message::InitAuth(request),
        Change::CreateApiKey(request) => Message::CreateApiKey(request),
        Change::RotateApiKey(request) => Message::RotateApiKey(request),
        Change::RevokeApiKey(request) => Message::RevokeApiKey(request),
        Change::GrantRole(request) => Message::GrantRole(request),
        Change::RevokeRole(request) => Message::RevokeRole(request),
        Change::PutRole(request) => Message::PutRole(request),
        Change::DeleteRole(request) => Message::DeleteRole(request),
    }
}

pub(super) fn encode_row(principal: &Principal) -> storage::PrincipalRow {
    let origin = principal.origin().cloned().unwrap_or_default();
    let key = principal.key.as_ref().map(|key| storage::ApiKeyRow {
        token_hash: key.hash.to_vec(),
        scope_id: key.home.map(|id| id.0),
        created_at_ms: key.created_at,
        expires_at_ms: key.expires_at.unwrap_or(0),
        previous_token_hash: key.previous.map(|(hash, _)| hash.to_vec()).unwrap_or_default(),
        previous_expires_at_ms: key.previous.map_or(0, |(_, end)| end),
        maker: origin.maker,
        parent_principal_id: origin.parent,
        tenant: origin.tenant,
        tenant_scope_ids: origin.subtrees.iter().map(|id| id.0).collect(),
    });
    let grants = principal.grants.iter();
    let grants = grants
        .map(|(scope, role)| storage::GrantRow { scope_id: scope.map(|id| id.0), role: role.to_string() });
    storage::PrincipalRow {
        principal_id: principal.id,
        name: principal.name.to_string(),
        key,
        grants: grants.collect(),
    }
}

pub(super) fn decode_row(row: storage::PrincipalRow) -> Result<Principal, Corrupt> {
    let malformed = Corrupt::from_malformed(WHAT);
    let key = |key: storage::ApiKeyRow| {
        if key.parent_principal_id.is_some_and(|parent| parent >= row.principal_id) {
            return Err(Corrupt::new(WHAT, "a key is older than its maker"));
        }
        let origin = KeyOrigin {
            maker: key.maker,
            parent: key.parent_principal_id,
            tenant: key.tenant,
            subtrees: key.tenant_scope_ids.into_iter().map(ScopeId).collect(),
        };
        Ok::<_, Corrupt>(ApiKey::from_fields(
            array(&key.token_hash, WHAT, "token_hash")?,
            key.scope_id.map(ScopeId),
            key.created_at_ms,
            Some(key.expires_at_ms).filter(|ms| *ms > 0),
            Some(origin).filter(|origin| !origin.maker.is_empty()),
            match key.previous_expires_at_ms {
                0 => None,
                end => Some((array(&key.previous_token_hash, WHAT, "previous_token_hash")?, end)),
            },
        ))
    };
    let grant = |grant: &storage::GrantRow| Ok((grant.scope_id.map(ScopeId), name("role", &grant.role)?));
    let principal = Principal::from_fields(
        row.principal_id,
        PrincipalName::parse("name", &row.name).map_err(&malformed)?,
        row.key.map(key).transpose()?,
        row.grants.iter().map(grant).collect::<Result<_, _>>().map_err(&malformed)?,
    );
    if principal.name.is_key() != principal.key.is_some() {
        return Err(Corrupt::new(WHAT, "an API key has a token, and only an API key"));
    }
    Ok(principal)
}
