//! Records the consequences of time and of requests, within the budgets of one log entry.

use std::collections::BTreeMap;

use quorate_base::planted::{Bug, planted};

use super::happened_as;
use crate::automation::EntryKey;
use crate::decide::quota::automatic;
use crate::decide::{Context, quota_name};
use crate::event::{AutomationEvent, Decision, LimitScaled};
use crate::state::MAX_BACKLOG_MS;
use crate::tree::Place;
use crate::{Body, Cause, Event, LogTime, ScopeId, State};

/// The work of an entry on older scans, and again on those that its requests begin.
const SCAN_BUDGET: usize = 2048;
/// A dry run shows more of a scan, since it has no later entries.
const PREVIEW_BUDGET: usize = 65_536;
/// Decisions of alerts and autoscaling in one entry. The rest follow with the next.
const DUE_BUDGET: usize = 8192;

/// Makes events that have no request.
pub(super) struct Recorder<'a> {
    pub(super) state: &'a mut State,
    pub(super) now: LogTime,
    pub(super) events: &'a mut Vec<Event>,
}

impl<'a> Recorder<'a> {
    pub(super) fn new(state: &'a mut State, now: LogTime, events: &'a mut Vec<Event>) -> Self {
        Self { state, now, events }
    }

    pub(super) fn context(&self) -> Context<'_> {
        Context::new(self.state, self.now)
    }

    pub(super) fn record(&mut self, decision: Decision) {
        happened_as(self.state, self.now, Cause::Time, None, decision, self.events);
    }

    /// Assigns the scopes that the events from `first` on made, moved or relabelled, parents first.
    fn assign_reshaped(&mut self, first: usize) {
        let reshaped = self.events[first..].iter().filter_map(|event| match event.flat().body {
            Body::ScopeUpdated { .. } if planted(Bug::RelabelSkipsRules) => None,
            body => self.state.find_scope(body.reshaped()?).map(|scope| (scope.path.clone(), scope.id)),
        });
        let reshaped: BTreeMap<_, _> = reshaped.collect();
        for &scope in reshaped.values() {
            self.assign(scope);
        }
        // A lower limit may fit now that those below it are lowered.
        for &scope in reshaped.values().rev() {
            if self.state.automation.is_hindered(scope) {
                self.assign(scope);
            }
        }
    }

    fn decide_due(&mut self, budget: &mut usize, lag_ms: u64) {
        while *budget > 0
            && let Some(key) = self.state.automation.due_by(self.now.saturating_sub(lag_ms))
        {
            *budget -= 1;
            match key {
                EntryKey::Scaler(scope, resource) => self.scale((scope, resource)),
                EntryKey::Condition(key) => self.record(self.state.crossing(key, self.now).into()),
                key => unreachable!("{key:?} has no deadline"),
            }
        }
    }
}

/// The budgets that one log entry has left.
pub(crate) struct Reactor {
    scan: usize,
    due: usize,
    /// Alerts and autoscaling wait for a backlog of accruals, which overstates the use of a new period.
    lag_ms: u64,
}

impl Reactor {
    /// Does what is due at the start of an entry.
    pub(crate) fn begin(state: &mut State, now: LogTime, events: &mut Vec<Event>) -> Self {
        let mut reactor = Self {
            scan: SCAN_BUDGET,
            due: DUE_BUDGET,
            lag_ms: if state.has_backlog(now) { MAX_BACKLOG_MS } else { 0 },
        };
        if state.automation.is_active() {
            let mut recorder = Recorder::new(state, now, events);
            recorder.scan(0, &mut { SCAN_BUDGET });
            recorder.decide_due(&mut reactor.due, reactor.lag_ms);
        }
        reactor
    }

    /// Shows what rules would do, and no alerts.
    pub(crate) fn for_preview() -> Self {
        Self { scan: PREVIEW_BUDGET, due: 0, lag_ms: 0 }
    }

    /// Follows up a request, whose events are those from `first` on. One without events has no consequences, since
    /// `verify` never sees it.
    #[inline]
    pub(crate) fn follow(&mut self, state: &mut State, now: LogTime, events: &mut Vec<Event>, first: usize) {
        let has_none = || match &events[first..] {
            [only] => is_of_hold(only.flat().body) && state.automation.due_by(now).is_none(),
            events => events.is_empty(),
        };
        if state.automation.is_active() && !has_none() {
            let since = events[first].revision;
            let mut recorder = Recorder::new(state, now, events);
            recorder.assign_reshaped(first);
            recorder.scan(since, &mut self.scan);
            recorder.decide_due(&mut self.due, self.lag_ms);
        }
    }
}

#[inline]
fn is_of_hold(body: &Body) -> bool {
    matches!(body, Body::Reserved(_) | Body::Committed { .. } | Body::Released { .. } | Body::Consumed(_))
}

impl Body {
    /// The scope that it makes, moves or relabels.
    pub(crate) fn reshaped(&self) -> Option<ScopeId> {
        match self.plain() {
            Self::ScopeCreated { scope, .. }
            | Self::ScopeUpdated { scope, .. }
            | Self::ScopeMoved { scope, .. } => Some(*scope),
            _ => None,
        }
    }
}

impl Recorder<'_> {
    /// Decides a controller that is due.
    pub(super) fn scale(&mut self, quota: Place) {
        let (cx, scaler) = (self.context(), *self.state.scaler(quota).expect("it autoscales"));
        let reading = cx.state.reading(quota, &scaler, cx.now).expect("a controller has its quota");
        // A period may have turned since the quota was last touched.
        let direction =
            reading.direction().filter(|now| scaler.pressure.is_some_and(|(then, _)| then == *now));
        let since = scaler.pressure.map_or(cx.now, |(_, since)| since);
        let change = direction.map_or(0, |direction| reading.change(cx, quota, direction));
        let scaled = LimitScaled {
            quota: quota_name(cx.state, reading.scope, quota.1),
            previous: reading.limit.number(),
            limit: reading.moved(change).number(),
            shadow: reading.autoscale.shadow,
            since,
            reason: reading.reason(direction, cx.now.saturating_sub(since), change),
        };
        if change != 0 && !scaled.shadow {
            let decision = automatic::set(cx, reading.scope, quota.1, reading.policy(change));
            self.record(decision.expect("the change was found to be allowed"));
        }
        self.record(AutomationEvent::LimitScaled(scaled).into());
    }
}
