//! Serves the queues at the start of a log entry and after each request. Unfinished work goes on record, since only
//! events change state.

use std::sync::Arc;

use super::Recorder;
use crate::decide::admission::shared;
use crate::decide::{Context, queue, reclaim};
use crate::event::{QueueChange, QueueScanned, WaitEnd};
use crate::outcome::Blocking;
use crate::pool::{Cursor, Earmark, LOOKAHEAD, Pass, PoolKey, Progress, Stage, Waiter};
use crate::tree::Rule;
use crate::value::Setting;
use crate::{Body, Decision, Event, HoldId, LogTime, Rejection, ScopeId, State};

/// Events and examined waiters after which a log entry starts no further work.
const ENTRY_BUDGET: usize = 16_384;

/// So many candidates cost as much as one waiter.
const CANDIDATES_PER_WAITER: usize = 4;

/// It lasts for one log entry, or one dry run.
pub(crate) struct Scheduler {
    budget: usize,
    /// The waiter of a dry run, whose principal needs only the permission to check.
    pub(crate) previewed: Option<HoldId>,
}

impl Scheduler {
    /// Before the first event of an entry: a dry run or a replay must leave no trace.
    pub(crate) fn new(state: &mut State) -> Self {
        state.woken.clear();
        Self { budget: ENTRY_BUDGET, previewed: None }
    }

    /// Ends the waits and notices that are due, and resumes unfinished work.
    pub(crate) fn begin(&mut self, state: &mut State, now: LogTime, events: &mut Vec<Event>) {
        let due: Vec<PoolKey> = state.pool.due(now).take(ENTRY_BUDGET / 2).collect();
        let mut run = Run { state, now, events, scheduler: self, retry_at: None };
        let mut roots = Vec::new();
        for key in due {
            match key {
                PoolKey::Preemptible(id) => run.end_notice(id),
                PoolKey::Waiter(id) => run.change(id, QueueChange::Dequeued(WaitEnd::TimedOut)),
                PoolKey::Progress(root) => roots.push(root),
                PoolKey::Flags(_) => unreachable!("flags have no deadline"),
            }
        }
        for root in roots {
            if run.state.woken.contains(&root) || run.progress(root).retry_at.is_some_and(|time| time <= now)
            {
                run.serve(root);
            }
            run.scan(root);
        }
        self.follow(state, now, events);
    }

    #[inline]
    pub(crate) fn follow(&mut self, state: &mut State, now: LogTime, events: &mut Vec<Event>) {
        while let Some(&root) = state.woken.first() {
            Run { state, now, events, scheduler: self, retry_at: None }.serve(root);
        }
    }
}

enum Examined {
    /// With its cost to the stage.
    Blocked(usize),
    /// The waiter has left, and the blocked ones stay blocked.
    Left,
    /// An earmark has changed.
    Changed,
}

struct Run<'a> {
    state: &'a mut State,
    now: LogTime,
    events: &'a mut Vec<Event>,
    scheduler: &'a mut Scheduler,

    /// When time alone may unblock a waiter that was examined.
    retry_at: Option<LogTime>,
}

impl Run<'_> {
    fn context(&self) -> Context<'_> {
        Context::new(self.state, self.now)
    }

    fn spend(&mut self, cost: usize) {
        self.scheduler.budget = self.scheduler.budget.saturating_sub(cost);
    }

    fn record(&mut self, decision: Decision) {
        self.spend(1);
        Recorder::new(self.state, self.now, self.events).record(decision);
    }

    fn change(&mut self, id: HoldId, change: QueueChange) {
        self.record(queue::event(self.state, id, change));
    }

    fn retry_by(&mut self, time: Option<LogTime>) {
        self.retry_at = self.retry_at.into_iter().chain(time).min();
    }

    fn next(&self, pass: &mut Pass, root: ScopeId) -> Option<(Stage, HoldId)> {
        let cx @ Context { state, now, .. } = self.context();
        let ceiling = |place| state.enforced_ceiling(place, now);
        pass.next((&state.pool, &state.tree), root, &ceiling, |head| shared::bottleneck(cx, head))
    }

    fn progress(&self, root: ScopeId) -> Progress {
        self.state.pool.progress(root).unwrap_or_default()
    }

    fn save(&mut self, root: ScopeId, cursor: Option<Cursor>) {
        let progress = Progress { retry_at: self.retry_at.take(), cursor };
        if progress != self.progress(root) && self.state.pool.is_awaited(root) {
            let path = self.state.scope(root).path.clone();
            self.record(Decision::plain(Body::QueueScanned(Box::new(QueueScanned { root, path, progress }))));
        }
    }

    fn end_notice(&mut self, id: HoldId) {
        if self.state.preemptible(id).is_some_and(|terms| terms.confirm_release) {
            self.change(id, QueueChange::Overdue);
        } else {
            self.spend(1);
            Recorder::new(self.state, self.now, self.events).evict(id);
        }
    }

    fn serve(&mut self, root: ScopeId) {
        let Progress { retry_at, mut cursor } = self.progress(root);
        // A tree that gets no turn keeps its place among the deadlines.
        self.retry_at = retry_at.filter(|time| *time > self.now || self.scheduler.budget == 0);
        match self.pass(root) {
            None => self.retry_by(Some(self.now)),
            Some(pass) if pass.is_complete() => cursor = None,
            Some(_) => {
                let started = cursor.map(|cursor| Cursor { repeats: cursor.next > 0, ..cursor });
                cursor = started.or(Some(Cursor { next: 0, moved_at: self.now, repeats: false }));
            }
        }
        self.save(root, cursor);
        self.state.woken.remove(&root);
    }

    /// `None` when the budget ran out. It stops only after an event, so that a repeat gets further.
    fn pass(&mut self, root: ScopeId) -> Option<Pass> {
        let (mut pass, mut has_granted, mut may_stop) = (Pass::default(), false, true);
        while self.scheduler.budget > 0 || !may_stop {
            let Some((stage, id)) = self.next(&mut pass, root) else {
                if !std::mem::take(&mut has_granted) {
                    return Some(pass);
                }
                // After grants, a waiter that was passed over may have to preempt or to earmark.
                pass = Pass::default();
                continue;
            };
            let examined = self.examine(id, stage);
            may_stop = !matches!(examined, Examined::Blocked(_));
            match examined {
                Examined::Blocked(cost) => pass.block(stage, id, cost),
                Examined::Left => has_granted = true,
                Examined::Changed => pass = Pass::default(),
            }
        }
        None
    }

    fn scan(&mut self, root: ScopeId) {
        let Progress { retry_at, cursor: Some(mut cursor) } = self.progress(root) else { return };
        self.retry_at = retry_at;
        let mut cost = 0;
        while cost < LOOKAHEAD && self.scheduler.budget > 0 {
            let Some(id) = self.state.pool.next_scanned(root, cursor.next) else {
                return self.save(
                    root,
                    cursor.repeats.then_some(Cursor { next: 0, moved_at: self.now, repeats: false }),
                );
            };
            if let Examined::Blocked(more) = self.examine(id, Stage::Backfill) {
                cost += more;
            }
            cursor = Cursor { next: id.saturating_add(1), moved_at: self.now, ..cursor };
        }
        self.save(root, Some(cursor));
    }

    fn examine(&mut self, id: HoldId, stage: Stage) -> Examined {
        self.spend(1);
        let waiter = Arc::clone(&self.state.pool.waiters()[&id]);
        if stage == Stage::Entitled && !shared::is_entitled(self.state, &waiter) {
            return Examined::Blocked(1);
        }
        let permitted = if self.scheduler.previewed == Some(id) {
            Ok(())
        } else {
            self.state.permit_waiter(&waiter, self.now)
        };
        match permitted.and_then(|()| queue::grant(self.context(), &waiter, false)) {
            _ if waiter.terms.deadline <= self.now => {
                self.change(id, QueueChange::Dequeued(WaitEnd::TimedOut));
            }
            Ok(_) if stage == Stage::Outranking => return Examined::Blocked(1),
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
                && (!self.state.is_ready(waiter) || reclaim::is_room_coming(self.context(), waiter));
            return if stands { Examined::Blocked(1) } else { self.drop_earmark(waiter) };
        }
        if stage == Stage::Ageing {
            return self.age(waiter, blocking);
        }
        // Victims are never firm, so they leave no more to firm requests.
        if has(Rule::Guaranteed) {
            return Examined::Blocked(1);
        }
        let (claim, candidates) = reclaim::search(self.context(), waiter, has(Rule::Booked));
        let cost = candidates / CANDIDATES_PER_WAITER;
        self.spend(cost);
        let Some(claim) = claim else { return Examined::Blocked(1 + cost) };
        for &(victim, until) in &claim.victims {
            self.change(victim, QueueChange::Preempted { claimant: waiter.id, until });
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
            return Examined::Blocked(1);
        }
        let head = self.state.pool.head(self.state.root_of(waiter.home()));
        if head.is_some_and(|head| {
            blocking.iter().all(|blocking| blocking.rule == Rule::Earmarked) || !self.yields(head, waiter)
        }) {
            return Examined::Blocked(1);
        }
        let head = head.map(|head| head.id);
        let aged_at = waiter.queued_at.saturating_add(self.state.settings().get(Setting::BackfillWindow));
        if aged_at > self.now {
            self.retry_by(Some(aged_at));
            return Examined::Blocked(LOOKAHEAD);
        }
        head.into_iter().for_each(|head| self.change(head, QueueChange::Earmarked(None)));
        self.change(waiter.id, QueueChange::Earmarked(Some(Earmark::Head)));
        Examined::Changed
    }

    /// A head that its own team's limit blocks must not leave the waiters for the pool above without one.
    fn yields(&self, head: &Waiter, waiter: &Waiter) -> bool {
        let depth = |waiter| {
            shared::bottleneck(self.context(), waiter).map_or(1, |scope| self.state.path_up(scope).count())
        };
        depth(waiter) < depth(head)
    }

    fn drop_earmark(&mut self, waiter: &Waiter) -> Examined {
        if waiter.earmark.is_none() {
            return Examined::Blocked(1);
        }
        self.change(waiter.id, QueueChange::Earmarked(None));
        Examined::Changed
    }
}
