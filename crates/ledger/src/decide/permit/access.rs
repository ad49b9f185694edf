//! The permissions for changing API keys, grants and roles.

use quorate_base::reason;

use super::{Allowed, Permit};
use crate::access::{ANONYMOUS, Permission, Permissions, Principal, PrincipalName, lacks, permission_denied};
use crate::command::{AccessChange, Assignment};
use crate::decide::access::{MAX_GRANTS, unknown_key};
use crate::{Name, Path, Rejection, refusal};

impl Permit<'_> {
    pub(crate) fn access(self, change: &AccessChange) -> Allowed {
        match change {
            AccessChange::Init { .. } | AccessChange::DeleteRole(_) => self.top(Permission::Grants),
            AccessChange::PutRole(name, permissions) => {
                self.pass_on(permissions.with(self.state.role(name).unwrap_or_default()), None)
            }
            AccessChange::CreateKey(key, role, scope) => {
                self.pass_on_role(role, scope.as_ref())?;
                self.hands_out(role, scope.as_ref())?;
                self.name_key(&key.name)
            }
            AccessChange::RotateKey(key) | AccessChange::RotateKeyOverlapping(key, _) => {
                self.take_over(&key.name)?;
                let mut grants = self
                    .state
                    .principal(key.name.as_str())
                    .into_iter()
                    .flat_map(|it| self.state.grants_of(it));
                grants.try_for_each(|(scope, role)| self.hands_out(role, scope))
            }
            AccessChange::RevokeKey(name) => self.take_over(name),
            AccessChange::RevokeKeyCascading(name) => {
                self.take_over(name)?;
                // The descendant stays unnamed: it may be outside the caller's subtrees.
                self.state.directory.key_family(name).iter().try_for_each(|key| self.take_over(key)).map_err(
                    |_| {
                        permission_denied(format!(
                            "a key that descends from {name} has grants that the caller could not give"
                        ))
                    },
                )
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
        let all: Vec<_> = all.collect();
        if !all.contains(&(grant.scope.as_ref(), &grant.role)) {
            self.hands_out(&grant.role, grant.scope.as_ref())?;
        }
        let others = all.into_iter().filter(|other| *other != (grant.scope.as_ref(), &grant.role));
        let own = others
            .filter(|(scope, _)| self.rights.at(scope.map_or("", Path::as_str)).has(Permission::Grants));
        if grant.scope.is_some() && own.count() >= MAX_GRANTS {
            return Err(refusal(
                reason::TOO_MANY_GRANTS,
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
        self.pass_on_role(role, scope.as_ref())?;
        match principal.as_str() {
            ANONYMOUS => self.top(Permission::Grants),
            _ if principal.is_key() => self.administered(principal).map(drop),
            _ => Ok(()),
        }
    }

    fn pass_on_role(self, role: &Name, scope: Option<&Path>) -> Allowed {
        self.pass_on(self.state.granted_by(role, scope), scope)
    }

    /// Nobody grants more than they have.
    fn pass_on(self, permissions: Permissions, scope: Option<&Path>) -> Allowed {
        self.rights.require(Permission::Grants, scope)?;
        self.has_each(permissions, scope)
    }

    /// `ask` passes along with `reserve` or `quotas`: the shipped roles gained it after custom roles were written to
    /// hand them out.
    pub(super) fn has_each(self, permissions: Permissions, scope: Option<&Path>) -> Allowed {
        let carries_ask = permissions.has(Permission::Reserve) || permissions.has(Permission::Quotas);
        permissions
            .iter()
            .filter(|it| *it != Permission::Ask || !carries_ask)
            .try_for_each(|it| self.rights.require(it, scope))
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
        match grants.all(|(scope, role)| self.pass_on_role(role, scope).is_ok()) {
            true => Ok(()),
            false => {
                Err(permission_denied(format!("the key {name} has grants that the caller could not give")))
            }
        }
    }
}
