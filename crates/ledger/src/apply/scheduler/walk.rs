//! Finds the next waiter that may fit or preempt. Shares change with each grant, so each step starts at the root.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::prospect::{Known, Prospect, Prospects, Stage};
use super::{Blocks, LOOKAHEAD};
use crate::decide::Context;
use crate::decide::pool::reclaim::DECISION_STEPS;
use crate::decide::pool::{firm, forecast, shared};
use crate::pool::{Demand, Lane, OrderNode, Shape, Turn, Waiter, shape};
use crate::{HoldId, ScopeId, State, rules};

/// The steps that one stage spends on the blocked waiters of a team, and on those of all teams.
const TEAM_STEPS: usize = LOOKAHEAD * DECISION_STEPS;
const STAGE_STEPS: usize = 8 * TEAM_STEPS;

/// So many waiters are ruled out by their needs in one step.
const PARKED_PER_STEP: usize = 32;

/// The waiters behind one under a full label cap that are searched for other labels.
const MAX_SAME_LABELS: usize = 1024;

pub(super) struct Walk {
    root: ScopeId,
    stage: Stage,
    /// The undrawn lines of open bookings.
    booked: Demand,
    known: RefCell<Known>,
    /// A grant makes no room, so these stay blocked.
    blocked: BTreeSet<HoldId>,
    /// By scope: blocked requests, none of which would be helped by asking for more.
    hopeless: BTreeMap<ScopeId, Vec<Shape>>,
    /// A waiter that stands in for the first of its class, which a label cap blocks.
    relabelled: Option<HoldId>,
    /// These and the next three last for one stage.
    skipped: BTreeSet<HoldId>,
    /// The last turn that was reached in each scope.
    reached: BTreeMap<ScopeId, Turn>,
    done: BTreeSet<(ScopeId, ScopeId)>,
    spent: BTreeMap<Option<ScopeId>, usize>,
    unpaid: usize,
    is_cut_off: bool,
}

impl Walk {
    pub(super) fn new(cx: Context<'_>, root: ScopeId) -> Self {
        let open = forecast::openings(cx, root).into_iter().next();
        Self {
            root,
            stage: Stage::Entitled,
            booked: open.map(|opening| opening.change).unwrap_or_default(),
            known: RefCell::default(),
            blocked: BTreeSet::new(),
            hopeless: BTreeMap::new(),
            relabelled: None,
            skipped: BTreeSet::new(),
            reached: BTreeMap::new(),
            done: BTreeSet::new(),
            spent: BTreeMap::new(),
            unpaid: 0,
            is_cut_off: false,
        }
    }

    pub(super) fn begin(&mut self, stage: Stage) {
        (self.skipped, self.reached, self.done, self.spent, self.is_cut_off) = Default::default();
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

    pub(super) fn block(&mut self, state: &State, waiter: &Waiter, decisions: usize, blocks: Blocks) {
        self.blocked.insert(waiter.id);
        self.charge(state, waiter.home(), decisions * DECISION_STEPS);
        match blocks {
            Blocks::Labelled => {
                let labels = |it: &Waiter| it.terms.tags.as_ref().map(|tags| tags.labels.clone());
                let mut others = state.pool.behind(&state.tree, waiter).take(MAX_SAME_LABELS);
                let other = others.find(|it| labels(it) != labels(waiter));
                self.relabelled = other.map(|it| it.id);
            }
            Blocks::Equal => {}
            Blocks::Larger => {
                self.hopeless.entry(waiter.home()).or_default().push(shape(&state.tree, waiter));
            }
        }
    }

    fn is_parked(&self, state: &State, scope: ScopeId, id: HoldId) -> bool {
        self.hopeless.get(&scope).is_some_and(|smaller| {
            let own = shape(&state.tree, &state.pool.waiters()[&id]);
            smaller.iter().any(|it| own.is_at_least(it))
        })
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

    fn steps_left(&self, team: Option<ScopeId>) -> usize {
        let left = |payer, most: usize| most.saturating_sub(self.spent.get(&payer).copied().unwrap_or(0));
        left(None, STAGE_STEPS).min(if team.is_some() { left(team, TEAM_STEPS) } else { usize::MAX })
    }

    fn is_spent(&mut self, team: Option<ScopeId>) -> bool {
        let is_spent = self.steps_left(team) == 0;
        self.is_cut_off |= is_spent;
        is_spent
    }

    fn is_new(&self, id: HoldId) -> bool {
        !self.blocked.contains(&id) && !self.skipped.contains(&id)
    }

    /// Heads come first.
    pub(super) fn next(&mut self, cx: Context<'_>) -> Option<HoldId> {
        let node = cx.state.pool.order_at(self.root).filter(|_| !self.is_spent(None))?;
        let relabelled = self.relabelled.take().filter(|id| {
            let team = cx.state.pool.team_of(&cx.state.tree, cx.state.pool.waiters()[id].home());
            !self.is_spent(Some(team))
        });
        let heads = cx.state.pool.heads(self.root).map(|head| head.id);
        heads.chain(relabelled).find(|id| self.is_new(*id)).or_else(|| {
            self.unpaid += self.booked.len();
            let known = std::mem::take(&mut self.known);
            let found =
                self.in_subtree(&Prospects::new(cx, self.stage, &self.booked, &known), self.root, node);
            self.known = known;
            found
        })
    }

    fn in_subtree(&mut self, tree: &Prospects<'_>, scope: ScopeId, node: &OrderNode) -> Option<HoldId> {
        let state = tree.cx.state;
        let ranks = match tree.room(scope, true).prospect(&node.lane.as_ref()?.needs) {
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
                true => self.in_scope(tree, scope, node),
                false => self.in_subtree(tree, lane, state.pool.order_at(lane)?),
            };
            if found.is_some() {
                return found;
            }
            self.done.insert((scope, lane));
            self.pass_over(state, lane);
        }
        None
    }

    fn in_scope(&mut self, tree: &Prospects<'_>, scope: ScopeId, node: &OrderNode) -> Option<HoldId> {
        let (state, stage, Lane { needs, .. }) = (tree.cx.state, self.stage, node.own_lane.as_ref()?);
        let (team, lowest) =
            (state.pool.team_of(&state.tree, scope), state.pool.lowest_priority(&state.tree, scope, needs));
        let mut room = tree.room(scope, false);
        let best = room.prospect(needs);
        let is_hopeful = |priority: i32| {
            best == Prospect::Open || best == Prospect::Preempting && stage == Stage::Any && priority > lowest
        };
        let top = state.pool.top_priority(scope).filter(|top| is_hopeful(*top))?;
        if node.own.len() > 1 && needs.iter().all(|need| need.is_firm) {
            let swept =
                needs.iter().flat_map(|it| &it.units).map(|it| firm::sweep_size(state, (self.root, it.0)));
            let steps = DECISION_STEPS + swept.sum::<usize>();
            self.unpaid += steps;
            if !needs.iter().any(|need| shared::has_firm_room(tree.cx, scope, need, top)) {
                self.charge(state, scope, steps);
                return None;
            }
        }
        let per_step = if state.has(rules::PARKED_WAITERS) { PARKED_PER_STEP } else { 1 };
        let (most, mut passed, mut found) = (self.steps_left(Some(team)) * per_step, 0, None);
        let mut reached = self.reached.get(&scope).copied();
        let rest = node.own.range((reached.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded));
        for (&turn @ Turn { priority, id }, needs) in rest.take_while(|(turn, _)| is_hopeful(turn.priority.0))
        {
            if !self.is_new(id) {
                continue;
            }
            if passed == most {
                self.is_cut_off = true;
                break;
            }
            reached = Some(turn);
            if needs.iter().any(|need| room.may_help(need, priority.0, lowest))
                && !self.is_parked(state, scope, id)
            {
                found = Some(id);
                break;
            }
            passed += 1;
        }
        self.reached.extend(reached.map(|turn| (scope, turn)));
        self.unpaid += passed / per_step;
        self.charge(state, scope, passed / per_step);
        found
    }
}
