//! From a request to its events: the one place that turns decisions into events and folds them.

use super::bulk::Carried;
use crate::access::Asker;
use crate::command::{Action, MAX_BATCH};
use crate::decide::{self, Context, Decided};
use crate::event::{KeyedCause, Part};
use crate::evolve::combined;
use crate::outcome::Verdict;
use crate::{Cause, Decision, Event, LogTime, Rejection, Request, State};

/// The state during a log entry, and the events so far.
pub(crate) struct Recorder<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) now: LogTime,
    pub(crate) events: &'a mut Vec<Event>,
}

/// A request with its principal's rights unless authentication is off.
pub(crate) struct Asked<'a> {
    pub(super) request: &'a Request,
    pub(super) asker: Option<&'a Asker>,
}

impl<'a> Asked<'a> {
    pub(crate) fn new(request: &'a Request, asker: Option<&'a Asker>) -> Self {
        Self { request, asker }
    }

    pub(super) fn cause(&self) -> Cause {
        let (&Request { id, fingerprint, .. }, actor) = (self.request, self.request.actor.clone());
        let Some(keyed) = &self.request.command.key else { return Cause::Request { id, fingerprint, actor } };
        let (key, key_fingerprint) = (keyed.key.clone(), keyed.fingerprint);
        Cause::Keyed(KeyedCause { id, fingerprint, actor, key, key_fingerprint }.into())
    }
}

impl<'a> Recorder<'a> {
    pub(crate) fn new(state: &'a mut State, now: LogTime, events: &'a mut Vec<Event>) -> Self {
        Self { state, now, events }
    }

    pub(crate) fn context(&self) -> Context<'_> {
        Context::new(self.state, self.now)
    }

    /// Records an event that has no request.
    pub(crate) fn record(&mut self, decision: Decision) {
        self.record_as(Cause::Time, None, decision);
    }

    /// Makes a decision the next event, and folds it into the state.
    pub(crate) fn record_as(&mut self, cause: Cause, part: Option<Part>, decision: Decision) {
        // Events are large: each is made where it stays.
        self.events.push(decision.into_event(self.state.revision() + 1, self.now, cause, part));
        let event = self.events.last_mut().expect("an event was pushed");
        if let Some(accounting) = self.state.fold(event) {
            event.add_accounting(accounting);
        }
    }

    /// Decides a request and records its events. One with several parts is done in all of them or not at all.
    pub(crate) fn carry_out(&mut self, asked: &Asked<'_>) -> Verdict {
        let (before, Asked { request, asker }) = (self.state.revision(), asked);
        let (command, action) = (&request.command, &request.command.action);
        let actor = asker.map_or(&request.actor, |asker| &asker.actor);
        let rule =
            |cx: Context<'_>| decide::command(Context { actor, signed: &request.actor, ..cx }, command);
        self.state.notes.clear();
        self.settle_first(action);
        let mut decided;
        if action.has_parts() {
            decided = match self.auto_create_for_batch(action).and_then(|_| self.parts(asked, MAX_BATCH)) {
                Ok(Carried::Parts(parts)) => {
                    let grants: Result<_, _> = parts.iter().map(|it| self.state.answer(action, it)).collect();
                    self.events.extend(parts);
                    return Ok(combined(grants.expect("each part was carried out")));
                }
                Ok(Carried::Unchanged { version }) => Ok(decide::unchanged(action.verb(), version)),
                Err(rejection) => Ok(decide::rejected(action.verb(), rejection)),
            };
        } else {
            decided = rule(self.context());
            self.review(&mut decided, action, *asker, rule).unwrap_or_else(|it| decided = Err(it));
        }
        // From here on nothing can fail.
        match decided {
            Ok(decision) => self.record_as(asked.cause(), None, decision),
            // A request that has made a scope is recorded, or nothing would explain that scope.
            Err(it) if self.state.revision() == before && self.state.counting_quotas(&it).is_some() => {
                return Err(it.into());
            }
            Err(rejection) => self.record_as(asked.cause(), None, decide::rejected(action.verb(), rejection)),
        }
        self.state.answer(action, self.events.last().expect("it was just recorded"))
    }

    /// Asks the rule again after auto-creating missing scopes, and checks the permissions of its decision.
    pub(crate) fn review(
        &mut self,
        decided: &mut Decided,
        action: &Action,
        asker: Option<&Asker>,
        rule: impl Fn(Context<'_>) -> Decided,
    ) -> Result<(), Rejection> {
        if let Err(Rejection::UnknownScopes(missing)) = &*decided
            && self.auto_create(action, missing)?
        {
            *decided = rule(self.context());
        }
        if let (Some(asker), Ok(decision)) = (asker, &*decided) {
            let may = asker.permit(self.state, self.now)?;
            may.decision(decision)?;
            may.undercut(&decision.body)?;
        }
        Ok(())
    }
}
