//! The rows of pools with their indexes.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use super::{
    History, LoadNode, Notice, OrderNode, PoolKey, PoolRow, Preemptible, Progress, Retired, Shape, View,
    Waiter, legacy,
};
use crate::hold::Holds;
use crate::tree::{Scope, places_at};
use crate::value::rules::Since;
use crate::value::version::Version;
use crate::{HoldId, LogTime, Place, ResourceKind, Revision, ScopeId, Tree, rules};

/// Lowest priority first, then the newest: by seniority, or by time before cluster version 15.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VictimOrder {
    pub(crate) priority: i32,
    pub(crate) seniority: Reverse<u64>,
    pub(crate) id: Reverse<HoldId>,
}

impl VictimOrder {
    pub(crate) fn new(priority: i32, seniority: u64, id: HoldId) -> Self {
        Self { priority, seniority: Reverse(seniority), id: Reverse(id) }
    }
}

/// The first five fields are rows. The others follow from the rows of the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool {
    pub(super) preemptible: BTreeMap<HoldId, Preemptible>,
    pub(super) waiters: BTreeMap<HoldId, Arc<Waiter>>,
    pub(super) progress: BTreeMap<ScopeId, Progress>,
    histories: BTreeMap<ScopeId, Arc<History>>,
    retired: BTreeMap<ScopeId, Arc<Retired>>,
    /// The cluster version that the indexes are for.
    pub(crate) version: Version,
    pub(super) deadlines: BTreeSet<(LogTime, PoolKey)>,
    pub(super) loads: BTreeMap<Place, LoadNode>,
    /// The children of a place that are over their guarantee, with a candidate below them.
    pub(super) borrowers: BTreeSet<(Place, ScopeId)>,
    /// The lines of preemptible holds without a notice.
    pub(super) candidates: BTreeSet<(Place, VictimOrder)>,
    /// By claimant.
    pub(super) victims: BTreeSet<(HoldId, HoldId)>,
    /// The notices of live victims, by root.
    pub(super) notices: BTreeSet<(ScopeId, Revision, HoldId)>,
    /// By parent: the notices that are set over preemptible holds.
    pub(super) child_notices: BTreeMap<(ScopeId, u64), isize>,
    /// The ends of run times, by root.
    run_ends: BTreeSet<(ScopeId, LogTime, HoldId)>,
    /// The declared runs that do not hold all their cost, by root and the time until which they do.
    pub(crate) unfunded: BTreeSet<(ScopeId, LogTime, HoldId)>,
    /// By root: the priced holds with a TTL and no declared run time, which hold only the cost until their next renewal.
    pub(crate) open_ended: BTreeSet<(ScopeId, HoldId)>,
    claims: BTreeSet<(ScopeId, Revision, HoldId)>,
    /// By root and seniority.
    heads: BTreeSet<(ScopeId, Revision, HoldId)>,
    /// The number of waiting lines, at their own places and at their roots.
    pub(super) awaited: BTreeMap<Place, isize>,
    pub(super) order: BTreeMap<ScopeId, OrderNode>,
    /// The time of the shares in `order`.
    pub(super) ranked_at: LogTime,
    pub(super) legacy: legacy::Indexes,
    /// Waiters that fit or fail alike, without claimants.
    pub(super) classes: BTreeMap<Shape, BTreeSet<HoldId>>,
    /// Claimants and the first of each class, by root.
    pub(super) scanned: BTreeSet<(ScopeId, HoldId)>,
    /// Both are empty between events.
    pub(super) stale_loads: BTreeSet<Place>,
    pub(super) stale_queues: BTreeSet<ScopeId>,
}

pub(crate) fn toggle<T: Ord>(set: &mut BTreeSet<T>, item: T, is_in: bool) {
    if is_in {
        set.insert(item)
    } else {
        set.remove(&item)
    };
}

/// Changes a multiset.
pub(super) fn count<T: Ord + Copy>(counts: &mut BTreeMap<T, isize>, item: T, more: isize) {
    let count = counts.entry(item).or_default();
    *count += more;
    if *count == 0 {
        counts.remove(&item);
    }
}

impl Pool {
    #[inline]
    pub(crate) fn has(&self, rule: Since) -> bool {
        rule.holds_at(self.version)
    }

    /// All rows must be out of the indexes meanwhile.
    pub(crate) fn reset_order(&mut self, version: Version) {
        (self.version, self.order, self.legacy) = (version, BTreeMap::new(), Default::default());
    }

    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        let queues = if self.has(rules::FAIR_SHARING) { self.order.len() } else { self.legacy.queues.len() };
        queues > 0 || !self.loads.is_empty() || !self.histories.is_empty()
    }

    pub(crate) fn next_deadline(&self) -> Option<LogTime> {
        self.deadlines.first().map(|(time, _)| *time)
    }

    pub(crate) fn row(&self, holds: &Holds, key: PoolKey) -> Option<PoolRow> {
        Some(match key {
            PoolKey::Preemptible(id) => PoolRow::Preemptible(id, *self.preemptible.get(&id)?),
            PoolKey::Waiter(id) => PoolRow::Waiter(self.waiters.get(&id)?.clone()),
            PoolKey::Progress(root) => PoolRow::Progress(root, *self.progress.get(&root)?),
            PoolKey::Flags(id) => PoolRow::Flags(id, Some(holds.hold_flags(id)).filter(|flags| flags.any())?),
            PoolKey::Job(id) => PoolRow::Job(id, *holds.jobs.get(&id)?),
            PoolKey::Name(id) => PoolRow::Name(id, holds.hold_name(id)?.clone()),
            PoolKey::History(scope) => PoolRow::History(scope, self.histories.get(&scope)?.clone()),
            PoolKey::Retired(root) => PoolRow::Retired(root, self.retired.get(&root)?.clone()),
        })
    }

    pub(crate) fn rows(&self, holds: &Holds) -> impl Iterator<Item = PoolRow> {
        (self.preemptible.iter().map(|(id, terms)| PoolRow::Preemptible(*id, *terms)))
            .chain(self.waiters.values().cloned().map(PoolRow::Waiter))
            .chain(self.progress.iter().map(|(root, progress)| PoolRow::Progress(*root, *progress)))
            .chain(holds.flagged().map(|(id, flags)| PoolRow::Flags(id, flags)))
            .chain(holds.jobs.iter().map(|(id, terms)| PoolRow::Job(*id, *terms)))
            .chain(holds.names.iter().map(|(id, name)| PoolRow::Name(*id, name.clone())))
            .chain(self.histories.iter().map(|(scope, history)| PoolRow::History(*scope, history.clone())))
            .chain(self.retired.iter().map(|(root, retired)| PoolRow::Retired(*root, retired.clone())))
    }

    pub(crate) fn head(&self, root: ScopeId) -> Option<&Waiter> {
        self.heads(root).next()
    }

    /// By appointment.
    pub(crate) fn heads(&self, root: ScopeId) -> impl Iterator<Item = &Waiter> {
        self.heads.range(of_root(root, 0)).map(|(.., id)| &*self.waiters[id])
    }

    pub(crate) fn notices(&self, root: ScopeId) -> impl Iterator<Item = (HoldId, Notice)> {
        self.notices.range(of_root(root, 0)).filter_map(|&(.., id)| Some((id, self.preemptible(id)?.notice?)))
    }

    /// The holds whose run times end from a time on, earliest first.
    pub(crate) fn run_ends(&self, root: ScopeId, from: LogTime) -> impl Iterator<Item = (LogTime, HoldId)> {
        self.run_ends.range(of_root(root, from)).map(|&(_, time, id)| (time, id))
    }

    pub(crate) fn history(&self, scope: ScopeId) -> Option<&History> {
        self.histories.get(&scope).map(Arc::as_ref)
    }

    pub(crate) fn retired(&self, root: ScopeId) -> Option<&Retired> {
        self.retired.get(&root).map(Arc::as_ref)
    }

    /// At least the longest notice of the preemptible holds in a pool. Deeper scopes cannot lengthen that of their team.
    pub(crate) fn longest_notice(&self, tree: &Tree, (scope, resource): Place) -> u64 {
        let of_teams = self.child_notices.range((scope, 0)..=(scope, u64::MAX)).next_back();
        // A borrower may hold its other resources outside the pool.
        let root = tree.path_up(scope).last().map_or(scope, |root| root.id);
        let lent = self.resources_at(root).filter(|place| self.load_at(tree, *place, View::Lent) > 0);
        let set =
            lent.filter_map(|place| tree.set_notice((scope, place.1))).chain(of_teams.map(|(key, _)| key.1));
        // A hold that was just granted keeps its room for its minimum run time.
        let quotas = tree.path_up(scope).flat_map(Scope::accounts).filter_map(|it| it.quota.as_ref());
        let min_runs = quotas.filter_map(|quota| quota.policy.sharing().min_run_ms);
        set.chain(min_runs).fold(tree.notice_at(scope, &[resource], &[]), u64::max)
    }

    /// In the order of their claims.
    pub(crate) fn claimants(&self, root: ScopeId) -> impl Iterator<Item = &Waiter> {
        self.claims.range(of_root(root, 0)).map(|(.., id)| &*self.waiters[id])
    }

    pub(crate) fn resources_at(&self, scope: ScopeId) -> impl Iterator<Item = Place> {
        self.loads.range(places_at(scope)).map(|(place, _)| *place)
    }

    /// A hold must be out of the indexes while one of its rows changes.
    pub(crate) fn set_row(&mut self, tree: &Tree, holds: &mut Holds, key: PoolKey, row: Option<PoolRow>) {
        self.row(holds, key).iter().for_each(|old| self.index_row(tree, old, false));
        match (key, &row) {
            (_, Some(PoolRow::Preemptible(id, terms))) => drop(self.preemptible.insert(*id, *terms)),
            (_, Some(PoolRow::Waiter(waiter))) => drop(self.waiters.insert(waiter.id, waiter.clone())),
            (_, Some(PoolRow::Progress(root, progress))) => drop(self.progress.insert(*root, *progress)),
            (_, Some(PoolRow::Flags(id, flags))) => holds.set_flags(*id, Some(*flags)),
            (_, Some(PoolRow::Job(id, terms))) => drop(holds.jobs.insert(*id, *terms)),
            (_, Some(PoolRow::Name(id, name))) => holds.names.set(*id, Some(name)),
            (_, Some(PoolRow::History(scope, history))) => _ = self.histories.insert(*scope, history.clone()),
            (_, Some(PoolRow::Retired(root, retired))) => drop(self.retired.insert(*root, retired.clone())),
            (PoolKey::Preemptible(id), None) => drop(self.preemptible.remove(&id)),
            (PoolKey::Waiter(id), None) => drop(self.waiters.remove(&id)),
            (PoolKey::Progress(root), None) => drop(self.progress.remove(&root)),
            (PoolKey::Flags(id), None) => holds.set_flags(id, None),
            (PoolKey::Job(id), None) => drop(holds.jobs.remove(&id)),
            (PoolKey::Name(id), None) => holds.names.set(id, None),
            (PoolKey::History(scope), None) => drop(self.histories.remove(&scope)),
            (PoolKey::Retired(root), None) => drop(self.retired.remove(&root)),
        }
        row.iter().for_each(|new| self.index_row(tree, new, true));
    }

    fn index_row(&mut self, tree: &Tree, row: &PoolRow, is_in: bool) {
        if let Some(time) = row.deadline() {
            toggle(&mut self.deadlines, (time, row.key()), is_in);
        }
        match row {
            PoolRow::Preemptible(id, terms) => {
                let Some(notice) = terms.notice else { return };
                toggle(&mut self.notices, (notice.root, notice.revision, *id), is_in);
                toggle(&mut self.victims, (notice.claimant, *id), is_in);
                if !self.has(rules::FAIR_SHARING) {
                    self.index_old_claim(tree, notice.claimant, true);
                }
            }
            PoolRow::Waiter(waiter) => self.index_waiter(tree, waiter, is_in),
            PoolRow::History(scope, _) => drop(self.stale_queues.insert(*scope)),
            PoolRow::Progress(..)
            | PoolRow::Flags(..)
            | PoolRow::Job(..)
            | PoolRow::Name(..)
            | PoolRow::Retired(..) => {}
        }
    }

    fn index_waiter(&mut self, tree: &Tree, waiter: &Waiter, is_in: bool) {
        let (root, sign) = (tree.root_of(waiter.home()), if is_in { 1 } else { -1 });
        for line in waiter.choices().iter().flatten() {
            count(&mut self.awaited, line.place(), sign);
            count(&mut self.awaited, (root, line.resource), sign);
        }
        self.stale_queues.insert(waiter.home());
        if waiter.is_head() {
            toggle(&mut self.heads, (root, waiter.seniority, waiter.id), is_in);
        }
        if waiter.is_claimant() {
            self.index_claim(tree, waiter, root, is_in);
        }
        let first = self.index_class(tree, waiter, root, is_in);
        if !self.has(rules::FAIR_SHARING) {
            return self.index_old_waiter(tree, waiter, first, sign);
        }
        self.index_turn(tree, waiter, first, sign);
        for (place, units) in waiter.demands(tree).flatten() {
            self.adjust_load(place, View::Wanted, sign as i128 * units);
            self.adjust_load(place, View::FirmWanted, i128::from(waiter.is_firm()) * sign as i128 * units);
        }
        if waiter.is_claimant() && !waiter.is_firm() {
            let order = VictimOrder::new(waiter.priority(), waiter.seniority, waiter.id);
            for (place, units) in waiter.demand(tree) {
                self.adjust_load(place, View::Lent, sign as i128 * units);
                toggle(&mut self.candidates, (place, order), is_in);
            }
        }
    }

    fn index_claim(&mut self, tree: &Tree, claimant: &Waiter, root: ScopeId, is_in: bool) {
        toggle(&mut self.claims, (root, claimant.revision, claimant.id), is_in);
        toggle(&mut self.scanned, (root, claimant.id), is_in);
        let firm = claimant.is_firm().then_some(View::Firm);
        for (place, units) in claimant.demand(tree) {
            for view in [View::Claimed, View::Projected, View::Earmarked].into_iter().chain(firm) {
                self.adjust_load(place, view, if is_in { units } else { -units });
            }
        }
    }

    /// A term of a hold counts while both of their rows exist, so those can come and go in any order.
    #[inline]
    pub(crate) fn index_hold(&mut self, tree: &Tree, holds: &Holds, id: HoldId, is_in: bool) {
        self.index_preemptible(tree, holds, id, is_in);
        let (is_lasting, run) = (holds.hold_flags(id).lasting, holds.job_terms(id).run);
        if !is_lasting && run.is_none() || !self.has(rules::FAIR_SHARING) {
            return;
        }
        for (place, units) in holds.live_hold(id).into_iter().flat_map(|hold| tree.demand(&hold.lines)) {
            match run {
                Some(run) => toggle(&mut self.run_ends, (tree.root_of(place.0), run.ends_at, id), is_in),
                None => {
                    let units = if is_in { units } else { -units };
                    self.adjust_load(place, View::Lasting, units);
                    if self.preemptible(id).is_none() {
                        self.adjust_load(place, View::FirmLasting, units);
                    }
                }
            }
        }
    }

    #[inline]
    fn index_preemptible(&mut self, tree: &Tree, holds: &Holds, id: HoldId, is_in: bool) {
        let Some(&terms) = self.preemptible(id) else { return };
        let Some(hold) = holds.live_hold(id) else { return };
        let age = if self.has(rules::FAIR_SHARING) { terms.seniority } else { hold.created_at };
        let order = VictimOrder::new(terms.priority, age, id);
        for (place, units) in tree.demand(&hold.lines) {
            let units = if is_in { units } else { -units };
            self.adjust_load(place, View::Firm, -units);
            self.adjust_load(place, View::FirmWanted, -units);
            self.adjust_load(place, View::Lent, units);
            if let Some(notice) = terms.notice {
                self.adjust_load(place, View::Overdue, i128::from(notice.is_overdue) * units);
                self.adjust_load(place, View::Projected, -units);
            } else {
                self.adjust_load(place, View::Preemptible, units);
                toggle(&mut self.candidates, (place, order), is_in);
            }
        }
    }

    /// The counters or the policy of an account have changed.
    #[inline]
    pub(crate) fn invalidate_account(&mut self, tree: &Tree, place: Place) {
        if self.loads.contains_key(&place) || tree.sharing_at(place).guaranteed() > 0 {
            self.stale_loads.insert(place);
        }
        if self.queue_at(place.0).is_some() && tree.resource(place.1).kind == ResourceKind::Capacity {
            self.stale_queues.insert(place.0);
        }
    }

    /// A scope moves, or is deleted.
    pub(crate) fn invalidate_scope(&mut self, scope: ScopeId) {
        if self.is_active() {
            self.stale_loads.extend(self.resources_at(scope).collect::<Vec<_>>());
            self.stale_queues.insert(scope);
        }
    }

    /// Children mostly have the higher numbers, so they go first.
    #[inline(always)]
    pub(crate) fn refresh_pool(&mut self, tree: &Tree, now: LogTime) {
        self.advance_ranking(now);
        if self.stale_loads.is_empty() && self.stale_queues.is_empty() {
            return;
        }
        while let Some(place) = self.stale_loads.pop_last() {
            self.refresh_load(tree, place);
            if self.queue_at(place.0).is_some() {
                self.stale_queues.insert(place.0);
            }
        }
        let refresh = if self.has(rules::FAIR_SHARING) { Self::refresh_order } else { Self::refresh_queue };
        while let Some(scope) = self.stale_queues.pop_last() {
            refresh(self, tree, scope);
        }
    }

    /// Whether a waiter has a line at a scope, or in the tree of a root.
    pub(crate) fn is_awaited(&self, scope: ScopeId) -> bool {
        self.awaited.range(places_at(scope)).next().is_some()
    }

    pub(crate) fn waiter(&self, id: HoldId) -> Option<&Waiter> {
        self.waiters.get(&id).map(Arc::as_ref)
    }

    /// By arrival.
    pub(crate) fn waiters_from(&self, id: HoldId) -> impl Iterator<Item = &Waiter> {
        self.waiters.range(id..).map(|(_, waiter)| &**waiter)
    }

    /// The number of waiters whose first line is at or below a scope.
    pub(crate) fn queue_depth(&self, scope: ScopeId) -> usize {
        self.queue_at(scope).map_or(0, isize::unsigned_abs)
    }

    /// The depth of a scope's node in the order, if it has one.
    fn queue_at(&self, scope: ScopeId) -> Option<isize> {
        if !self.has(rules::FAIR_SHARING) {
            return Some(self.legacy.queues.get(&scope)?.depth);
        }
        Some(self.order_at(scope)?.depth)
    }

    /// `None` for a firm hold.
    #[inline]
    pub(crate) fn preemptible(&self, id: HoldId) -> Option<&Preemptible> {
        self.preemptible.get(&id)
    }

    /// Of all trees.
    pub(crate) fn preemptible_holds(&self) -> impl Iterator<Item = HoldId> {
        self.preemptible.keys().copied()
    }

    /// All live holds with a notice.
    pub(crate) fn victims(&self) -> impl Iterator<Item = HoldId> {
        self.victims.iter().map(|(_, victim)| *victim)
    }

    pub(crate) fn victims_of(&self, claimant: HoldId) -> impl Iterator<Item = HoldId> {
        self.victims.range((claimant, 0)..=(claimant, HoldId::MAX)).map(|(_, victim)| *victim)
    }

    pub(crate) fn waiters(&self) -> &BTreeMap<HoldId, Arc<Waiter>> {
        &self.waiters
    }

    pub(crate) fn progress(&self, root: ScopeId) -> Option<Progress> {
        self.progress.get(&root).copied()
    }

    pub(crate) fn due(&self, now: LogTime) -> impl Iterator<Item = PoolKey> {
        self.deadlines.iter().take_while(move |(time, _)| *time <= now).map(|(_, key)| *key)
    }

    /// Of the account of a line, or of its root.
    pub(crate) fn has_waiters_for(&self, place: Place) -> bool {
        self.awaited.contains_key(&place)
    }

    pub(crate) fn is_active_in(&self, root: ScopeId) -> bool {
        self.queue_at(root).is_some()
            || self.histories.contains_key(&root)
            || self.resources_at(root).next().is_some()
    }

    /// The first waiter from an id on that a scan examines.
    pub(crate) fn next_scanned(&self, root: ScopeId, from: HoldId) -> Option<HoldId> {
        self.scanned.range((root, from)..=(root, HoldId::MAX)).next().map(|(_, id)| *id)
    }

    pub(crate) fn next_victim(&self, place: Place, after: Option<VictimOrder>) -> Option<VictimOrder> {
        let first = VictimOrder::new(i32::MIN, u64::MAX, HoldId::MAX);
        let from = after.map_or(Bound::Included((place, first)), |order| Bound::Excluded((place, order)));
        let &(found, order) = self.candidates.range((from, Bound::Unbounded)).next()?;
        (found == place).then_some(order)
    }

    /// The places with a candidate for preemption of their own.
    pub(crate) fn victim_lines(&self) -> impl Iterator<Item = Place> {
        let last = VictimOrder::new(i32::MAX, 0, 0);
        let next = move |line: &Place| {
            self.candidates.range((Bound::Excluded((*line, last)), Bound::Unbounded)).next().map(|it| it.0)
        };
        std::iter::successors(self.candidates.first().map(|it| it.0), next)
    }

    pub(crate) fn borrowing_children(&self, place: Place) -> impl Iterator<Item = Place> {
        let children = self.borrowers.range((place, ScopeId(0))..=(place, ScopeId(u32::MAX)));
        children.map(move |(_, child)| (*child, place.1))
    }

    pub(crate) fn awaited_roots(&self, tree: &Tree) -> impl Iterator<Item = ScopeId> {
        self.awaited.keys().map(|place| tree.root_of(place.0))
    }
}

fn of_root(root: ScopeId, from: u64) -> RangeInclusive<(ScopeId, u64, HoldId)> {
    (root, from, 0)..=(root, u64::MAX, HoldId::MAX)
}

impl PoolRow {
    fn deadline(&self) -> Option<LogTime> {
        match self {
            Self::Preemptible(_, terms) => {
                terms.notice.filter(|notice| !notice.is_overdue).map(|notice| notice.until)
            }
            Self::Waiter(waiter) => Some(waiter.terms.deadline),
            Self::Job(_, terms) => terms.deadline(),
            Self::Flags(..) | Self::Name(..) | Self::History(..) | Self::Retired(..) => None,
            Self::Progress(_, progress) => {
                progress.cursor.map(|cursor| cursor.moved_at).into_iter().chain(progress.retry_at).min()
            }
        }
    }
}
