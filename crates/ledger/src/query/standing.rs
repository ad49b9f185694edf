//! The reads behind the standing of one scope.

use crate::access::{Permission, Permissions, Rights};
use crate::{PackedHold, Path, Revision, ScopeId, State};

pub use crate::decide::probe::Probe;

#[doc(hidden)]
impl State {
    /// The live holds at or below a scope, oldest first, except those that have only spent budget left.
    pub fn running_holds(&self, scope: ScopeId) -> impl Iterator<Item = &PackedHold> {
        self.holds_with(Some(scope), |_| true, |line| self.is_billable(line))
    }

    /// Earlier events at the path of a scope may be those of another scope.
    pub fn arrival_of(&self, scope: ScopeId) -> Revision {
        self.tree.arrival_of(scope)
    }
}

#[doc(hidden)]
impl Rights {
    /// Only the permission `view`, on one subtree.
    pub fn viewing(scope: &Path) -> Self {
        let mut rights = Self::default();
        rights.add(Some(scope), Permissions::of(&[Permission::View]));
        rights
    }
}
