//! The maker of an API key. A tenant's keys share the tenant's limits, and can be revoked with their maker.

use super::{ANONYMOUS, Identity, Permission, Permissions, Principal, PrincipalId, PrincipalName};
use crate::{ScopeId, State};

/// Where an API key comes from.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyOrigin {
    /// The principal that made it.
    pub maker: String,
    /// The nearest key among its makers that is not revoked.
    pub parent: Option<PrincipalId>,
    /// The first of its makers without `grants` at the top; empty for none.
    pub tenant: String,
    /// The subtrees that the tenant administered.
    pub subtrees: Vec<ScopeId>,
}

impl Principal {
    #[doc(hidden)]
    pub fn origin(&self) -> Option<&KeyOrigin> {
        self.key.as_ref()?.origin.as_ref()
    }

    pub(super) fn parent(&self) -> Option<PrincipalId> {
        self.origin()?.parent
    }
}

impl State {
    /// The origin of a key that a signed actor makes now.
    pub(super) fn origin_of_new_key(&self, signed: &str) -> KeyOrigin {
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
        if let Some(rights) = rights.ok().filter(super::Rights::is_confined) {
            let inherited = key.and_then(Principal::origin).filter(|origin| !origin.tenant.is_empty());
            origin.tenant = inherited.map_or(maker, |origin| &origin.tenant).into();
            let roots = rights.roots().filter_map(|root| self.scope_at(root));
            origin.subtrees = roots.map(|root| self.tenant_root(maker, root.id)).collect();
            origin.subtrees.dedup();
        }
        origin
    }

    /// The subtree whose limits apply to a grant of a principal: a key on a deeper scope has none of its own.
    pub(super) fn tenant_root(&self, principal: &str, granted: ScopeId) -> ScopeId {
        let subtrees =
            self.principal(principal).and_then(Principal::origin).map_or(&[][..], |origin| &origin.subtrees);
        self.path_up(granted)
            .map(|above| above.id)
            .filter(|id| subtrees.contains(id))
            .last()
            .unwrap_or(granted)
    }

    /// A key and the keys that descend from it, each after its maker.
    pub(super) fn key_family(&self, name: &PrincipalName) -> Vec<PrincipalName> {
        let (mut pending, mut family) = (Vec::from_iter(self.principal(name.as_str())), Vec::new());
        while let Some(key) = pending.pop() {
            pending.extend(self.directory.children(key.id));
            family.push(key.name.clone());
        }
        family
    }

    /// Its children go to its parent, or revoking a key in between would hide them from a cascade.
    pub(super) fn revoke_key(&mut self, name: &PrincipalName) {
        let key = self.principal(name.as_str()).expect("a revoked key was there");
        let (parent, children) = (key.parent(), self.directory.children(key.id));
        for child in children.map(|child| child.name.clone()).collect::<Vec<_>>() {
            self.change_principal(&child, |child| {
                child
                    .key
                    .iter_mut()
                    .flat_map(|key| &mut key.origin)
                    .for_each(|origin| origin.parent = parent);
            });
        }
        self.change_principal(name, |key| (key.key, key.grants) = Default::default());
    }
}
