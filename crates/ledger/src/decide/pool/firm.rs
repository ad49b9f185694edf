//! Firm holds and bookings cannot be reclaimed, so they must leave every guarantee its room at all times.

use std::collections::{BTreeMap, BTreeSet};

use super::shared::overrun;
use crate::decide::Context;
use crate::decide::admission::Step;
use crate::decide::admission::explain::{coming_limits, returns};
use crate::event::Overrun;
use crate::hold::PlannedHold;
use crate::pool::{Booking, Demand, Jump, Loads, Timeline, View, Waiter, during};
use crate::tree::{Planned, Rule};
use crate::value::Window;
use crate::{LogTime, PackedHold, Place, Quota, Rejection, Revision, State, refusal, rules};

/// Holds beyond so many deadlines count as lasting.
const MAX_EXPIRIES: usize = 16_384;

/// Bounds the work of a firm request, which sweeps the booked windows of its pool.
const MAX_BOOKED_WINDOWS: usize = 16_384;

/// The bound on the firm load of a place with guarantees below it.
pub(crate) fn ceiling(state: &State, place: Place) -> Option<i128> {
    (state.load_at(place, View::Promised) > 0).then(|| bound(state, place)).flatten()
}

/// The lowest ceiling of any place from now on.
pub(crate) fn bound(state: &State, place: Place) -> Option<i128> {
    lowest_ceiling(state, place, state.quota_at(place)?, None)
}

/// From now on, through scheduled changes, overrides and the ends of loans other than `returned`.
pub(crate) fn lowest_ceiling(
    state: &State,
    place: Place,
    quota: &Quota,
    returned: Option<Revision>,
) -> Option<i128> {
    let loans = returns(state, place.0, place.1).filter(|(id, back)| Some(*id) != returned && back.1 < 0);
    let mut loans = loans.map(|(_, back)| back).peekable();
    if quota.schedule().is_empty() && loans.peek().is_none() {
        return quota.assured();
    }
    let limits = coming_limits(state, state.time(), quota, state.zero(place.1), loans);
    // A change may also bring a soft limit, or lie under a raising override.
    let mut unscheduled = quota.clone();
    unscheduled.live_mut().schedule.clear();
    let lasting = quota.schedule().iter().scan(unscheduled, |later, item| {
        if let Planned::Change { policy, fields } = &item.plan {
            later.replace_policy(later.policy.changed(policy, fields.as_deref()), item.start);
        }
        Some(later.assured())
    });
    limits.into_iter().map(|(_, limit)| limit).chain(lasting).chain([quota.assured()]).flatten().min()
}

pub(super) fn of_step(cx: Context<'_>, step: &Step<'_>, demand: &Demand) -> Vec<Overrun> {
    let state = cx.state;
    let mut loads = state.loads(View::Firm);
    if step.waiter.is_some_and(Waiter::is_claimant) {
        loads.add_all(demand, -1);
    }

    // Without bookings the firm load only falls.
    let is_booked =
        step.after.iter().any(|line| state.bookings.is_booked((state.root_of(line.scope), line.resource)));
    let (found, is_fair) =
        (overruns(cx, &loads.clone().with(demand, 1), &loads, demand), state.has(rules::FAIR_SHARING));
    if !is_booked || is_fair && !found.is_empty() {
        return found;
    }
    // A draw adds load only after its window, when a first combination may be over.
    let windows = if is_fair && step.booking.is_none() { binding_bookings } else { bookings };
    intrusions(cx, &loads, jumps_of(cx, step), windows, step.before, |_, _| true)
}

/// A place at which a demand raises a load beyond its bound, beside the bookings before a time; and its shortfall.
pub(super) fn excess(
    cx: Context<'_>,
    mut without: Loads<'_>,
    demand: &Demand,
    places: &[Place],
    until: LogTime,
) -> Option<(Place, i128)> {
    let state = cx.state;
    let bounds: Vec<_> = places.iter().filter_map(|place| Some((*place, bound(state, *place)?))).collect();
    let tops: BTreeSet<_> = places.iter().map(|place| (state.root_of(place.0), place.1)).collect();
    let mut jumps: Vec<_> = tops.into_iter().flat_map(|top| binding_bookings(cx, top, until)).collect();
    jumps.sort_unstable_by_key(|&(_, time, units)| (time, units));
    let (mut with, mut jumps) = (without.clone().with(demand, 1), jumps.into_iter());
    loop {
        let mut shortfalls = bounds.iter().map(|&(at, bound)| (at, with.at(at) - bound.max(without.at(at))));
        if let Some(found) = shortfalls.find(|(_, shortfall)| *shortfall > 0) {
            return Some(found);
        }
        let (line, _, units) = jumps.next()?;
        with.add(line, units);
        without.add(line, units);
    }
}

/// The windows and expiries that a firm request may have to read.
pub(crate) fn sweep_size(state: &State, top: Place) -> usize {
    let size = |it: &Timeline| state.bookings.binding_windows(top).len() + it.ends.len().min(MAX_EXPIRIES);
    state.bookings.timeline(top).map_or(0, size)
}

/// As [`bookings`], without the repeats that cannot bind a request from now on.
fn binding_bookings(cx: Context<'_>, top: Place, until: LogTime) -> Vec<Jump> {
    let windows = cx.state.bookings.binding_windows(top).iter().take_while(|window| window.0 < until);
    let jumps = windows.filter(|window| window.2 > cx.now).flat_map(|&window @ (start, _, end)| {
        let lines = cx.state.bookings.undrawn(window).filter(move |(line, _)| line.1 == top.1);
        lines.flat_map(move |(line, units)| during(line, Window { start: start.max(cx.now), end }, units))
    });
    jumps.collect()
}

pub(crate) fn jumps_of(cx: Context<'_>, step: &Step<'_>) -> Vec<Jump> {
    let before = step.before.into_iter().flat_map(|hold| span(cx, cx.state.planned(hold), step.booking));
    span(cx, step.planned(cx.state), step.booking)
        .chain(step.overdraft_jumps(cx.state, cx.now))
        .chain(before.map(|(place, time, units)| (place, time, -units)))
        .collect()
}

/// The places at which holds and bookings together would take an unlent guarantee. Before cluster version 15 a
/// booking preempts nothing, so both are checked ahead.
pub(crate) fn unlent(
    cx: Context<'_>,
    mut jumps: Vec<Jump>,
    hold: Option<&PackedHold>,
    is_booking: bool,
) -> Vec<Overrun> {
    let state = cx.state;
    jumps.retain(|((scope, resource), ..)| {
        let top = (state.root_of(*scope), *resource);
        !state.has(rules::FAIR_SHARING)
            && state.load_at(top, View::Kept) > 0
            && (is_booking || state.bookings.is_booked(top))
    });
    intrusions(cx, &state.loads(View::Current), jumps, bookings, hold, |place, time| {
        is_booking || state.bookings.timeline(place).is_some_and(|timeline| timeline.booked.at(time) > 0)
    })
}

pub(crate) fn check_window_limit(cx: Context<'_>, demand: &Demand, windows: usize) -> Result<(), Rejection> {
    let state = cx.state;
    let mut added = BTreeMap::<Place, usize>::new();
    for ((scope, resource), _) in demand.iter().filter(|(place, _)| state.is_shared(*place)) {
        *added.entry((state.root_of(*scope), *resource)).or_default() += windows;
    }
    let booked = |top: &Place| -> usize {
        let lines = state.bookings.timeline(*top).into_iter().flat_map(|timeline| &timeline.lines);
        lines.map(|(id, lines)| state.bookings[id].windows.len() * lines.unsigned_abs()).sum()
    };
    if added.iter().all(|(top, added)| booked(top) + added <= MAX_BOOKED_WINDOWS) {
        return Ok(());
    }
    let problem =
        format!("a pool with guarantees takes {MAX_BOOKED_WINDOWS} booked windows; book fewer repeats");
    Err(refusal("TOO_MANY_BOOKINGS", problem))
}

pub(crate) fn check_booking(cx: Context<'_>, jumps: Vec<Jump>) -> Result<(), Rejection> {
    let mut found = intrusions(cx, &cx.state.loads(View::Firm), jumps.clone(), bookings, None, |_, _| true);
    found.extend(unlent(cx, jumps, None, true));
    let Some(Overrun { blocking, .. }) = found.first() else { return Ok(()) };
    let problem = format!(
        "a booking is firm, and this one would take {} guaranteed to others; book less, or another time",
        blocking.quota.resource
    );
    Err(refusal("BOOKING_OVER_GUARANTEE", problem))
}

/// When the lines of a hold count. A drawn line counts as its booking until the window ends.
fn span(cx: Context<'_>, hold: PlannedHold<'_>, booking: Option<&Booking>) -> std::vec::IntoIter<Jump> {
    let jumps = hold.lines.iter().flat_map(|line| {
        let drawn = booking.filter(|booking| cx.state.tree.line_drawn_on(booking, line).is_some());
        let (place, start) =
            ((line.scope, line.resource), drawn.map_or(cx.now, |booking| booking.windows[0].end));
        let end = hold.end.map(|end| (place, end.get().max(start), -line.held.units()));
        std::iter::once((place, start, line.live().units())).chain(end)
    });
    jumps.collect::<Vec<_>>().into_iter()
}

fn expiry(cx: Context<'_>, hold: &PackedHold) -> impl Iterator<Item = Jump> {
    span(cx, cx.state.planned(hold), cx.state.booking_of(hold.id)).filter(|jump| jump.2 < 0)
}

/// The undrawn parts of the bookings at or below a place, which start before a time.
fn bookings(cx: Context<'_>, (scope, resource): Place, until: LogTime) -> Vec<Jump> {
    let mut jumps = Vec::new();
    for booking in
        cx.state.bookings.bookings_at(scope, resource).filter(|booking| booking.windows[0].start < until)
    {
        for (line, drawn) in
            booking.lines.iter().zip(cx.state.drawn(booking)).filter(|(line, _)| line.resource == resource)
        {
            for (index, window) in
                booking.windows.iter().take_while(|window| window.start < until).enumerate()
            {
                let units = if index == 0 { line.amount.saturating_sub(drawn) } else { line.amount }.units();
                jumps.extend([
                    ((line.scope, resource), window.start.max(cx.now), units),
                    ((line.scope, resource), window.end, -units),
                ]);
            }
        }
    }
    jumps
}

/// The expiries of the holds of a view, up to the last of some jumps that adds load.
fn expiries<'a>(
    cx: Context<'_>,
    view: View,
    jumps: impl Iterator<Item = &'a Jump> + Clone,
    except: Option<&PackedHold>,
) -> Vec<Jump> {
    let state = cx.state;
    let last = jumps
        .clone()
        .filter(|jump| jump.2 > 0)
        .map(|jump| jump.1)
        .max()
        .filter(|last| *last > cx.now)
        .unwrap_or(0);
    let mut due = BTreeSet::new();
    if state.has(rules::FAIR_SHARING) {
        let tops = jumps
            .filter(|jump| jump.2 > 0 && jump.1 > cx.now)
            .map(|(line, ..)| (state.root_of(line.0), line.1));
        for top in tops.collect::<BTreeSet<_>>() {
            due.extend(state.timeline(top).ends.range(..=(last, u64::MAX)).take(MAX_EXPIRIES));
        }
    } else {
        due.extend(state.holds.deadlines().take_while(|(time, _)| *time <= last).take(MAX_EXPIRIES));
    }
    let counted = due.into_iter().map(|(_, id)| id).filter(|id| {
        (view != View::Firm || state.preemptible(*id).is_none()) && except.is_none_or(|hold| hold.id != *id)
    });
    counted
        .filter_map(|id| state.live_hold(id))
        .flat_map(|hold| expiry(cx, hold))
        .filter(|jump| jump.1 > cx.now && state.is_shared(jump.0))
        .collect()
}

/// The highest firm load of a place from now on.
pub(crate) fn peak(cx: Context<'_>, mut loads: Loads<'_>, place: Place) -> i128 {
    // A move may bring bookings from anywhere in the tree.
    let mut jumps = bookings(cx, (cx.state.root_of(place.0), place.1), LogTime::MAX);
    jumps.extend(expiries(cx, loads.view, jumps.iter(), None));
    jumps.sort_by_key(|&(_, time, units)| (time, units));
    jumps.into_iter().fold(loads.at(place), |peak, (line, _, units)| {
        loads.add(line, units);
        peak.max(loads.at(place))
    })
}

fn intrusions(
    cx: Context<'_>,
    loads: &Loads<'_>,
    mut own: Vec<Jump>,
    windows: fn(Context<'_>, Place, LogTime) -> Vec<Jump>,
    hold: Option<&PackedHold>,
    applies: impl Fn(Place, LogTime) -> bool,
) -> Vec<Overrun> {
    let state = cx.state;
    own.retain(|jump| state.is_shared(jump.0));
    if own.iter().all(|jump| jump.2 <= 0) {
        return Vec::new();
    }
    let mut lasting = BTreeMap::<Place, i128>::new();
    own.iter().for_each(|(place, _, units)| *lasting.entry(*place).or_default() += units);
    let until = own.iter().map(|jump| jump.1).max().filter(|_| lasting.values().all(|units| *units <= 0));
    let tops: BTreeSet<Place> = lasting.keys().map(|place| (state.root_of(place.0), place.1)).collect();
    let mut others: Vec<Jump> =
        tops.into_iter().flat_map(|top| windows(cx, top, until.unwrap_or(LogTime::MAX))).collect();
    others.extend(hold.into_iter().flat_map(|hold| expiry(cx, hold)));
    // Most requests fit without the search for expiries.
    if first_intrusions(cx, loads, &own, &others, &applies).is_empty() {
        return Vec::new();
    }
    others.extend(expiries(cx, loads.view, own.iter().chain(&others), hold));
    first_intrusions(cx, loads, &own, &others, &applies)
}

fn first_intrusions(
    cx: Context<'_>,
    loads: &Loads<'_>,
    own: &[Jump],
    others: &[Jump],
    applies: impl Fn(Place, LogTime) -> bool,
) -> Vec<Overrun> {
    let mut jumps: Vec<_> =
        own.iter().map(|jump| (jump, true)).chain(others.iter().map(|jump| (jump, false))).collect();
    jumps.sort_by_key(|(jump, _)| jump.1);
    let (mut with, mut without, mut lines) = (loads.clone(), loads.clone(), BTreeMap::<Place, i128>::new());
    for moment in jumps.chunk_by(|one, other| one.0.1 == other.0.1) {
        for &(&(place, _, units), is_own) in moment {
            with.add(place, units);
            if is_own { *lines.entry(place).or_default() += units } else { without.add(place, units) }
        }
        let demand: Demand = lines.iter().map(|(place, units)| (*place, *units)).collect();
        let mut found = overruns(cx, &with, &without, &demand);
        found.retain(|overrun| applies((overrun.scope, overrun.resource), moment[0].0.1));
        if !found.is_empty() {
            return found;
        }
    }
    Vec::new()
}

/// The places at which a demand raises a load beyond its bound.
fn overruns(cx: Context<'_>, with: &Loads<'_>, without: &Loads<'_>, demand: &Demand) -> Vec<Overrun> {
    let state = cx.state;
    let found = state.spread(demand).into_iter().filter_map(|(place, asked)| {
        let (rule, empty, bound) = match with.view {
            View::Firm => (Rule::Guaranteed, View::Promised, ceiling(state, place)?),
            _ => (
                Rule::Booked,
                View::Kept,
                state.enforced_ceiling(place, cx.now).filter(|_| state.load_at(place, View::Kept) > 0)?,
            ),
        };
        let shortfall = with.at(place) - bound.max(without.at(place));
        (shortfall > 0).then(|| {
            let alone = state.loads(empty).with(demand, 1);
            let can_fit = alone.at(place) <= bound || alone.change(place) <= 0;
            overrun(state, place, rule, asked.max(shortfall), shortfall, can_fit)
        })
    });
    found.collect()
}
