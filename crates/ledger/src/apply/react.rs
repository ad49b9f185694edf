//! Records the consequences of time and of requests, within the budgets of one log entry.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::planted::{Bug, planted};

use super::Recorder;
use crate::automation::{EntryKey, advance};
use crate::decide::quota::{automatic, increase};
use crate::decide::{credit, quota_name};
use crate::event::{AutomationEvent, InvoiceEvent, LimitScaled, ScanAdvanced};
use crate::state::MAX_BACKLOG_MS;
use crate::{Body, Event, LogTime, Place, Quota, Revision, ScopeId, State};

/// The work of an entry on older scans, and again on those that its requests begin.
const SCAN_BUDGET: usize = 2048;
/// A dry run shows more of a scan, since it has no later entries.
const PREVIEW_BUDGET: usize = 65_536;
/// Decisions of alerts and autoscaling in one entry. The rest follow with the next.
const DUE_BUDGET: usize = 8192;

impl Recorder<'_> {
    /// Assigns the scopes that the events from `first` on made, moved or relabelled, parents first.
    fn assign_reshaped(&mut self, first: usize) {
        let reshaped = self.events[first..].iter().filter_map(|event| match &event.body {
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

    /// Ends the raises and requests of the scopes that the events from `first` on gave another parent, and so other
    /// approvers.
    fn end_moved_increases(&mut self, first: usize) {
        let moved = self.events[first..].iter().filter_map(|event| match &event.body {
            Body::ScopeMoved { scope, from, to, .. } if from.parent() != to.parent() => {
                Some((self.state.find_scope(*scope)?, self.state.first_hold_after(event.revision)))
            }
            _ => None,
        });
        let earlier = moved.flat_map(|(scope, next)| {
            let quotas = scope.accounts().iter().filter_map(|account| account.quota.as_ref());
            quotas.flat_map(Quota::live_increases).map(|it| it.id).filter(move |id| *id < next)
        });
        for id in earlier.collect::<BTreeSet<_>>() {
            let placed = self.state.increase(id).expect("a live request is kept");
            self.record(increase::end(self.context(), placed, "its scope was moved"));
        }
    }

    /// Patches the guarantee if the event at `first` approved one.
    fn raise_guarantee(&mut self, first: usize) {
        if let Some(Body::Increase(it)) = self.events.get(first).map(|event| &event.body)
            && let Some(amount) = it.increase.approved_guarantee()
            && let Ok(patch) = increase::guarantee_patch(self.context(), (it.scope, it.resource), amount)
        {
            self.record(patch);
        }
    }

    /// Turns the balances of the statements that the events from `first` on issued into credits.
    fn credit_balances(&mut self, first: usize) {
        let mut last = BTreeMap::new();
        for event in &self.events[first..] {
            if let Body::Invoice(it) = &event.body
                && let InvoiceEvent::Closed { statements, .. } = &**it
            {
                last.extend(statements.iter().map(|it| (it.customer, it)));
            }
        }
        let carries: Vec<_> = last.into_values().filter_map(|it| credit::carry(self.context(), it)).collect();
        carries.into_iter().for_each(|carry| self.record(carry));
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

    /// Advances the scans whose turn is from `since` on. A scope, an account and an event each cost a unit of `budget`.
    pub(super) fn scan(&mut self, since: Revision, budget: &mut usize) {
        while *budget > 0
            && let Some(&(_, root)) = self.state.automation.next_turn(since)
        {
            self.step(root, budget);
        }
    }

    fn step(&mut self, root: ScopeId, budget: &mut usize) {
        let mut scan = self.state.automation.scans()[&root].clone();
        let (mut visited, mut changed, mut hindered) = (0, false, false);
        while *budget > 0
            && let Some(scope) = advance(&self.state.tree, root, &mut scan.cursor)
        {
            let looks =
                1 + scope.accounts().len() + self.state.rules_over(scope.parent).count() / RULES_PER_UNIT;
            let (scope, recorded) = (scope.id, self.events.len());
            // The root is governed from above, but may wait for the limits below it to be lowered.
            if scan.assigns && (scope != root || self.state.automation.is_hindered(root)) {
                changed |= self.assign(scope);
                hindered |= self.state.automation.is_hindered(scope);
            }
            visited += 1;
            *budget = budget.saturating_sub(looks + self.events.len() - recorded);
        }
        let done =
            advance(&self.state.tree, root, &mut scan.cursor).is_none() && !scan.repeats(changed, hindered);
        let scope = self.state.scope(root).path.clone();
        self.record(
            AutomationEvent::ScanAdvanced(ScanAdvanced { scope, visited, changed, hindered, done }).into(),
        );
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
    pub(super) fn begin(recorder: &mut Recorder<'_>) -> Self {
        let lag_ms = if recorder.state.has_backlog(recorder.now) { MAX_BACKLOG_MS } else { 0 };
        let mut reactor = Self { scan: SCAN_BUDGET, due: DUE_BUDGET, lag_ms };
        if recorder.state.automation.is_active() {
            recorder.scan(0, &mut { SCAN_BUDGET });
            recorder.decide_due(&mut reactor.due, lag_ms);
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
        if !state.increases.is_empty() {
            let mut recorder = Recorder::new(state, now, events);
            recorder.end_moved_increases(first);
            recorder.raise_guarantee(first);
        }
        if !state.money.enrollments().is_empty() {
            Recorder::new(state, now, events).credit_balances(first);
        }
        let has_none = || match &events[first..] {
            [only] => only.body.is_routine() && state.automation.due_by(now).is_none(),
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

/// Matching this many rules costs about as much as an event.
const RULES_PER_UNIT: usize = 64;
