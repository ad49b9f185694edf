//! A booking relies on the expiry of live holds, whose owners may mean to renew them. Notes name those holds.

use std::collections::{BTreeMap, BTreeSet};

use super::booked::{MOST_NAMED, Outlook};
use super::firm::{self, Blame};
use super::forecast::{self, Forecast};
use crate::decide::Context;
use crate::hold::BookingId;
use crate::outcome::{MAX_NOTES, Note};
use crate::pool::{Booking, Jump, View, during, jump};
use crate::value::{Window, time_text};
use crate::{HoldId, LogTime, Place, State, rules};

/// A line of a hold, as the load that it adds from its expiry on if it is renewed for ever.
type Renewal = (HoldId, Jump);

/// For the new windows of a booking, once they are folded. Each note names the holds of one scope, since notes are
/// redacted by scope.
pub(crate) fn notes(state: &State, id: BookingId, windows: &[Window]) -> Vec<Note> {
    // A later part of a batch may have cancelled it.
    let Ok(booking) = state.booking(id) else { return Vec::new() };
    let cx = Context::new(state, state.time());
    let mut found: Vec<_> = at_risk(cx, booking, windows).into_iter().collect();
    // The caller sees the booked scopes, so other scopes must not use up the notes.
    found.sort_by_cached_key(|(place, _)| {
        !booking.lines.iter().any(|line| state.is_within(place.0, line.scope))
    });
    let notes = found.into_iter().take(MAX_NOTES).map(|((scope, resource), (time, holds))| {
        let mut named: Vec<_> = holds.iter().take(MOST_NAMED).map(ToString::to_string).collect();
        if holds.len() > MOST_NAMED {
            named.push(format!("and {} more", holds.len() - MOST_NAMED));
        }
        let (path, name) = (&state.scope(scope).path, &state.resource(resource).name);
        let (time, named) = (time_text(time), named.join(", "));
        let text =
            format!("{path} {name}: booking {id} may deny renewals past {time} to these holds: {named}");
        Note { scope: Some(path.clone()), text }
    });
    short_notice(cx, booking, windows[0]).into_iter().chain(notes).collect()
}

/// Explains a window that waits for the borrowers in its way.
fn short_notice(cx: Context<'_>, booking: &Booking, window: Window) -> Option<Note> {
    let state = Some(cx.state).filter(|state| state.has(rules::BOOKINGS_PREEMPT))?;
    let openings = forecast::openings(cx, state.root_of(booking.lines[0].scope));
    let loads = Forecast::new(&state.loads(View::Claimed), &openings);
    booking.lines.iter().filter(|_| !openings.is_empty()).find_map(|line| {
        let place = (line.scope, line.resource);
        let ready = Some(cx.now.saturating_add(super::booking::notice(state, place)))
            .filter(|it| *it >= window.start && *it > cx.now)?;
        state.places_up(place).find(|it| loads.exceeds(*it, forecast::ceiling(cx, *it)))?;
        let (name, ready) = (&state.resource(line.resource).name, time_text(ready));
        let text =
            format!("borrowers get their notice first, so the booking has its {name} only from {ready}");
        Some(Note { scope: Some(state.scope(line.scope).path.clone()), text })
    })
}

/// The holds that cannot all be renewed, by the place of their line, with the first time without room.
fn at_risk(
    cx: Context<'_>,
    booking: &Booking,
    windows: &[Window],
) -> BTreeMap<Place, (LogTime, BTreeSet<HoldId>)> {
    let state = cx.state;
    let mut found = BTreeMap::<Place, (LogTime, BTreeSet<HoldId>)>::new();
    let (mut visited, mut contested) = (BTreeSet::new(), BTreeSet::new());
    let paths = booking.lines.iter().flat_map(|line| state.places_up((line.scope, line.resource)));
    for place in paths.filter(|place| visited.insert(*place)) {
        // The deepest conflict with a guarantee would show again at each scope above.
        let by_guarantee =
            (!contested.contains(&place.1)).then(|| over_guarantee(cx, booking, place, windows[0])).flatten();
        contested.extend(by_guarantee.as_ref().map(|_| place.1));
        for (time, renewals) in over_limit(cx, place, windows).into_iter().chain(by_guarantee) {
            for (hold, Jump { place: line, .. }) in renewals {
                let (first, holds) = found.entry(line).or_insert((time, BTreeSet::new()));
                *first = time.min(*first);
                holds.insert(hold);
            }
        }
    }
    found
}

fn over_limit(cx: Context<'_>, place: Place, windows: &[Window]) -> Option<(LogTime, Vec<Renewal>)> {
    let outlook = Outlook::of(cx.state, place, cx.now)?;
    let held = cx.state.account(place.0, place.1)?.held.units();
    // Most bookings need no search for holds.
    windows.iter().find_map(|window| outlook.first_excess(*window, held, false))?;
    let mut renewals = renewals(cx, place);
    let jumps: Vec<Jump> = renewals.iter().map(|(_, jump)| *jump).collect();
    let time = outlook.first_excess_with(cx.state, windows, &jumps)?.at;
    renewals.retain(|(_, expiry)| expiry.time <= time);
    Some((time, renewals))
}

fn over_guarantee(
    cx: Context<'_>,
    booking: &Booking,
    place: Place,
    window: Window,
) -> Option<(LogTime, Vec<Renewal>)> {
    let state = cx.state;
    firm::ceiling(state, place, window.end)?;
    let is_guaranteed = |line| {
        let mut unbooked = state.places_up(line).take_while(|above| {
            state.bookings.timeline(*above).is_none_or(|timeline| !timeline.lines.contains_key(&booking.id))
        });
        unbooked.any(|above| state.load_at(above, View::Firm) <= state.sharing_at(above).guaranteed())
    };
    let mut renewals = renewals(cx, place);
    renewals.retain(|&(hold, Jump { place: line, time: expiry, .. })| {
        expiry < window.end && state.preemptible(hold).is_none() && !is_guaranteed(line)
    });
    let jumps = renewals.iter().flat_map(|&(_, Jump { place: line, time: expiry, units })| {
        during(line, Window { start: expiry.max(window.start), ..window }, units)
    });
    firm::check_booking(cx, jumps.collect(), Blame::Bookings).err().map(|_| (window.start, renewals))
}

/// Draws, victims and run times are expected to end. From cluster version 15 on, borrowers are preempted instead.
fn renewals(cx: Context<'_>, place @ (scope, resource): Place) -> Vec<Renewal> {
    let (state, preempts, mut renewals) = (cx.state, cx.state.has(rules::BOOKINGS_PREEMPT), Vec::new());
    for hold in state.holds_with(Some(scope), |id| id == resource, |_| true) {
        let is_ending = hold.is_expired(cx.now)
            || state.booking_of(hold.id).is_some()
            || state.preemptible(hold.id).is_some_and(|terms| terms.notice.is_some() || preempts)
            || state.job_terms(hold.id).run.is_some_and(|run| run.is_declared);
        let Some(expiry) = state.planned(hold).end.filter(|_| !is_ending) else { continue };
        let lines =
            hold.lines.iter().filter(|line| !line.held.is_zero() && state.is_below(line.place(), place));
        renewals.extend(lines.map(|it| (hold.id, jump(it.place(), expiry.get(), it.held.units()))));
    }
    renewals
}
