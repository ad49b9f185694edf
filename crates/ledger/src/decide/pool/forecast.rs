//! Loads now, and at each opening of a booking within one notice. From then on, a booking counts against borrowers.
//! A scheduled change of a limit during a booking counts as an opening too.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::booked::Outlook;
use super::{booking, firm};
use crate::decide::Context;
use crate::hold::BookingId;
use crate::pool::{BookedWindow, Demand, Loads, View};
use crate::value::Window;
use crate::{HoldId, HoldLine, LogTime, Place, ScopeId, State, rules};

/// Later openings count as part of the last.
const MAX_OPENINGS: usize = 8;

/// Further holds that end before an opening count as staying.
const MAX_LEAVING: usize = 1024;

/// The effective limits that replace the present ceilings of booked places.
type Limits = Vec<(Place, i128)>;

struct ComingLimit {
    place: Place,
    period: Window,
    limit: i128,
}

pub(crate) struct Opening {
    pub(crate) at: LogTime,
    /// The undrawn lines of the windows that are open then, less the holds that will have left.
    pub(crate) change: Demand,
    /// The preemptible ones among those holds, whose preemption frees nothing more.
    ended: BTreeSet<HoldId>,
    pub(crate) limits: Limits,
}

impl Opening {
    /// The most that each of its booked places may hold.
    pub(crate) fn bounds(&self, cx: Context<'_>) -> Vec<(Place, i128)> {
        let places = booked_places(cx.state, std::slice::from_ref(self)).into_iter();
        places.map(|place| (place, bound(&self.limits, place, ceiling(cx, place)))).collect()
    }

    fn end_runs(&mut self, state: &State, root: ScopeId) {
        let ends = state.pool.run_ends(root, 0).take_while(|(end, _)| *end <= self.at).take(MAX_LEAVING);
        let leaves =
            |id: &HoldId| state.preemptible(*id).is_some_and(|it| it.notice.is_none() && !it.confirm_release);
        self.ended = ends.map(|(_, id)| id).filter(leaves).collect();
        let freed = self.ended.iter().flat_map(|id| state.demand_of(*id));
        self.change.extend(freed.map(|(place, units)| (place, -units)));
    }

    pub(super) fn end_notices(&mut self, state: &State, root: ScopeId) {
        self.change.extend(evicted_by(state, root, self.at).map(|(place, units)| (place, -units)));
    }
}

/// The lines of the victims that are certain to have left at a later time.
pub(super) fn evicted_by(state: &State, root: ScopeId, time: LogTime) -> impl Iterator<Item = (Place, i128)> {
    let ended = state.pool.notices(root).filter(move |(id, notice)| {
        notice.until <= time
            && time > state.time()
            && state.preemptible(*id).is_some_and(|it| !it.confirm_release)
    });
    ended.flat_map(|(id, _)| state.demand_of(id))
}

/// Whether a place has preemptible holds or claimants below it.
pub(crate) fn is_lent(state: &State, place: Place) -> bool {
    [View::Lent, View::Earmarked].iter().any(|view| state.load_at(place, *view) > 0)
}

/// The present one; `i128::MAX` without a limit, since a cut may bring one.
pub(crate) fn ceiling(cx: Context<'_>, place: Place) -> i128 {
    cx.state.enforced_ceiling(place, cx.now).unwrap_or(i128::MAX)
}

/// The places at and above the undrawn lines, and those whose limit changes.
pub(crate) fn booked_places(state: &State, openings: &[Opening]) -> BTreeSet<Place> {
    let lines = openings.iter().flat_map(|opening| &opening.change).filter(|(_, units)| *units > 0);
    let changed = openings.iter().flat_map(|opening| &opening.limits).map(|(place, _)| *place);
    lines.flat_map(|(place, _)| state.places_up(*place)).chain(changed).collect()
}

fn windows(state: &State, pool: Place, from: LogTime) -> impl Iterator<Item = BookedWindow> {
    let first = BookedWindow { start: from, booking: 0, end: 0 };
    state.bookings.timeline(pool).into_iter().flat_map(move |it| it.windows.range(first..)).map(|(it, _)| *it)
}

/// The coming limits at and above some lines. A burst may end at any time, so the limit below it counts from now.
fn limits_above(cx: Context<'_>, lines: impl Iterator<Item = Place>) -> Vec<ComingLimit> {
    let state = cx.state;
    let may_change = |place: &Place| {
        state.quota_at(*place).is_some_and(|quota| {
            !quota.schedule().is_empty() || quota.raise().is_some() || quota.policy.terms().burst.is_some()
        }) || state.loans(place.0, place.1).next().is_some()
    };
    let lines: BTreeSet<_> = lines.collect();
    let places: BTreeSet<_> =
        lines.into_iter().flat_map(|line| state.places_up(line)).filter(may_change).collect();
    let mut limits = Vec::new();
    for (place, outlook) in places.into_iter().filter_map(|it| Some((it, Outlook::of(state, it, cx.now)?))) {
        let periods = || outlook.periods().map(|(period, limit)| (period, limit.unwrap_or(i128::MAX)));
        let ceiling = ceiling(cx, place);
        // A soft limit whose grace has ended outlasts a rise.
        let most = if periods().next().is_some_and(|it| ceiling < it.1) { ceiling } else { i128::MAX };
        let changed = periods().filter(|(period, limit)| period.start > cx.now || *limit < ceiling);
        limits.extend(changed.map(|(period, limit)| ComingLimit { place, period, limit: limit.min(most) }));
    }
    limits
}

/// The undrawn lines of a window in one pool.
fn lines_in(state: &State, window: BookedWindow, pool: Place) -> impl Iterator<Item = (Place, i128)> {
    state.bookings.undrawn(window).filter(move |(line, _)| state.is_below(*line, pool))
}

pub(crate) fn is_booked_at(state: &State, place: Place, time: LogTime) -> bool {
    state.bookings.timeline(place).is_some_and(|it| it.booked.at(time) > 0)
}

/// When the next opening of a tree comes within one notice.
pub(crate) fn next_due(cx: Context<'_>, root: ScopeId) -> Option<LogTime> {
    let state = cx.state;
    let pools =
        state.bookings.booked_pools(&state.tree, root).into_iter().filter(|pool| is_lent(state, *pool));
    let times = pools.filter_map(|pool| {
        let notice = booking::notice(state, pool);
        let beyond = cx.now.checked_add(notice + 1)?;
        let close = windows(state, pool, 0).take_while(|it| it.start < beyond);
        let limits = limits_above(cx, close.flat_map(|it| lines_in(state, it, pool)).map(|(line, _)| line));
        let later = limits.iter().filter(|it| it.period.start >= beyond);
        let changes = later.filter(|it| is_booked_at(state, it.place, it.period.start));
        let next = windows(state, pool, beyond).next().map(|it| it.start);
        Some(changes.map(|it| it.period.start).chain(next).min()? - notice)
    });
    times.min()
}

/// In order, beginning with now; empty if no booking is that close.
pub(crate) fn openings(cx: Context<'_>, root: ScopeId) -> Vec<Opening> {
    openings_for(cx, root, BookingId::MAX, 0)
}

/// Those of earlier bookings, for a hold that may have a longer notice than the present ones.
pub(crate) fn openings_for(
    cx: Context<'_>,
    root: ScopeId,
    made_before: BookingId,
    notice_ms: u64,
) -> Vec<Opening> {
    openings_in(cx, root, made_before, notice_ms, None)
}

/// At the start of a new window, and at the openings within it.
pub(crate) fn openings_during(cx: Context<'_>, demand: &Demand, window: Window) -> Vec<Opening> {
    let root = cx.state.root_of(demand[0].0.0);
    let mut openings = openings_in(cx, root, BookingId::MAX, 0, Some((window, demand)));
    openings.iter_mut().for_each(|opening| opening.end_notices(cx.state, root));
    openings
}

fn openings_in(
    cx: Context<'_>,
    root: ScopeId,
    made_before: BookingId,
    notice_ms: u64,
    during: Option<(Window, &Demand)>,
) -> Vec<Opening> {
    let state = cx.state;
    let (pools, mut due) = (state.bookings.booked_pools(&state.tree, root), Vec::new());
    let horizon = |place| cx.now.saturating_add(booking::notice(state, place).max(notice_ms));
    for &pool in &pools {
        let horizon = horizon(pool);
        let close = windows(state, pool, 0).take_while(|it| it.start <= horizon);
        due.extend(close.map(|window| (window, pool)));
    }
    let earlier = due.iter().filter(|(window, _)| window.booking < made_before);
    let mut times: BTreeSet<_> =
        earlier.clone().flat_map(|(window, _)| [cx.now, window.start.max(cx.now)]).collect();
    let lines = |&(window, pool): &(BookedWindow, Place)| lines_in(state, window, pool);
    let new = during.iter().flat_map(|(_, demand)| *demand).copied();
    let limits = limits_above(cx, earlier.flat_map(lines).chain(new).map(|(line, _)| line));
    let counts =
        |place, time| time <= horizon(place) && (during.is_some() || is_booked_at(state, place, time));
    times.extend(limits.iter().filter(|it| counts(it.place, it.period.start)).map(|it| it.period.start));
    if let Some((Window { start, end }, _)) = during {
        times.retain(|time| (start..end).contains(time));
        times.insert(start);
    }
    let opening = |(number, at): (usize, LogTime)| {
        let open = due.iter().filter(|(it, _)| at < it.end && (it.start <= at || number == MAX_OPENINGS));
        let limits = limits.iter().filter(|ComingLimit { place, period: it, limit }| {
            let applies = if number == MAX_OPENINGS { *limit < ceiling(cx, *place) } else { it.start <= at };
            at < it.end && applies && counts(*place, it.start.max(at))
        });
        let limits = limits.map(|it| (it.place, it.limit)).collect();
        let change = open.clone().filter(|(it, _)| it.booking < made_before).flat_map(lines).collect();
        let mut opening = Opening { at, change, ended: BTreeSet::new(), limits };
        if at > cx.now {
            // Later bookings deny renewals too.
            let booked = open.flat_map(lines).collect();
            pools.iter().for_each(|pool| subtract_leaving(state, *pool, &booked, &mut opening));
            opening.end_runs(state, root);
        }
        opening
    };
    (1..=MAX_OPENINGS).zip(times).map(opening).collect()
}

/// Whether a hold was made after the notices of an opening were due.
pub(super) fn is_late(state: &State, lines: &[HoldLine], created_at: LogTime, opening: LogTime) -> bool {
    let notices = lines.iter().map(|line| booking::notice(state, line.place()));
    created_at.saturating_add(notices.max().unwrap_or(0)) > opening
}

/// A firm hold leaves if its run time ends, or if it is a late draw. Another one that expires counts as renewed, as far
/// as it could be.
fn subtract_leaving(state: &State, pool: Place, booked: &Demand, Opening { at, change, .. }: &mut Opening) {
    let ends = state.bookings.timeline(pool).into_iter().flat_map(|it| it.ends.range(..=(*at, u64::MAX)));
    let is_renewable = |id| {
        let draw = state.booking_of(id).and(state.live_hold(id));
        state.job_terms(id).run.is_none_or(|run| run.ends_at > *at)
            && draw.is_none_or(|hold| !is_late(state, &hold.lines, hold.created_at, *at))
    };
    let mut ending: Vec<_> = ends
        .take(MAX_LEAVING)
        .filter(|(_, id)| state.booking_of(*id).is_none_or(|booking| booking.windows[0].end <= *at))
        .map(|&(_, id)| (is_renewable(id), id))
        .collect();
    ending.sort_unstable();
    let mut unbooked = state.loads(View::Firm);
    let mut firm = unbooked.clone().with(booked, 1);
    for (is_renewable, hold) in ending.into_iter().filter_map(|(it, id)| Some((it, state.live_hold(id)?))) {
        for line in state.planned(hold).lines.iter().filter(|line| state.is_below(line.place(), pool)) {
            let (place, mut units) = (line.place(), line.held.units());
            if is_renewable {
                let without = firm.clone().with(&vec![(place, units)], -1);
                let is_booked =
                    |above: &Place| !state.has(rules::ADMITTED_ONCE) || firm.at(*above) > unbooked.at(*above);
                let excess = |above| {
                    Some(
                        firm.at(above)
                            - firm::bound(state, above, at.saturating_add(1))?.max(without.at(above)),
                    )
                };
                units = state.places_up(place).filter(is_booked).filter_map(excess).fold(0, i128::max);
            }
            unbooked.add(place, -units);
            firm.add(place, -units);
            change.push((place, -units));
        }
    }
}

/// The loads of one view at each opening.
#[derive(Clone)]
pub(crate) struct Forecast<'a>(SmallVec<(Loads<'a>, Limits), 1>);

impl<'a> Forecast<'a> {
    pub(crate) fn new(loads: &Loads<'a>, openings: &[Opening]) -> Self {
        let later =
            openings.iter().map(|opening| (loads.clone().with(&opening.change, 1), opening.limits.clone()));
        Self(later.chain(openings.is_empty().then(|| (loads.clone(), Limits::new()))).collect())
    }

    pub(crate) fn with(mut self, demand: &Demand, sign: i128) -> Self {
        self.add_all(demand, sign);
        self
    }

    pub(crate) fn add_all(&mut self, demand: &Demand, sign: i128) {
        self.0.iter_mut().for_each(|(loads, _)| loads.add_all(demand, sign));
    }

    /// Adds or subtracts a hold or a claimant, at the openings that count it.
    pub(crate) fn add_hold(&mut self, state: &State, openings: &[Opening], id: HoldId, sign: i128) {
        let demand = state.demand_of(id);
        for (position, (loads, _)) in self.0.iter_mut().enumerate() {
            if openings.get(position).is_none_or(|opening| !opening.ended.contains(&id)) {
                loads.add_all(&demand, sign);
            }
        }
    }

    /// The peak.
    pub(crate) fn at(&self, place: Place) -> i128 {
        self.0.iter().map(|(loads, _)| loads.at(place)).max().unwrap_or(0)
    }

    /// The least room under the present ceiling, or under the limit that replaces it.
    pub(crate) fn room(&self, place: Place, ceiling: i128) -> i128 {
        let room =
            |(loads, limits): &(Loads<'_>, _)| bound(limits, place, ceiling).saturating_sub(loads.at(place));
        self.0.iter().map(room).min().unwrap_or(ceiling)
    }

    pub(crate) fn exceeds(&self, place: Place, ceiling: i128) -> bool {
        self.room(place, ceiling) < 0
    }

    /// The most by which it exceeds both a ceiling and another forecast of the same openings.
    pub(crate) fn excess_over(&self, other: &Self, place: Place, ceiling: i128) -> i128 {
        let both = self.0.iter().zip(&other.0);
        both.map(|((with, limits), (without, _))| {
            with.at(place).saturating_sub(bound(limits, place, ceiling).max(without.at(place)))
        })
        .fold(0, i128::max)
    }
}

fn bound(limits: &Limits, place: Place, ceiling: i128) -> i128 {
    limits.iter().filter(|(at, _)| *at == place).map(|(_, limit)| *limit).min().unwrap_or(ceiling)
}
