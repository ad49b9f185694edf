//! Firm holds and bookings cannot be reclaimed, so they must leave every guarantee its room at all times.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;

use quorate_base::reason;
use smallvec::SmallVec;

use super::shared::overrun;
use crate::decide::admission::Step;
use crate::decide::admission::explain::{coming_limits, returns};
use crate::decide::quota::guarantee::{self, ScheduledPool};
use crate::decide::{Context, legacy};
use crate::event::Overrun;
use crate::hold::PlannedHold;
use crate::pool::{Booking, Demand, Jump, Loads, Timeline, View, Waiter, during, jump};
use crate::tree::{Planned, Rule};
use crate::value::Window;
use crate::{HoldId, LogTime, PackedHold, Place, Quota, Rejection, Revision, ScopeId, State, refusal, rules};

/// Holds beyond so many deadlines count as lasting.
pub(crate) const MAX_EXPIRIES: usize = 16_384;

/// Bounds the work of a firm request, which sweeps the booked windows of its pool.
const MAX_BOOKED_WINDOWS: usize = 16_384;

/// The bound on the firm load of a place with guarantees below it.
pub(crate) fn ceiling(state: &State, place: Place, until: LogTime) -> Option<i128> {
    (state.load_at(place, View::Promised) > 0).then(|| bound(state, place, until)).flatten()
}

/// The lowest ceiling of any place before a time.
pub(crate) fn bound(state: &State, place: Place, until: LogTime) -> Option<i128> {
    let mut cuts = cuts(state, place, state.quota_at(place)?, None).into_iter();
    cuts.rfind(|cut| cut.from < until).map(|cut| cut.ceiling)
}

/// A ceiling that is lower than all before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cut {
    pub(crate) from: LogTime,
    pub(crate) ceiling: i128,
}

/// The present ceiling and the lower ones to come: by scheduled changes, overrides and the ends of loans other than
/// `returned`.
pub(crate) fn cuts(
    state: &State,
    place: Place,
    quota: &Quota,
    returned: Option<Revision>,
) -> SmallVec<Cut, 1> {
    let mut cuts: SmallVec<_, 1> =
        quota.assured().map(|ceiling| Cut { from: 0, ceiling }).into_iter().collect();
    let loans = returns(state, place.0, place.1).filter(|(id, back)| Some(*id) != returned && back.1 < 0);
    let mut loans = loans.map(|(_, back)| back).peekable();
    if quota.schedule().is_empty() && loans.peek().is_none() {
        return cuts;
    }
    let limits = coming_limits(state, state.time(), quota, state.zero(place.1), loans);
    // A change may also bring a soft limit, or lie under a raising override.
    let mut unscheduled = quota.clone();
    unscheduled.live_mut().schedule.clear();
    let lasting = quota.schedule().iter().scan(unscheduled, |later, item| {
        if let Planned::Change { policy, fields } = &item.plan {
            later.replace_policy(later.policy.changed(policy, fields.as_deref()), item.start);
        }
        Some((item.start, later.assured()))
    });
    let from = |time| if state.has(rules::ADMITTED_ONCE) { time } else { 0 };
    cuts.extend(
        limits
            .into_iter()
            .chain(lasting)
            .filter_map(|(time, it)| Some(Cut { from: from(time), ceiling: it? })),
    );
    cuts.sort_unstable();
    cuts.dedup_by(|later, earlier| later.ceiling >= earlier.ceiling);
    cuts
}

pub(super) fn of_step(cx: Context<'_>, step: &Step<'_>, demand: &Demand) -> Vec<Overrun> {
    let (state, loads) = (cx.state, loads_without(cx.state, step, demand));
    let run_end =
        step.run(state).map_or(LogTime::MAX, |run| run.ends_at.saturating_add(step.starts_in.unwrap_or(0)));
    let mut found = overruns(cx, &loads.clone().with(demand, 1), &loads, demand, run_end);
    found.extend(into_cuts(cx, step, run_end));
    // Without bookings the firm load only falls.
    if !found.is_empty() || !is_booked(state, step) {
        return found;
    }
    let jumps = jumps_of(cx, step);
    // A draw adds load only after its window, when a first combination may be over.
    if step.booking.is_some() {
        let check: Check<'_> = &|cx, with, without, demand| overruns(cx, with, without, demand, run_end);
        return sweep(cx, &loads, jumps, bookings, step.before, check, Blame::Any);
    }
    let end = step.planned(state).end.map_or(LogTime::MAX, NonZeroU64::get);
    let check: Check<'_> = &|cx, with, without, demand| overruns(cx, with, without, demand, end);
    sweep(cx, &loads, jumps, binding_bookings, step.before, check, Blame::Bookings)
}

/// A longer run must fit the cuts that it newly reaches.
fn into_cuts(cx: Context<'_>, step: &Step<'_>, end: LogTime) -> Vec<Overrun> {
    let state = cx.state;
    let Some(old) = step.extended(state).and_then(|hold| state.job_terms(hold.id).run) else {
        return Vec::new();
    };
    let (held, loads) = (state.demand(step.after), state.loads(View::Firm));
    let mut found = overruns(cx, &loads, &loads.clone().with(&held, -1), &held, end);
    found.retain(|it| {
        bound(state, (it.scope, it.resource), end) != bound(state, (it.scope, it.resource), old.ends_at)
    });
    found
}

/// The demand of a claimant is part of the firm load already.
pub(crate) fn loads_without<'a>(state: &'a State, step: &Step<'_>, demand: &Demand) -> Loads<'a> {
    let loads = state.loads(View::Firm);
    if step.waiter.is_some_and(Waiter::is_claimant) { loads.with(demand, -1) } else { loads }
}

pub(crate) fn is_booked(state: &State, step: &Step<'_>) -> bool {
    step.after.iter().any(|line| state.bookings.is_booked(state.top_of(line.place())))
}

/// A place at which a demand raises a load beyond its bound, were a waiter to start now; and its shortfall.
pub(super) fn excess(
    cx: Context<'_>,
    without: Loads<'_>,
    demand: &Demand,
    places: &[Place],
    waiter: &Waiter,
) -> Option<(Place, i128)> {
    let state = cx.state;
    let [planned_end, run_end] = waiter.ends(&state.tree, cx.now);
    // A booking preempts a borrower, so only an open one is in its way.
    let until = if waiter.is_firm() { planned_end } else { cx.now.saturating_add(1) };
    let bounds: SmallVec<_, 8> =
        places.iter().filter_map(|place| Some((*place, bound(state, *place, run_end)?))).collect();
    let tops = places.iter().filter(|_| !state.bookings.is_empty()).map(|place| state.top_of(*place));
    let tops: BTreeSet<_> = tops.collect();
    let mut jumps: Vec<_> = tops.into_iter().flat_map(|top| binding_bookings(cx, top, until)).collect();
    jumps.sort_unstable_by_key(|jump| (jump.time, jump.units));
    first_excess(without, demand, &bounds, jumps)
}

/// The first place at which a demand raises a load beyond its bound, now or after one of some sorted jumps.
pub(super) fn first_excess(
    mut without: Loads<'_>,
    demand: &Demand,
    bounds: &[(Place, i128)],
    jumps: Vec<Jump>,
) -> Option<(Place, i128)> {
    let (mut with, mut jumps) = (without.clone().with(demand, 1), jumps.into_iter());
    loop {
        let mut shortfalls = bounds.iter().map(|&(at, bound)| (at, with.at(at) - bound.max(without.at(at))));
        if let Some(found) = shortfalls.find(|(_, shortfall)| *shortfall > 0) {
            return Some(found);
        }
        let Jump { place: line, units, .. } = jumps.next()?;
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
pub(super) fn binding_bookings(cx: Context<'_>, top: Place, until: LogTime) -> Vec<Jump> {
    let windows = cx.state.bookings.binding_windows(top).iter().take_while(|window| window.start < until);
    let jumps = windows.filter(|window| window.end > cx.now).flat_map(|&window| {
        let rest = Window { start: window.start.max(cx.now), end: window.end };
        let lines = cx.state.bookings.undrawn(window).filter(move |(line, _)| line.1 == top.1);
        lines.flat_map(move |(line, units)| during(line, rest, units))
    });
    jumps.collect()
}

pub(crate) fn jumps_of(cx: Context<'_>, step: &Step<'_>) -> Vec<Jump> {
    let before = step.before.into_iter().flat_map(|hold| span(cx, cx.state.planned(hold), step.booking));
    span(cx, step.planned(cx.state), step.booking)
        .chain(step.overdraft_jumps(cx.state, cx.now))
        .chain(before.map(|it| Jump { units: -it.units, ..it }))
        .collect()
}

pub(crate) fn check_window_limit(cx: Context<'_>, demand: &Demand, windows: usize) -> Result<(), Rejection> {
    let state = cx.state;
    let mut added = BTreeMap::<Place, usize>::new();
    for (line, _) in demand.iter().filter(|(place, _)| state.is_shared(*place)) {
        *added.entry(state.top_of(*line)).or_default() += windows;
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
    Err(refusal(reason::TOO_MANY_BOOKINGS, problem))
}

pub(crate) fn check_booking(cx: Context<'_>, jumps: Vec<Jump>, blame: Blame) -> Result<(), Rejection> {
    let end = jumps.iter().map(|jump| jump.time).max().unwrap_or(0);
    let check: Check<'_> = &|cx, with, without, demand| overruns(cx, with, without, demand, end);
    let mut found = Vec::new();
    if cx.state.has(rules::SCHEDULED_GUARANTEES) {
        let start = jumps.iter().map(|jump| jump.time).min().unwrap_or(0);
        let lines = BTreeMap::from_iter(jumps.iter().map(|jump| (jump.place, 0))).into_iter().collect();
        let changes = guarantee::changes(cx.state, &lines, &(start..end));
        let times: Vec<_> = [start].into_iter().chain(changes).chain([end]).collect();
        for (&from, &to) in times.iter().zip(&times[1..]) {
            let part = jumps.iter().map(|it| Jump { time: it.time.clamp(from, to), ..*it }).collect();
            let pool = ScheduledPool::at(cx, &lines, from);
            let promised = pool.promised();
            let check: Check<'_> = &|cx, with, without, demand| {
                // Guarantees that rise with their pool must not be held against its present limit.
                let fits =
                    |at| promised.change(at) > 0 && pool.ceiling(at).is_some_and(|it| with.at(at) <= it);
                let mut found = check(cx, with, without, demand);
                found.retain(|it| !fits((it.scope, it.resource)));
                found
            };
            found.extend(sweep(cx, &pool.firm(), part, bookings, None, check, blame));
        }
    } else {
        found = sweep(cx, &cx.state.loads(View::Firm), jumps.clone(), bookings, None, check, blame);
    }
    if !cx.state.has(rules::BOOKINGS_PREEMPT) {
        found.extend(legacy::unlent(cx, jumps, None, true));
    }
    let Some(Overrun { blocking, .. }) = found.first() else { return Ok(()) };
    let problem = format!(
        "a booking is firm, and this one would take {} guaranteed to others; book less, or another time",
        blocking.quota.resource
    );
    Err(refusal(reason::BOOKING_OVER_GUARANTEE, problem))
}

/// When the lines of a hold count. A drawn line counts as its booking until the window ends.
fn span(cx: Context<'_>, hold: PlannedHold<'_>, booking: Option<&Booking>) -> std::vec::IntoIter<Jump> {
    let jumps = hold.lines.iter().flat_map(|line| {
        let drawn = booking.filter(|booking| cx.state.tree.line_drawn_on(booking, line).is_some());
        let (place, start) = (line.place(), drawn.map_or(cx.now, |booking| booking.windows[0].end));
        let end = hold.end.map(|end| jump(place, end.get().max(start), -line.held.units()));
        std::iter::once(jump(place, start, line.live().units())).chain(end)
    });
    jumps.collect::<Vec<_>>().into_iter()
}

fn expiry(cx: Context<'_>, hold: &PackedHold) -> impl Iterator<Item = Jump> {
    span(cx, cx.state.planned(hold), cx.state.booking_of(hold.id)).filter(|jump| jump.units < 0)
}

/// The undrawn parts of the bookings at or below a place, which start before a time.
pub(crate) fn bookings(cx: Context<'_>, (scope, resource): Place, until: LogTime) -> Vec<Jump> {
    let mut jumps = Vec::new();
    for booking in cx.state.bookings.bookings_at(scope, resource).filter(|it| it.windows[0].start < until) {
        let lines = booking.lines.iter().zip(cx.state.drawn(booking));
        for (line, drawn) in lines.filter(|(line, _)| line.resource == resource) {
            for (index, window) in booking.windows.iter().take_while(|it| it.start < until).enumerate() {
                let units = if index == 0 { line.amount.saturating_sub(drawn) } else { line.amount }.units();
                let rest = Window { start: window.start.max(cx.now), ..*window };
                jumps.extend(during((line.scope, resource), rest, units));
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
    let rises = jumps.filter(|jump| jump.units > 0 && jump.time > cx.now);
    let last = rises.clone().map(|jump| jump.time).max().unwrap_or(0);
    let mut due = BTreeSet::new();
    if state.has(rules::FAIR_SHARING) {
        for top in rises.map(|jump| state.top_of(jump.place)).collect::<BTreeSet<_>>() {
            due.extend(state.timeline(top).ends.range(..=(last, u64::MAX)).take(MAX_EXPIRIES));
        }
    } else {
        due.extend(legacy::deadlines(state, view, last));
    }
    due.into_iter()
        .filter(|(_, id)| except.is_none_or(|hold| hold.id != *id))
        .filter_map(|(_, id)| state.live_hold(id))
        .flat_map(|hold| expiry(cx, hold))
        .filter(|jump| jump.time > cx.now && state.is_shared(jump.place))
        .collect()
}

/// The firm holds of a tree whose run time is over by a time.
pub(super) fn ended(state: &State, root: ScopeId, time: LogTime) -> impl Iterator<Item = HoldId> {
    let runs = state.pool.run_ends(root, 0).take_while(move |(end, _)| *end <= time).take(MAX_EXPIRIES);
    runs.map(|(_, id)| id).filter(|id| state.preemptible(*id).is_none())
}

/// The highest firm load of a place from a time on. A hold without a run time may be renewed until then.
pub(crate) fn peak(cx: Context<'_>, mut loads: Loads<'_>, place: Place, from: LogTime) -> i128 {
    let (state, top) = (cx.state, cx.state.top_of(place));
    let mut running = loads.clone();
    ended(state, top.0, from).for_each(|id| running.add_all(&state.demand_of(id), -1));
    // A move may bring bookings from anywhere in the tree.
    let mut jumps = bookings(cx, top, LogTime::MAX);
    jumps.iter_mut().for_each(|jump| jump.time = jump.time.max(from));
    jumps.extend(expiries(cx, loads.view, jumps.iter(), None));
    jumps.sort_by_key(|jump| (jump.time, jump.units));
    jumps.into_iter().fold(running.at(place), |peak, Jump { place: line, units, .. }| {
        loads.add(line, units);
        if units > 0 { peak.max(loads.at(place)) } else { peak }
    })
}

/// The overruns that count against some jumps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Blame {
    Any,
    /// Those that a booking makes worse. The jumps have their room otherwise, also after a forced change.
    Bookings,
}

/// Finds the overruns at the time of its context, from the loads with and without a demand.
pub(crate) type Check<'a> = &'a dyn Fn(Context<'_>, &Loads<'_>, &Loads<'_>, &Demand) -> Vec<Overrun>;

/// The first overruns that some jumps cause, beside the booked windows and the expiries of other holds.
pub(crate) fn sweep(
    cx: Context<'_>,
    loads: &Loads<'_>,
    mut own: Vec<Jump>,
    windows: fn(Context<'_>, Place, LogTime) -> Vec<Jump>,
    hold: Option<&PackedHold>,
    check: Check<'_>,
    blame: Blame,
) -> Vec<Overrun> {
    let state = cx.state;
    let blame = if state.has(rules::ADMITTED_ONCE) { blame } else { Blame::Any };
    own.retain(|jump| state.is_shared(jump.place));
    if own.iter().all(|jump| jump.units <= 0) {
        return Vec::new();
    }
    let mut lasting = BTreeMap::<Place, i128>::new();
    own.iter().for_each(|jump| *lasting.entry(jump.place).or_default() += jump.units);
    let until = own.iter().map(|jump| jump.time).max().filter(|_| lasting.values().all(|units| *units <= 0));
    let tops: BTreeSet<Place> = lasting.keys().map(|place| state.top_of(*place)).collect();
    let booked: Vec<Jump> =
        tops.into_iter().flat_map(|top| windows(cx, top, until.unwrap_or(LogTime::MAX))).collect();
    let mut ends: Vec<Jump> = hold.into_iter().flat_map(|hold| expiry(cx, hold)).collect();
    // Most requests fit without the search for expiries.
    if first_intrusions(cx, loads, [&own, &booked, &ends], check, blame).is_empty() {
        return Vec::new();
    }
    ends.extend(expiries(cx, loads.view, own.iter().chain(&booked).chain(&ends), hold));
    first_intrusions(cx, loads, [&own, &booked, &ends], check, blame)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Own,
    Booking,
    Expiry,
}

fn first_intrusions(
    cx: Context<'_>,
    loads: &Loads<'_>,
    [own, booked, ends]: [&[Jump]; 3],
    check: Check<'_>,
    blame: Blame,
) -> Vec<Overrun> {
    let sources = [(own, Source::Own), (booked, Source::Booking), (ends, Source::Expiry)];
    let mut jumps: Vec<_> = sources
        .into_iter()
        .flat_map(|(jumps, source)| jumps.iter().map(move |jump| (jump, source)))
        .collect();
    jumps.sort_by_key(|(jump, _)| jump.time);
    let [mut with, mut without, mut unbooked] = [(); 3].map(|()| loads.clone());
    let mut lines = BTreeMap::<Place, i128>::new();
    for moment in jumps.chunk_by(|(one, _), (other, _)| one.time == other.time) {
        for &(&Jump { place, units, .. }, source) in moment {
            with.add(place, units);
            if source == Source::Own {
                *lines.entry(place).or_default() += units;
            } else {
                without.add(place, units);
            }
            if source != Source::Booking {
                unbooked.add(place, units);
            }
        }
        let demand: Demand = lines.iter().map(|(place, units)| (*place, *units)).collect();
        let mut found = check(Context { now: moment[0].0.time, ..cx }, &with, &without, &demand);
        found.retain(|it| {
            blame == Blame::Any || with.at((it.scope, it.resource)) > unbooked.at((it.scope, it.resource))
        });
        if !found.is_empty() {
            return found;
        }
    }
    Vec::new()
}

/// The places at which a demand that lasts until a time raises the firm load beyond its bound.
pub(crate) fn overruns(
    cx: Context<'_>,
    with: &Loads<'_>,
    without: &Loads<'_>,
    demand: &Demand,
    until: LogTime,
) -> Vec<Overrun> {
    let state = cx.state;
    let found = state.spread(demand).into_iter().filter_map(|(place, asked)| {
        let bound = ceiling(state, place, until)?;
        let shortfall = Some(with.at(place) - bound.max(without.at(place))).filter(|it| *it > 0)?;
        let alone = state.loads(View::Promised).with(demand, 1);
        let can_fit = alone.at(place) <= bound || alone.change(place) <= 0;
        Some(overrun(state, place, Rule::Guaranteed, asked.max(shortfall), shortfall, can_fit))
    });
    found.collect()
}
