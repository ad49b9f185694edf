//! Recorded requests that take or return quota, decided again in the fork.

use std::collections::BTreeSet;
use std::slice::from_ref;

use quorate_base::reason;

use super::report::Shift;
use super::{Replay, queue};
use crate::command::{Action, Batch, HoldRef, Reserve, Settlement, Subject};
use crate::decide::lines::hold_named;
use crate::decide::quota_name;
use crate::event::QueueChange;
use crate::outcome::Verdict;
use crate::{Body, Command, Event, Grant, Granted, HoldId, Name, Path, QuotaName, Rejection, Request, State};

impl Replay {
    /// Replays commands that took effect together, each with its event.
    pub(super) fn replay_admitted(&mut self, request: &Request, parts: &[(&Command, &Event)]) {
        let (mut commands, mut events) = (Vec::new(), Vec::new());
        // A repeat of what was so already has asked for nothing.
        for (command, event) in
            parts.iter().filter(|(_, event)| !matches!(event.body, Body::Unchanged { .. }))
        {
            self.ids.extend(made_by(event).map(|id| (id, None)));
            if let Some(command) = self.translated(command, event) {
                commands.push(command);
                events.push(*event);
            } else {
                self.report.orphaned += 1;
            }
        }
        if !commands.is_empty() {
            self.compare(request, &commands, &events);
        }
        // A hold that its client has closed is over, also if it had other amounts here, or still waits.
        parts.iter().filter_map(|(_, event)| queue::ended(event)).for_each(|hold| self.release_in_fork(hold));
    }

    pub(super) fn release_in_fork(&mut self, hold: HoldId) {
        if let Some(hold) = self.id_in_fork(hold).filter(|hold| self.fork.state.lines_named(*hold).is_some())
        {
            self.report.diverged += u64::from(!self.fork.force(&Command::release(hold)));
        }
    }

    fn compare(&mut self, request: &Request, commands: &[Command], events: &[&Event]) {
        let is_compared = commands.iter().any(is_demand);
        self.report.requests += u64::from(is_compared);
        match self.decide(request, commands) {
            Ok(grant) => self.compare_grants(request, commands, events, &grant),
            Err(rejection) if is_compared => {
                let mut lines = lines_of(&self.fork.state, commands);
                if lines.is_empty() {
                    // The hold has expired sooner under the plan.
                    lines = self.actual_lines(events[0]);
                }
                self.report.add(Shift::Denied, &request.actor, events[0].revision, lines, Some(&*rejection));
            }
            Err(_) => self.report.diverged += 1,
        }
    }

    fn compare_grants(&mut self, request: &Request, commands: &[Command], events: &[&Event], grant: &Grant) {
        let mut changed = BTreeSet::new();
        for ((command, event), grant) in commands.iter().zip(events).zip(parts_of(request, grant)) {
            if let (
                Some(made),
                Granted::Hold { hold: id, .. }
                | Granted::Waiting { hold: id, .. }
                | Granted::Lease { hold: id, .. }
                | Granted::Alternative { hold: id, .. }
                | Granted::Booking(id),
            ) = (made_by(event), grant.what)
            {
                self.ids.insert(made, Some(id));
                if self.actual.waiter(made).or(self.fork.state.waiter(id)).is_some() {
                    self.begin_wait(id, request, event);
                }
            }
            if matches!(&event.body, Body::Reserved(reserved) if reserved.granted != grant.details().granted)
            {
                changed.extend(lines_of(&self.fork.state, from_ref(command)));
            }
        }
        if !changed.is_empty() {
            self.report.add(Shift::Amounts, &request.actor, events[0].revision, changed, None);
        }
    }

    /// Replays a refused request, if other limits could have admitted it.
    pub(super) fn replay_refused(
        &mut self,
        request: &Request,
        commands: &[Command],
        event: &Event,
        rejection: &Rejection,
    ) {
        // An id that names nothing in fact may name something else in the fork.
        let is_replayable = |command: &Command| is_use(command) && self.names_what_exists(command);
        if self.overlay.keeps_refusals
            || !self.is_up_to_limits(rejection)
            || !commands.iter().all(is_replayable)
            || !commands.iter().any(is_demand)
        {
            // A refused request keeps the scope that it made.
            let exists = |line: &QuotaName| self.actual.scope_at(&line.scope).is_some();
            let made = !is_batch(request) && lines_of(&self.actual, commands).iter().all(exists);
            if made && let Some(command) = self.translated(&commands[0], event) {
                self.auto_create(&command);
            }
            return;
        }
        let commands: Option<Vec<_>> =
            commands.iter().map(|command| self.translated(command, event)).collect();
        let Some(commands) = commands else {
            self.report.orphaned += 1;
            return;
        };
        self.report.requests += 1;
        let lines = lines_of(&self.fork.state, &commands);
        let Ok(grant) = self.decide(request, &commands) else { return };
        if let Granted::Waiting { hold, .. } = grant.what {
            self.begin_wait(hold, request, event);
        } else {
            let making = commands
                .iter()
                .filter(|command| matches!(command.action.verb(), "Reserve" | "CreateBooking"));
            self.report.assumed_holds += making.count() as u64;
            self.report.add(Shift::Admitted, &request.actor, event.revision, lines, Some(rejection));
        }
    }

    fn decide(&mut self, request: &Request, commands: &[Command]) -> Verdict {
        if is_batch(request) {
            return self.fork.decide(
                Action::Batch(Batch::new(commands.to_vec()).expect("they come from a batch")).into(),
            );
        }
        self.auto_create(&commands[0]);
        self.fork.decide(commands[0].clone())
    }

    /// The plan must reach a scope between its making and the request that makes it.
    fn auto_create(&mut self, command: &Command) {
        if !self.fork.state.automation.rules.is_empty() {
            let scopes = lines_of(&self.fork.state, from_ref(command)).into_iter().map(|line| line.scope);
            let missing: Vec<_> = scopes.filter(|path| self.fork.state.scope_at(path).is_none()).collect();
            let parents: Vec<_> = missing
                .iter()
                .filter_map(crate::Path::parent)
                .filter(|path| self.fork.state.scope_at(path).is_none())
                .collect();
            if !missing.is_empty() && self.fork.auto_create(command, &missing) {
                parents.iter().chain(&missing).for_each(|path| self.overlay.invalidate(path));
                self.settle();
            }
        }
    }

    pub(super) fn is_up_to_limits(&self, rejection: &Rejection) -> bool {
        match rejection {
            Rejection::PartFailed { rejection, .. } => self.is_up_to_limits(rejection),
            Rejection::Denied(_)
            | Rejection::Unbookable { .. }
            | Rejection::UnknownQuotas(_)
            | Rejection::TtlTooLong { .. } => true,
            // A scope that exists is unknown to a caller who may not see it.
            Rejection::UnknownScopes(paths) => paths.iter().all(|path| self.actual.scope_at(path).is_none()),
            Rejection::PreconditionFailed { reason, .. } => {
                matches!(
                    &**reason,
                    reason::AUTO_CREATE_LIMIT | reason::BOOKING_OVER_GUARANTEE | reason::RUN_TOO_LONG
                )
            }
            _ => false,
        }
    }

    fn names_what_exists(&self, command: &Command) -> bool {
        match (&command.action, command.action.subject()) {
            (&Action::Reserve(Reserve { booking: Some(id), .. }), _) | (_, Subject::Booking(id)) => {
                self.actual.booking(id).is_ok()
            }
            (_, Subject::Hold(id)) => self.actual.live_hold(id).is_some(),
            _ => true,
        }
    }

    /// The command with the ids of the fork; `None` if the fork never made its hold or booking, or not for now.
    fn translated(&self, command: &Command, event: &Event) -> Option<Command> {
        // The precondition was met, and the fork has other revisions.
        let mut command = Command { if_unchanged: None, ..command.clone() };
        match &mut command.action {
            Action::Settle(hold, settlement) => {
                let recorded = match *hold {
                    HoldRef::Id(id) => id,
                    _ => hold_of(event).or_else(|| hold_named(&self.actual, hold, event.time).ok())?,
                };
                let id = self.id_in_fork(recorded)?;
                *hold = HoldRef::Id(id);
                if let Settlement::Report(report) = settlement {
                    // Its client would have spent no more than the lease that the plan gives it.
                    let line = self.fork.state.live_hold(id).and_then(|lease| lease.lines.first());
                    report.used = line.map_or(report.used, |line| report.used.min(line.live().number()));
                }
            }
            Action::Reserve(reserve) => {
                drop_preconditions(reserve);
                if let Some(id) = &mut reserve.booking {
                    *id = self.id_in_fork(*id)?;
                }
                if self.overlay.keeps_refusals
                    && let Body::Reserved(reserved) = &event.body
                    && let Some(granted) = &reserved.granted
                {
                    reserve.cut_to(granted);
                }
            }
            Action::CancelBooking(id) => *id = self.id_in_fork(*id)?,
            Action::ExtendBooking(extend) => extend.booking = self.id_in_fork(extend.booking)?,
            _ => {}
        }
        (!self.is_out_of_step(&command)).then_some(command)
    }

    fn actual_lines(&self, event: &Event) -> BTreeSet<QuotaName> {
        match &event.body {
            Body::Consumed(spend) => spend.lines.iter().map(|line| named(&line.path, &line.name)).collect(),
            _ => hold_of(event).into_iter().flat_map(|hold| lines_of_hold(&self.actual, hold)).collect(),
        }
    }
}

/// Whether a command takes or returns quota, rather than configures it.
pub(super) fn is_use(command: &Command) -> bool {
    matches!(
        command.action.subject(),
        Subject::Lines(_) | Subject::Amounts(_) | Subject::Hold(_) | Subject::HoldKey | Subject::Booking(_)
    )
}

/// Whether limits can refuse such a use.
fn is_demand(command: &Command) -> bool {
    !matches!(command.action.verb(), "Release" | "Refund" | "CancelBooking" | "StartCost" | "UpdateHold")
}

fn is_batch(request: &Request) -> bool {
    matches!(request.command.action.subject(), Subject::Each(_))
}

fn parts_of<'a>(request: &Request, grant: &'a Grant) -> &'a [Grant] {
    if is_batch(request) { &grant.details().parts } else { from_ref(grant) }
}

/// The preconditions were met, and the fork numbers sequences differently.
fn drop_preconditions(reserve: &mut Reserve) {
    reserve.drop_sequences();
    if let Some(job) = &mut reserve.job {
        // A newly admitted hold would keep its name, and a client would have acknowledged a grant at any time.
        (job.name, job.acknowledge_within_ms) = (None, None);
    }
}

fn made_by(event: &Event) -> Option<u64> {
    match &event.body {
        Body::Reserved(reserved) => Some(reserved.hold),
        Body::BookingCreated { id, .. } => Some(*id),
        Body::Queue(queue) if matches!(queue.change, QueueChange::Queued(_)) => Some(queue.hold),
        _ => None,
    }
}

fn hold_of(event: &Event) -> Option<HoldId> {
    match &event.body {
        Body::Reserved(_) => None,
        Body::Queue(queue) => Some(queue.hold),
        _ => event.hold().or(event.details.actual_of),
    }
}

pub(super) fn lines_of(state: &State, commands: &[Command]) -> BTreeSet<QuotaName> {
    let mut all = BTreeSet::new();
    for command in commands.iter().filter(|command| is_demand(command)) {
        match command.action.subject() {
            Subject::Lines(lines) => all.extend(lines.iter().map(|line| named(&line.scope, &line.resource))),
            Subject::Amounts(lines) => {
                all.extend(lines.iter().map(|line| named(&line.scope, &line.resource)));
            }
            Subject::Hold(hold) => all.extend(lines_of_hold(state, hold)),
            Subject::Booking(id) => {
                let lines = state.booking(id).into_iter().flat_map(|booking| &booking.lines);
                all.extend(lines.map(|line| quota_name(state, state.scope(line.scope), line.resource)));
            }
            _ => {}
        }
    }
    all
}

fn lines_of_hold(state: &State, hold: HoldId) -> impl Iterator<Item = QuotaName> {
    let lines = state.live_hold(hold).into_iter().flat_map(|hold| state.lines_of(hold));
    lines.map(move |(line, path)| named(path, &state.resource(line.resource).name))
}

fn named(scope: &Path, resource: &Name) -> QuotaName {
    QuotaName { scope: scope.clone(), resource: resource.clone() }
}
