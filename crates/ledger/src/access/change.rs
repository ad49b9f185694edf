//! Changing API keys, grants and roles. The event of such a command is the command itself.

use std::collections::BTreeSet;

use quorate_base::planted::{Bug, planted};

use super::permission::shipped;
use super::rights::lacks;
use super::{
    ADMIN, ANONYMOUS, API_KEY_EXISTS, Allowed, ApiKey, Permission, Permissions, Permit, Principal,
    PrincipalName, TokenHash, UNKNOWN_API_KEY, UNKNOWN_ROLE, permission_denied,
};
use crate::automation::{AssignmentRule, Named};
use crate::command::{MAX_BATCH, Supplement};
use crate::decide::{self, Context, Decided};
use crate::decision::Decision;
use crate::rejection::refusal;
use crate::rows::RowKey;
use crate::{Body, Command, LogTime, Malformed, Name, Path, Rejection, ScopeId, State, rules};

/// Each is looked at for every line of a command.
const MAX_GRANTS: usize = 1_024;

const MAX_ROLES: usize = 256;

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
}

impl AccessChange {
    pub(crate) fn names_issuer(&self) -> bool {
        matches!(self, Self::Grant(grant) | Self::Revoke(grant) if grant.principal.has_issuer())
    }

    /// Its name, as in the protocol.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init { .. } => "InitAuth",
            Self::CreateKey(..) => "CreateApiKey",
            Self::RotateKey(_) => "RotateApiKey",
            Self::RevokeKey(_) | Self::RevokeKeyCascading(_) => "RevokeApiKey",
            Self::Grant(_) => "GrantRole",
            Self::Revoke(_) => "RevokeRole",
            Self::PutRole(..) => "PutRole",
            Self::DeleteRole(_) => "DeleteRole",
        }
    }
}

/// A plan, and after it some grants: all of it or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanWithGrants {
    pub(crate) plan: Command,
    pub(crate) grants: Vec<Assignment>,
    rules: Vec<(Named, AssignmentRule)>,
    supplement: Supplement,
}

impl PlanWithGrants {
    pub(crate) fn names_issuer(&self) -> bool {
        self.grants.iter().any(|grant| grant.principal.has_issuer())
    }

    /// `plan` is an `ApplyPlan` or an `ApplyAndPrune`, which stays as it is without grants.
    pub fn command(plan: Command, grants: Vec<Assignment>) -> Result<Command, Malformed> {
        Self::with_rules(plan, grants, Vec::new())
    }

    /// The same for a plan that may also have rules.
    pub fn with_rules(
        plan: Command,
        grants: Vec<Assignment>,
        rules: Vec<(Named, AssignmentRule)>,
    ) -> Result<Command, Malformed> {
        Self::with_supplement(plan, grants, rules, Supplement::default())
    }

    #[doc(hidden)]
    pub fn with_supplement(
        plan: Command,
        grants: Vec<Assignment>,
        rules: Vec<(Named, AssignmentRule)>,
        supplement: Supplement,
    ) -> Result<Command, Malformed> {
        if rules.len() > MAX_BATCH {
            return Err(Malformed::new(
                "plan.rules",
                format!("has {}; at most {MAX_BATCH} are allowed", rules.len()),
            ));
        }
        let mut seen = BTreeSet::new();
        if let Some(at) = rules.iter().position(|(named, _)| !seen.insert(named)) {
            let Named { scope, name } = &rules[at].0;
            return Err(Malformed::new(
                format!("plan.rules[{at}]"),
                format!("names {name} at {scope} a second time"),
            ));
        }
        match grants.len() {
            _ if !matches!(plan, Command::ApplyPlan(_) | Command::ApplyAndPrune(_)) => {
                Err(Malformed::new("plan", "is missing"))
            }
            0 if rules.is_empty() && supplement.size() == 0 => Ok(plan),
            0..=MAX_BATCH => Ok(Command::ApplyWithGrants(Box::new(Self { plan, grants, rules, supplement }))),
            many => {
                Err(Malformed::new("plan.grants", format!("has {many}; at most {MAX_BATCH} are allowed")))
            }
        }
    }

    /// The plan.
    pub fn plan(&self) -> &Command {
        &self.plan
    }

    #[doc(hidden)]
    pub fn supplement(&self) -> &Supplement {
        &self.supplement
    }

    /// The rules.
    pub fn rules(&self) -> &[(Named, AssignmentRule)] {
        &self.rules
    }

    /// The grants.
    pub fn grants(&self) -> &[Assignment] {
        &self.grants
    }
}

fn unknown_key(name: &PrincipalName) -> Rejection {
    refusal(
        UNKNOWN_API_KEY,
        format!("there is no API key {name}; for the full names see: quorate auth key list"),
    )
}

impl Permit<'_> {
    pub(crate) fn access(self, change: &AccessChange) -> Allowed {
        match change {
            AccessChange::Init { .. } | AccessChange::DeleteRole(_) => self.top(Permission::Grants),
            AccessChange::PutRole(name, permissions) => {
                self.pass_on(permissions.with(self.state.role(name).unwrap_or_default()), None)
            }
            AccessChange::CreateKey(key, role, scope) => {
                self.pass_on(self.state.role(role).unwrap_or_default(), scope.as_ref())?;
                self.name_key(&key.name)
            }
            AccessChange::RotateKey(key) => self.take_over(&key.name),
            AccessChange::RevokeKey(name) => self.take_over(name),
            AccessChange::RevokeKeyCascading(name) => {
                self.take_over(name)?;
                // The descendant stays unnamed: it may be outside the caller's subtrees.
                self.state.key_family(name).iter().try_for_each(|key| self.take_over(key)).map_err(|_| {
                    permission_denied(format!(
                        "a key that descends from {name} has grants that the caller could not give"
                    ))
                })
            }
            AccessChange::Grant(grant) => self.assign(grant),
            AccessChange::Revoke(grant) if self.is_own_external(grant) => Ok(()),
            AccessChange::Revoke(grant) => self.administer(grant),
        }
    }

    pub(crate) fn assign(self, grant: &Assignment) -> Allowed {
        self.administer(grant)?;
        // Other tenants' grants to the same principal neither count nor show.
        let all = self
            .state
            .principal(grant.principal.as_str())
            .into_iter()
            .flat_map(|found| self.state.grants_of(found));
        let others = all.filter(|other| *other != (grant.scope.as_ref(), &grant.role));
        let own = others
            .filter(|(scope, _)| self.rights.at(scope.map_or("", Path::as_str)).has(Permission::Grants));
        if grant.scope.is_some() && own.count() >= MAX_GRANTS {
            return Err(refusal(
                "TOO_MANY_GRANTS",
                format!("{} has {MAX_GRANTS} grants, which is the most", grant.principal),
            ));
        }
        Ok(())
    }

    /// Any tenant can grant to a subject of a token or a certificate, so the subject can decline.
    fn is_own_external(self, Assignment { principal, scope, .. }: &Assignment) -> bool {
        self.rights.subject.as_deref() == Some(principal.as_str())
            && scope.as_ref().is_some_and(|scope| self.rights.sees(scope.as_str()))
    }

    fn administer(self, Assignment { principal, role, scope }: &Assignment) -> Allowed {
        self.pass_on(self.state.role(role).unwrap_or_default(), scope.as_ref())?;
        match principal.as_str() {
            ANONYMOUS => self.top(Permission::Grants),
            _ if principal.is_key() => self.administered(principal).map(drop),
            _ => Ok(()),
        }
    }

    /// Nobody grants more than they have.
    fn pass_on(self, permissions: Permissions, scope: Option<&Path>) -> Allowed {
        self.rights.require(Permission::Grants, scope)?;
        permissions.iter().try_for_each(|permission| self.rights.require(permission, scope))
    }

    /// Tenants cannot take or probe each other's names.
    fn name_key(self, name: &PrincipalName) -> Allowed {
        let home = name.as_str().split_once('@').map_or("", |(_, scope)| scope);
        if self.rights.at(home).has(Permission::Grants) {
            return Ok(());
        }
        Err(permission_denied(
            "the name of this key must be NAME@SCOPE, with a scope that the caller administers",
        ))
    }

    /// `None` if there is no such key, and the caller may know that from the decision.
    fn administered(&self, name: &PrincipalName) -> Result<Option<&Principal>, Rejection> {
        let found = self.state.principal(name.as_str());
        let home = found.and_then(|principal| self.state.home_of(principal));
        if self.rights.at(home.map_or("", Path::as_str)).has(Permission::Grants) {
            Ok(found)
        } else if self.rights.anywhere().has(Permission::Grants) {
            Err(unknown_key(name))
        } else {
            Err(lacks(Permission::Grants, None))
        }
    }

    /// Whoever replaces a token gets all that the key has.
    fn take_over(self, name: &PrincipalName) -> Allowed {
        let mut grants =
            self.administered(name)?.into_iter().flat_map(|principal| self.state.grants_of(principal));
        match grants
            .all(|(scope, role)| self.pass_on(self.state.role(role).unwrap_or_default(), scope).is_ok())
        {
            true => Ok(()),
            false => {
                Err(permission_denied(format!("the key {name} has grants that the caller could not give")))
            }
        }
    }
}

pub(crate) fn decide(cx: Context<'_>, change: &AccessChange) -> Decided {
    let state = cx.state;
    match (change, state.has_auth()) {
        (AccessChange::Init { .. }, true) => {
            return Err(refusal(
                "AUTH_IS_ON",
                "authentication is on already; for a lost key: quorate auth recover",
            ));
        }
        (AccessChange::Init { .. }, false) | (_, true) => {}
        (_, false) => {
            return Err(refusal("AUTH_IS_OFF", "authentication is off; first run: quorate auth init"));
        }
    }
    let changes = match change {
        AccessChange::Init { key, .. } => check_token(cx, key).map(|()| true)?,
        AccessChange::CreateKey(key, role, scope) => {
            grant_of(state, role, scope.as_ref())?;
            if state.principal(key.name.as_str()).is_some() {
                return Err(refusal(API_KEY_EXISTS, format!("the API key {} is there already", key.name)));
            }
            check_token(cx, key).map(|()| true)?
        }
        AccessChange::RotateKey(key) => check_rotation(cx, key).map(|()| true)?,
        AccessChange::RevokeKey(name) => {
            state.principal(name.as_str()).ok_or_else(|| unknown_key(name))?;
            keep_an_administrator(cx, |other| other == name).map(|()| true)?
        }
        AccessChange::RevokeKeyCascading(name) => {
            state.principal(name.as_str()).ok_or_else(|| unknown_key(name))?;
            let family = BTreeSet::from_iter(state.key_family(name));
            keep_an_administrator(cx, |other| family.contains(other)).map(|()| true)?
        }
        AccessChange::Grant(grant) => !has_grant(state, grant)?,
        AccessChange::Revoke(grant) => {
            if !has_grant(state, grant)? {
                // A mistyped revocation must not pass for a done one.
                let place = grant.scope.as_ref().map_or("/", Path::as_str);
                let violation = format!("{} has no grant of {} at {place}", grant.principal, grant.role);
                return Err(refusal(super::UNKNOWN_GRANT, violation));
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
                    "TOO_MANY_ROLES",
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
                    "ROLE_IS_SHIPPED",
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
        return Err(refusal("API_KEY_EXPIRED", violation));
    }
    check_token(cx, key)
}

fn check_token(cx: Context<'_>, key: &NewKey) -> Allowed {
    if cx.state.principal_with_token(&key.hash).is_some() {
        return Err(refusal(API_KEY_EXISTS, "an API key has this token already"));
    }
    match key.expires_at.filter(|end| *end <= cx.now) {
        Some(_) => Err(Rejection::Malformed(Malformed::new("expires_at_ms", "is in the past"))),
        None => Ok(()),
    }
}

fn check_unused(state: &State, name: &Name) -> Allowed {
    let has_it = |principal: &&Principal| state.grants_of(principal).any(|(_, role)| role == name);
    state.directory.iter().find(has_it).map_or(Ok(()), |principal| {
        Err(refusal("ROLE_IN_USE", format!("{} still has the role {name}", principal.name)))
    })
}

fn check_custom(name: &Name) -> Allowed {
    match shipped(name) {
        Some(_) => {
            Err(refusal("ROLE_IS_SHIPPED", format!("the role {name} is shipped, and cannot be changed")))
        }
        None => Ok(()),
    }
}

/// A grant as it is stored.
fn grant_of(state: &State, role: &Name, scope: Option<&Path>) -> Result<(Option<ScopeId>, Name), Rejection> {
    let find = |path: &Path| state.scope_at(path).ok_or_else(|| Rejection::UnknownScopes(vec![path.clone()]));
    let scope = scope.map(find).transpose()?.map(|scope| scope.id);
    let unknown = || refusal(UNKNOWN_ROLE, format!("there is no role {role}; see: quorate auth role list"));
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
        return Err(refusal("LAST_ADMINISTRATOR", violation));
    }
    Ok(())
}

impl State {
    pub(crate) fn fold_access(&mut self, change: &AccessChange, signed: &str) {
        let now = self.time;
        let stored = |state: &Self, role: &Name, scope: &Option<Path>| {
            grant_of(state, role, scope.as_ref()).expect("it was decided")
        };
        let api_key = |key: &NewKey, home, origin| ApiKey {
            origin,
            hash: key.hash,
            home,
            created_at: now,
            expires_at: key.expires_at,
        };
        match change {
            AccessChange::Init { key, keep_open } => {
                self.change_roles(|_| {});
                let admin = Name::parse(ADMIN).expect("it is a name");
                self.fold_access(&AccessChange::CreateKey(key.clone(), admin.clone(), None), signed);
                if *keep_open {
                    let principal = PrincipalName::parse("", ANONYMOUS).expect("it is a principal");
                    self.fold_access(
                        &AccessChange::Grant(Assignment { principal, role: admin, scope: None }),
                        signed,
                    );
                }
            }
            AccessChange::CreateKey(key, role, scope) => {
                let grant = stored(self, role, scope);
                let origin = self.has(rules::KEY_ORIGINS).then(|| self.origin_of_new_key(signed));
                self.change_principal(&key.name, |principal| {
                    principal.key = Some(api_key(key, grant.0, origin));
                    principal.grants.insert(grant);
                });
            }
            AccessChange::RotateKey(key) => self.change_principal(&key.name, |principal| {
                let old = principal.key.as_mut().expect("what is rotated is a key");
                *old = ApiKey {
                    expires_at: key.expires_at.or(old.expires_at),
                    ..api_key(key, old.home, old.origin.take())
                };
            }),
            AccessChange::RevokeKey(name) => self.revoke_key(name),
            AccessChange::RevokeKeyCascading(name) => {
                let family = self.key_family(name);
                self.note_revoked(&family[1..]);
                family.iter().rev().for_each(|key| self.revoke_key(key));
            }
            AccessChange::Grant(Assignment { principal, role, scope }) => {
                let grant = stored(self, role, scope);
                self.change_principal(principal, |principal| principal.grants.extend([grant]));
            }
            AccessChange::Revoke(_) if planted(Bug::RevokedGrantStays) => {}
            AccessChange::Revoke(Assignment { principal, role, scope }) => {
                let grant = stored(self, role, scope);
                self.change_principal(principal, |principal| {
                    principal.grants.retain(|other| *other != grant);
                });
            }
            AccessChange::PutRole(name, permissions) => {
                self.change_roles(|roles| roles.extend([(name.clone(), *permissions)]));
            }
            AccessChange::DeleteRole(name) => {
                self.change_roles(|roles| roles.retain(|other, _| other != name));
            }
        }
    }

    fn change_roles(&mut self, change: impl FnOnce(&mut std::collections::BTreeMap<Name, Permissions>)) {
        self.mark(RowKey::Globals);
        change(self.globals.roles.get_or_insert_default());
        self.directory.invalidate();
    }

    /// One without a key or a grant has no row.
    pub(super) fn change_principal(&mut self, name: &PrincipalName, change: impl FnOnce(&mut Principal)) {
        let id = if name.as_str() == ANONYMOUS { 0 } else { self.revision };
        let new = || Principal { id, name: name.clone(), key: None, grants: BTreeSet::new() };
        let mut principal = self.principal(name.as_str()).cloned().unwrap_or_else(new);
        change(&mut principal);
        principal.grants.retain(|(scope, _)| scope.is_none_or(|id| self.path_of(id).is_some()));
        self.mark(RowKey::Principal(principal.id));
        let is_empty = principal.key.is_none() && principal.grants.is_empty();
        self.directory.set(principal.id, Some(principal).filter(|_| !is_empty));
    }
}
