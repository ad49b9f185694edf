//! The live holds by id, and the indexes that follow from them.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use super::{
    ClosedHolds, HoldFlags, HoldId, HoldIndex, HoldNames, JobTerms, PackedHold, PlannedHold, UnsettledHolds,
};
use crate::value::{MAX_DEPTH, Rising, set_entry};
use crate::{LogTime, Place, Revision, Scope, ScopeId, Tree};

#[derive(Debug, Clone, Default)]
pub(crate) struct Holds {
    /// Boxed: a hold that is closed moves those after it in its chunk.
    pub(super) packed: Rising<HoldId, Box<PackedHold>>,
    /// Follows from the holds, lazily.
    pub(super) index: HoldIndex,
    /// By scope number: the live holds and booked windows whose first line is at or below it.
    pub(super) counts: Vec<isize>,
    /// When holds expire; follows from their rows.
    pub(super) deadlines: Rising<(LogTime, HoldId), ()>,
    pub(crate) closed: ClosedHolds,
    pub(crate) unsettled: UnsettledHolds,
    /// Only of the holds that have any.
    flags: BTreeMap<HoldId, HoldFlags>,
    pub(crate) jobs: BTreeMap<HoldId, JobTerms>,
    pub(crate) names: HoldNames,
    /// The number of live leases; follows from the flags.
    leases: BTreeMap<Place, usize>,
}

impl Holds {
    #[inline]
    pub(crate) fn live_hold(&self, id: HoldId) -> Option<&PackedHold> {
        self.packed.get(id).map(Box::as_ref)
    }

    pub(crate) fn live_holds_from(&self, id: HoldId) -> impl Iterator<Item = &PackedHold> {
        self.packed.iter_from(id).map(|(_, hold)| &**hold)
    }

    pub(crate) fn hold_count(&self, scope: ScopeId) -> isize {
        self.counts.get(scope.0 as usize).copied().unwrap_or(0)
    }

    /// Adds to the counts of a scope and its ancestors.
    pub(crate) fn count_holds(&mut self, tree: &Tree, mut next: Option<ScopeId>, more: isize) {
        self.counts.resize(tree.slots().len(), 0);
        // Bounded: rows that are being loaded may have a cycle.
        for _ in 0..MAX_DEPTH {
            let Some(&Scope { id, parent, .. }) = next.and_then(|id| tree.find_scope(id)) else { return };
            self.counts[id.0 as usize] += more;
            next = parent;
        }
    }

    #[inline]
    pub(crate) fn hold_flags(&self, id: HoldId) -> HoldFlags {
        self.flags.get(&id).copied().unwrap_or_default()
    }

    pub(crate) fn lease_count(&self, place: Place) -> usize {
        self.leases.get(&place).copied().unwrap_or(0)
    }

    /// Of a live hold.
    #[inline]
    fn count_lease(&mut self, id: HoldId, more: isize) {
        let lease = self.hold_flags(id).lease.then(|| self.live_hold(id)).flatten();
        let Some(place) = lease.and_then(|hold| hold.lines.first()).map(|line| (line.scope, line.resource))
        else {
            return;
        };

        match self.lease_count(place).strict_add_signed(more) {
            0 => self.leases.remove(&place),
            count => self.leases.insert(place, count),
        };
    }

    pub(crate) fn job_terms(&self, id: HoldId) -> JobTerms {
        self.jobs.get(&id).copied().unwrap_or_default()
    }

    pub(crate) fn planned<'a>(&self, hold: &'a PackedHold) -> PlannedHold<'a> {
        PlannedHold::new(&hold.lines, hold.expires_at, self.hold_flags(hold.id), self.job_terms(hold.id).run)
    }

    pub(crate) fn len(&self) -> usize {
        self.packed.len()
    }

    /// The expiries, earliest first.
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = (LogTime, HoldId)> {
        self.deadlines.iter().map(|(deadline, ())| deadline)
    }

    pub(crate) fn flagged(&self) -> impl Iterator<Item = (HoldId, HoldFlags)> {
        self.flags.iter().map(|(id, flags)| (*id, *flags))
    }

    pub(crate) fn all_leases(&self) -> usize {
        self.leases.values().sum()
    }

    pub(crate) fn set_flags(&mut self, id: HoldId, flags: Option<HoldFlags>) {
        self.count_lease(id, -1);
        set_entry(&mut self.flags, id, flags);
        self.count_lease(id, 1);
    }

    pub(crate) fn insert(&mut self, tree: &Tree, hold: PackedHold) {
        let id = hold.id;
        self.move_deadline(id, None, hold.expires_at);
        self.index.set(tree.slots(), &hold, true);
        self.count_holds(tree, home_of(&hold), 1);
        self.packed.insert(id, Box::new(hold));
        self.count_lease(id, 1);
    }

    pub(crate) fn remove(&mut self, tree: &Tree, id: HoldId) {
        self.count_lease(id, -1);
        let hold = self.packed.remove(id).expect("a closed hold was live");
        self.index.set(tree.slots(), &hold, false);
        self.count_holds(tree, home_of(&hold), -1);
        self.move_deadline(id, hold.expires_at, None);
    }

    pub(crate) fn update(
        &mut self,
        tree: &Tree,
        id: HoldId,
        revision: Revision,
        change: impl FnOnce(&mut PackedHold),
    ) {
        let hold = self.packed.get_mut(id).expect("a changed hold is live");
        let (before, home) = (hold.expires_at, home_of(hold));
        let indexed = self.index.before_change(hold);
        change(hold);
        hold.revision = revision;
        if let Some(indexed) = indexed {
            self.index.changed(tree.slots(), &indexed, hold);
        }
        let (after, new_home) = (hold.expires_at, home_of(hold));
        if new_home != home {
            self.count_holds(tree, home, -1);
            self.count_holds(tree, new_home, 1);
        }
        self.move_deadline(id, before, after);
    }

    /// For a change that no index sees, such as more decimals.
    pub(crate) fn restate(&mut self, id: HoldId, change: impl FnOnce(&mut PackedHold)) {
        change(self.packed.get_mut(id).expect("a changed hold is live"));
    }

    pub(crate) fn scope_moved(&mut self, tree: &Tree, id: ScopeId, from: ScopeId, to: ScopeId) {
        self.index.scope_moved(tree.slots(), id, from, to);
        self.count_holds(tree, Some(from), -self.hold_count(id));
        self.count_holds(tree, Some(to), self.hold_count(id));
    }

    /// Orphans count nowhere. The scope keeps their number, for a rollback.
    pub(crate) fn scope_deleted(&mut self, tree: &Tree, id: ScopeId) {
        self.index.scope_deleted(id);
        self.count_holds(tree, tree.scope(id).parent, -self.hold_count(id));
    }

    fn move_deadline(&mut self, id: HoldId, before: Option<NonZeroU64>, after: Option<NonZeroU64>) {
        if let Some(before) = before.filter(|_| before != after) {
            self.deadlines.remove((before.get(), id));
        }
        if let Some(after) = after.filter(|_| before != after) {
            self.deadlines.insert((after.get(), id), ());
        }
    }
}

fn home_of(hold: &PackedHold) -> Option<ScopeId> {
    hold.lines.first().map(|line| line.scope)
}
