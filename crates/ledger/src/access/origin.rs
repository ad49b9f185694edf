//! The maker of an API key. A tenant's keys share the tenant's limits, and can be revoked with their maker.

use super::{Directory, Principal, PrincipalId, PrincipalName};
use crate::ScopeId;

/// Where an API key comes from.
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
    pub fn origin(&self) -> Option<&KeyOrigin> {
        self.key.as_ref()?.origin.as_ref()
    }

    pub(crate) fn parent(&self) -> Option<PrincipalId> {
        self.origin()?.parent
    }
}

impl Directory {
    /// A key and the keys that descend from it, each after its maker.
    pub(crate) fn key_family(&self, name: &PrincipalName) -> Vec<PrincipalName> {
        let (mut pending, mut family) = (Vec::from_iter(self.principal(name.as_str())), Vec::new());
        while let Some(key) = pending.pop() {
            pending.extend(self.children(key.id));
            family.push(key.name.clone());
        }
        family
    }
}
