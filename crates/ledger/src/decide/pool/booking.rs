//! Making and extending bookings, drawing on them, and their end.

use std::cmp::Reverse;

use quorate_base::reason;

use super::booked::{Excess, MOST_NAMED, Outlook};
use super::firm::Blame;
use super::forecast::{self, Forecast};
use super::{firm, heads};
use crate::command::CreateBooking;
use crate::decide::admission::Step;
use crate::decide::admission::charge::{Change, Charge, charges, check_locks};
use crate::decide::lines::{self, check_governed, find_lines_of_kind};
use crate::decide::{Context, Decided, legacy, quota_name};
use crate::event::EventLine;
use crate::hold::{BookingId, PlannedHold};
use crate::outcome::{BookingConflict, precondition_failed};
use crate::pool::{BookedLine, Booking, BookingEnd, Demand, Draw, Jump, MAX_DRAWS, View, Waiter, during};
use crate::value::{Window, time_text};
use crate::{
    Body, Decision, HoldLine, LogTime, Malformed, Place, Rejection, ResourceKind, State, refusal, rules,
};

/// How many conflicts a refusal looks beyond for a window that fits.
const ROUNDS: usize = 10_000;

pub(crate) fn create(cx: Context<'_>, command: &CreateBooking) -> Decided {
    let state = cx.state;
    let mut windows = command.windows(cx.now).map_err(Rejection::Malformed)?;
    let lines = find_lines_of_kind(state, &command.lines, ResourceKind::Capacity)?;
    check_governed(state, lines.iter().map(|line| (line.scope, line.resource)))?;
    let charged =
        charges(state, lines.iter().map(|line| (line.scope.id, line.resource, Change::held(line.amount))));
    check_locks(state, &charged)?;
    let demand = lines.iter().map(|line| ((line.scope.id, line.resource), line.amount.units())).collect();
    let outlooks = outlooks(cx, &charged, &demand, &windows);
    for window in &windows {
        let conflicts = outlooks.iter().filter_map(|(charge, outlook)| {
            Some(conflict(state, charge, outlook, &outlook.first_excess(*window, charge.change.held, false)?))
        });
        let conflicts: Vec<_> = conflicts.collect();
        if !conflicts.is_empty() {
            return Err(Rejection::Unbookable { conflicts, earliest: earliest(&outlooks, *window) });
        }
    }
    let jumps = lines.iter().flat_map(|line| {
        windows.iter().flat_map(|window| during((line.scope.id, line.resource), *window, line.amount.units()))
    });
    firm::check_booking(cx, jumps.collect(), Blame::Any)?;
    firm::check_window_limit(cx, &demand, windows.len())?;
    check_earmarks(cx, &demand, &windows)?;
    windows[0].start = opening(cx, View::Claimed, &demand, windows[0]);
    if windows[0].start >= windows[0].end {
        return Err(borrowed(windows[0].start));
    }
    let lines = lines.iter().map(|line| {
        event_line(state, &BookedLine { scope: line.scope.id, resource: line.resource, amount: line.amount })
    });
    Ok(Decision::plain(Body::BookingCreated {
        id: state.next_hold(),
        lines: lines.collect(),
        windows,
        purpose: command.purpose.clone(),
        lapse_after_ms: command.lapse_after_ms,
    }))
}

pub(crate) fn extend(cx: Context<'_>, booking: &Booking, end: LogTime) -> Decided {
    let (state, added) = (cx.state, added_window(booking, end).map_err(Rejection::Malformed)?);
    let charged =
        charges(state, booking.lines.iter().map(|it| (it.scope, it.resource, Change::held(it.amount))));
    check_locks(state, &charged)?;
    let [booked, firm] = added_load(state, booking, added);
    let demand =
        booking.lines.iter().map(|line| ((line.scope, line.resource), line.amount.units())).collect();
    let conflicts = outlooks(cx, &charged, &demand, &[added]).into_iter().filter_map(|(charge, outlook)| {
        Some(conflict(state, charge, &outlook, &outlook.first_excess_with(state, &[added], &booked)?))
    });
    let conflicts: Vec<_> = conflicts.collect();
    if !conflicts.is_empty() {
        return Err(Rejection::Unbookable { conflicts, earliest: None });
    }
    firm::check_booking(cx, firm, Blame::Any)?;

    check_earmarks(cx, &demand, &[added])?;
    Ok(Decision::plain(Body::BookingExtended {
        id: booking.id,
        lines: booking.lines.iter().map(|line| event_line(state, line)).collect(),
        window: Window { end, ..booking.windows[0] },
        previous_end: added.start,
    }))
}

/// Within a guarantee a booking needs room only beside firm holds. Beyond it, preemptible ones count too.
fn outlooks<'a, 'c>(
    cx: Context<'a>,
    charged: &'c [Charge<'a>],
    demand: &Demand,
    windows: &[Window],
) -> Vec<(&'c Charge<'a>, Outlook<'a>)> {
    let (state, place) = (cx.state, |charge: &Charge<'_>| (charge.scope.id, charge.resource));
    let mut outlooks: Vec<_> =
        charged.iter().filter_map(|it| Some((it, Outlook::of(state, place(it), cx.now)?))).collect();
    let covering =
        outlooks.iter().filter(|(charge, it)| it.is_guaranteed(state, windows, charge.change.held));
    let covering: Vec<_> = covering.map(|(charge, _)| place(charge)).collect();
    for (charge, outlook) in &mut outlooks {
        let mut lines = demand.iter().filter(|(line, _)| line.1 == charge.resource);
        outlook.is_firm &=
            lines.all(|(line, _)| state.places_up(*line).any(|above| covering.contains(&above)));
    }
    outlooks
}

/// A booking at short notice is a firm request that does not wait, so it leaves earmarked room alone.
fn check_earmarks(cx: Context<'_>, demand: &Demand, windows: &[Window]) -> Result<(), Rejection> {
    let (state, Window { start, end }) = (cx.state, windows[0]);
    let short = if state.has(rules::FAIR_SHARING) {
        let is_close = |line| start <= cx.now.saturating_add(notice(state, line));
        let close = demand.iter().copied().filter(|(line, _)| is_close(*line)).collect();
        let heads = state.pool.heads(state.root_of(demand[0].0.0));
        heads::in_the_way(cx, heads, &state.loads(View::Firm), &close, Some(end)).map(|(place, _)| place)
    } else {
        legacy::earmarks::in_the_way(cx, demand, windows)
    };
    let Some(name) = short.map(|place| &state.resource(place.1).name) else { return Ok(()) };
    let problem =
        format!("the {name} are earmarked for a waiter; book a later time, or try again after its grant");
    Err(refusal(reason::ROOM_EARMARKED, problem))
}

/// The start of a window, or the end of the notice of the borrowers in its way: an open booking must have its room.
fn opening(cx: Context<'_>, view: View, demand: &Demand, window: Window) -> LogTime {
    let state = cx.state;
    let ready = |line| cx.now.saturating_add(notice(state, line));
    if !state.has(rules::BOOKINGS_PREEMPT) || demand.iter().all(|(line, _)| ready(*line) <= window.start) {
        return window.start;
    }
    let openings = forecast::openings_during(cx, demand, window);
    let loads = Forecast::new(&state.loads(view), &openings).with(demand, 1);
    let is_borrowed =
        |place| forecast::is_lent(state, place) && loads.exceeds(place, forecast::ceiling(cx, place));
    let blocked = demand.iter().filter(|(line, _)| state.places_up(*line).any(is_borrowed));
    blocked.map(|(line, _)| ready(*line)).fold(window.start, LogTime::max)
}

/// Checks an extension once it is folded. Unlike a new window, it cannot wait for the borrowers in its way.
pub(crate) fn check_borrowers(cx: Context<'_>, id: BookingId, added: Window) -> Result<(), Rejection> {
    let places = cx.state.booking(id)?.lines.iter().map(|line| ((line.scope, line.resource), 0)).collect();
    let ready = opening(cx, View::Current, &places, added);
    if ready > added.start { Err(borrowed(ready)) } else { Ok(()) }
}

fn borrowed(until: LogTime) -> Rejection {
    let problem =
        format!("borrowers have the room until their notice ends at {}; book a later time", time_text(until));
    refusal(reason::ROOM_BORROWED, problem)
}

/// The time that a booked line may need to send borrowers away.
pub(super) fn notice(state: &State, line: Place) -> u64 {
    let (tree, present) = (&state.tree, state.tree.pool_of(line));
    // Until a place has a limit, it does not bound the notices of the pools below it.
    let unlimited = state.bookings.timeline(line).filter(|_| present.is_none());
    let below = unlimited.into_iter().flat_map(|it| it.scopes.keys());
    let pools = below.filter_map(|scope| tree.pool_of((*scope, line.1))).chain(present);
    let coming = tree.coming_pool_of(line).filter(|it| Some(*it) != present);
    pools.chain(coming).map(|pool| state.pool.longest_notice(tree, pool)).max().unwrap_or(0)
}

fn added_window(booking: &Booking, end: LogTime) -> Result<Window, Malformed> {
    let start = booking.windows[0].end;
    let (problem, time) = match booking.windows.get(1) {
        _ if end < start => ("before the present end", start),
        Some(next) if end > next.start => ("after the start of the next window", next.start),
        _ => return Ok(Window { start, end }),
    };
    Err(Malformed::new("end_ms", format!("is {problem} of booking {}, {}", booking.id, time_text(time))))
}

/// The load of an extension against limits, and against guarantees, which count a draw at its own scope. A draw that
/// outlasts the old end is counted already, until it expires.
fn added_load(state: &State, booking: &Booking, added: Window) -> [Vec<Jump>; 2] {
    let undrawn = booking.lines.iter().zip(state.drawn(booking)).flat_map(|(line, drawn)| {
        during((line.scope, line.resource), added, line.amount.units() - drawn.units())
    });
    let mut booked: Vec<Jump> = undrawn.collect();
    let mut firm = booked.clone();
    for hold in booking.holds.iter().filter_map(|id| state.live_hold(*id)) {
        let PlannedHold { lines, end: Some(expiry) } = state.planned(hold) else { continue };
        let rest = Window { start: expiry.get().clamp(added.start, added.end), ..added };
        for line in lines.iter() {
            let Some(position) = state.tree.line_drawn_on(booking, line) else { continue };
            booked.extend(during((booking.lines[position].scope, line.resource), rest, line.held.units()));
            firm.extend(during((line.scope, line.resource), rest, line.held.units()));
        }
    }
    [booked, firm]
}

fn conflict(state: &State, charge: &Charge<'_>, outlook: &Outlook<'_>, excess: &Excess) -> BookingConflict {
    let place = (charge.scope.id, charge.resource);
    let alive = state.holds_within(charge.scope.id).filter_map(|hold| {
        let planned = state.planned(hold);
        let here = planned.lines.iter().filter(|line| state.is_below(line.place(), place));
        let has_ended = planned.end.is_some_and(|end| end.get() <= excess.at);
        let units: i128 = here.map(|line| if has_ended { line.used } else { line.live() }.units()).sum();
        (units > 0 && !(outlook.is_firm && state.preemptible(hold.id).is_some()))
            .then_some((Reverse(units), hold.id))
    });
    let mut holds: Vec<_> = if excess.holds > 0 { alive.collect() } else { Vec::new() };
    holds.sort_unstable();
    let number = |units| state.width().total(outlook.zero, units).number();
    BookingConflict {
        quota: quota_name(state, charge.scope, charge.resource),
        at: excess.at,
        limit: number(excess.limit),
        booked: number(excess.booked),
        holds: number(excess.holds),
        requested: number(charge.change.held),
        bookings: outlook.bookings(state, excess.at),
        hold_ids: holds.into_iter().take(MOST_NAMED).map(|(_, id)| id).collect(),
    }
}

/// The first window of the same length, from this one on, that fits everywhere.
fn earliest(outlooks: &[(&Charge<'_>, Outlook<'_>)], mut window: Window) -> Option<Window> {
    for _ in 0..ROUNDS {
        let blocked = outlooks.iter().find_map(|(charge, outlook)| {
            let excess = outlook.first_excess(window, charge.change.held, false)?;
            Some(outlook.end_of(&excess, charge.change.held, false))
        });
        let Some(start) = blocked else { return Some(window) };
        window = Window { start: start?, end: start?.checked_add(window.end - window.start)? };
    }
    None
}

pub(crate) fn cancel(cx: Context<'_>, id: &BookingId) -> Decided {
    Ok(ended(cx.state, cx.state.booking(*id)?, BookingEnd::Cancelled, 0))
}

/// The first window of a booking is over, or has lapsed.
pub(crate) fn due(cx: Context<'_>, id: BookingId) -> Decision {
    let booking = cx.state.booking(id).expect("a deadline is that of a booking");
    ended(cx.state, booking, booking.deadline().1, booking.windows.len() - 1)
}

fn ended(state: &State, booking: &Booking, cause: BookingEnd, windows_left: usize) -> Decision {
    let lines = booking.lines.iter().map(|line| event_line(state, line)).collect();
    let windows_left = windows_left.try_into().expect("a booking has few windows");
    Decision::plain(Body::BookingEnded { id: booking.id, cause, lines, windows_left })
}

fn event_line(state: &State, &BookedLine { scope, resource, amount }: &BookedLine) -> EventLine {
    lines::event_line(state, &HoldLine { scope, resource, held: amount, used: amount.clamped(0) })
}

pub(crate) fn opened(cx: Context<'_>, id: BookingId) -> Result<&Booking, Rejection> {
    let booking = cx.state.booking(id)?;
    let start = booking.windows[0].start;
    if cx.now < start {
        return Err(refusal(reason::BOOKING_NOT_OPEN, format!("booking {id} opens at {}", time_text(start))));
    }
    Ok(booking)
}

/// A booking on which a new hold with these lines can draw now.
pub(crate) fn open<'a>(cx: Context<'a>, id: BookingId, lines: &[HoldLine]) -> Result<&'a Booking, Rejection> {
    let booking = opened(cx, id)?;
    let problem = if lines.iter().all(|line| cx.state.tree.line_drawn_on(booking, line).is_none()) {
        "has none of these resources at or above these scopes".to_owned()
    } else if booking.holds.len() >= MAX_DRAWS {
        format!("has {MAX_DRAWS} live holds, which is the most")
    } else {
        return Ok(booking);
    };
    Err(refusal(reason::BOOKING_EXCEEDED, format!("booking {id} {problem}")))
}

/// The holds of a booking take no more than it has.
pub(crate) fn check_left(cx: Context<'_>, booking: &Booking, step: &Step<'_>) -> Result<(), Rejection> {
    let state = cx.state;
    let others = booking.holds.iter().filter(|id| step.before.is_none_or(|hold| hold.id != **id));
    let others =
        state.drawn_by(booking, others.filter_map(|id| state.live_hold(*id)).flat_map(|hold| &hold.lines));
    let asked = state.drawn_by(booking, step.after.iter());
    let exceeded = booking.lines.iter().zip(others).zip(asked).filter_map(|((line, others), asked)| {
        let (left, EventLine { path, name, .. }) =
            (line.amount.saturating_sub(others), event_line(state, line));
        (asked > left).then(|| {
            format!("booking {} has {left} of {path} {name} left, and {asked} was asked for", booking.id)
        })
    });
    let violations: Vec<String> = exceeded.collect();
    if violations.is_empty() {
        Ok(())
    } else {
        Err(precondition_failed(reason::BOOKING_EXCEEDED, violations))
    }
}

/// Whether a rejection is for a window that has yet to open, or for an amount that other holds have drawn.
pub(crate) fn is_taken(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::PreconditionFailed { reason, .. }
        if [reason::BOOKING_NOT_OPEN, reason::BOOKING_EXCEEDED].contains(&&**reason))
}

/// The lines that a booking covers; `None` if it never could.
pub(super) fn draw(state: &State, booking: &Booking, lines: &[HoldLine]) -> Option<Draw> {
    let drawn =
        (0..u64::BITS).zip(lines).filter(|(_, line)| state.tree.line_drawn_on(booking, line).is_some());
    let bits = drawn.map(|(position, _)| 1 << position).sum();
    (bits != 0 && covers(state, booking, lines.iter())).then_some(Draw { booking: booking.id, lines: bits })
}

fn covers<'a>(state: &State, booking: &Booking, lines: impl Iterator<Item = &'a HoldLine>) -> bool {
    booking.lines.iter().zip(state.drawn_by(booking, lines)).all(|(line, drawn)| drawn <= line.amount)
}

/// Whether the booking of a waiter has enough for it at a later time, beside its holds and its claimants.
pub(super) fn covers_claim(state: &State, waiter: &Waiter, start: LogTime) -> bool {
    let Some(booking) = waiter.booking().and_then(|id| state.bookings.get(id)) else { return true };
    let claimants =
        state.pool.claimants(state.root_of(waiter.home())).filter(|it| it.booking() == Some(booking.id));
    let holds = booking.holds.iter().filter_map(|id| state.live_hold(*id)).flat_map(|hold| &hold.lines);
    start < booking.windows[0].end
        && covers(state, booking, claimants.chain([waiter]).flat_map(|it| &it.lines).chain(holds))
}
