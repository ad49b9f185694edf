//! The permissions for refunds, credits and invoices.

use super::{Allowed, Permit};
use crate::access::{Permission, lacks};
use crate::command::Refund;
use crate::decide::refund::recorded;
use crate::money::unknown_charge;
use crate::value::Path;

impl Permit<'_> {
    pub(super) fn refund(self, command: &Refund) -> Allowed {
        self.amounts(Permission::Refund, &command.lines)?;
        let Some(named) = &command.charge else { return Ok(()) };
        self.whole(Permission::Refund, "charge", std::iter::empty())?;
        let paths =
            recorded(self.state, named)?.receipt.lines.iter().map(|line| &self.state.scope(line.scope).path);
        if !paths.clone().any(|path| self.rights.sees(path.as_str())) {
            return Err(unknown_charge(named.id));
        }
        self.whole(Permission::Refund, "charge", paths)
    }

    /// At the parent, so that no tenant funds or bills itself.
    pub(super) fn above(self, permission: Permission, path: &Path) -> Allowed {
        self.sees(std::iter::once(path))?;
        let parent = path.parent();
        let above = parent.as_ref().map_or(self.rights.top(), |parent| self.rights.at(parent.as_str()));
        if above.has(permission) { Ok(()) } else { Err(lacks(permission, parent.as_ref())) }
    }

    pub(super) fn enroll(self, path: &Path, each_child: bool) -> Allowed {
        if each_child {
            self.rights.require(Permission::Invoices, Some(path))
        } else {
            self.above(Permission::Invoices, path)
        }
    }

    pub(super) fn close(self, path: Option<&Path>) -> Allowed {
        match path.and_then(|path| self.state.scope_at(path)).filter(|scope| self.state.is_customer(scope.id))
        {
            Some(customer) => self.above(Permission::Invoices, &customer.path),
            None => self.rights.require(Permission::Invoices, path),
        }
    }

    pub(super) fn disenroll(self, path: &Path) -> Allowed {
        let enrollment =
            self.state.scope_at(path).and_then(|scope| self.state.money.enrollments().get(&scope.id));
        self.enroll(path, enrollment.is_none_or(|it| it.each_child))
    }
}
