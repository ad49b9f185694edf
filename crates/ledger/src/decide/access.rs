//! Changing API keys, grants and roles. The event of such a command is the command itself.

use std::collections::BTreeSet;

use quorate_base::reason;

use super::permit::Allowed;
use super::{Context, Decided};
use crate::access::{ADMIN, Principal, PrincipalName, shipped};
use crate::command::{AccessChange, Assignment, NewKey};
use crate::{Body, Decision, Name, Path, Rejection, ScopeId, State, decide, malformed, refusal};

/// Each is looked at for every line of a command.
pub(super) const MAX_GRANTS: usize = 1_024;

const MAX_ROLES: usize = 256;

pub(super) fn unknown_key(name: &PrincipalName) -> Rejection {
    refusal(
        reason::UNKNOWN_API_KEY,
        format!("there is no API key {name}; for the full names see: quorate auth key list"),
    )
}

pub(crate) fn decide(cx: Context<'_>, change: &AccessChange) -> Decided {
    let state = cx.state;
    match (change, state.has_auth()) {
        (AccessChange::Init { .. }, true) => {
            return Err(refusal(
                reason::AUTH_IS_ON,
                "authentication is on already; for a lost key: quorate auth recover",
            ));
        }
        (AccessChange::Init { .. }, false) | (_, true) => {}
        (_, false) => {
            return Err(refusal(reason::AUTH_IS_OFF, "authentication is off; first run: quorate auth init"));
        }
    }
    let changes = match change {
        AccessChange::Init { key, .. } => check_token(cx, key).map(|()| true)?,
        AccessChange::CreateKey(key, role, scope) => {
            grant_of(state, role, scope.as_ref())?;
            if state.principal(key.name.as_str()).is_some() {
                return Err(refusal(
                    reason::API_KEY_EXISTS,
                    format!("the API key {} is there already", key.name),
                ));
            }
            check_token(cx, key).map(|()| true)?
        }
        AccessChange::RotateKey(key) | AccessChange::RotateKeyOverlapping(key, _) => {
            check_rotation(cx, key).map(|()| true)?
        }
        AccessChange::RevokeKey(name) => {
            state.principal(name.as_str()).ok_or_else(|| unknown_key(name))?;
            keep_an_administrator(cx, |other| other == name).map(|()| true)?
        }
        AccessChange::RevokeKeyCascading(name) => {
            state.principal(name.as_str()).ok_or_else(|| unknown_key(name))?;
            let family = BTreeSet::from_iter(state.directory.key_family(name));
            keep_an_administrator(cx, |other| family.contains(other)).map(|()| true)?
        }
        AccessChange::Grant(grant) => !has_grant(state, grant)?,
        AccessChange::Revoke(grant) => {
            if !has_grant(state, grant)? {
                // A mistyped revocation must not pass for a done one.
                let place = grant.scope.as_ref().map_or("/", Path::as_str);
                let violation = format!("{} has no grant of {} at {place}", grant.principal, grant.role);
                return Err(refusal(reason::UNKNOWN_GRANT, violation));
            }
            if grant.scope.is_none() && grant.role.as_str() == ADMIN {
                keep_an_administrator(cx, |other| *other == grant.principal)?;
            }
            true
        }
        AccessChange::PutRole(name, permissions) => {
            check_custom(name)?;
            if state.role(name).is_none() && state.custom_roles().count() >= MAX_ROLES {
                return Err(refusal(
                    reason::TOO_MANY_ROLES,
                    format!("there are {MAX_ROLES} custom roles, which is the most"),
                ));
            }
            let changes = state.role(name) != Some(*permissions);
            if changes && state.shipped_roles().any(|(shipped, _)| shipped == name.as_str()) {
                check_unused(state, name)?;
            }
            changes
        }
        AccessChange::DeleteRole(name) => {
            check_custom(name)?;
            grant_of(state, name, None)?;
            if state.custom_roles().all(|(custom, _)| custom != name) {
                return Err(refusal(
                    reason::ROLE_IS_SHIPPED,
                    format!("the role {name} is shipped, and cannot be deleted"),
                ));
            }
            check_unused(state, name)?;
            true
        }
    };
    if !changes {
        return Ok(decide::unchanged(change.name(), 0));
    }
    Ok(Decision::plain(Body::AccessChanged(Box::new(change.clone()))))
}

/// A token that inherited a past expiry would never work.
fn check_rotation(cx: Context<'_>, key: &NewKey) -> Allowed {
    let old = cx.state.principal(key.name.as_str()).and_then(|principal| principal.key.as_ref());
    let old = old.ok_or_else(|| unknown_key(&key.name))?;
    if key.expires_at.is_none() && old.expires_at.is_some_and(|end| end <= cx.now) {
        let violation = format!("the API key {} has expired; give it a new expiry with --expires", key.name);
        return Err(refusal(reason::API_KEY_EXPIRED, violation));
    }
    check_token(cx, key)
}

fn check_token(cx: Context<'_>, key: &NewKey) -> Allowed {
    if cx.state.principal_with_token(&key.hash).is_some() {
        return Err(refusal(reason::API_KEY_EXISTS, "an API key has this token already"));
    }
    match key.expires_at.filter(|end| *end <= cx.now) {
        Some(_) => Err(malformed("expires_at_ms", "is in the past")),
        None => Ok(()),
    }
}

fn check_unused(state: &State, name: &Name) -> Allowed {
    let has_it = |principal: &&Principal| state.grants_of(principal).any(|(_, role)| role == name);
    state.directory.iter().find(has_it).map_or(Ok(()), |principal| {
        Err(refusal(reason::ROLE_IN_USE, format!("{} still has the role {name}", principal.name)))
    })
}

fn check_custom(name: &Name) -> Allowed {
    match shipped(name) {
        Some(_) => Err(refusal(
            reason::ROLE_IS_SHIPPED,
            format!("the role {name} is shipped, and cannot be changed"),
        )),
        None => Ok(()),
    }
}

/// A grant as it is stored.
pub(crate) fn grant_of(
    state: &State,
    role: &Name,
    scope: Option<&Path>,
) -> Result<(Option<ScopeId>, Name), Rejection> {
    let find = |path: &Path| state.scope_at(path).ok_or_else(|| Rejection::UnknownScopes(vec![path.clone()]));
    let scope = scope.map(find).transpose()?.map(|scope| scope.id);
    let unknown =
        || refusal(reason::UNKNOWN_ROLE, format!("there is no role {role}; see: quorate auth role list"));
    state.role(role).map(|_| (scope, role.clone())).ok_or_else(unknown)
}

fn has_grant(state: &State, Assignment { principal, role, scope }: &Assignment) -> Result<bool, Rejection> {
    let grant = grant_of(state, role, scope.as_ref())?;
    match state.principal(principal.as_str()) {
        None if principal.is_key() => Err(unknown_key(principal)),
        found => Ok(found.is_some_and(|found| found.grants.contains(&grant))),
    }
}

fn keep_an_administrator(cx: Context<'_>, leaves: impl Fn(&PrincipalName) -> bool) -> Allowed {
    let is_administrator = |principal: &&Principal| {
        principal.grants.iter().any(|(scope, role)| scope.is_none() && role.as_str() == ADMIN)
            && principal.key.as_ref().and_then(|key| key.expires_at).is_none_or(|end| cx.now < end)
    };
    let mut administrators = cx.state.directory.iter().filter(is_administrator);
    if let Some(Principal { name: leaving, .. }) = administrators.next()
        && leaves(leaving)
        && administrators.all(|other| leaves(&other.name))
    {
        let violation = format!("{leaving} is the last administrator at the top; make another first");
        return Err(refusal(reason::LAST_ADMINISTRATOR, violation));
    }
    Ok(())
}
