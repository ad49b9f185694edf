//! The events of time: at the start of a log entry, and before a command that depends on them.

use std::collections::BTreeSet;

use quorate_base::planted::{Bug, planted};

use super::apply::{RefusedClock, SWEEP, happened};
use super::command::Subject;
use super::decide::{Context, Decision};
use super::state::Due;
use super::warm::{TOGETHER, warm_due};
use super::{Body, Cause, Command, Event, HoldId, LogTime, PackedHold, State, decide};

/// What time does by itself: first to quotas and transfers, then to holds.
pub(super) fn sweep(
    state: &mut State,
    now: LogTime,
    refused: Option<RefusedClock>,
    events: &mut Vec<Event>,
    hand_over: &mut dyn FnMut(&mut Vec<Event>),
) {
    if let Some(RefusedClock { clock, node }) = refused {
        let decision = Decision { body: Body::TimeRefused { clock, node }, touched: Vec::new() };
        happened(state, now, Cause::Time, decision, events);
    }
    let nobody = std::sync::Arc::from("");
    // Only cost has a backlog: commands must not be decided under limits that have ended. Each was scheduled by a
    // command of its own.
    let mut charged = 0;
    while let Some(due) = state.next_due(now, charged) {
        charged += u64::from(matches!(due, Due::Billing(_) | Due::Exhaustion(..)));
        by_time(state, now, &nobody, events, |cx| decide::due(cx, due));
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
            by_time(state, now, &nobody, events, |cx| decide::settle::expire(cx, hold));
        }
    }
}

/// Ends a hold whose notice is over.
pub(super) fn evict(state: &mut State, now: LogTime, hold: HoldId, events: &mut Vec<Event>) {
    catch_up(state, now, hold, events);
    if state.live_hold(hold).is_some() {
        by_time(state, now, &Default::default(), events, |cx| decide::settle::evict(cx, hold));
    }
}

/// Time cannot be refused. If a cost is uncountable, as one that cluster version 13 admitted can be, a rejection goes
/// on record and the countable part is charged.
fn by_time(
    state: &mut State,
    now: LogTime,
    actor: &std::sync::Arc<str>,
    events: &mut Vec<Event>,
    decide: impl Fn(Context<'_>) -> decide::Decided,
) {
    let decide = |state: &State, force| decide(Context { state, now, actor, places_later: false, force });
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
        let deadlines = state.hold_deadlines.iter().map(|(key, ())| key);
        return deadlines.take_while(|(time, _)| is_due(*time)).last().map(|(_, hold)| hold);
    }
    let (_, hold) = state.hold_deadlines.first().map(|(key, ())| key).filter(|(time, _)| is_due(*time))?;
    Some(hold)
}

/// Charges the accruals that a command must not overtake.
#[inline]
pub(super) fn settle_first(state: &mut State, now: LogTime, command: &Command, events: &mut Vec<Event>) {
    if state.has_backlog(now) {
        catch_up_on(state, now, command, events);
    }
    settle_moving(state, now, command, events);
}

fn catch_up_on(state: &mut State, now: LogTime, command: &Command, events: &mut Vec<Event>) {
    match command.subject() {
        Subject::Hold(hold) => catch_up(state, now, hold, events),
        Subject::HoldKey(key) => {
            if let Ok(hold) = state.hold_with_key(key, now) {
                catch_up(state, now, hold, events);
            }
        }
        Subject::Booking(id) if matches!(command.unkeyed(), Command::ExtendBooking(_)) => {
            let holds = state.bookings.get(&id).map(|booking| booking.holds.clone());
            holds.into_iter().flatten().for_each(|hold| catch_up(state, now, hold, events));
        }
        Subject::Each(commands) => commands.iter().for_each(|part| catch_up_on(state, now, part, events)),
        _ => {}
    }
}

/// Takes a hold out of the backlog of accruals. That may expire it.
fn catch_up(state: &mut State, now: LogTime, hold: HoldId, events: &mut Vec<Event>) {
    while state.is_in_backlog(hold, now) {
        by_time(state, now, &Default::default(), events, |cx| decide::due(cx, Due::Billing(hold)));
    }
}

/// Charges the accruals below the scopes that a command moves, while their periods are still the old ones.
#[inline]
fn settle_moving(state: &mut State, now: LogTime, command: &Command, events: &mut Vec<Event>) {
    let commands = match command.unkeyed() {
        _ if state.billings.is_empty() || !state.is_exact() => return,
        // With its renames, since a later part can move a scope by its new name.
        Command::Batch(batch) => batch.commands(),
        command @ Command::MoveScope(moved) if moved.from.parent() != moved.to.parent() => {
            std::slice::from_ref(command)
        }
        _ => return,
    };
    let moved = |command: &Command| match command.unkeyed() {
        Command::MoveScope(moved) => Some(state.scope_at(&moved.from)?.id),
        _ => None,
    };
    for scope in commands.iter().filter_map(moved).collect::<BTreeSet<_>>() {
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
            by_time(state, now, &Default::default(), events, |cx| decide::bill::accrue(cx, &hold, now));
        }
    }
}
