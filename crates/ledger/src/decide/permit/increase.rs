//! The permissions for requests for more quota.

use super::{Allowed, Permit};
use crate::Rejection;
use crate::access::{Permission, permission_denied};
use crate::state::{PlacedIncrease, unknown_increase};
use crate::tree::IncreaseId;

impl<'a> Permit<'a> {
    /// `own_limit` does not suffice, so that no tenant approves its own request.
    pub(super) fn decide_increase(self, id: IncreaseId) -> Allowed {
        self.above(Permission::Quotas, &self.readable_increase(id)?.scope.path)
    }

    pub(super) fn withdraw_increase(self, id: IncreaseId) -> Allowed {
        let placed = self.readable_increase(id)?;
        self.rights.require(Permission::Ask, Some(&placed.scope.path))?;
        if placed.is_own(self.principal) {
            return Ok(());
        }
        Err(permission_denied(format!("only its asker can withdraw increase {id}; an approver can deny it")))
    }

    fn readable_increase(self, id: IncreaseId) -> Result<PlacedIncrease<'a>, Rejection> {
        let placed = self.state.increase(id).filter(|it| it.is_readable(self.rights, self.principal));
        placed.ok_or_else(|| unknown_increase(id))
    }
}
