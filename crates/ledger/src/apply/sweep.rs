//! The events of time: at the start of a log entry, and before a command that depends on them.

use std::collections::BTreeSet;

use quorate_base::planted::{Bug, planted};

use super::{Reactor, Recorder, RefusedClock, SWEEP, Scheduler, TOGETHER, warm_due};
use crate::command::Action;
use crate::decide::lines::hold_named;
use crate::decide::{self, Context};
use crate::state::Due;
use crate::tree::ScopeId;
use crate::{Body, Decision, Event, HoldId, LogTime, PackedHold, State, rules};

/// The hold that expires next, if its time is up.
fn next_due(state: &State, now: LogTime) -> Option<HoldId> {
    let is_due = |time: LogTime| time <= now && !(planted(Bug::ExpiredHoldLives) && now - time < 500);
    if planted(Bug::OrderOfTheNode) && state.changed.len() % 2 == 1 {
        let deadlines = state.holds.deadlines();
        return deadlines.take_while(|(time, _)| is_due(*time)).last().map(|(_, hold)| hold);
    }
    let (_, hold) = state.holds.deadlines().next().filter(|(time, _)| is_due(*time))?;
    Some(hold)
}

impl Recorder<'_> {
    /// Does all that is due at the start of an entry: for quotas and transfers, holds, automation, and queues.
    pub(crate) fn begin(
        &mut self,
        refused: Option<RefusedClock>,
        hand_over: &mut dyn FnMut(&mut Vec<Event>),
    ) -> (Reactor, Scheduler) {
        let mut scheduler = Scheduler::new(self.state);
        if let Some(RefusedClock { clock, node }) = refused {
            self.record(Decision::plain(Body::TimeRefused { clock, node }));
        }

        // Only cost has a backlog: commands must not be decided under limits that have ended. Each was scheduled by a
        // command of its own.
        let mut charged = 0;
        while let Some(due) = self.state.next_due(self.now, charged) {
            if let Due::Credit(scope, ..) = due {
                self.settle_before_credit(scope, hand_over);
            }
            charged += u64::from(matches!(due, Due::Billing(_) | Due::Exhaustion(..)));
            self.by_time(|cx| decide::due(cx, due));
        }
        for expired in 0..SWEEP {
            let Some(hold) = next_due(self.state, self.now) else {
                break;
            };
            if expired % TOGETHER == 0 {
                hand_over(self.events);
                warm_due(self.state, self.now);
            }
            if self.state.is_in_backlog(hold, self.now) {
                self.catch_up(hold);
            } else {
                self.by_time(|cx| decide::settle::expire(cx, hold));
            }
        }
        hand_over(self.events);
        let reactor = Reactor::begin(self);
        scheduler.begin(self.state, self.now, self.events);
        (reactor, scheduler)
    }

    /// Ends a hold whose notice is over.
    pub(crate) fn evict(&mut self, hold: HoldId) {
        self.catch_up(hold);
        if self.state.live_hold(hold).is_some() {
            self.by_time(|cx| decide::settle::evict(cx, hold));
        }
    }

    /// Time cannot be refused. If a cost is uncountable, as one that cluster version 13 admitted can be, a rejection goes
    /// on record and the countable part is charged.
    fn by_time(&mut self, decide: impl Fn(Context<'_>) -> decide::Decided) {
        let now = self.now;
        let decide = |state: &State, force| decide(Context { force, ..Context::new(state, now) });
        let decision = decide(self.state, false).unwrap_or_else(|rejection| {
            self.record(decide::rejected("Accrue", rejection));
            decide(self.state, true).expect("a capped cost is countable")
        });
        self.record(decision);
    }

    /// Charges the accruals that a command must not overtake.
    #[inline]
    pub(crate) fn settle_first(&mut self, action: &Action) {
        if self.state.has_backlog(self.now) {
            self.catch_up_on(action);
        }
        self.settle_moving(action);
    }

    fn catch_up_on(&mut self, action: &Action) {
        match action {
            Action::Settle(hold, _) => {
                if let Ok(hold) = hold_named(self.state, hold, self.now) {
                    self.catch_up(hold);
                }
            }
            Action::ExtendBooking(extend) => {
                let holds = self.state.bookings.get(extend.booking).map(|booking| booking.holds.clone());
                holds.into_iter().flatten().for_each(|hold| self.catch_up(hold));
            }
            Action::Batch(batch) => {
                batch.commands().iter().for_each(|part| self.catch_up_on(&part.action));
            }
            _ => {}
        }
    }

    /// Charges the accruals in the backlog that were due before a credit starts or expires.
    fn settle_before_credit(&mut self, scope: ScopeId, hand_over: &mut dyn FnMut(&mut Vec<Event>)) {
        let time = self.state.effective_time(self.now);
        if self.state.has(rules::CHARGED_CREDITS) && self.state.has_backlog(time) {
            for hold in self.state.holds_within(scope).map(|hold| hold.id).collect::<Vec<_>>() {
                self.catch_up_to(hold, time);
                hand_over(self.events);
            }
        }
    }

    /// Takes a hold out of the backlog of accruals. That may expire it.
    fn catch_up(&mut self, hold: HoldId) {
        self.catch_up_to(hold, self.now);
    }

    fn catch_up_to(&mut self, hold: HoldId, time: LogTime) {
        while self.state.is_in_backlog(hold, time) {
            self.by_time(|cx| decide::due(cx, Due::Billing(hold)));
        }
    }

    /// Charges the accruals below the scopes that a command gives other periods or another customer.
    #[inline]
    fn settle_moving(&mut self, action: &Action) {
        let moved = |action: &Action| {
            let path = match action {
                Action::MoveScope(it) => &it.from,
                Action::EnableInvoices(it) => &it.scope,
                Action::DisableInvoices(path) => path,
                _ => return None,
            };
            Some(self.state.scope_at(path)?.id)
        };
        let scopes: BTreeSet<_> = match action {
            _ if self.state.money.billings().is_empty() || !self.state.has(rules::CHARGED_MOVES) => return,
            // With its renames, since a later part can move a scope by its new name.
            Action::Batch(batch) => batch.commands().iter().filter_map(|part| moved(&part.action)).collect(),
            Action::MoveScope(it) if it.from.parent() == it.to.parent() => return,
            _ => moved(action).into_iter().collect(),
        };
        for scope in scopes {
            for hold in self.state.holds_within(scope).map(|hold| hold.id).collect::<Vec<_>>() {
                self.catch_up(hold);
            }
            let is_unsettled = |hold: &&PackedHold| {
                !hold.is_expired(self.now)
                    && self.state.billing(hold.id).is_some_and(|billing| {
                        billing.since < self.now && billing.lines.iter().any(|line| !line.hourly.is_zero())
                    })
            };
            for hold in self.state.holds_within(scope).filter(is_unsettled).cloned().collect::<Vec<_>>() {
                self.by_time(|cx| decide::admission::bill::accrue(cx, &hold, cx.now));
            }
        }
    }
}
