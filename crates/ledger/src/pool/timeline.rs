//! What is booked and held at an account over time. Only accounts with bookings at or below them have a timeline.
//!
//! Each term of a timeline depends on one booking, one hold, or a pair of both. So rows can come and go in any order.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use super::{Booking, Bookings, Steps};
use crate::hold::{BookingId, Holds};
use crate::tree::places_at;
use crate::value::Window;
use crate::{HoldId, HoldLine, LogTime, Place, ResourceId, ScopeId, Tree};

/// From a time on, so many units more are taken at a place.
pub(crate) type Jump = (Place, LogTime, i128);

pub(crate) fn overlapping(windows: &[Window], from: LogTime, until: LogTime) -> &[Window] {
    let later = &windows[windows.partition_point(|window| window.end <= from)..];
    &later[..later.partition_point(|window| window.start < until)]
}

pub(crate) fn during(place: Place, window: Window, units: i128) -> [Jump; 2] {
    [(place, window.start, units), (place, window.end, -units)]
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Timeline {
    /// How many lines of each booking it counts.
    pub(crate) lines: BTreeMap<BookingId, isize>,
    /// What is booked.
    pub(crate) booked: Steps,
    /// How much more than now is taken or promised: what is booked, less what has expired or is drawn.
    pub(crate) load: Steps,
}

impl Bookings {
    /// A line's places that have a timeline.
    pub(crate) fn booked_places(
        &self,
        tree: &Tree,
        scope: ScopeId,
        resource: ResourceId,
    ) -> impl Iterator<Item = Place> {
        let places = tree.path_up(scope).map(move |scope| (scope.id, resource));
        places.filter(|place| self.timelines.contains_key(place))
    }

    /// By how much less than its lines a hold weighs over time: it expires, or draws on a booking.
    pub(crate) fn relief(
        &self,
        tree: &Tree,
        lines: &[HoldLine],
        expires_at: Option<NonZeroU64>,
        booking: Option<&Booking>,
    ) -> Vec<Jump> {
        let mut jumps = booking.map_or_else(Vec::new, |booking| self.cover(tree, lines, expires_at, booking));
        for (line, end) in lines.iter().zip(expires_at.into_iter().cycle()) {
            let places = self.booked_places(tree, line.scope, line.resource);
            jumps.extend(places.map(|place| (place, end.get(), -line.held.units())));
        }
        jumps
    }

    /// What a hold draws is counted as booked already, until the window or the hold ends.
    fn cover(
        &self,
        tree: &Tree,
        lines: &[HoldLine],
        expires_at: Option<NonZeroU64>,
        booking: &Booking,
    ) -> Vec<Jump> {
        let end = booking.windows[0].end;
        let held_end = expires_at.map_or(end, |time| time.get().min(end));
        let mut jumps = Vec::new();
        for line in lines {
            let Some(position) = tree.line_drawn_on(booking, line) else { continue };
            let (held, used) = (line.held.units(), line.used.units());
            for place in self.booked_places(tree, booking.lines[position].scope, line.resource) {
                jumps.extend([(place, 0, -held - used), (place, held_end, held), (place, end, used)]);
            }
        }
        jumps
    }

    fn add_load(&mut self, jumps: Vec<Jump>, sign: i128) {
        for (place, time, jump) in jumps {
            self.timelines
                .get_mut(&place)
                .expect("only places with a timeline jump")
                .load
                .add(time, sign * jump);
        }
    }

    /// Adds a live hold to the timelines (1), or takes it out (-1).
    #[inline]
    pub(crate) fn add_to_timelines(&mut self, tree: &Tree, holds: &Holds, id: HoldId, sign: i128) {
        // The rows of a hold and of its flags can come and go in any order.
        if !self.timelines.is_empty()
            && let Some(hold) = holds.live_hold(id)
        {
            self.add_load(self.relief(tree, &hold.lines, holds.planned_end(hold), self.booking_of(id)), sign);
        }
    }

    /// Starts (1) or stops (-1) counting a hold as drawn on a booking.
    fn add_draw(&mut self, tree: &Tree, holds: &Holds, booking: BookingId, id: HoldId, sign: i128) {
        if let Some(hold) = holds.live_hold(id) {
            self.add_load(
                self.cover(tree, &hold.lines, holds.planned_end(hold), &self.by_id[&booking]),
                sign,
            );
        }
        match sign {
            1 => self.draws.insert(id, booking),
            _ => self.draws.remove(&id),
        };
    }

    /// A live hold begins to draw on a booking, or stops.
    pub(crate) fn put_draw(&mut self, tree: &Tree, holds: &Holds, id: BookingId, hold: HoldId, draws: bool) {
        self.add_draw(tree, holds, id, hold, if draws { 1 } else { -1 });
        let booking = self.by_id.get_mut(&id).expect("a booking that is drawn on is there");

        booking.claimed = true;
        match draws {
            true => booking.holds.insert(hold),
            false => booking.holds.remove(&hold),
        };
    }

    /// Replaces a booking, with all that follows from it.
    pub(crate) fn put(&mut self, tree: &Tree, holds: &Holds, id: BookingId, booking: Option<Booking>) {
        let drawing = self.by_id.get(&id).map(|booking| booking.holds.clone());
        drawing.into_iter().flatten().for_each(|hold| self.add_draw(tree, holds, id, hold, -1));
        let before = self.by_id.remove(&id);

        // In this order, so that a timeline that stays is not built again.
        booking.iter().for_each(|booking| self.add_windows(tree, holds, booking, 1));
        before.iter().for_each(|booking| self.add_windows(tree, holds, booking, -1));
        if let Some(booking) = booking {
            let drawing = booking.holds.clone();
            self.by_id.insert(id, booking);
            drawing.into_iter().for_each(|hold| self.add_draw(tree, holds, id, hold, 1));
        }
    }

    fn add_windows(&mut self, tree: &Tree, holds: &Holds, booking: &Booking, sign: isize) {
        for line in &booking.lines {
            let places: Vec<Place> =
                tree.path_up(line.scope).map(|scope| (scope.id, line.resource)).collect();
            for place in places {
                let mut timeline =
                    self.timelines.remove(&place).unwrap_or_else(|| unbooked_timeline(tree, holds, place));
                let units = sign as i128 * line.amount.units();
                for window in &booking.windows {
                    for steps in [&mut timeline.booked, &mut timeline.load] {
                        steps.add(window.start, units);
                        steps.add(window.end, -units);
                    }
                }
                let lines = timeline.lines.remove(&booking.id).unwrap_or(0) + sign;
                timeline.lines.extend((lines > 0).then_some((booking.id, lines)));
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

    pub(crate) fn timelines_at(&self, scope: ScopeId) -> impl Iterator<Item = &Timeline> {
        self.timelines.range(places_at(scope)).map(|(_, it)| it)
    }
}

/// The timeline of an account without bookings.
pub(crate) fn unbooked_timeline(tree: &Tree, holds: &Holds, (scope, resource): Place) -> Timeline {
    let mut timeline = Timeline::default();
    if tree.account(scope, resource).is_none() {
        return timeline;
    }
    for hold in holds.holds_within(tree, scope) {
        let Some(end) = holds.planned_end(hold).map(NonZeroU64::get) else { continue };
        let lines = hold.lines.iter();
        for line in lines.filter(|line| line.resource == resource && tree.is_within(line.scope, scope)) {
            timeline.load.add(end, -line.held.units());
        }
    }
    timeline
}
