//! Finds the next waiter that may fit or preempt. Shares change with each grant, so each step starts at the root.

use std::collections::{BTreeMap, BTreeSet};

use super::LOOKAHEAD;
use crate::decide::Context;
use crate::decide::pool::reclaim::DECISION_STEPS;
use crate::decide::pool::{firm, forecast, shared};
use crate::pool::{Demand, Lane, Loads, Need, OrderNode, Turn, View, Waiter};
use crate::{HoldId, Place, ScopeId, State};

/// The steps that one stage spends on the blocked waiters of a team, and on those of all teams.
const TEAM_STEPS: usize = LOOKAHEAD * DECISION_STEPS;
const STAGE_STEPS: usize = 8 * TEAM_STEPS;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Those that may stay within a guarantee.
    Entitled,
    Any,
}

pub(super) struct Walk {
    root: ScopeId,
    stage: Stage,
    /// The undrawn lines of open bookings.
    booked: Demand,
    /// A grant makes no room, so these stay blocked.
    blocked: BTreeSet<HoldId>,
    /// These and the next two last for one stage.
    skipped: BTreeSet<HoldId>,
    done: BTreeSet<(ScopeId, ScopeId)>,
    spent: BTreeMap<Option<ScopeId>, usize>,
    unpaid: usize,
    is_cut_off: bool,
}

/// The loads against which needs are tested.
struct Room<'a> {
    cx: Context<'a>,
    claimed: Loads<'a>,
    firm: Loads<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Prospect {
    /// The firm formula fails, which no victim changes.
    None,
    /// Only by priority, or by a guarantee further down.
    Preempting,
    Open,
}

impl Walk {
    pub(super) fn new(cx: Context<'_>, root: ScopeId) -> Self {
        let open = forecast::openings(cx, root).into_iter().next();
        Self {
            root,
            stage: Stage::Entitled,
            booked: open.map(|opening| opening.change).unwrap_or_default(),
            blocked: BTreeSet::new(),
            skipped: BTreeSet::new(),
            done: BTreeSet::new(),
            spent: BTreeMap::new(),
            unpaid: 0,
            is_cut_off: false,
        }
    }

    pub(super) fn begin(&mut self, stage: Stage) {
        (self.skipped, self.done, self.spent, self.is_cut_off) = Default::default();
        self.stage = stage;
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.is_cut_off
    }

    /// Its own steps since the last call.
    pub(super) fn take_steps(&mut self) -> usize {
        std::mem::take(&mut self.unpaid)
    }

    pub(super) fn skip(&mut self, state: &State, waiter: &Waiter) {
        self.skipped.insert(waiter.id);
        self.pass_over(state, waiter.home());
    }

    pub(super) fn block(&mut self, state: &State, waiter: &Waiter, decisions: usize) {
        self.blocked.insert(waiter.id);
        self.charge(state, waiter.home(), decisions * DECISION_STEPS);
    }

    fn pass_over(&mut self, state: &State, scope: ScopeId) {
        self.unpaid += 1;
        self.charge(state, scope, 1);
    }

    fn charge(&mut self, state: &State, scope: ScopeId, steps: usize) {
        for payer in [None, Some(state.pool.team_of(&state.tree, scope))] {
            *self.spent.entry(payer).or_default() += steps;
        }
    }

    fn is_spent(&mut self, team: Option<ScopeId>) -> bool {
        let spent = |payer| self.spent.get(&payer).copied().unwrap_or(0);
        let is_spent = spent(None) >= STAGE_STEPS || team.is_some() && spent(team) >= TEAM_STEPS;
        self.is_cut_off |= is_spent;
        is_spent
    }

    fn is_new(&self, id: HoldId) -> bool {
        !self.blocked.contains(&id) && !self.skipped.contains(&id)
    }

    /// Heads come first.
    pub(super) fn next(&mut self, cx: Context<'_>) -> Option<HoldId> {
        let node = cx.state.pool.order_at(self.root).filter(|_| !self.is_spent(None))?;
        cx.state.pool.heads(self.root).map(|head| head.id).find(|id| self.is_new(*id)).or_else(|| {
            let [claimed, firm] =
                [View::Claimed, View::Firm].map(|it| cx.state.loads(it).with(&self.booked, 1));
            self.unpaid += self.booked.len();
            self.in_subtree(&Room { cx, claimed, firm }, self.root, node)
        })
    }

    fn in_subtree(&mut self, room: &Room<'_>, scope: ScopeId, node: &OrderNode) -> Option<HoldId> {
        let state = room.cx.state;
        let ranks = match room.prospect(self.stage, scope, &node.lane.as_ref()?.needs, true) {
            Prospect::None => return None,
            Prospect::Preempting => &node.preempting,
            Prospect::Open => &node.ranks,
        };
        for lane in ranks.iter().map(|rank| rank.lane) {
            if self.done.contains(&(scope, lane)) {
                continue;
            }
            // The lanes of a pool belong to different teams.
            let team = state.pool.team_of(&state.tree, lane);
            if self.is_spent(Some(team).filter(|team| *team != lane)) {
                return None;
            }
            let found = match lane == scope {
                true => self.in_scope(room, scope, node),
                false => self.in_subtree(room, lane, state.pool.order_at(lane)?),
            };
            if found.is_some() {
                return found;
            }
            self.done.insert((scope, lane));
            self.pass_over(state, lane);
        }
        None
    }

    fn in_scope(&mut self, room: &Room<'_>, scope: ScopeId, node: &OrderNode) -> Option<HoldId> {
        let (state, stage, Lane { needs, .. }) = (room.cx.state, self.stage, node.own_lane.as_ref()?);
        let (team, lowest) =
            (state.pool.team_of(&state.tree, scope), state.pool.lowest_priority(scope, needs));
        let is_hopeful = |prospect, priority: i32| {
            prospect == Prospect::Open
                || prospect == Prospect::Preempting && stage == Stage::Any && priority > lowest
        };
        let best = room.prospect(stage, scope, needs, false);
        let top = state.pool.top_priority(scope).filter(|top| is_hopeful(best, *top))?;
        if node.own.len() > 1 && needs.iter().all(|need| need.is_firm) {
            let swept =
                needs.iter().flat_map(|it| &it.units).map(|it| firm::sweep_size(state, (self.root, it.0)));
            let steps = DECISION_STEPS + swept.sum::<usize>();
            self.unpaid += steps;
            if !needs.iter().any(|need| shared::has_firm_room(room.cx, scope, need, top)) {
                self.charge(state, scope, steps);
                return None;
            }
        }
        let hopeful = node.own.iter().take_while(|(turn, _)| is_hopeful(best, turn.priority.0));
        for (&Turn { priority, id }, needs) in hopeful {
            if !self.is_new(id) {
                continue;
            }
            if self.is_spent(Some(team)) {
                return None;
            }
            if is_hopeful(room.prospect(stage, scope, needs, false), priority.0) {
                return Some(id);
            }
            self.skip(state, &state.pool.waiters()[&id]);
        }
        None
    }
}

impl Room<'_> {
    /// The best among some needs at a scope, or anywhere in its subtree.
    fn prospect(&self, stage: Stage, scope: ScopeId, needs: &[Need], is_subtree: bool) -> Prospect {
        let Context { state, now, .. } = self.cx;
        // The floors below a scope may absorb a need there.
        let exceeds = |loads: &Loads<'_>,
                       floors,
                       (line, units): (Place, i128),
                       bound: &dyn Fn(Place) -> Option<i128>| {
            let absorbed = if is_subtree { state.load_at(line, floors) } else { 0 };
            let mut with = loads.clone();
            with.add(line, (units - absorbed).max(0));
            state
                .places_up(line)
                .any(|it| bound(it).is_some_and(|bound| with.at(it) > bound.max(loads.at(it))))
        };
        let ceiling = |place| state.enforced_ceiling(place, now);
        let is_full = |(line, units)| {
            state
                .places_up(line)
                .any(|it| ceiling(it).is_some_and(|ceiling| state.taken_at(it) + units > ceiling))
                || exceeds(&self.claimed, View::Kept, (line, units), &ceiling)
        };
        let is_covered = |(line, units): (Place, i128)| {
            state.places_up(line).any(|place| state.pool.may_cover(&state.tree, place, units))
                && (state.pool.is_contended(&state.tree, line)
                    || state.bookings.is_booked((state.root_of(scope), line.1)))
        };
        let prospects = needs.iter().map(|need| {
            let lines = || need.units.iter().map(|&(resource, units)| ((scope, resource), units));
            if need.is_firm
                && lines().any(|it| exceeds(&self.firm, View::Promised, it, &|at| firm::ceiling(state, at)))
            {
                Prospect::None
            } else if need.units.is_empty()
                || stage == Stage::Any && !lines().any(is_full)
                || lines().any(is_covered)
            {
                Prospect::Open
            } else {
                Prospect::Preempting
            }
        });
        prospects.max().unwrap_or(Prospect::None)
    }
}
