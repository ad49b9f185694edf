//! The events of time: at the start of a log entry, and before a command that depends on them.

use std::collections::BTreeSet;

use quorate_base::planted::{Bug, planted};

use super::{RefusedClock, SWEEP, TOGETHER, happened, warm_due};
use crate::command::Action;
use crate::decide::{self, Context};
use crate::event::Decision;
use crate::state::Due;
use crate::value::rules;
use crate::{Body, Cause, Event, HoldId, LogTime, PackedHold, State};

/// What time does by itself: first to quotas and transfers, then to holds.
pub(crate) fn sweep(
    state: &mut State,
    now: LogTime,
    refused: Option<RefusedClock>,
    events: &mut Vec<Event>,
    hand_over: &mut dyn FnMut(&mut Vec<Event>),
) {
    if let Some(RefusedClock { clock, node }) = refused {
        let decision = Decision::plain(Body::TimeRefused { clock, node });
        happened(state, now, Cause::Time, decision, events);
    }

    // Only cost has a backlog: commands must not be decided under limits that have ended. Each was scheduled by a
    // command of its own.
    let mut charged = 0;
    while let Some(due) = state.next_due(now, charged) {
        charged += u64::from(matches!(due, Due::Billing(_) | Due::Exhaustion(..)));
        by_time(state, now, events, |cx| decide::due(cx, due));
    }
    for expired in 0..SWEEP {
        let Some(hold) = next_due(state, now) else {
            break;
        };
        if expired % TOGETHER == 0 {
            hand_over(events);
            warm_due(state, now);
        }
        if state.is_in_backlog(hold, now) {
            catch_up(state, now, hold, events);
        } else {
            by_time(state, now, events, |cx| decide::settle::expire(cx, hold));
        }
    }
}

/// Ends a hold whose notice is over.
pub(crate) fn evict(state: &mut State, now: LogTime, hold: HoldId, events: &mut Vec<Event>) {
    catch_up(state, now, hold, events);
    if state.live_hold(hold).is_some() {
        by_time(state, now, events, |cx| decide::settle::evict(cx, hold));
    }
}

/// Time cannot be refused. If a cost is uncountable, as one that cluster version 13 admitted can be, a rejection goes
/// on record and the countable part is charged.
fn by_time(
    state: &mut State,
    now: LogTime,

    events: &mut Vec<Event>,
    decide: impl Fn(Context<'_>) -> decide::Decided,
) {
    let decide = |state: &State, force| decide(Context { force, ..Context::new(state, now) });
    let decision = decide(state, false).unwrap_or_else(|rejection| {
        happened(state, now, Cause::Time, decide::rejected("Accrue", rejection), events);
        decide(state, true).expect("a capped cost is countable")
    });
    happened(state, now, Cause::Time, decision, events);
}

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

/// Charges the accruals that a command must not overtake.
#[inline]
pub(crate) fn settle_first(state: &mut State, now: LogTime, action: &Action<'_>, events: &mut Vec<Event>) {
    if state.has_backlog(now) {
        catch_up_on(state, now, action, events);
    }
    settle_moving(state, now, action, events);
}

fn catch_up_on(state: &mut State, now: LogTime, action: &Action<'_>, events: &mut Vec<Event>) {
    match *action {
        Action::Settle(hold, _) => {
            if let Ok(hold) = state.hold_named(hold, now) {
                catch_up(state, now, hold, events);
            }
        }
        Action::ExtendBooking(extend) => {
            let holds = state.bookings.get(extend.booking).map(|booking| booking.holds.clone());
            holds.into_iter().flatten().for_each(|hold| catch_up(state, now, hold, events));
        }
        Action::Batch(commands) => {
            commands.iter().for_each(|part| catch_up_on(state, now, &part.operation().action, events))
        }
        _ => {}
    }
}

/// Takes a hold out of the backlog of accruals. That may expire it.
fn catch_up(state: &mut State, now: LogTime, hold: HoldId, events: &mut Vec<Event>) {
    while state.is_in_backlog(hold, now) {
        by_time(state, now, events, |cx| decide::due(cx, Due::Billing(hold)));
    }
}

/// Charges the accruals below the scopes that a command moves, while their periods are still the old ones.
#[inline]
fn settle_moving(state: &mut State, now: LogTime, action: &Action<'_>, events: &mut Vec<Event>) {
    let moved =
        |action| if let Action::MoveScope(it) = action { Some(state.scope_at(&it.from)?.id) } else { None };
    let scopes: BTreeSet<_> = match *action {
        _ if state.money.billings().is_empty() || !state.has(rules::EXACT_PERIODS) => return,
        // With its renames, since a later part can move a scope by its new name.
        Action::Batch(parts) => parts.iter().filter_map(|part| moved(part.operation().action)).collect(),
        Action::MoveScope(it) if it.from.parent() != it.to.parent() => moved(*action).into_iter().collect(),
        _ => return,
    };
    for scope in scopes {
        for hold in state.holds_within(scope).map(|hold| hold.id).collect::<Vec<_>>() {
            catch_up(state, now, hold, events);
        }
        let is_unsettled = |hold: &&PackedHold| {
            !hold.is_expired(now)
                && state.billing(hold.id).is_some_and(|billing| {
                    billing.since < now && billing.lines.iter().any(|line| !line.hourly.is_zero())
                })
        };
        for hold in state.holds_within(scope).filter(is_unsettled).cloned().collect::<Vec<_>>() {
            by_time(state, now, events, |cx| decide::admission::bill::accrue(cx, &hold, now));
        }
    }
}
