//! One pass over a tree: bookings, claimants, and then the waiters in order.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::prospect::Stage;
use super::walk::Walk;
use super::{Blocks, ENTRY_BUDGET, Examined, Run};
use crate::decide::admission::run_cost;
use crate::decide::overdraft;
use crate::decide::pool::heads::next_review;
use crate::decide::pool::reclaim::{self, DECISION_STEPS, NoReclaim, ceilings, entitlement};
use crate::decide::pool::{cuts, firm, forecast, queue};
use crate::event::{QueueChange, WaitEnd};
use crate::outcome::Blocking;
use crate::pool::{Demand, Earmark, View, Waiter};
use crate::tree::Rule;
use crate::{Body, Decision, Event, HoldId, Rejection, ScopeId, rules};

/// The claimants whose terms are checked although their room is not free yet.
const CHECKED_CLAIMANTS: usize = 16;

/// The waiters of a tree that are validated after a change of permissions or terms. The rest are at their turn.
const VALIDATED_WAITERS: usize = 2048;

/// The repeats of one pass, each of which defers one more waiter.
const MAX_DEFERRED: usize = 3;

/// A repeat needs so many steps left, so that it does not run out before its first event.
const REPEAT_BUDGET: usize = ENTRY_BUDGET / 8 * 7;

fn may_invalidate_waiters(event: &Event) -> bool {
    match &event.body {
        // Stored logs were decided without these. A waiter that they invalidate is rejected when it is next examined.
        _ if !event.details.is_empty() => false,
        Body::QuotaSet { policy, .. } => policy.terms().max_ttl_ms.or(policy.sharing().max_run_ms).is_some(),
        body => matches!(body, Body::AccessChanged(_) | Body::ScopeMoved { .. } | Body::QuotaDeleted { .. }),
    }
}

fn preempted_grants(events: &[Event]) -> impl Iterator<Item = HoldId> {
    let mut granted = BTreeSet::new();
    events.iter().filter_map(move |event| match &event.body {
        Body::Reserved(it) => {
            granted.insert(it.hold);
            None
        }
        Body::Queue(it) if it.change.is_preemption() => granted.get(&it.hold).copied(),
        _ => None,
    })
}

impl Run<'_> {
    /// A new waiter makes no room, so the others need a pass only if it changes something.
    pub(super) fn follow_request(&mut self, first: usize) {
        self.drop_demoted_claims(first);
        let arrival = match &self.events[first..] {
            _ if self.scheduler.budget == 0 => return,
            [event]
                if let Body::Queue(it) = &event.body
                    && matches!(it.change, QueueChange::Queued(_)) =>
            {
                it
            }
            events if events.iter().any(may_invalidate_waiters) => {
                self.appoint_after_grants(first);
                return self.state.woken.clone().into_iter().for_each(|root| self.dismiss_invalid(root));
            }
            _ => return self.appoint_after_grants(first),
        };
        let (id, root, revision) =
            (arrival.hold, self.state.root_of(arrival.lines[0].scope), self.state.revision());
        let progress = self.progress(root);
        self.retry_at = progress.retry_at;
        self.review_heads(root);
        self.examine(id);
        if self.state.revision() == revision && !self.earmark_free_room(root) {
            self.save(root, progress.cursor);
            self.state.woken.remove(&root);
        }
    }

    /// A pass would skip those that cannot fit.
    fn dismiss_invalid(&mut self, root: ScopeId) {
        let mut from = 0;
        for _ in 0..VALIDATED_WAITERS {
            let Some(id) = self.state.pool.next_scanned(root, from).filter(|_| self.scheduler.budget > 0)
            else {
                return;
            };
            let waiter = Arc::clone(&self.state.pool.waiters()[&id]);
            self.spend(self.steps_of(&waiter));
            if let Err(rejection) = self.decide(&waiter)
                && !matches!(rejection, Rejection::Denied(_))
                && !queue::is_suspended(&rejection)
            {
                self.dismiss(id, WaitEnd::Rejected(rejection.into()));
            }
            from = id.saturating_add(1);
        }
    }

    /// A pass that starts a waiter only to preempt it is rolled back, and repeated with that waiter last.
    pub(super) fn pass(&mut self, root: ScopeId) -> Option<bool> {
        if !self.state.has(rules::DEFERRED_STARTS) {
            return self.rounds(root);
        }
        let (first, retry_at, mut deferred) = (self.events.len(), self.retry_at, Vec::new());
        loop {
            let savepoint = self.state.savepoint();
            self.deferred.clone_from(&deferred);
            let mut result = self.rounds(root);
            while !self.deferred.is_empty() {
                self.deferred.remove(0);
                result = self.rounds(root);
            }
            let wasted = preempted_grants(&self.events[first..]).find(|id| !deferred.contains(id));
            let may_repeat = deferred.len() < MAX_DEFERRED && self.scheduler.budget >= REPEAT_BUDGET;
            let Some(id) = wasted.filter(|_| may_repeat) else {
                self.state.release(savepoint);
                return result;
            };
            self.state.roll_back(savepoint);
            self.events.truncate(first);
            self.retry_at = retry_at;
            deferred.push(id);
        }
    }

    /// Whether it reached all waiters that it could help; `None` when the budget ran out. It stops only after an
    /// event, so that a repeat gets further.
    fn rounds(&mut self, root: ScopeId) -> Option<bool> {
        while self.scheduler.budget > 0 {
            let revision = self.state.revision();
            self.make_room_for_bookings(root);
            self.start_claimants(root);
            self.withdraw_notices(root);
            self.review_heads(root);
            if self.state.revision() != revision {
                continue;
            }
            let is_complete = self.admit_waiters(root);
            if self.state.revision() == revision && !self.earmark_free_room(root) {
                self.retry_by(forecast::next_due(self.context(), root));
                // The walk skips the firm waiters that a head blocks.
                self.retry_by(next_review(self.context(), root));
                return Some(is_complete);
            }
        }
        None
    }

    fn start_claimants(&mut self, root: ScopeId) {
        let (cx, state) = (self.context(), &*self.state);
        let (mut ahead, mut due, mut count) = (state.loads(View::Current), Vec::new(), 0);
        for claimant in state.pool.claimants(root) {
            let demand = claimant.demand(&state.tree);
            let mut bounds = ceilings(cx, state.spread(&demand).into_keys());
            let is_short =
                bounds.iter().any(|(place, ceiling)| state.load_at(*place, View::Projected) > *ceiling);
            bounds.iter_mut().for_each(|(place, bound)| *bound = ahead.at(*place).max(*bound));
            ahead.add_all(&demand, 1);
            let fits = bounds.iter().all(|(place, bound)| ahead.at(*place) <= *bound);
            due.extend((fits || is_short || count < CHECKED_CLAIMANTS).then_some(claimant.id));
            count += 1;
        }
        self.spend(count);
        let revision = self.state.revision();
        for id in due {
            let is_spent = self.scheduler.budget == 0 && self.state.revision() != revision;
            if is_spent || matches!(self.examine(id), Examined::Changed) {
                return;
            }
        }
    }

    /// It goes on after a grant, which makes no room, and stops at any other change.
    fn admit_waiters(&mut self, root: ScopeId) -> bool {
        let mut walk = Walk::new(self.context(), root);
        for stage in [Stage::Entitled, Stage::Any] {
            walk.begin(stage);
            loop {
                let next = walk.next(self.context());
                self.spend(walk.take_steps());
                let Some(id) = next else { break };
                let waiter = Arc::clone(&self.state.pool.waiters()[&id]);
                if stage == Stage::Entitled && !entitlement::goes_first(self.state, &waiter) {
                    walk.skip(self.state, &waiter);
                    continue;
                }
                match self.examine(id) {
                    Examined::Blocked(cost, blocks) => walk.block(self.state, &waiter, cost, blocks),
                    Examined::Left if self.scheduler.budget > 0 && !waiter.is_head() => {}
                    Examined::Left | Examined::Changed => return false,
                }
            }
        }
        walk.is_complete()
    }

    /// The steps of sweeping the bookings of a waiter's resources.
    pub(super) fn sweep_steps(&self, waiter: &Waiter) -> usize {
        let root = self.state.root_of(waiter.home());
        let lines = waiter.choices().iter().flatten();
        lines.map(|line| 1 + firm::sweep_size(self.state, (root, line.resource)) / 2).sum()
    }

    /// The steps of deciding a waiter: a firm one sweeps once more for each head.
    pub(super) fn steps_of(&self, waiter: &Waiter) -> usize {
        let heads = self.state.pool.heads(self.state.root_of(waiter.home())).filter(|_| waiter.is_firm());
        waiter.choices().iter().flatten().count() * (DECISION_STEPS - 1)
            + self.sweep_steps(waiter) * (1 + heads.count())
            + run_cost::steps(self.state, waiter)
            + cuts::steps(self.context(), waiter)
    }

    pub(super) fn examine(&mut self, id: HoldId) -> Examined {
        let waiter = Arc::clone(&self.state.pool.waiters()[&id]);
        let mut steps = self.steps_of(&waiter);
        let examined = match self.decide(&waiter) {
            _ if waiter.terms.deadline <= self.now => self.dismiss(id, WaitEnd::TimedOut),
            Ok(_) if self.deferred.contains(&id) => Examined::Blocked(1, Blocks::Equal),
            Ok(decision) => self.start(&waiter, decision),
            // Its caller would rather have the refusal now than at its deadline.
            Err(rejection)
                if waiter.terms.overdraft.is_some()
                    && !overdraft::may_wait(self.context(), &rejection, waiter.terms.deadline) =>
            {
                self.dismiss(id, WaitEnd::Rejected(rejection.into()))
            }
            Err(Rejection::Denied(blocking)) => {
                self.retry_by(queue::retry_at(self.context(), &waiter, &blocking));
                self.preempt(&waiter, &blocking, &mut steps)
            }
            Err(rejection) if queue::is_suspended(&rejection) => {
                let booking = waiter.booking().and_then(|id| self.state.bookings.get(id));
                self.retry_by(booking.map(|it| it.windows[0].start).filter(|start| *start > self.now));
                self.give_up(&waiter, Blocks::Larger)
            }
            Err(rejection) => self.dismiss(id, WaitEnd::Rejected(rejection.into())),
        };
        self.spend(steps);
        match examined {
            Examined::Blocked(_, blocks) => Examined::Blocked(steps / DECISION_STEPS, blocks),
            changed => changed,
        }
    }

    /// For a waiter that can neither start nor keep an earmark.
    fn give_up(&mut self, waiter: &Waiter, blocks: Blocks) -> Examined {
        match self.drop_earmark(waiter) {
            Examined::Blocked(cost, _) if self.state.has(rules::PARKED_WAITERS) => {
                Examined::Blocked(cost, blocks)
            }
            examined => examined,
        }
    }

    fn dismiss(&mut self, id: HoldId, end: WaitEnd) -> Examined {
        self.change(id, QueueChange::Dequeued(end));
        Examined::Left
    }

    fn start(&mut self, waiter: &Waiter, decision: Decision) -> Examined {
        let lines = &waiter.choices()[decision.details.job.map_or(0, |job| job.alternative.into())];
        if self.overtakes(waiter, &self.state.tree.undrawn(lines, waiter.terms.draw)) {
            return Examined::Changed;
        }
        self.record(decision);
        Examined::Left
    }

    /// Whether heads were appointed, which go before it.
    fn overtakes(&mut self, waiter: &Waiter, demand: &Demand) -> bool {
        !waiter.is_claimant() && self.appoint_ahead_of(waiter.home(), waiter.turn(), demand)
    }

    /// A claimant keeps to its alternative, and takes further victims if its room has shrunk.
    fn preempt(&mut self, waiter: &Waiter, blocking: &[Blocking], steps: &mut usize) -> Examined {
        let mut variants = waiter.variants().filter(|it| it.is_claimant() == waiter.is_claimant());
        let mut is_monotonic = true;
        let claim = variants.find_map(|it| {
            let claim = reclaim::claim(self.context(), &it, steps);
            is_monotonic &= claim.as_ref().is_err_and(|it| it.is_monotonic());
            match claim {
                Err(NoReclaim::Budgets(refill)) => self.retry_by(refill),
                Err(NoReclaim::BehindHead) => {
                    self.retry_by(next_review(self.context(), self.state.root_of(waiter.home())));
                }
                _ => {}
            }
            Some((claim.ok()?, it))
        });
        let Some((victims, chosen)) = claim else {
            let blocks = match is_monotonic {
                _ if blocking.iter().any(|it| it.rule == Rule::LabelCap) => Blocks::Labelled,
                true => Blocks::Larger,
                false => Blocks::Equal,
            };
            let stays = waiter.is_head() && queue::lacks_only_room(self.context(), waiter);
            return if stays { Examined::Blocked(1, Blocks::Equal) } else { self.give_up(waiter, blocks) };
        };
        if victims.is_empty() && waiter.is_claimant() {
            return Examined::Blocked(1, Blocks::Equal);
        }
        if self.overtakes(waiter, &chosen.demand(&self.state.tree)) {
            return Examined::Changed;
        }
        victims.iter().for_each(|victim| self.record(victim.event(self.context(), waiter.id, |until| until)));
        if !waiter.is_claimant() {
            self.earmark(&chosen, if victims.is_empty() { Earmark::DependentClaim } else { Earmark::Claim });
        }
        victims.iter().for_each(|victim| self.end_notice_if_due(victim.id));
        Examined::Changed
    }

    pub(super) fn earmark(&mut self, chosen: &Waiter, earmark: Earmark) {
        let change = QueueChange::Earmarked(Some(earmark));
        self.record(queue::event_with(self.state, chosen.id, &chosen.lines, change));
    }
}
