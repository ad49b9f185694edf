//! The reads of the service `Auth`.

use quorate_codec::access;
use quorate_ledger::access::{ANONYMOUS, Permission, Permissions, Principal, credential_of};
use quorate_ledger::{Path, State};
use quorate_proto::v1;

use crate::service::call::page;
use crate::service::{Caller, Failure, Service};

fn grants(
    state: &State,
    principal: &Principal,
    is_shown: impl Fn(Option<&Path>) -> bool,
) -> Vec<v1::RoleGrant> {
    let grant = |(scope, role): (_, &quorate_ledger::Name)| v1::RoleGrant {
        principal: principal.name.to_string(),
        role: role.to_string(),
        scope: access::encode_scope(scope),
    };
    state.grants_of(principal).filter(|(scope, _)| is_shown(*scope)).map(grant).collect()
}

fn names(permissions: Permissions) -> Vec<String> {
    permissions.names().map(str::to_owned).collect()
}

/// "" is the top, as "/" is.
fn place(scope: &str) -> Result<Option<Path>, Failure> {
    page::within(if scope == access::TOP { "" } else { scope })
}

/// One page of principals. Its token is the name of the last that is shown, and never that of another tenant's.
fn page_of<'a, T>(
    found: impl Iterator<Item = (&'a Principal, T)>,
    size: usize,
    bytes: impl Fn(&T) -> usize,
) -> (Vec<T>, String) {
    let (mut page, mut taken, mut last) = (Vec::new(), 0, "");
    for (principal, item) in found {
        if page.len() == size || taken >= page::MOST_BYTES {
            return (page, last.to_owned());
        }
        (taken, last) = (taken + bytes(&item), principal.name.as_str());
        page.push(item);
    }
    (page, String::new())
}

impl Service {
    pub(in crate::service) async fn list_api_keys(
        &self,
        caller: &Caller,
        request: v1::ListApiKeysRequest,
    ) -> Result<v1::ListApiKeysResponse, Failure> {
        let size = page::size(request.page_size)?;
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let sees = |scope: Option<&Path>| caller.sight.sees(scope.map_or("", Path::as_str));
        let found = state.principals_after(&request.page_token).filter_map(|principal| {
            let key = principal.key.as_ref().filter(|_| sees(state.home_of(principal)))?;
            let origin = principal.origin().cloned().unwrap_or_default();
            let key = v1::ApiKey {
                created_by: origin.maker,
                tenant: origin.tenant,
                name: principal.name.to_string(),
                credential: credential_of(&key.hash),
                created_at_ms: key.created_at,
                expires_at_ms: key.expires_at.unwrap_or(0),
                previous_expires_at_ms: key
                    .previous
                    .map(|(_, end)| end)
                    .filter(|end| *end > now)
                    .unwrap_or(0),
                grants: grants(&state, principal, sees),
            };
            Some((principal, key))
        });
        let (keys, next_page_token) = page_of(found, size, prost::Message::encoded_len);
        Ok(v1::ListApiKeysResponse { keys, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn list_grants(
        &self,
        caller: &Caller,
        request: v1::ListGrantsRequest,
    ) -> Result<v1::ListGrantsResponse, Failure> {
        let (size, within) = (page::size(request.page_size)?, place(&request.scope)?);
        let state = self.view(caller, request.read).await?;
        within.as_ref().map(|path| page::scope(&state, path)).transpose()?;
        let is_shown = |scope: Option<&Path>| {
            caller.sight.sees(scope.map_or("", Path::as_str))
                && within.as_ref().is_none_or(|within| scope.is_some_and(|scope| scope.is_within(within)))
        };
        let wanted = |principal: &&Principal| {
            request.principal.is_empty() || principal.name.as_str() == request.principal
        };
        let found = state.principals_after(&request.page_token).filter(wanted);
        let found = found.map(|principal| (principal, grants(&state, principal, is_shown)));
        let found = found.filter(|(_, grants)| !grants.is_empty());
        let (grants, next_page_token) =
            page_of(found, size, |grants| crate::service::call::size::of_all(grants));
        Ok(v1::ListGrantsResponse { grants: grants.concat(), next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn list_roles(
        &self,
        caller: &Caller,
        request: v1::ListRolesRequest,
    ) -> Result<v1::ListRolesResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let role = |name: &str, permissions, shipped| v1::RoleDefinition {
            name: name.to_owned(),
            permissions: names(permissions),
            shipped,
        };
        let shipped = state.shipped_roles().map(|(name, permissions)| role(name, permissions, true));
        let custom = state.custom_roles().map(|(name, permissions)| role(name.as_str(), permissions, false));
        Ok(v1::ListRolesResponse { roles: shipped.chain(custom).collect(), revision: state.revision() })
    }

    pub(in crate::service) async fn get_identity(
        &self,
        caller: &Caller,
        _: v1::GetIdentityRequest,
    ) -> Result<v1::GetIdentityResponse, Failure> {
        // Without a leader, what the replica has stands.
        drop(self.catch_up().await);
        let (session, state) = (&caller.session, self.node.state());
        let (identity, rights) = (session.identity(), &session.rights);
        let subtrees = rights.subtrees().iter().map(|(path, permissions)| (Some(path), *permissions));
        let permissions = [(None, rights.top())]
            .into_iter()
            .chain(subtrees)
            .filter(|(_, permissions)| !permissions.is_empty());
        let permissions = permissions.map(|(scope, permissions)| v1::ScopePermissions {
            scope: access::encode_scope(scope),
            permissions: names(permissions),
        });
        Ok(v1::GetIdentityResponse {
            auth_enabled: self.has_auth(),
            principal: if identity.principal.is_empty() { ANONYMOUS } else { identity.principal }.to_owned(),
            groups: identity.groups.iter().map(|group| (*group).to_owned()).collect(),
            expires_at_ms: session.expires_ms.unwrap_or(0),
            grants: state
                .principals_of(&identity)
                .flat_map(|principal| grants(&state, principal, |_| true))
                .collect(),
            permissions: permissions.collect(),
            token_groups: session.claims().map(|claims| claims.groups.clone()).unwrap_or_default(),
            warnings: Vec::from_iter(session.claims().and_then(|claims| claims.warning).map(str::to_owned)),
        })
    }

    pub(in crate::service) async fn check_permission(
        &self,
        caller: &Caller,
        request: v1::CheckPermissionRequest,
    ) -> Result<v1::CheckPermissionResponse, Failure> {
        let (permission, scope) =
            (Permission::parse("permission", &request.permission)?, place(&request.scope)?);
        drop(self.catch_up().await);
        let (rights, path) = (&caller.session.rights, scope.as_ref().map_or("", Path::as_str));
        let allowed = match permission {
            // Making, moving or deleting a scope changes the one above.
            Permission::Scopes => {
                rights.at(path.rsplit_once('/').map_or("", |(parent, _)| parent)).has(permission)
            }
            Permission::Quotas => rights.may_change(permission, path),
            Permission::Export | Permission::Resources | Permission::Cluster | Permission::Backups => {
                rights.top().has(permission)
            }
            _ => rights.at(path).has(permission),
        };
        Ok(v1::CheckPermissionResponse { allowed })
    }
}
