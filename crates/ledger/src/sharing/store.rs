//! The rows of pools with their indexes, and the events that change them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::load::{LoadNode, View};
use super::order::{QueueNode, Shape};
use super::{
    Earmark, Notice, PoolKey, PoolRow, Preemptible, Progress, QueueChange, QueueEvent, QueueScanned,
    Scheduling, WaitEnd, Waiter,
};
use crate::booking::timeline::Place;
use crate::decision::FlatEvent;
use crate::hold::HoldFlags;
use crate::rows::{BadRows, RowKey};
use crate::{Body, HoldId, HoldState, LogTime, ResourceId, ResourceKind, Revision, ScopeId, State};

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
    pub(super) preemptible: BTreeMap<HoldId, Preemptible>,
    pub(crate) waiters: BTreeMap<HoldId, Arc<Waiter>>,
    pub(super) progress: BTreeMap<ScopeId, Progress>,
    flags: BTreeMap<HoldId, HoldFlags>,
    /// The number of live leases, by their line and in all.
    leases: BTreeMap<Place, usize>,
    pub(crate) all_leases: usize,
    pub(super) deadlines: BTreeSet<(LogTime, PoolKey)>,
    pub(crate) loads: BTreeMap<Place, LoadNode>,
    /// The children of a place that are over their guarantee, with a candidate below them.
    pub(crate) borrowers: BTreeSet<(Place, ScopeId)>,
    /// The lines of preemptible holds without a notice.
    pub(crate) candidates: BTreeSet<(Place, VictimOrder)>,
    /// By claimant.
    pub(super) victims: BTreeSet<(HoldId, HoldId)>,
    /// The notices of live victims, by root.
    notices: BTreeSet<(ScopeId, Revision)>,
    claims: BTreeSet<(ScopeId, Awaits, Revision, HoldId)>,
    pub(super) heads: BTreeMap<ScopeId, HoldId>,
    /// The number of waiting lines, at their own places and at their roots.
    pub(crate) awaited: BTreeMap<Place, isize>,
    pub(super) queues: BTreeMap<ScopeId, QueueNode>,
    /// Waiters that fit or fail alike, without claimants.
    pub(super) classes: BTreeMap<Shape, BTreeSet<HoldId>>,
    /// Claimants and the first of each class, by root.
    pub(super) scanned: BTreeSet<(ScopeId, HoldId)>,
    /// Both are empty between events.
    pub(super) stale_loads: BTreeSet<Place>,
    pub(super) stale_queues: BTreeSet<ScopeId>,
    /// The roots that need a pass. It lasts only for one log entry.
    pub(super) woken: BTreeSet<ScopeId>,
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

    pub(crate) fn set_hold_flags(&mut self, id: HoldId, flags: HoldFlags) {
        if flags.any() {
            self.put_pool_row(PoolRow::Flags(id, flags));
        } else {
            self.drop_pool_row(PoolKey::Flags(id));
        }
    }

    /// The rows of a hold and of its flags can come and go in any order.
    fn replace_flags(&mut self, id: HoldId, flags: Option<HoldFlags>) {
        let is_live = self.live_hold(id).is_some();
        if is_live {
            self.add_to_timelines(id, -1);
            self.count_lease(id, -1);
        }
        self.pool.flags.remove(&id);
        self.pool.flags.extend(flags.map(|flags| (id, flags)));
        if is_live {
            self.add_to_timelines(id, 1);
            self.count_lease(id, 1);
        }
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

    fn put_pool_row(&mut self, row: PoolRow) {
        self.mark(RowKey::Pool(row.key()));
        self.set_pool_row(row.key(), Some(row));
    }

    #[inline]
    pub(crate) fn drop_pool_row(&mut self, key: PoolKey) {
        if self.pool.row(key).is_some() {
            self.mark(RowKey::Pool(key));
            self.set_pool_row(key, None);
        }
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

    /// After all other rows, once scopes have their places.
    pub(crate) fn load_pool_row(&mut self, row: PoolRow) -> Result<(), BadRows> {
        let fits = match &row {
            PoolRow::Preemptible(id, _) | PoolRow::Flags(id, _) => self.live_hold(*id).is_some(),
            PoolRow::Progress(root, _) => self.find_scope(*root).is_some(),
            PoolRow::Waiter(waiter) => {
                let mut lines = waiter.lines.iter();
                self.live_hold(waiter.id).is_none()
                    && lines.len() > 0
                    && lines.all(|line| {
                        self.find_scope(line.scope).is_some()
                            && (line.resource.0 as usize) < self.resources.len()
                    })
            }
        };
        if !fits {
            return Err(BadRows(format!("{:?} does not fit the holds and scopes", row.key())));
        }
        self.set_pool_row(row.key(), Some(row));
        self.refresh_pool();
        Ok(())
    }

    pub(crate) fn fold_queue(
        &mut self,
        event: &FlatEvent<'_>,
        QueueEvent { hold, lines, change, .. }: &QueueEvent,
    ) {
        let (id, revision) = (*hold, event.revision);
        match change {
            QueueChange::Queued(terms) => {
                let signed = event.cause.request().expect("nothing is queued by time").2.clone();
                let lines = crate::evolve::hold_lines(lines).to_vec();
                let waiter = Waiter {
                    id,
                    lines,
                    terms: terms.clone(),
                    queued_at: event.time,
                    signed,
                    earmark: None,
                    revision,
                };
                self.put_pool_row(PoolRow::Waiter(waiter.into()));
                self.add_hold_key(id, event);
            }
            QueueChange::Earmarked(earmark) => {
                let waiter = Waiter { earmark: *earmark, revision, ..Waiter::clone(&self.pool.waiters[&id]) };
                self.put_pool_row(PoolRow::Waiter(waiter.into()));
            }
            QueueChange::Dequeued(end) => {
                let within = self.has_auth().then(|| self.common_scope(id)).flatten();
                self.drop_waiter(id);
                let closed =
                    if *end == WaitEnd::Cancelled { HoldState::Released } else { HoldState::Expired };
                self.remember_closed(id, closed, within);
            }
            &QueueChange::Preempted { claimant, until } => {
                let notice = Some(Notice {
                    root: self.root_of(lines[0].scope),
                    claimant,
                    until,
                    revision,
                    is_overdue: false,
                });
                self.put_pool_row(PoolRow::Preemptible(
                    id,
                    Preemptible { notice, ..self.pool.preemptible[&id] },
                ));
            }
            QueueChange::Overdue => {
                let mut terms = self.pool.preemptible[&id];
                terms.notice.iter_mut().for_each(|notice| notice.is_overdue = true);
                self.put_pool_row(PoolRow::Preemptible(id, terms));
            }
        }
    }

    pub(crate) fn fold_scanned(&mut self, &QueueScanned { root, progress, .. }: &QueueScanned) {
        if progress == Progress::default() {
            self.drop_pool_row(PoolKey::Progress(root));
        } else {
            self.put_pool_row(PoolRow::Progress(root, progress));
        }
    }

    pub(crate) fn fold_scheduled(&mut self, id: HoldId, event: &FlatEvent<'_>) {
        if event.queued_by.is_some() {
            self.drop_waiter(id);
        }
        if event.flags.any() {
            self.set_hold_flags(id, event.flags);
        }
        if let Scheduling { preemptible: true, priority, confirm_release } = event.scheduling {
            self.put_pool_row(PoolRow::Preemptible(
                id,
                Preemptible { priority, confirm_release, notice: None },
            ));
        }
    }

    fn drop_waiter(&mut self, id: HoldId) {
        let root = self.root_of(self.pool.waiters[&id].home());
        self.mark(RowKey::Pool(PoolKey::Waiter(id)));
        self.set_pool_row(PoolKey::Waiter(id), None);
        if self.pool.progress.contains_key(&root) && !self.is_awaited(root) {
            self.drop_pool_row(PoolKey::Progress(root));
        }
    }

    /// Whether a waiter has a line at a scope, or in the tree of a root.
    pub(crate) fn is_awaited(&self, scope: ScopeId) -> bool {
        self.pool.awaited.range((scope, ResourceId(0))..=(scope, ResourceId(u32::MAX))).next().is_some()
    }

    /// The last step of folding any event.
    #[inline]
    pub(crate) fn note_for_pool(&mut self, event: &FlatEvent<'_>) {
        if self.pool.is_active() && !self.is_outside_pools(event) {
            event
                .touched
                .iter()
                .for_each(|touched| self.invalidate_account((touched.scope, touched.resource)));
            if !self.pool.waiters.is_empty() {
                self.wake(event);
            }
        }
        self.refresh_pool();
    }

    /// Whether it is a frequent event, in a tree without guarantees, waiters or preemptible holds.
    fn is_outside_pools(&self, event: &FlatEvent<'_>) -> bool {
        matches!(
            event.body,
            Body::Reserved(_) | Body::Committed { .. } | Body::Released { .. } | Body::Consumed(_)
        ) & event.touched.first().map(|touched| self.root_of(touched.scope)).is_some_and(|root| {
            !self.pool.queues.contains_key(&root) && self.pool.resources_at(root).next().is_none()
        })
    }

    /// Notes the trees in which an event may let a waiter proceed.
    fn wake(&mut self, event: &FlatEvent<'_>) {
        let scope = match event.body {
            // A new hold can be a victim, make its scope a borrower, or move the bottleneck of the head.
            Body::Reserved(reserved) => reserved
                .lines
                .iter()
                .find(|line| {
                    self.is_pooled((line.scope, line.resource)) || self.preemptible(reserved.hold).is_some()
                })
                .map(|line| line.scope),
            // A lower price shrinks the estimate of a hold.
            Body::Accrued { .. }
                if event.touched.iter().all(|touched| touched.used_change >= -touched.held_change) =>
            {
                return;
            }
            Body::DenialsCounted { .. } => return,
            Body::Consumed(spend) if spend.hold.is_none() => return,
            Body::PriceSet { .. }
            | Body::PriceListed(_)
            | Body::ClusterSettingsUpdated { .. }
            | Body::AccessChanged(_) => {
                let roots = self.pool.awaited.keys().map(|place| self.root_of(place.0));
                return self.pool.woken.extend(roots.collect::<Vec<_>>());
            }
            Body::Queue(queue) => {
                let root = self.root_of(queue.lines[0].scope);
                let is_behind = matches!(queue.change, QueueChange::Queued(_))
                    && !self.pool.scanned.contains(&(root, queue.hold));
                (!is_behind).then_some(root)
            }
            Body::BookingCreated { lines, .. }
            | Body::BookingExtended { lines, .. }
            | Body::BookingEnded { lines, .. } => Some(lines[0].scope),
            Body::ScopeMoved { scope, .. } => Some(*scope),
            Body::ScopeDeleted { path, .. } => self.trees.get(path.tree()).copied(),
            // A shorter hold may leave room beside a booking.
            Body::Renewed { hold, .. } if !self.timelines.is_empty() => {
                self.live_hold(*hold).map(|hold| hold.lines[0].scope)
            }
            _ => event.touched.first().map(|touched| self.root_of(touched.scope)).filter(|root| {
                event.touched.iter().any(|touched| {
                    self.pool.awaited.contains_key(&(*root, touched.resource))
                        || self.resource(touched.resource).kind == ResourceKind::Capacity
                        || !self.prices.is_empty()
                })
            }),
        };
        self.pool.woken.extend(scope.map(|scope| self.root_of(scope)).filter(|root| self.is_awaited(*root)));
    }
}
