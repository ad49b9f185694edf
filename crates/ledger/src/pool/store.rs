//! The rows of pools with their indexes, and the events that change them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Earmark, LoadNode, PoolKey, PoolRow, Preemptible, Progress, QueueNode, Shape, View, Waiter};
use crate::hold::{HoldFlags, HoldId};
use crate::state::State;
use crate::tree::{Place, ResourceId, ResourceKind, ScopeId};
use crate::{LogTime, Revision};

/// Lowest priority first, then the newest.
pub(crate) type VictimOrder = (i32, Reverse<LogTime>, Reverse<HoldId>);

pub(crate) const FIRST_VICTIM: VictimOrder = (i32::MIN, Reverse(LogTime::MAX), Reverse(HoldId::MAX));

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Awaits {
    Nothing,
    EarlierVictims,
    OwnVictims,
}

/// The first four fields are rows, from which the others follow.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool {
    pub(crate) preemptible: BTreeMap<HoldId, Preemptible>,
    pub(crate) waiters: BTreeMap<HoldId, Arc<Waiter>>,
    pub(crate) progress: BTreeMap<ScopeId, Progress>,
    pub(crate) flags: BTreeMap<HoldId, HoldFlags>,
    /// The number of live leases, by their line and in all.
    leases: BTreeMap<Place, usize>,
    pub(crate) all_leases: usize,
    pub(crate) deadlines: BTreeSet<(LogTime, PoolKey)>,
    pub(crate) loads: BTreeMap<Place, LoadNode>,
    /// The children of a place that are over their guarantee, with a candidate below them.
    pub(crate) borrowers: BTreeSet<(Place, ScopeId)>,
    /// The lines of preemptible holds without a notice.
    pub(crate) candidates: BTreeSet<(Place, VictimOrder)>,
    /// By claimant.
    pub(crate) victims: BTreeSet<(HoldId, HoldId)>,
    /// The notices of live victims, by root.
    notices: BTreeSet<(ScopeId, Revision)>,
    claims: BTreeSet<(ScopeId, Awaits, Revision, HoldId)>,
    pub(super) heads: BTreeMap<ScopeId, HoldId>,
    /// The number of waiting lines, at their own places and at their roots.
    pub(crate) awaited: BTreeMap<Place, isize>,
    pub(crate) queues: BTreeMap<ScopeId, QueueNode>,
    /// Waiters that fit or fail alike, without claimants.
    pub(crate) classes: BTreeMap<Shape, BTreeSet<HoldId>>,
    /// Claimants and the first of each class, by root.
    pub(crate) scanned: BTreeSet<(ScopeId, HoldId)>,
    /// Both are empty between events.
    pub(super) stale_loads: BTreeSet<Place>,
    pub(super) stale_queues: BTreeSet<ScopeId>,
    /// The roots that need a pass. It lasts only for one log entry.
    pub(crate) woken: BTreeSet<ScopeId>,
}

pub(super) fn toggle<T: Ord>(set: &mut BTreeSet<T>, item: T, is_in: bool) {
    if is_in {
        set.insert(item)
    } else {
        set.remove(&item)
    };
}

impl Pool {
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        !(self.loads.is_empty() && self.queues.is_empty())
    }

    pub(crate) fn next_deadline(&self) -> Option<LogTime> {
        self.deadlines.first().map(|(time, _)| *time)
    }

    pub(crate) fn row(&self, key: PoolKey) -> Option<PoolRow> {
        Some(match key {
            PoolKey::Preemptible(id) => PoolRow::Preemptible(id, *self.preemptible.get(&id)?),
            PoolKey::Waiter(id) => PoolRow::Waiter(self.waiters.get(&id)?.clone()),
            PoolKey::Progress(root) => PoolRow::Progress(root, *self.progress.get(&root)?),
            PoolKey::Flags(id) => PoolRow::Flags(id, *self.flags.get(&id)?),
        })
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = PoolRow> {
        (self.preemptible.iter().map(|(id, terms)| PoolRow::Preemptible(*id, *terms)))
            .chain(self.waiters.values().cloned().map(PoolRow::Waiter))
            .chain(self.progress.iter().map(|(root, progress)| PoolRow::Progress(*root, *progress)))
            .chain(self.flags.iter().map(|(id, flags)| PoolRow::Flags(*id, *flags)))
    }

    pub(crate) fn head(&self, root: ScopeId) -> Option<&Waiter> {
        self.heads.get(&root).map(|id| &*self.waiters[id])
    }

    /// Those that are ready come first.
    pub(crate) fn claimants(&self, root: ScopeId) -> impl Iterator<Item = &Waiter> {
        let claims =
            self.claims.range((root, Awaits::Nothing, 0, 0)..).take_while(move |claim| claim.0 == root);
        claims.map(|claim| &*self.waiters[&claim.3])
    }

    pub(crate) fn resources_at(&self, scope: ScopeId) -> impl Iterator<Item = Place> {
        self.loads.range((scope, ResourceId(0))..=(scope, ResourceId(u32::MAX))).map(|(place, _)| *place)
    }
}

impl PoolRow {
    fn deadline(&self) -> Option<LogTime> {
        match self {
            Self::Preemptible(_, terms) => {
                terms.notice.filter(|notice| !notice.is_overdue).map(|notice| notice.until)
            }
            Self::Waiter(waiter) => Some(waiter.terms.deadline),
            Self::Flags(..) => None,
            Self::Progress(_, progress) => {
                progress.cursor.map(|cursor| cursor.moved_at).into_iter().chain(progress.retry_at).min()
            }
        }
    }
}

impl State {
    fn awaits(&self, claimant: &Waiter) -> Awaits {
        match claimant.earmark {
            _ if self.victims_of(claimant.id).next().is_some() => Awaits::OwnVictims,
            Some(Earmark::DependentClaim) => Awaits::EarlierVictims,
            _ => Awaits::Nothing,
        }
    }

    /// Whether it is a claimant, and the victims that it relies on have ended.
    pub(crate) fn is_ready(&self, waiter: &Waiter) -> bool {
        waiter.is_claimant()
            && match self.awaits(waiter) {
                Awaits::Nothing => true,
                Awaits::OwnVictims => false,
                Awaits::EarlierVictims => {
                    let root = self.root_of(waiter.home());
                    self.pool.notices.range((root, 0)..(root, waiter.revision)).next().is_none()
                }
            }
    }

    pub(crate) fn set_pool_row(&mut self, key: PoolKey, row: Option<PoolRow>) {
        self.pool.row(key).iter().for_each(|old| self.index_row(old, false));
        match (key, &row) {
            (_, Some(PoolRow::Preemptible(id, terms))) => drop(self.pool.preemptible.insert(*id, *terms)),
            (_, Some(PoolRow::Waiter(waiter))) => drop(self.pool.waiters.insert(waiter.id, waiter.clone())),
            (_, Some(PoolRow::Progress(root, progress))) => drop(self.pool.progress.insert(*root, *progress)),
            (PoolKey::Preemptible(id), None) => drop(self.pool.preemptible.remove(&id)),
            (PoolKey::Waiter(id), None) => drop(self.pool.waiters.remove(&id)),
            (PoolKey::Progress(root), None) => drop(self.pool.progress.remove(&root)),
            (_, Some(PoolRow::Flags(id, flags))) => self.replace_flags(*id, Some(*flags)),
            (PoolKey::Flags(id), None) => self.replace_flags(id, None),
        }
        row.iter().for_each(|new| self.index_row(new, true));
    }

    #[inline]
    #[doc(hidden)]
    pub fn hold_flags(&self, id: HoldId) -> HoldFlags {
        self.pool.flags.get(&id).copied().unwrap_or_default()
    }

    pub(crate) fn lease_count(&self, place: Place) -> usize {
        self.pool.leases.get(&place).copied().unwrap_or(0)
    }

    /// Of a live hold.
    #[inline]
    pub(crate) fn count_lease(&mut self, id: HoldId, more: isize) {
        let lease = self.hold_flags(id).lease.then(|| self.live_hold(id)).flatten();
        let Some(place) = lease.and_then(|hold| hold.lines.first()).map(|line| (line.scope, line.resource))
        else {
            return;
        };
        self.pool.all_leases = self.pool.all_leases.strict_add_signed(more);
        match self.lease_count(place).strict_add_signed(more) {
            0 => self.pool.leases.remove(&place),
            count => self.pool.leases.insert(place, count),
        };
    }

    fn index_row(&mut self, row: &PoolRow, is_in: bool) {
        if let Some(time) = row.deadline() {
            toggle(&mut self.pool.deadlines, (time, row.key()), is_in);
        }
        match row {
            PoolRow::Preemptible(id, terms) => {
                self.index_preemptible(*id, is_in);
                let Some(notice) = terms.notice else { return };
                toggle(&mut self.pool.notices, (notice.root, notice.revision), is_in);
                self.index_claim(notice.claimant, false);
                toggle(&mut self.pool.victims, (notice.claimant, *id), is_in);
                self.index_claim(notice.claimant, true);
            }
            PoolRow::Waiter(waiter) => self.index_waiter(waiter, is_in),
            PoolRow::Progress(..) | PoolRow::Flags(..) => {}
        }
    }

    fn index_claim(&mut self, id: HoldId, is_in: bool) {
        if let Some(waiter) = self.waiter(id).filter(|waiter| waiter.is_claimant()) {
            let claim = (self.root_of(waiter.home()), self.awaits(waiter), waiter.revision, id);
            toggle(&mut self.pool.claims, claim, is_in);
            toggle(&mut self.pool.scanned, (claim.0, id), is_in);
        }
    }

    fn index_waiter(&mut self, waiter: &Waiter, is_in: bool) {
        let (root, sign) = (self.root_of(waiter.home()), if is_in { 1 } else { -1 });
        for place in waiter.lines.iter().flat_map(|line| [(line.scope, line.resource), (root, line.resource)])
        {
            let count = self.pool.awaited.entry(place).or_default();
            *count += sign;
            if *count == 0 {
                self.pool.awaited.remove(&place);
            }
        }
        self.pool.queues.entry(waiter.home()).or_default().depth += sign;
        self.pool.stale_queues.insert(waiter.home());
        if waiter.earmark == Some(Earmark::Head) {
            if is_in {
                self.pool.heads.insert(root, waiter.id)
            } else {
                self.pool.heads.remove(&root)
            };
        }
        if !waiter.is_claimant() {
            return self.index_class(waiter, root, is_in);
        }
        self.index_claim(waiter.id, is_in);
        let firm = (!waiter.terms.scheduling.preemptible).then_some(View::Firm);
        for (place, units) in self.demand(&waiter.lines) {
            for view in [View::Claimed, View::Projected, View::Earmarked].into_iter().chain(firm) {
                self.adjust_load(place, view, sign as i128 * units);
            }
        }
    }

    /// A hold counts as preemptible while both of its rows exist, so they can come and go in any order.
    #[inline]
    pub(crate) fn index_preemptible(&mut self, id: HoldId, is_in: bool) {
        let Some(&terms) = self.preemptible(id) else { return };
        let Some(hold) = self.live_hold(id) else { return };
        let order = (terms.priority, Reverse(hold.created_at), Reverse(id));
        for (place, units) in self.demand(&hold.lines) {
            let units = if is_in { units } else { -units };
            self.adjust_load(place, View::Firm, -units);
            if let Some(notice) = terms.notice {
                self.adjust_load(place, View::Overdue, i128::from(notice.is_overdue) * units);
                self.adjust_load(place, View::Projected, -units);
            } else {
                self.adjust_load(place, View::Preemptible, units);
                toggle(&mut self.pool.candidates, (place, order), is_in);
            }
        }
    }

    /// The counters or the policy of an account have changed.
    #[inline]
    pub(crate) fn invalidate_account(&mut self, place: Place) {
        if self.pool.loads.contains_key(&place) || self.sharing_at(place).guaranteed() > 0 {
            self.pool.stale_loads.insert(place);
        }
        if self.pool.queues.contains_key(&place.0) && self.resource(place.1).kind == ResourceKind::Capacity {
            self.pool.stale_queues.insert(place.0);
        }
    }

    /// A scope moves, or is deleted.
    pub(crate) fn invalidate_scope(&mut self, scope: ScopeId) {
        if self.pool.is_active() {
            self.pool.stale_loads.extend(self.pool.resources_at(scope).collect::<Vec<_>>());
            self.pool.stale_queues.insert(scope);
        }
    }

    /// Children mostly have the higher numbers, so they go first.
    #[inline]
    pub(crate) fn refresh_pool(&mut self) {
        while let Some(place) = self.pool.stale_loads.pop_last() {
            self.refresh_load(place);
            if self.pool.queues.contains_key(&place.0) {
                self.pool.stale_queues.insert(place.0);
            }
        }
        while let Some(scope) = self.pool.stale_queues.pop_last() {
            self.refresh_queue(scope);
        }
    }

    /// Whether a waiter has a line at a scope, or in the tree of a root.
    pub(crate) fn is_awaited(&self, scope: ScopeId) -> bool {
        self.pool.awaited.range((scope, ResourceId(0))..=(scope, ResourceId(u32::MAX))).next().is_some()
    }
}
