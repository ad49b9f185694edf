//! What is booked and held at an account over time. Only accounts with bookings at or below them have a timeline.
//!
//! Each term of a timeline depends on one booking, one hold, or a pair of both. So rows can come and go in any order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use super::{Booking, Bookings, Pool, Steps, count, toggle};
use crate::hold::{BookingId, Holds, PlannedHold};
use crate::tree::places_at;
use crate::value::{Window, set_entry};
use crate::{HoldId, LogTime, PackedHold, Place, ResourceId, ScopeId, Tree, rules};

/// From a time on, so many units more are taken at a place.
#[derive(Clone, Copy)]
pub(crate) struct Jump {
    pub(crate) place: Place,
    pub(crate) time: LogTime,
    pub(crate) units: i128,
}

pub(crate) fn jump(place: Place, time: LogTime, units: i128) -> Jump {
    Jump { place, time, units }
}

/// The parts of the state that timelines follow from.
pub(crate) type Sources<'a> = (&'a Tree, &'a Holds, &'a Pool);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BookedWindow {
    pub(crate) start: LogTime,
    pub(crate) booking: BookingId,
    pub(crate) end: LogTime,
}

/// Combinations of open windows at more scopes are not compared.
const MAX_COMPARED_SCOPES: usize = 32;

pub(crate) fn overlapping(windows: &[Window], from: LogTime, until: LogTime) -> &[Window] {
    let later = &windows[windows.partition_point(|window| window.end <= from)..];
    &later[..later.partition_point(|window| window.start < until)]
}

pub(crate) fn during(place: Place, window: Window, units: i128) -> [Jump; 2] {
    [jump(place, window.start, units), jump(place, window.end, -units)]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Timeline {
    /// How many lines of each booking it counts.
    pub(crate) lines: BTreeMap<BookingId, isize>,
    /// What is booked.
    pub(crate) booked: Steps,
    /// How much more than now is taken or promised: what is booked, less what has expired or is drawn.
    pub(crate) load: Steps,
    /// `load` without preemptible holds.
    pub(crate) firm: Steps,
    /// The planned ends of firm holds.
    pub(crate) ends: BTreeSet<(LogTime, HoldId)>,
    pub(crate) windows: BTreeMap<BookedWindow, isize>,
    /// The number of booked lines at each scope.
    pub(crate) scopes: BTreeMap<ScopeId, isize>,
    /// Caches [`Bookings::binding_windows`].
    binding: OnceLock<Vec<BookedWindow>>,
}

impl Timeline {
    fn add_firm(&mut self, time: LogTime, units: i128) {
        self.load.add(time, units);
        self.firm.add(time, units);
    }

    /// Counts a hold, apart from its draw, in the timeline of a place.
    fn add_hold(&mut self, (tree, holds, pool): Sources<'_>, place: Place, hold: &PackedHold, sign: i128) {
        let PlannedHold { lines, end } = holds.planned(hold);
        for line in lines.iter().filter(|line| tree.is_below(line.place(), place)) {
            end.into_iter().for_each(|end| self.load.add(end.get(), -sign * line.held.units()));
            if pool.preemptible(hold.id).is_some() {
                self.firm.add(0, -sign * line.live().units());
            } else if let Some(end) = end {
                self.firm.add(end.get(), -sign * line.held.units());
                toggle(&mut self.ends, (end.get(), hold.id), sign > 0);
            }
        }
    }
}

impl Bookings {
    /// A line's places that have a timeline.
    pub(crate) fn booked_places(&self, tree: &Tree, line: Place) -> impl Iterator<Item = Place> {
        tree.places_up(line).filter(|place| self.is_booked(*place))
    }

    /// By how much less than its lines a hold weighs over time: it expires, or draws on a booking.
    pub(crate) fn relief(&self, tree: &Tree, hold: &PlannedHold<'_>, booking: Option<&Booking>) -> Vec<Jump> {
        let mut jumps = booking.map_or_else(Vec::new, |booking| self.cover(tree, hold, booking));
        for (line, end) in hold.lines.iter().zip(hold.end.into_iter().cycle()) {
            let places = self.booked_places(tree, line.place());
            jumps.extend(places.map(|place| jump(place, end.get(), -line.held.units())));
        }
        jumps
    }

    /// What a hold draws is counted as booked already, until the window or the hold ends.
    fn cover(&self, tree: &Tree, hold: &PlannedHold<'_>, booking: &Booking) -> Vec<Jump> {
        let end = booking.windows[0].end;
        let held_end = hold.end.map_or(end, |time| time.get().min(end));
        let mut jumps = Vec::new();
        for line in hold.lines.iter() {
            let Some(position) = tree.line_drawn_on(booking, line) else { continue };
            let (held, used) = (line.held.units(), line.used.units());
            for place in self.booked_places(tree, (booking.lines[position].scope, line.resource)) {
                let steps = [(0, -held - used), (held_end, held), (end, used)];
                jumps.extend(steps.map(|(time, units)| jump(place, time, units)));
            }
        }
        jumps
    }

    /// Adds a live hold to the timelines (1), or takes it out (-1).
    #[inline]
    pub(crate) fn add_to_timelines(&mut self, sources: Sources<'_>, id: HoldId, sign: i128) {
        let (tree, holds, _) = sources;
        // The rows of a hold and of its terms can come and go in any order.
        if !self.timelines.is_empty()
            && let Some(hold) = holds.live_hold(id)
        {
            let places = hold.lines.iter().flat_map(|line| self.booked_places(tree, line.place()));
            for place in places.collect::<BTreeSet<_>>() {
                self.timelines.entry(place).and_modify(|it| it.add_hold(sources, place, hold, sign));
            }
            if let Some(&booking) = self.draws.get(&id) {
                self.add_cover(sources, booking, hold, sign);
            }
        }
    }

    fn add_cover(&mut self, (tree, holds, pool): Sources<'_>, id: BookingId, hold: &PackedHold, sign: i128) {
        let booking = &self.by_id[&id];
        let mut jumps = self.cover(tree, &holds.planned(hold), booking);
        for line in hold.lines.iter().filter(|_| pool.has(rules::OVERDRAFTS)) {
            let Some(position) = tree.line_drawn_on(booking, line) else { continue };
            let (booked, before) = (booking.lines[position], self.drawn_units(id, position));
            let after = before + sign * line.live().units();
            set_entry(&mut self.drawn, (id, position), Some(after).filter(|units| *units != 0));
            // A forced draw can exceed its booking, which does not cover the overdraft.
            let overdraft = (after.max(booked.amount.units()) - before.max(booked.amount.units())).abs();
            let (places, window) = (tree.places_up((booked.scope, booked.resource)), booking.windows[0]);
            jumps.extend(places.flat_map(|place| during(place, Window { start: 0, ..window }, overdraft)));
        }
        for Jump { place, time, units } in jumps {
            self.timelines.entry(place).and_modify(|it| it.add_firm(time, sign * units));
        }
    }

    /// Of a line of a booking, from cluster version 15 on.
    pub(crate) fn drawn_units(&self, id: BookingId, position: usize) -> i128 {
        self.drawn.get(&(id, position)).copied().unwrap_or(0)
    }

    /// The lines of a window that no hold takes yet.
    pub(crate) fn undrawn(&self, window: BookedWindow) -> impl Iterator<Item = (Place, i128)> {
        let BookedWindow { start, booking: id, .. } = window;
        let booking = &self.by_id[&id];
        booking.lines.iter().enumerate().map(move |(position, line)| {
            let drawn = if booking.windows[0].start == start { self.drawn_units(id, position) } else { 0 };
            ((line.scope, line.resource), (line.amount.units() - drawn).max(0))
        })
    }

    /// The windows at a root that form each combination of booked amounts for the first time. Firm holds only end
    /// over time, so a repeat of a combination has no less room.
    pub(crate) fn binding_windows(&self, top: Place) -> &[BookedWindow] {
        self.timeline(top).map_or(&[], |it| it.binding.get_or_init(|| self.first_combinations(it, top.1)))
    }

    fn first_combinations(&self, timeline: &Timeline, resource: ResourceId) -> Vec<BookedWindow> {
        let mut edges: Vec<_> =
            timeline.windows.keys().flat_map(|it| [(it.start, 1, *it), (it.end, -1, *it)]).collect();
        edges.sort_unstable();
        let mut open = BTreeMap::<ScopeId, i128>::new();
        let (mut seen, mut pending, mut binding) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for (_, sign, window) in edges {
            let booking = &self.by_id[&window.booking];
            for line in booking.lines.iter().filter(|line| line.resource == resource) {
                let units = open.get(&line.scope).unwrap_or(&0) + sign * line.amount.units();
                set_entry(&mut open, line.scope, Some(units).filter(|units| *units != 0));
            }
            toggle(&mut pending, window, sign > 0);
            if sign < 0 && booking.claimed && booking.windows[0].start == window.start {
                // Draws can outlive their window, and then add to the load.
                seen.clear();
            } else if sign > 0 && (open.len() > MAX_COMPARED_SCOPES || seen.insert(open.clone())) {
                binding.extend(std::mem::take(&mut pending));
            }
        }
        binding.sort_unstable();
        binding
    }

    /// Starts (1) or stops (-1) counting a hold as drawn on a booking.
    fn add_draw(&mut self, sources: Sources<'_>, booking: BookingId, id: HoldId, sign: i128) {
        if let Some(hold) = sources.1.live_hold(id) {
            self.add_cover(sources, booking, hold, sign);
        }
        set_entry(&mut self.draws, id, (sign == 1).then_some(booking));
    }

    /// A live hold begins to draw on a booking, or stops.
    pub(crate) fn put_draw(&mut self, sources: Sources<'_>, id: BookingId, hold: HoldId, draws: bool) {
        self.add_draw(sources, id, hold, if draws { 1 } else { -1 });
        let booking = self.by_id.get_mut(&id).expect("a booking that is drawn on is there");
        if !std::mem::replace(&mut booking.claimed, true) {
            for line in &booking.lines {
                self.timelines
                    .entry((sources.0.root_of(line.scope), line.resource))
                    .and_modify(|it| it.binding = OnceLock::new());
            }
        }
        toggle(&mut booking.holds, hold, draws);
    }

    /// Replaces a booking, with all that follows from it.
    pub(crate) fn put(&mut self, sources: Sources<'_>, id: BookingId, booking: Option<Booking>) {
        let drawing = self.by_id.get(&id).map(|booking| booking.holds.clone());
        drawing.into_iter().flatten().for_each(|hold| self.add_draw(sources, id, hold, -1));
        let before = self.by_id.remove(&id);

        // In this order, so that a timeline that stays is not built again.
        booking.iter().for_each(|booking| self.add_windows(sources, booking, 1));
        before.iter().for_each(|booking| self.add_windows(sources, booking, -1));
        if let Some(booking) = booking {
            let drawing = booking.holds.clone();
            self.by_id.insert(id, booking);
            drawing.into_iter().for_each(|hold| self.add_draw(sources, id, hold, 1));
        }
    }

    fn add_windows(&mut self, sources @ (tree, ..): Sources<'_>, booking: &Booking, sign: isize) {
        for line in &booking.lines {
            for place in tree.places_up((line.scope, line.resource)) {
                let mut timeline =
                    self.timelines.remove(&place).unwrap_or_else(|| unbooked_timeline(sources, place));
                let units = sign as i128 * line.amount.units();
                for window @ &Window { start, end } in &booking.windows {
                    for Jump { time, units, .. } in during(place, *window, units) {
                        timeline.booked.add(time, units);
                        timeline.add_firm(time, units);
                    }
                    count(&mut timeline.windows, BookedWindow { start, booking: booking.id, end }, sign);
                }
                count(&mut timeline.scopes, line.scope, sign);
                timeline.binding = OnceLock::new();
                count(&mut timeline.lines, booking.id, sign);
                if !timeline.lines.is_empty() {
                    self.timelines.insert(place, timeline);
                }
            }
        }
    }

    pub(crate) fn timeline(&self, place: Place) -> Option<&Timeline> {
        self.timelines.get(&place)
    }

    /// Whether anything is booked at or below an account.
    pub(crate) fn is_booked(&self, place: Place) -> bool {
        self.timelines.contains_key(&place)
    }

    /// The pools of a tree that have bookings.
    pub(crate) fn booked_pools(&self, tree: &Tree, root: ScopeId) -> BTreeSet<Place> {
        let mut pools = BTreeSet::new();
        for (top, timeline) in self.timelines.range(places_at(root)) {
            let below = timeline.scopes.keys().filter_map(|scope| tree.coming_pool_of((*scope, top.1)));
            match tree.coming_pool_of(*top) {
                Some(pool) => pools.extend([pool]),
                None => pools.extend(below),
            }
        }
        pools
    }

    pub(crate) fn timelines_at(&self, scope: ScopeId) -> impl Iterator<Item = &Timeline> {
        self.timelines.range(places_at(scope)).map(|(_, it)| it)
    }
}

/// The timeline of an account without bookings.
pub(crate) fn unbooked_timeline(sources @ (tree, holds, _): Sources<'_>, place: Place) -> Timeline {
    let mut timeline = Timeline::default();
    if tree.account(place.0, place.1).is_some() {
        holds.holds_within(tree, place.0).for_each(|hold| timeline.add_hold(sources, place, hold, 1));
    }
    timeline
}
