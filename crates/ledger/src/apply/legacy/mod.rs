//! The scheduler before `FAIR_SHARING`.

use std::sync::Arc;

use super::scheduler::{Algorithm, Blocks, Examined, Run};
use crate::decide::Context;
use crate::decide::legacy::{earmarks, reclaim};
use crate::decide::pool::queue;
use crate::decide::pool::reclaim::DECISION_STEPS;
use crate::event::{QueueChange, WaitEnd};
use crate::outcome::Blocking;
use crate::pool::legacy::{LOOKAHEAD, Pass, Stage};
use crate::pool::{Earmark, Waiter};
use crate::tree::Rule;
use crate::value::Setting;
use crate::{HoldId, Rejection, ScopeId};

/// So many candidates cost as much as one waiter.
const CANDIDATES_PER_WAITER: usize = 4;

pub(super) const ALGORITHM: Algorithm = Algorithm {
    follow_request: |_, _| {},
    pass: |run, root| run.old_pass(root),
    examine: |run, id| run.old_examine(id, Stage::Backfill),
    spares_victims: false,
};

impl Run<'_> {
    fn next(&self, pass: &mut Pass, root: ScopeId) -> Option<(Stage, HoldId)> {
        let cx @ Context { state, now, .. } = self.context();
        let ceiling = |place| state.enforced_ceiling(place, now);
        pass.next((&state.pool, &state.tree), root, &ceiling, |head| earmarks::bottleneck(cx, head))
    }

    /// `None` when the budget ran out. It stops only after an event, so that a repeat gets further.
    fn old_pass(&mut self, root: ScopeId) -> Option<bool> {
        let (mut pass, mut has_granted, mut may_stop) = (Pass::default(), false, true);
        while self.scheduler.budget > 0 || !may_stop {
            let Some((stage, id)) = self.next(&mut pass, root) else {
                if !std::mem::take(&mut has_granted) {
                    return Some(pass.is_complete());
                }
                // After grants, a waiter that was passed over may have to preempt or to earmark.
                pass = Pass::default();
                continue;
            };
            let examined = self.old_examine(id, stage);
            may_stop = !matches!(examined, Examined::Blocked(..));
            match examined {
                Examined::Blocked(cost, _) => pass.block(stage, id, cost),
                Examined::Left => has_granted = true,
                Examined::Changed => pass = Pass::default(),
            }
        }
        None
    }

    fn old_examine(&mut self, id: HoldId, stage: Stage) -> Examined {
        self.spend(DECISION_STEPS);
        let waiter = Arc::clone(&self.state.pool.waiters()[&id]);
        if stage == Stage::Entitled && !earmarks::is_entitled(self.state, &waiter) {
            return Examined::Blocked(1, Blocks::Equal);
        }
        match self.decide(&waiter) {
            _ if waiter.terms.deadline <= self.now => {
                self.change(id, QueueChange::Dequeued(WaitEnd::TimedOut));
            }
            Ok(_) if stage == Stage::Outranking => return Examined::Blocked(1, Blocks::Equal),
            Ok(decision) => self.record(decision),
            Err(Rejection::Denied(blocking)) => return self.denied(&waiter, stage, &blocking),
            Err(Rejection::Locked(_)) => return self.drop_earmark(&waiter),
            Err(rejection) => self.change(id, QueueChange::Dequeued(WaitEnd::Rejected(rejection.into()))),
        }
        if waiter.earmark.is_some() { Examined::Changed } else { Examined::Left }
    }

    fn denied(&mut self, waiter: &Waiter, stage: Stage, blocking: &[Blocking]) -> Examined {
        self.retry_by(queue::retry_at(self.context(), waiter, blocking));
        let has = |rule| blocking.iter().any(|blocking| blocking.rule == rule);
        if !blocking.iter().all(|blocking| queue::lacks_room(self.state, blocking)) {
            return self.drop_earmark(waiter);
        }
        if waiter.is_claimant() {
            let stands = !has(Rule::Guaranteed)
                && (!self.state.pool.is_ready(&self.state.tree, waiter)
                    || reclaim::is_room_coming(self.context(), waiter));
            return if stands { Examined::Blocked(1, Blocks::Equal) } else { self.drop_earmark(waiter) };
        }
        if stage == Stage::Ageing {
            return self.age(waiter, blocking);
        }
        // Victims are never firm, so they leave no more to firm requests.
        if has(Rule::Guaranteed) {
            return Examined::Blocked(1, Blocks::Equal);
        }
        let (claim, candidates) = reclaim::search(self.context(), waiter, has(Rule::Booked));
        let cost = candidates / CANDIDATES_PER_WAITER;
        self.spend(cost * DECISION_STEPS);
        let Some(claim) = claim else { return Examined::Blocked(1 + cost, Blocks::Equal) };
        for &(victim, until) in &claim.victims {
            self.change(victim, QueueChange::Preempted { claimant: waiter.id, until, cause: None });
        }
        if claim.earmark.is_some() {
            self.change(waiter.id, QueueChange::Earmarked(claim.earmark));
        }
        let now = self.now;
        claim
            .victims
            .into_iter()
            .filter(|(_, until)| *until <= now)
            .for_each(|(victim, _)| self.end_notice(victim));
        Examined::Changed
    }

    fn age(&mut self, waiter: &Waiter, blocking: &[Blocking]) -> Examined {
        // Without any free room, an earmark would only fix the order early.
        if blocking.iter().any(|blocking| blocking.shortfall >= blocking.requested) {
            return Examined::Blocked(1, Blocks::Equal);
        }
        let head = self.state.pool.head(self.state.root_of(waiter.home()));
        if head.is_some_and(|head| {
            blocking.iter().all(|blocking| blocking.rule == Rule::Earmarked) || !self.yields(head, waiter)
        }) {
            return Examined::Blocked(1, Blocks::Equal);
        }
        let head = head.map(|head| head.id);
        let aged_at = waiter.queued_at.saturating_add(self.state.settings().get(Setting::BackfillWindow));
        if aged_at > self.now {
            self.retry_by(Some(aged_at));
            return Examined::Blocked(LOOKAHEAD, Blocks::Equal);
        }
        head.into_iter().for_each(|head| self.change(head, QueueChange::Earmarked(None)));
        self.change(waiter.id, QueueChange::Earmarked(Some(Earmark::Head)));
        Examined::Changed
    }

    /// A head that its own team's limit blocks must not leave the waiters for the pool above without one.
    fn yields(&self, head: &Waiter, waiter: &Waiter) -> bool {
        let depth = |waiter| {
            earmarks::bottleneck(self.context(), waiter).map_or(1, |scope| self.state.path_up(scope).count())
        };
        depth(waiter) < depth(head)
    }
}
