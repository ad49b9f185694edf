//! Folding events into the past of scopes in pools. A tree has none until it has a guarantee, a waiter or a
//! preemptible hold.

use std::collections::BTreeMap;

use crate::event::Touched;
use crate::pool::{HISTORY_DECIMALS, History, LaneHistory, NoticeCause, PoolKey, PoolRow, rescaled};
use crate::state::{Row, RowKey};
use crate::{Body, Event, HoldId, Place, ResourceKind, ScopeId, State};

/// The deleted scopes that a tree remembers: those that borrowed the most.
const MAX_RETIRED: usize = 256;

/// The sets of contended resources for which a team remembers its last head.
const MAX_CONTESTS: usize = 16;

impl State {
    fn change_history(&mut self, scope: ScopeId, change: impl FnOnce(&Self, &mut History)) {
        let mut history = self.pool.history(scope).cloned().unwrap_or_default();
        change(self, &mut history);
        if history != *self.pool.history(scope).unwrap_or(&History::default()) {
            self.write(Row::Pool(PoolRow::History(scope, history.into())));
        }
    }

    /// The capacities that an event touches, with their growth at the scale of histories.
    pub(super) fn growths<'a>(&'a self, event: &'a Event) -> impl Iterator<Item = (Place, i128)> {
        let is_counted = |it: &&Touched| {
            self.resource(it.resource).kind == ResourceKind::Capacity && self.find_scope(it.scope).is_some()
        };
        event.touched.iter().filter(is_counted).map(|it| {
            let [used, held] = [it.used_change, it.held_change]
                .map(|it| rescaled(it.mantissa(), it.scale(), HISTORY_DECIMALS));
            ((it.scope, it.resource), used.saturating_add(held))
        })
    }

    /// After the counters of an event are folded.
    pub(super) fn note_borrowing(&mut self, event: &Event) {
        let growths: Vec<_> = self.growths(event).collect();
        let Some(root) = growths.first().map(|(place, _)| self.root_of(place.0)) else { return };
        let is_new = event.details.scheduling.preemptible
            || self.pool.resources_at(root).any(|top| self.is_pooled(top));
        if !is_new && self.pool.history(root).is_none() {
            return;
        }
        let mut below = BTreeMap::<Place, i128>::new();
        for &((scope, resource), growth) in &growths {
            if let Some(parent) = self.scope(scope).parent {
                let sum = below.entry((parent, resource)).or_default();
                *sum = sum.saturating_add(growth);
            }
        }
        let admitted = if matches!(&event.body, Body::Reserved(_)) { event.revision } else { 0 };
        for (place @ (id, resource), growth) in growths {
            let own =
                event.hold().map_or(0, |_| growth.saturating_sub(below.get(&place).copied().unwrap_or(0)));
            self.change_history(id, |state, History { subtree, own: lane, .. }| {
                let (scope, taken) = (state.scope(id), state.taken_at(place));
                let scaled =
                    |units| rescaled(units, state.resource(resource).decimals.into(), HISTORY_DECIMALS);
                let half_life = |scope| state.tree.half_life_below((scope, resource));
                let borrowed = scaled(taken - state.sharing_at(place).guaranteed());
                subtree.set_level(resource, borrowed, event.time, half_life(scope.parent.unwrap_or(id)));
                subtree.admitted = subtree.admitted.max(admitted);
                if own != 0 && !(scope.children.is_empty() && lane.borrowing.is_empty()) {
                    let level = lane.of(resource).level.saturating_add(own).min(scaled(taken));
                    lane.set_level(resource, level, event.time, half_life(id));
                    lane.admitted = lane.admitted.max(admitted);
                }
            });
        }
    }

    /// Before a hold shrinks or ends. A voluntary release ends every backoff in its tree.
    #[inline]
    pub(super) fn note_release(&mut self, event: &Event, id: HoldId) {
        if !self.pool.is_active() {
            return;
        }
        let notice = self.preemptible(id).and_then(|terms| terms.notice);
        let root =
            self.growths(event).find(|(_, growth)| *growth < 0).map(|(place, _)| self.root_of(place.0));
        if let Some(root) = root.filter(|root| self.pool.history(*root).is_some())
            && notice.is_none_or(|notice| notice.cause == Some(NoticeCause::RunTime))
        {
            self.change_history(root, |_, history| history.released = event.revision);
        }
    }

    pub(super) fn note_preemption(&mut self, id: HoldId) {
        let revision = self.revision;
        for ((scope, _), _) in self.demand_of(id) {
            self.change_history(scope, |_, history| history.preempted = revision);
        }
    }

    pub(super) fn note_appointment(&mut self, home: ScopeId) {
        self.change_history(self.pool.team_of(&self.tree, home), |state, it| it.appointed_at = state.time);
    }

    pub(super) fn note_contest(&mut self, head: HoldId) {
        let head = &self.pool.waiters()[&head];
        let contest = self.pool.contest_of(&self.tree, head).to_vec();
        self.change_history(self.pool.team_of(&self.tree, head.home()), |state, it| {
            it.appointments.insert(contest, state.time);
            if it.appointments.len() > MAX_CONTESTS {
                let oldest = it.appointments.iter().min_by_key(|(_, time)| **time);
                it.appointments.remove(&oldest.map(|(contest, _)| contest.clone()).unwrap_or_default());
            }
        });
    }

    /// It survives a rename of the root.
    fn path_in_tree(&self, id: ScopeId) -> &str {
        let path = &self.scope(id).path;
        &path.as_str()[path.tree().len()..]
    }

    /// Before a scope is deleted.
    pub(super) fn retire_history(&mut self, id: ScopeId) {
        let root = self.root_of(id);
        if let Some(history) = self.pool.history(id).filter(|it| !it.subtree.borrowing.is_empty()) {
            let mut retired = self.pool.retired(root).cloned().unwrap_or_default();
            retired.insert(self.path_in_tree(id).to_owned(), history.subtree.clone());
            if retired.len() > MAX_RETIRED {
                let least = retired.iter().min_by_key(|(_, lane)| self.weight_of(id, lane));
                retired.remove(&least.map(|(path, _)| path.clone()).unwrap_or_default());
            }
            self.write(Row::Pool(PoolRow::Retired(root, retired.into())));
        }
        for key in [PoolKey::History, PoolKey::Retired, PoolKey::Progress] {
            self.erase(RowKey::Pool(key(id)));
        }
    }

    fn weight_of(&self, scope: ScopeId, lane: &LaneHistory) -> Option<i128> {
        let half_life = |resource| self.tree.half_life_below((self.root_of(scope), resource));
        lane.borrowing.iter().map(|(resource, it)| it.average_at(self.time, half_life(*resource))).max()
    }

    /// A scope without a past takes over that of a deleted one at its path.
    pub(super) fn revive_history(&mut self, id: ScopeId) {
        let retired = self.pool.retired(self.root_of(id)).filter(|_| self.pool.history(id).is_none());
        if let Some(lane) = retired.and_then(|retired| retired.get(self.path_in_tree(id))).cloned() {
            self.change_history(id, |_, history| history.subtree = lane);
        }
    }
}
