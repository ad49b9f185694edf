//! Who takes most: an answer to "why is there no room".

use std::cmp::Reverse;

use crate::{Amount, HoldId, PackedHold, ResourceId, ScopeId, State};

/// What one hold takes of a resource at or below a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holder {
    /// The hold.
    pub hold: HoldId,
    /// Reserved and not committed.
    pub held: Amount,
    /// Committed.
    pub used: Amount,
}

impl Holder {
    fn live(&self) -> Amount {
        self.held.plus(self.used)
    }
}

impl State {
    /// For each of some quotas the `count` holds that take most of its resource at or below its
    /// scope, the largest first; of equal ones the oldest.
    pub fn largest_holders(&self, quotas: &[(ScopeId, ResourceId)], count: usize) -> Vec<Vec<Holder>> {
        quotas.iter().map(|(scope, resource)| self.largest_of(*scope, *resource, count)).collect()
    }

    fn largest_of(&self, scope: ScopeId, resource: ResourceId, count: usize) -> Vec<Holder> {
        let rank = |holder: &Holder| (Reverse(holder.live()), holder.hold);
        let mut largest = Vec::new();
        for hold in self.holds.holds_maybe_largest(scope, resource, count) {
            if let Some(holder) = self.holder(hold, scope, resource) {
                largest.insert(largest.partition_point(|other| rank(other) < rank(&holder)), holder);
                largest.truncate(count);
            }
        }
        largest
    }

    /// What a hold takes of a resource at or below a scope, if anything.
    fn holder(&self, hold: &PackedHold, scope: ScopeId, resource: ResourceId) -> Option<Holder> {
        let sum = |before: Amount, more| before.plus(more);
        let lines = hold.lines.iter().filter(|line| line.resource == resource);
        lines
            .filter(|line| self.is_within(line.scope, scope))
            .map(|line| Holder { hold: hold.id, held: line.held, used: line.used })
            .reduce(|all, next| Holder {
                held: sum(all.held, next.held),
                used: sum(all.used, next.used),
                ..all
            })
    }
}
