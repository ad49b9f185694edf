//! Serves the queues at the start of a log entry and after each request. Unfinished work goes on record, since only
//! events change state.

mod heads;
mod notices;
mod pass;
mod prospect;
mod walk;

use super::{Recorder, legacy};
use crate::decide::pool::queue;
use crate::decide::pool::reclaim::DECISION_STEPS;
use crate::decide::{Context, Decided};
use crate::event::{QueueChange, QueueScanned, WaitEnd};
use crate::pool::{Cursor, PoolKey, Progress, Waiter};
use crate::{Body, Decision, Event, HoldId, LogTime, ScopeId, State, rules};

/// The deadlines that one log entry handles.
const MAX_DUE: usize = 8192;

/// The steps after which a log entry starts no further work. An event costs as much as a decision.
const ENTRY_BUDGET: usize = 2 * MAX_DUE * DECISION_STEPS;

/// The decisions that a scan, or a team in one stage of a pass, spends on blocked waiters.
const LOOKAHEAD: usize = 256;

/// The steps in which the schedulers of cluster versions differ.
pub(super) struct Algorithm {
    pub(super) follow_request: fn(&mut Run<'_>, usize),
    pub(super) pass: fn(&mut Run<'_>, ScopeId) -> Option<bool>,
    pub(super) examine: fn(&mut Run<'_>, HoldId) -> Examined,
    /// Whether a notice that is due can still be withdrawn.
    pub(super) spares_victims: bool,
}

const FAIR: Algorithm = Algorithm {
    follow_request: |run, first| run.follow_request(first),
    pass: |run, root| run.pass(root),
    examine: |run, id| run.examine(id),
    spares_victims: true,
};

/// It lasts for one log entry, or one dry run.
pub(crate) struct Scheduler {
    pub(super) budget: usize,
    /// The waiter of a dry run, whose principal needs only the permission to check.
    pub(crate) previewed: Option<HoldId>,
}

impl Scheduler {
    /// Before the first event of an entry: a dry run or a replay must leave no trace.
    pub(crate) fn new(state: &mut State) -> Self {
        state.woken.clear();
        Self { budget: ENTRY_BUDGET, previewed: None }
    }

    fn run<'a>(&'a mut self, state: &'a mut State, now: LogTime, events: &'a mut Vec<Event>) -> Run<'a> {
        let algorithm = if state.has(rules::FAIR_SHARING) { &FAIR } else { &legacy::ALGORITHM };
        Run { state, now, events, scheduler: self, algorithm, retry_at: None, deferred: Vec::new() }
    }

    /// Ends the waits and notices that are due, and resumes unfinished work.
    pub(crate) fn begin(&mut self, state: &mut State, now: LogTime, events: &mut Vec<Event>) {
        let due: Vec<PoolKey> = state.pool.due(now).take(MAX_DUE).collect();
        let mut run = self.run(state, now, events);
        let (mut roots, mut victims) = (Vec::new(), Vec::new());
        for key in due {
            match key {
                PoolKey::Preemptible(id) if run.algorithm.spares_victims => victims.push(id),
                PoolKey::Job(id) => run.end_job(id),
                PoolKey::Preemptible(id) => run.end_notice(id),
                PoolKey::Waiter(id) => run.change(id, QueueChange::Dequeued(WaitEnd::TimedOut)),
                PoolKey::Progress(root) => roots.push(root),
                PoolKey::Flags(_) | PoolKey::Name(_) | PoolKey::History(_) | PoolKey::Retired(_) => {
                    unreachable!("they have no deadline")
                }
            }
        }
        run.end_notices(&victims);
        for root in roots {
            if run.state.woken.contains(&root) || run.progress(root).retry_at.is_some_and(|time| time <= now)
            {
                run.serve(root);
            }
            run.scan(root);
        }
        self.follow(state, now, events, events.len());
    }

    /// After a request, whose events begin at `first`.
    #[inline]
    pub(crate) fn follow(&mut self, state: &mut State, now: LogTime, events: &mut Vec<Event>, first: usize) {
        if !state.woken.is_empty() {
            let mut run = self.run(state, now, events);
            (run.algorithm.follow_request)(&mut run, first);
        }
        while let Some(&root) = state.woken.first() {
            self.run(state, now, events).serve(root);
        }
    }
}

pub(super) enum Examined {
    /// With its cost, in decisions.
    Blocked(usize, Blocks),
    /// The waiter has left, and the blocked ones stay blocked.
    Left,
    /// An earmark has changed.
    Changed,
}

/// The requests of a blocked waiter's scope that are blocked like it.
#[derive(Clone, Copy)]
pub(super) enum Blocks {
    /// Equal ones, if they have its labels too: a label cap is in its way.
    Labelled,
    Equal,
    /// Equal and larger ones.
    Larger,
}

pub(super) struct Run<'a> {
    pub(super) state: &'a mut State,
    pub(super) now: LogTime,
    events: &'a mut Vec<Event>,
    pub(super) scheduler: &'a mut Scheduler,
    algorithm: &'static Algorithm,
    /// When time alone may unblock a waiter that was examined.
    retry_at: Option<LogTime>,
    /// The waiters that start last in a pass.
    deferred: Vec<HoldId>,
}

impl Run<'_> {
    pub(super) fn context(&self) -> Context<'_> {
        Context::new(self.state, self.now)
    }

    pub(super) fn decide(&mut self, waiter: &Waiter) -> Decided {
        if self.scheduler.previewed != Some(waiter.id) {
            self.state.permit_waiter(waiter, self.now)?;
        }
        queue::grant(self.context(), waiter, false)
    }

    pub(super) fn spend(&mut self, cost: usize) {
        self.scheduler.budget = self.scheduler.budget.saturating_sub(cost);
    }

    pub(super) fn record(&mut self, decision: Decision) {
        self.spend(DECISION_STEPS);
        Recorder::new(self.state, self.now, self.events).record(decision);
    }

    pub(super) fn change(&mut self, id: HoldId, change: QueueChange) {
        self.record(queue::event(self.state, id, change));
    }

    pub(super) fn retry_by(&mut self, time: Option<LogTime>) {
        self.retry_at = self.retry_at.into_iter().chain(time).min();
    }

    fn progress(&self, root: ScopeId) -> Progress {
        self.state.pool.progress(root).unwrap_or_default()
    }

    fn save(&mut self, root: ScopeId, cursor: Option<Cursor>) {
        let progress = Progress { retry_at: self.retry_at.take(), cursor };
        if progress != self.progress(root)
            && (self.state.is_scheduled(root) || self.state.pool.progress(root).is_some())
        {
            let path = self.state.scope(root).path.clone();
            self.record(Decision::plain(Body::QueueScanned(Box::new(QueueScanned { root, path, progress }))));
        }
    }

    pub(super) fn end_notice(&mut self, id: HoldId) {
        if self.state.preemptible(id).is_some_and(|terms| terms.confirm_release) {
            self.change(id, QueueChange::Overdue);
        } else {
            self.evict(id);
        }
    }

    fn evict(&mut self, id: HoldId) {
        self.spend(DECISION_STEPS);
        Recorder::new(self.state, self.now, self.events).evict(id);
    }

    fn serve(&mut self, root: ScopeId) {
        let Progress { retry_at, mut cursor } = self.progress(root);
        // A tree that gets no turn keeps its place among the deadlines.
        self.retry_at = retry_at.filter(|time| *time > self.now || self.scheduler.budget == 0);
        match (self.algorithm.pass)(self, root) {
            None => self.retry_by(Some(self.now)),
            Some(true) => cursor = None,
            Some(false) => {
                let started = cursor.map(|cursor| Cursor { repeats: cursor.next > 0, ..cursor });
                cursor = started.or(Some(Cursor { next: 0, moved_at: self.now, repeats: false }));
            }
        }
        self.save(root, cursor);
        self.state.woken.remove(&root);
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
            if let Examined::Blocked(more, _) = (self.algorithm.examine)(self, id) {
                cost += more;
            }
            cursor = Cursor { next: id.saturating_add(1), moved_at: self.now, ..cursor };
        }
        self.save(root, Some(cursor));
    }

    pub(super) fn drop_earmark(&mut self, waiter: &Waiter) -> Examined {
        if waiter.earmark.is_none() {
            return Examined::Blocked(1, Blocks::Equal);
        }
        self.change(waiter.id, QueueChange::Earmarked(None));
        Examined::Changed
    }
}
