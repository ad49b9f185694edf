//! Decides recorded requests again under the limits of a plan.
//!
//! Two states advance together. The actual one folds the recorded events. A fork of it takes the recorded changes of
//! configuration, except where the plan says otherwise, and decides the requests for quota anew.
//!
//! | file | job |
//! |---|---|
//! | `fork` | the hypothetical state, and the ways to change it |
//! | `overlay` | the plan: which quotas it pins, and imposing them |
//! | `changes` | recorded changes of configuration |
//! | `requests` | recorded requests for quota |
//! | `queue` | requests that wait, and holds that are preempted |
//! | `report` | the differences |
//!
//! Knows nothing of where events come from, or of how long a replay may take.

mod changes;
mod fork;
mod overlay;
mod queue;
mod report;
mod requests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::fork::Fork;
use self::queue::Wait;
use crate::command::{Action, Command};
use crate::hold::Unsettled;
use crate::{Body, Event, HoldId, LogTime, Request, State};

pub use self::overlay::Overlay;
pub use self::report::Report;

/// A leader ticks a little after a deadline. One that is so near to the next recorded entry waits for that entry.
const TICK_SLACK_MS: u64 = 1_000;

/// The most ids and holds that a replay may add to its memory.
const MAX_TRACKED: usize = 2_000_000;

/// A replay under way. For each log entry: `tick` until it is false, `begin`, then `push` each event.
pub struct Replay {
    actual: State,
    fork: Fork,
    overlay: Overlay,
    report: Report,
    /// The fork's id of each hold, booking, schedule and loan of the window; `None` if it refused to make it. Older
    /// ones have the same id in both states.
    ids: BTreeMap<u64, Option<u64>>,
    /// The requests that still wait in either state, by the fork's id.
    waits: BTreeMap<HoldId, Wait>,
    /// The fork's holds that a wait or a preemption may have put out of step with their recorded commands.
    rescheduled: BTreeSet<HoldId>,
    /// The requests of this entry that are still to come, and the events so far of the first.
    requests: VecDeque<Request>,
    parts: Vec<Event>,
    has_begun: bool,
    initial_holds: usize,
}

impl Replay {
    /// Starts from the state before the window.
    pub fn new(state: &State, overlay: Overlay) -> Self {
        Self {
            actual: state.clone(),
            fork: Fork::of(state),
            overlay,
            report: Report::default(),
            ids: BTreeMap::new(),
            waits: BTreeMap::new(),
            rescheduled: state.waiters_from(0).map(|waiter| waiter.id).collect(),
            requests: VecDeque::new(),
            parts: Vec::new(),
            has_begun: false,
            initial_holds: state.holds.len(),
        }
    }

    /// The state after the last recorded event that was pushed.
    pub fn actual(&self) -> &State {
        &self.actual
    }

    /// Whether it has used up its memory.
    pub fn is_full(&self) -> bool {
        self.ids.len() + self.rescheduled.len() + self.fork.state.holds.len()
            > self.initial_holds + MAX_TRACKED
    }

    /// Takes one bounded step towards an entry at `time`, if one is due: the plan has deadlines that the log lacks.
    pub fn tick(&mut self, time: LogTime) -> bool {
        let at = match self.fork.state.next_deadline() {
            _ if !self.has_begun && self.fork.now < time => time,
            // The plan's rules reach all their scopes before the first request.
            Some(due) if !self.has_begun && due <= time => time,
            // Where the real ledger was overdue, as without a leader, it stood still, and so must the fork.
            Some(due)
                if due.saturating_add(TICK_SLACK_MS) < time
                    && self.actual.next_deadline().is_none_or(|real| due < real) =>
            {
                due
            }
            _ => return false,
        };
        self.fork.advance(at);
        self.settle();
        true
    }

    /// Begins a log entry with these requests.
    pub fn begin(&mut self, time: LogTime, requests: Vec<Request>) {
        self.has_begun = true;
        self.requests = requests.into();
        self.fork.advance(time);
        self.settle();
    }

    /// Takes the next recorded event, and replays a request at its last one.
    pub fn push(&mut self, event: Event) {
        self.follow_actual_queue(&event);
        self.actual.follow(&event);
        if event.cause.request().is_none() {
            if let Body::EpochStarted { id, cause, .. } = event.body {
                self.fork.state.start_epoch(self.fork.now, id, cause);
            }
            return self.forget(&event);
        }
        let is_last = event.part.is_none_or(|part| part.index + 1 >= part.of);
        self.parts.push(event);
        if is_last {
            let request = self.requests.pop_front().expect("the requests were decoded from these events");
            let events = std::mem::take(&mut self.parts);
            self.replay(&request.with_own_keys().unwrap_or(request), &events);
            self.settle();
            events.iter().for_each(|event| self.forget(event));
        }
    }

    /// The differences so far.
    pub fn finish(mut self) -> Report {
        std::mem::take(&mut self.waits).into_values().for_each(|wait| wait.report(&mut self.report));
        Report { unapplied: self.overlay.into_unapplied(), ..self.report }
    }

    fn replay(&mut self, request: &Request, events: &[Event]) {
        // The fork remembers no keys.
        let unkeyed = Command { key: None, ..request.command.clone() };
        let commands = unkeyed.parts();
        if let Body::Rejected { rejection, .. } = &events[0].body {
            return self.replay_refused(request, commands, &events[0], rejection);
        }
        // The fork makes the renewals of an extension, and the notices of a reclaim, itself.
        let events = if matches!(request.command.action, Action::ExtendBooking(_) | Action::Reclaim(_)) {
            &events[..1]
        } else {
            events
        };
        // A batch has one event for each command, and a document any number for its one.
        let parts: Vec<_> = commands.iter().cycle().zip(events).collect();
        for run in parts.chunk_by(|left, right| requests::is_use(left.0) == requests::is_use(right.0)) {
            if requests::is_use(run[0].0) {
                self.settle();
                let kept: Vec<_> = run.iter().filter_map(|(_, event)| self.kept_for_meterer(event)).collect();
                self.replay_admitted(request, run);
                kept.into_iter().for_each(|(id, call)| self.fork.state.holds.unsettled.insert(id, call));
            } else {
                run.iter().for_each(|(command, event)| self.replay_change(command, event));
            }
        }
    }

    /// The fork's hold, if a request left the recorded one to its meterer. The fork has no principals to tell that.
    fn kept_for_meterer(&self, event: &Event) -> Option<(u64, Unsettled)> {
        let recorded = event
            .hold()
            .or(event.details.actual_of)
            .filter(|id| self.actual.holds.unsettled.get(*id).is_some());
        let (id, fork) = (self.id_in_fork(recorded?)?, &self.fork.state);
        Some((id, fork.holds.unsettled.get(id).cloned().or_else(|| Some(fork.live_hold(id)?.into()))?))
    }

    /// Lets the plan, and then rules, autoscaling and the queues, react to what has changed.
    fn settle(&mut self) {
        self.overlay.impose(&self.actual, &mut self.fork);
        self.fork.react(&self.actual).iter().for_each(|event| self.follow_fork_queue(event));
    }

    fn id_in_fork(&self, id: u64) -> Option<u64> {
        self.ids.get(&id).copied().unwrap_or(Some(id))
    }

    fn forget(&mut self, event: &Event) {
        let closed = queue::ended(event).or(event.details.actual_of);
        if let Some(hold) = closed.filter(|hold| self.actual.holds.unsettled.get(*hold).is_none()) {
            if let Some(in_fork) = self.ids.remove(&hold).unwrap_or(Some(hold)) {
                self.rescheduled.remove(&in_fork);
            }
        } else if let Body::BookingEnded { id, .. } = &event.body
            && self.actual.booking(*id).is_err()
        {
            self.ids.remove(id);
        }
    }
}
