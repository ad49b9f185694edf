//! The roles of the cluster, and the rights that they give a principal in the tree.

use std::sync::Arc;

use super::State;
use crate::access::{
    ADMIN, ANONYMOUS, Asker, Identity, KeyOrigin, NEWER_ROLES, Permission, Permissions, Principal, Refunder,
    Rights, SHIPPED_ROLES, credential_of, is_signed, unauthenticated,
};
use crate::value::version::Version;
use crate::{HoldId, LogTime, Name, Path, Rejection, ScopeId, rules};

impl Rights {
    /// Whether a hold exists for it: it sees a line of a live one, or all that a closed one had.
    pub fn sees_hold(&self, state: &State, id: HoldId) -> bool {
        let sees = |scope| state.path_of(scope).is_some_and(|path| self.sees(path.as_str()));
        match state.lines_named(id) {
            _ if !self.is_confined() => true,
            Some(lines) => lines.iter().any(|line| sees(line.scope)),
            None => state.holds.closed.scope_of(id).is_some_and(sees),
        }
    }
}

impl State {
    /// The principals whose grants count for an identity.
    pub fn principals_of<'a>(&'a self, identity: &'a Identity<'_>) -> impl Iterator<Item = &'a Principal> {
        let own = self.principal(if identity.principal.is_empty() { ANONYMOUS } else { identity.principal });
        let groups = identity
            .groups
            .iter()
            .filter(|_| identity.tenant_group().is_none())
            .filter_map(|group| self.principal(&identity.group_principal(group)));
        own.into_iter().chain(groups)
    }

    /// What an identity may do at a time, or why it is not accepted.
    pub fn rights_of(&self, identity: &Identity<'_>, now: LogTime) -> Result<Rights, Rejection> {
        let is_anonymous = identity.principal.is_empty();
        if !self.has_auth() && !is_anonymous {
            return Err(unauthenticated("authentication is off, so there are no principals"));
        }
        if !self.has_auth() || identity.is_trusted() {
            return Ok(Rights::ALL);
        }
        if !is_anonymous && identity.is_key() {
            let key = self.principal(identity.principal).and_then(|principal| principal.key.as_ref());
            let hash =
                key.and_then(|key| key.hashes().find(|hash| credential_of(hash) == identity.credential));
            match key.zip(hash) {
                None => return Err(unauthenticated("the token is unknown, or was revoked or rotated")),
                Some((key, hash)) if key.end_of(&hash).is_some_and(|end| now >= end) => {
                    return Err(unauthenticated("the token has expired"));
                }
                Some(_) => {}
            }
        }
        let subject = (!is_anonymous && !identity.is_key()).then(|| identity.principal.into());
        let mut rights = Rights { subject, ..Rights::default() };
        for (scope, role) in self.principals_of(identity).flat_map(|principal| self.grants_of(principal)) {
            let permissions = self.granted_by(role, scope);
            rights.add(scope, permissions);
            let refunds = scope.filter(|_| permissions.has(Permission::Refund));
            rights.refunds.extend(refunds.map(|scope| (scope.clone(), self.refunder(role))));
        }
        if !self.tree.path_histories().is_empty() {
            let arrival =
                |(path, _): &(Path, _)| Some((path.clone(), self.tree.arrival_of(self.scope_at(path)?.id)));
            rights.arrivals =
                rights.subtrees.iter().filter_map(arrival).filter(|(_, arrived)| *arrived > 0).collect();
        }
        if is_anonymous && rights.anywhere().is_empty() {
            return Err(unauthenticated("this cluster needs a token or a client certificate"));
        }
        Ok(rights)
    }

    /// `None` for an unsigned request to an open cluster, which may do everything.
    #[inline]
    pub(crate) fn asker(&mut self, signed: &Arc<str>, now: LogTime) -> Option<Arc<Asker>> {
        (self.has_auth() || is_signed(signed)).then(|| self.find_asker(signed, now))
    }

    /// Requests in a row mostly come from one caller, so the last answer is kept.
    fn find_asker(&mut self, signed: &Arc<str>, now: LogTime) -> Arc<Asker> {
        let generation = self.directory.generation();
        if let Some((then, time, asker)) = &self.last_asker
            && (*then, *time) == (generation, now)
            && asker.signed == *signed
        {
            return Arc::clone(asker);
        }
        let (actor, identity) = Identity::of(signed);
        let actor = if actor.len() == signed.len() { Arc::clone(signed) } else { actor.into() };
        let asker = Arc::new(Asker {
            signed: Arc::clone(signed),
            actor,
            principal: identity.principal.into(),
            rights: self.rights_of(&identity, now),
        });
        self.last_asker = Some((generation, now, Arc::clone(&asker)));
        asker
    }

    /// An actor without its signature.
    #[inline]
    pub(crate) fn plain_actor(&mut self, signed: &Arc<str>) -> Arc<str> {
        if self.has_auth() {
            Arc::clone(&self.find_asker(signed, self.time).actor)
        } else {
            Arc::clone(signed)
        }
    }

    /// Whether rights lack `actuals` where the maker of a hold has it.
    pub(crate) fn ranks_below_meterer(&self, rights: &Rights, hold: HoldId) -> bool {
        let path = |scope: Option<ScopeId>| scope.map_or(Some(""), |id| self.path_of(id).map(Path::as_str));
        let grant = self.money.meterers().get(&hold).and_then(|scope| path(*scope));
        grant.is_some_and(|path| !rights.at(path).has(Permission::Actuals))
    }

    /// The shipped roles at the cluster version.
    pub fn shipped_roles(&self) -> impl Iterator<Item = (&'static str, Permissions)> {
        let newer = NEWER_ROLES.into_iter().filter(|(since, name, _)| {
            self.has(*since) && self.globals.roles.as_ref().is_none_or(|custom| !custom.contains_key(*name))
        });
        let roles = SHIPPED_ROLES.into_iter().chain(newer.map(|(_, name, all)| (name, all)));
        roles.map(|(name, all)| (name, permissions_at(all, self.version())))
    }

    /// Whether authentication was turned on.
    #[inline]
    pub fn has_auth(&self) -> bool {
        self.globals.roles.is_some()
    }

    /// The permissions of a shipped or a custom role.
    pub fn role(&self, name: &Name) -> Option<Permissions> {
        let shipped = self.shipped_roles().find(|(shipped, _)| *shipped == name.as_str());
        shipped
            .map(|(_, permissions)| permissions)
            .or_else(|| self.globals.roles.as_ref()?.get(name).copied())
    }

    /// The permissions that a grant of a role gives; `None` is the top. A tenant's `admin` must not raise its own limit.
    pub(crate) fn granted_by(&self, role: &Name, scope: Option<&Path>) -> Permissions {
        let permissions = self.role(role).unwrap_or_default();
        if scope.is_some() && role.as_str() == ADMIN && self.has(rules::CAPPED_ADMINS) {
            return permissions.without(Permission::OwnLimit);
        }
        permissions
    }

    /// The kind of a role with `refund`.
    pub(crate) fn refunder(&self, role: &Name) -> Refunder {
        match self.shipped_roles().find(|(shipped, _)| *shipped == role.as_str()) {
            Some((ADMIN, _)) => Refunder::Admin,
            Some(_) => Refunder::Accountant,
            None => Refunder::Custom,
        }
    }

    /// The custom roles, by name.
    pub fn custom_roles(&self) -> impl Iterator<Item = (&Name, Permissions)> {
        self.globals.roles.iter().flatten().map(|(name, permissions)| (name, *permissions))
    }

    /// Whether a grant at exactly this scope may have a permission. Custom roles count: a what-if fork has none.
    pub(crate) fn is_granted_at(&self, scope: ScopeId, permission: Permission) -> bool {
        self.directory.granted_at(scope).flat_map(|principal| &principal.grants).any(|(at, role)| {
            *at == Some(scope)
                && self.shipped_roles().all(|(name, all)| name != role.as_str() || all.has(permission))
        })
    }

    /// Differs from before whenever somebody's rights may have changed; 0 on an open cluster.
    pub fn access_generation(&self) -> u64 {
        if self.has_auth() { 1 + self.directory.generation() } else { 0 }
    }

    /// The grants of a principal whose scopes are still there; `None` is the top.
    pub fn grants_of<'a>(
        &'a self,
        principal: &'a Principal,
    ) -> impl Iterator<Item = (Option<&'a Path>, &'a Name)> {
        principal.grants.iter().filter_map(|(scope, role)| match scope {
            Some(id) => Some((Some(self.path_of(*id)?), role)),
            None => Some((None, role)),
        })
    }

    /// Where a key is administered; `None` is the top.
    pub fn home_of<'a>(&'a self, principal: &'a Principal) -> Option<&'a Path> {
        self.path_of(principal.key.as_ref()?.home?)
    }

    /// The origin of a key that a signed actor makes now.
    pub(crate) fn origin_of_new_key(&self, signed: &str) -> KeyOrigin {
        let (_, identity) = Identity::of(signed);
        let maker = if identity.principal.is_empty() { ANONYMOUS } else { identity.principal };
        let key = self.principal(maker).filter(|principal| principal.key.is_some());
        let mut origin = KeyOrigin {
            maker: maker.into(),
            parent: key.map(|key| key.id),
            tenant: String::new(),
            subtrees: Vec::new(),
        };
        let rights = self
            .rights_of(&identity, self.time)
            .map(|rights| rights.narrowed(Permissions::of(&[Permission::Grants])));
        if let Some(rights) = rights.ok().filter(Rights::is_confined) {
            let inherited = key.and_then(Principal::origin).filter(|origin| !origin.tenant.is_empty());
            origin.tenant = inherited.map_or(maker, |origin| &origin.tenant).into();
            let roots = rights.roots().filter_map(|root| self.scope_at(root));
            origin.subtrees = roots.map(|root| self.tenant_root(maker, root.id)).collect();
            origin.subtrees.dedup();
        }
        origin
    }

    /// The subtree whose limits apply to a grant of a principal: a key on a deeper scope has none of its own.
    pub(crate) fn tenant_root(&self, principal: &str, granted: ScopeId) -> ScopeId {
        let subtrees =
            self.principal(principal).and_then(Principal::origin).map_or(&[][..], |origin| &origin.subtrees);
        self.path_up(granted)
            .map(|above| above.id)
            .filter(|id| subtrees.contains(id))
            .last()
            .unwrap_or(granted)
    }
}

/// Without the permissions that a cluster version lacks.
fn permissions_at(all: Permissions, version: Version) -> Permissions {
    let newer = [
        (rules::GATEWAY_ROLES, Permissions::SINCE_14),
        (rules::INVOICE_ROLES, Permissions::of(&[Permission::Invoices])),
        (rules::INCREASES, Permissions::of(&[Permission::Ask])),
    ];
    newer
        .iter()
        .filter(|(since, _)| !since.holds_at(version))
        .fold(all, |all, (_, new)| Permissions(all.0 & !new.0))
}
