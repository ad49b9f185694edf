//! Parts of limits that were passed to a sibling for a while.

use std::collections::BTreeMap;

use super::{ResourceId, ScopeId, Tree};
use crate::{Amount, LogTime, Revision};

/// Most transfers that wait to go back to or from one quota.
pub const MAX_LOANS: usize = 32;

/// A transfer that will go back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    /// The revision that made it.
    pub id: Revision,
    /// Whose limit was lowered, and will be raised again.
    pub from: ScopeId,
    /// Whose limit was raised, and will be lowered again.
    pub to: ScopeId,
    /// Of what.
    pub resource: ResourceId,
    /// By how much.
    pub amount: Amount,
    /// When it goes back.
    pub until: LogTime,
}

impl Tree {
    pub(crate) fn loans(&self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = &Transfer> {
        let of_quota = (scope, resource, Revision::MIN)..=(scope, resource, Revision::MAX);
        self.loans.range(of_quota).map(|(.., id)| &self.transfers[id])
    }

    /// As [`Self::loans`], of all resources of a scope.
    pub(crate) fn loans_at(&self, scope: ScopeId) -> impl Iterator<Item = &Transfer> {
        let of_scope =
            (scope, ResourceId(u32::MIN), Revision::MIN)..=(scope, ResourceId(u32::MAX), Revision::MAX);
        self.loans.range(of_scope).map(|(.., id)| &self.transfers[id])
    }

    pub(crate) fn transfers(&self) -> &BTreeMap<Revision, Transfer> {
        &self.transfers
    }

    pub(crate) fn put_transfer(&mut self, transfer: Transfer) {
        self.loans.extend([transfer.from, transfer.to].map(|side| (side, transfer.resource, transfer.id)));
        self.transfers.insert(transfer.id, transfer);
    }

    pub(crate) fn remove_transfer(&mut self, id: Revision) -> Transfer {
        let transfer = self.transfers.remove(&id).expect("a transfer that goes back is there");
        for side in [transfer.from, transfer.to] {
            self.loans.remove(&(side, transfer.resource, id));
        }
        transfer
    }
}
