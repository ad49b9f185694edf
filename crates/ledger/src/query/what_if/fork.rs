//! The hypothetical state of a replay.

use crate::apply::{Asked, Reactor, Recorder, Scheduler};
use crate::automation::Source;
use crate::command::Action;
use crate::decide::{self, Context};
use crate::event::AutomationEvent;
use crate::money::CreditKind;
use crate::outcome::Verdict;
use crate::{
    Body, Cause, Command, Decision, Event, LogTime, Name, Path, Policy, Request, RequestId, ResourceId,
    ScopeId, State,
};

/// A ledger without permissions, request ids or keys: the recorded requests have passed those already.
pub(super) struct Fork {
    pub(super) state: State,
    pub(super) now: LogTime,
    reactor: Reactor,
    scheduler: Scheduler,
    /// The events since the last `react`; the reactor has seen the first `followed`.
    events: Vec<Event>,
    followed: usize,
}

impl Fork {
    pub(super) fn of(state: &State) -> Self {
        let mut state = state.clone();
        state.globals.roles = None;
        Self {
            scheduler: Scheduler::new(&mut state),
            state,
            now: 0,
            reactor: Reactor::for_preview(),
            events: Vec::new(),
            followed: 0,
        }
    }

    /// Does what is due at the start of a log entry.
    pub(super) fn advance(&mut self, time: LogTime) {
        self.now = time.max(self.now).max(self.state.time());
        let mut swept = Vec::new();
        (self.reactor, self.scheduler) =
            Recorder::new(&mut self.state, self.now, &mut swept).begin(None, &mut Vec::clear);
        self.events.append(&mut swept);
        self.followed = self.events.len();
    }

    /// Lets rules, autoscaling and the queues follow the events since the last call. Returns all of those events.
    pub(super) fn react(&mut self, actual: &State) -> Vec<Event> {
        self.reactor.follow(&mut self.state, self.now, &mut self.events, self.followed);
        let mut events = std::mem::take(&mut self.events);
        for event in &events {
            if let Body::Automation(automation) = &event.body
                && let AutomationEvent::RuleApplied(applied) = &**automation
            {
                for (resource, _) in applied.quotas.iter().filter(|(_, source)| *source == Source::Blocked) {
                    self.unblock(actual, &applied.scope, resource);
                }
            }
        }
        events.append(&mut self.events);
        self.scheduler.follow(&mut self.state, self.now, &mut events, self.followed);
        self.followed = 0;
        self.state.changed.clear();
        events
    }

    /// Sets what a rule could not, unless it could not in fact either: the plan's limits hold whatever is in use.
    fn unblock(&mut self, actual: &State, path: &Path, name: &Name) -> Option<()> {
        let in_fact = || actual.assignment(actual.scope_at(path)?.id)?.quotas.get(&actual.resource_id(name)?);
        let wanted = |state: &State| {
            let assignment = state.assignment(state.scope_at(path)?.id)?;
            state.template(assignment.template()?)?.policy(state.resource_id(name)?).cloned()
        };
        let policy = wanted(&self.state)?;
        // The recorded events of the rule may be still to come, and then block it in the same way.
        let is_open = actual.scope_at(path).is_some_and(|scope| actual.is_rule_pending(scope));
        if !is_open && (in_fact() != Some(&Source::Blocked) || wanted(actual).as_ref() != Some(&policy)) {
            let (scope, resource) = (self.state.scope_at(path)?.id, self.state.resource_id(name)?);
            let decision = self.setting(scope, resource, policy);
            self.recorder().record(decision);
        }
        Some(())
    }

    /// Decides a request for quota by the ledger's rules.
    pub(super) fn decide(&mut self, command: Command) -> Verdict {
        let request =
            Request { id: any_id(), fingerprint: [0; 16], actor: "".into(), reason: "".into(), command };
        self.recorder().carry_out(&Asked::new(&request, None))
    }

    /// Makes the missing scopes of a request, if rules allow it. Deciding the request tells why they do not.
    pub(super) fn auto_create(&mut self, command: &Command, missing: &[Path]) -> bool {
        self.recorder().auto_create(&command.action, missing) == Ok(true)
    }

    /// Carries out a change of configuration regardless of nesting and bookings. False if it is refused anyway.
    pub(super) fn force(&mut self, command: &Command) -> bool {
        self.recorder().settle_first(&command.action);
        decide::command(self.context(), command).map(|decision| self.record(decision)).is_ok()
    }

    pub(super) fn act(&mut self, action: Action) -> bool {
        self.force(&action.into())
    }

    /// As [`Self::force`] for a credit, whose kind depends on the rights of its issuer.
    pub(super) fn force_credit(&mut self, command: &Command, kind: CreditKind) -> bool {
        self.recorder().settle_first(&command.action);
        let Ok(mut decision) = decide::command(self.context(), command) else { return false };
        if let Body::Credit(credit) = &mut decision.body {
            credit.terms.kind = kind;
        }
        self.record(decision);
        true
    }

    /// Sets a quota by hand, also below what is in use.
    pub(super) fn set(&mut self, scope: ScopeId, resource: ResourceId, policy: Policy) {
        self.record(self.setting(scope, resource, policy));
    }

    /// Folds an event that touches no account.
    pub(super) fn fold(&mut self, body: Body) {
        self.record(Decision::plain(body));
    }

    fn setting(&self, scope: ScopeId, resource: ResourceId, policy: Policy) -> Decision {
        decide::quota::policy_set(self.context(), self.state.scope(scope), resource, policy, None, None)
    }

    fn record(&mut self, decision: Decision) {
        let cause = Cause::Request { id: any_id(), fingerprint: [0; 16], actor: "".into() };
        self.recorder().record_as(cause, None, decision);
    }

    fn recorder(&mut self) -> Recorder<'_> {
        Recorder::new(&mut self.state, self.now, &mut self.events)
    }

    fn context(&self) -> Context<'_> {
        Context { places_later: true, force: true, ..Context::new(&self.state, self.now) }
    }
}

/// The fork remembers no request, so all share one id.
fn any_id() -> RequestId {
    RequestId::from_bytes([0, 0, 0, 0, 0, 0, 0x70, 0, 0x80, 0, 0, 0, 0, 0, 0, 0]).expect("it is a UUIDv7")
}
