//! Loads now, and at each opening of a booking within one notice. From then on, a booking counts against borrowers.

use std::collections::BTreeSet;

use smallvec::SmallVec;

use super::firm;
use crate::decide::Context;
use crate::hold::BookingId;
use crate::pool::{BookedWindow, Demand, Loads, View};
use crate::value::Window;
use crate::{HoldId, LogTime, Place, ScopeId, State};

/// Later openings count as part of the last.
const MAX_OPENINGS: usize = 8;

/// Further holds that end before an opening count as staying.
const MAX_LEAVING: usize = 1024;

pub(crate) struct Opening {
    pub(crate) at: LogTime,
    /// The undrawn lines of the windows that are open then, less the holds that will have left.
    pub(crate) change: Demand,
    /// The preemptible ones among those holds, whose preemption frees nothing more.
    ended: BTreeSet<HoldId>,
}

impl Opening {
    fn end_runs(&mut self, state: &State, root: ScopeId) {
        let ends = state.pool.run_ends(root, 0).take_while(|end| end.0 <= self.at).take(MAX_LEAVING);
        let leaves =
            |id: &HoldId| state.preemptible(*id).is_some_and(|it| it.notice.is_none() && !it.confirm_release);
        self.ended = ends.map(|end| end.1).filter(leaves).collect();
        self.change.extend(
            self.ended.iter().flat_map(|id| state.demand_of(*id)).map(|(place, units)| (place, -units)),
        );
    }

    pub(super) fn end_notices(&mut self, state: &State, root: ScopeId) {
        let ended = state.pool.notices(root).filter(|(id, notice)| {
            notice.until <= self.at
                && self.at > state.time()
                && state.preemptible(*id).is_some_and(|it| !it.confirm_release)
        });
        self.change
            .extend(ended.flat_map(|(id, _)| state.demand_of(id)).map(|(place, units)| (place, -units)));
    }
}

/// Whether a place has preemptible holds or claimants below it.
pub(crate) fn is_lent(state: &State, place: Place) -> bool {
    [View::Lent, View::Earmarked].iter().any(|view| state.load_at(place, *view) > 0)
}

/// The places at and above the undrawn lines.
pub(crate) fn booked_places(state: &State, openings: &[Opening]) -> BTreeSet<Place> {
    let lines = openings.iter().flat_map(|opening| &opening.change).filter(|(_, units)| *units > 0);
    lines.flat_map(|(place, _)| state.places_up(*place)).collect()
}

fn windows(state: &State, pool: Place, from: LogTime) -> impl Iterator<Item = BookedWindow> {
    state
        .bookings
        .timeline(pool)
        .into_iter()
        .flat_map(move |it| it.windows.range((from, 0, 0)..))
        .map(|(it, _)| *it)
}

/// When the next window of a tree comes within one notice.
pub(crate) fn next_due(cx: Context<'_>, root: ScopeId) -> Option<LogTime> {
    let state = cx.state;
    let pools =
        state.bookings.booked_pools(&state.tree, root).into_iter().filter(|pool| is_lent(state, *pool));
    let times = pools.filter_map(|pool| {
        let notice = state.pool.longest_notice(&state.tree, pool);
        Some(windows(state, pool, cx.now.checked_add(notice + 1)?).next()?.0 - notice)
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
pub(crate) fn openings_during(cx: Context<'_>, root: ScopeId, window: Window) -> Vec<Opening> {
    let mut openings = openings_in(cx, root, BookingId::MAX, 0, Some(window));
    openings.iter_mut().for_each(|opening| opening.end_notices(cx.state, root));
    openings
}

fn openings_in(
    cx: Context<'_>,
    root: ScopeId,
    made_before: BookingId,
    notice_ms: u64,
    during: Option<Window>,
) -> Vec<Opening> {
    let state = cx.state;
    let (pools, mut due) = (state.bookings.booked_pools(&state.tree, root), Vec::new());
    for &pool in &pools {
        let horizon = cx.now.saturating_add(state.pool.longest_notice(&state.tree, pool).max(notice_ms));
        let close = windows(state, pool, 0).take_while(|it| it.0 <= horizon);
        due.extend(close.map(|window| (window, pool)));
    }
    let earlier = due.iter().filter(|(window, _)| window.1 < made_before);
    let mut times: BTreeSet<_> = earlier.flat_map(|(window, _)| [cx.now, window.0.max(cx.now)]).collect();
    if let Some(Window { start, end }) = during {
        times.retain(|time| (start..end).contains(time));
        times.insert(start);
    }
    let opening = |(number, at): (usize, LogTime)| {
        let open = due.iter().filter(|(it, _)| at < it.2 && (it.0 <= at || number == MAX_OPENINGS));
        let lines = |&(window, pool): &(_, Place)| {
            state
                .bookings
                .undrawn(window)
                .filter(move |(line, _)| line.1 == pool.1 && state.is_within(line.0, pool.0))
        };
        let change = open.clone().filter(|(window, _)| window.1 < made_before).flat_map(lines).collect();
        let mut opening = Opening { at, change, ended: BTreeSet::new() };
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

/// A firm hold leaves if its run time ends. One that only expires counts as renewed, as far as it could be.
fn subtract_leaving(state: &State, pool: Place, booked: &Demand, Opening { at, change, .. }: &mut Opening) {
    let ends = state.bookings.timeline(pool).into_iter().flat_map(|it| it.ends.range(..=(*at, u64::MAX)));
    let mut ending: Vec<_> = ends
        .take(MAX_LEAVING)
        .filter(|(_, id)| state.booking_of(*id).is_none_or(|booking| booking.windows[0].end <= *at))
        .map(|&(_, id)| (state.job_terms(id).run.is_none_or(|run| run.ends_at > *at), id))
        .collect();
    ending.sort_unstable();
    let mut firm = state.loads(View::Firm).with(booked, 1);
    for (is_renewable, hold) in ending.into_iter().filter_map(|(it, id)| Some((it, state.live_hold(id)?))) {
        let planned = state.planned(hold);
        for line in
            planned.lines.iter().filter(|it| it.resource == pool.1 && state.is_within(it.scope, pool.0))
        {
            let (place, mut units) = ((line.scope, line.resource), line.held.units());
            if is_renewable {
                let without = firm.clone().with(&vec![(place, units)], -1);
                let excess = |above| Some(firm.at(above) - firm::bound(state, above)?.max(without.at(above)));
                units = state.places_up(place).filter_map(excess).fold(0, i128::max);
            }
            firm.add(place, -units);
            change.push((place, -units));
        }
    }
}

/// The loads of one view at each opening.
#[derive(Clone)]
pub(crate) struct Forecast<'a>(SmallVec<[Loads<'a>; 1]>);

impl<'a> Forecast<'a> {
    pub(crate) fn new(loads: &Loads<'a>, openings: &[Opening]) -> Self {
        let later = openings.iter().map(|opening| loads.clone().with(&opening.change, 1));
        Self(later.chain(openings.is_empty().then(|| loads.clone())).collect())
    }

    pub(crate) fn with(mut self, demand: &Demand, sign: i128) -> Self {
        self.add_all(demand, sign);
        self
    }

    pub(crate) fn add_all(&mut self, demand: &Demand, sign: i128) {
        self.0.iter_mut().for_each(|loads| loads.add_all(demand, sign));
    }

    /// Adds or subtracts a hold or a claimant, at the openings that count it.
    pub(crate) fn add_hold(&mut self, state: &State, openings: &[Opening], id: HoldId, sign: i128) {
        let demand = state.demand_of(id);
        for (position, loads) in self.0.iter_mut().enumerate() {
            if openings.get(position).is_none_or(|opening| !opening.ended.contains(&id)) {
                loads.add_all(&demand, sign);
            }
        }
    }

    /// The peak.
    pub(crate) fn at(&self, place: Place) -> i128 {
        self.0.iter().map(|loads| loads.at(place)).max().unwrap_or(0)
    }

    /// The most by which it exceeds both a ceiling and another forecast of the same openings.
    pub(crate) fn excess_over(&self, other: &Self, place: Place, ceiling: i128) -> i128 {
        let both = self.0.iter().zip(&other.0);
        both.map(|(with, without)| with.at(place) - ceiling.max(without.at(place))).fold(0, i128::max)
    }
}
