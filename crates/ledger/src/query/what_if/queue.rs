//! A request that waits in either state is compared when it has left both queues, or at the end of the window.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::report::{Report, Shift};
use super::requests::lines_of;
use super::{Replay, TICK_SLACK_MS};
use crate::command::{Action, HoldChange, HoldRef, Settlement};
use crate::event::{QueueChange, WaitEnd};
use crate::{Body, Command, Event, HoldId, LogTime, QuotaName, Rejection, Request, Revision, State};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Waiting,
    Granted(LogTime),
    Ungranted,
}

pub(super) struct Wait {
    actor: Arc<str>,
    revision: Revision,
    lines: BTreeSet<QuotaName>,
    in_fact: Status,
    under_plan: Status,
    /// At its arrival: in fact, and under the plan.
    obstacles: [Option<Rejection>; 2],
}

impl Wait {
    pub(super) fn report(self, report: &mut Report) {
        let [in_fact, under_plan] = self.obstacles;
        let (shift, obstacle) = match (self.in_fact, self.under_plan) {
            (Status::Granted(actual), Status::Granted(planned)) => {
                report.granted_later += u64::from(planned.saturating_sub(actual) > TICK_SLACK_MS);
                report.granted_sooner += u64::from(actual.saturating_sub(planned) > TICK_SLACK_MS);
                return;
            }
            (Status::Granted(_), _) => (Shift::Denied, under_plan),
            (_, Status::Granted(_)) => {
                report.assumed_holds += 1;
                (Shift::Admitted, in_fact)
            }
            _ => return,
        };
        report.add(shift, &self.actor, self.revision, self.lines, obstacle.as_ref());
    }
}

impl Replay {
    /// The fork has just made `id` for a request that was answered with `event` in fact.
    pub(super) fn begin_wait(&mut self, id: HoldId, request: &Request, event: &Event) {
        let status = |state: &State, id| match state.waiter(id) {
            Some(waiter) => (Status::Waiting, state.obstacle(waiter, state.time())),
            None => (Status::Granted(event.time), None),
        };
        let (in_fact, actual_obstacle) = match &event.body {
            Body::Rejected { rejection, .. } => (Status::Ungranted, Some(Rejection::clone(rejection))),
            Body::Queue(queue) => status(&self.actual, queue.hold),
            _ => (Status::Granted(event.time), None),
        };
        let (under_plan, obstacle) = status(&self.fork.state, id);
        let wait = Wait {
            actor: request.actor.clone(),
            revision: event.revision,
            lines: lines_of(&self.fork.state, std::slice::from_ref(&request.command)),
            in_fact,
            under_plan,
            obstacles: [actual_obstacle, obstacle],
        };
        self.waits.insert(id, wait);
        self.rescheduled.insert(id);
    }

    /// Before a recorded event is folded.
    pub(super) fn follow_actual_queue(&mut self, event: &Event) {
        match &event.body {
            Body::Expired { hold, .. } if self.actual.job_terms(*hold).acknowledge_by.is_some() => {
                self.release_in_fork(*hold);
                self.settle();
            }
            // Nobody will release it, unless it ends under the plan too.
            Body::Expired { hold, after: None, .. } if is_victim(&self.actual, *hold) => {
                let spared = self.id_in_fork(*hold).filter(|id| {
                    self.fork.state.live_hold(*id).is_some() && !is_victim(&self.fork.state, *id)
                });
                self.report.assumed_holds += u64::from(spared.is_some());
            }
            Body::Queue(queue) => match &queue.change {
                change if change.is_preemption() => self.report.preempted_in_fact += 1,
                // The fork checks no permissions.
                QueueChange::Dequeued(WaitEnd::Rejected(rejection)) if !self.is_up_to_limits(rejection) => {
                    if let Some(id) = self.id_in_fork(queue.hold) {
                        self.waits.remove(&id);
                    }
                    self.release_in_fork(queue.hold);
                    self.settle();
                }
                _ => {}
            },
            _ => {}
        }
        if let Some((hold, status)) = dequeued(event)
            && let Some(id) = self.id_in_fork(hold)
        {
            self.update_wait(id, |wait| wait.in_fact = status);
        }
    }

    pub(super) fn follow_fork_queue(&mut self, event: &Event) {
        if let Some((id, status)) = dequeued(event) {
            self.update_wait(id, |wait| wait.under_plan = status);
        } else if let Body::Queue(queue) = &event.body
            && queue.change.is_preemption()
        {
            self.report.preempted_under_plan += 1;
            self.rescheduled.insert(queue.hold);
        }
    }

    /// Whether a command is for a hold that the fork's queue has yet to grant, or that has ended sooner because of it.
    pub(super) fn is_out_of_step(&self, command: &Command) -> bool {
        let &Action::Settle(HoldRef::Id(id), ref settlement) = &command.action else { return false };
        let state = &self.fork.state;
        let needs_no_hold = match settlement {
            Settlement::Release(lines) => lines.is_empty() && state.waiter(id).is_some(),
            Settlement::Update(change) => {
                !matches!(change, HoldChange::RunTime(_)) && state.waiter(id).is_some()
            }
            Settlement::Actual(_) => state.holds.unsettled.get(id).is_some(),
            _ => false,
        };
        self.rescheduled.contains(&id) && state.live_hold(id).is_none() && !needs_no_hold
    }

    fn update_wait(&mut self, id: HoldId, update: impl FnOnce(&mut Wait)) {
        let Some(mut wait) = self.waits.remove(&id) else { return };
        update(&mut wait);
        if [wait.in_fact, wait.under_plan].contains(&Status::Waiting) {
            self.waits.insert(id, wait);
        } else {
            wait.report(&mut self.report);
        }
    }
}

fn is_victim(state: &State, hold: HoldId) -> bool {
    state.preemptible(hold).is_some_and(|terms| terms.notice.is_some())
}

/// The waiter that an event takes out of the queue.
fn dequeued(event: &Event) -> Option<(HoldId, Status)> {
    match &event.body {
        Body::Reserved(reserved) if event.cause.request().is_none() => {
            Some((reserved.hold, Status::Granted(event.time)))
        }
        Body::Queue(queue) if matches!(queue.change, QueueChange::Dequeued(_)) => {
            Some((queue.hold, Status::Ungranted))
        }
        _ => None,
    }
}

/// The hold or the waiter that an event ends.
pub(super) fn ended(event: &Event) -> Option<HoldId> {
    match dequeued(event) {
        Some((hold, Status::Ungranted)) => Some(hold),
        _ => event.closed().map(|(hold, _)| hold),
    }
}
