//! What is booked and held at an account over time. Only accounts with bookings at or below them have a timeline.
//!
//! Each term of a timeline depends on one booking, one hold, or a pair of both. So rows can come and go in any order.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use super::{Booking, BookingId, Steps};
use crate::LogTime;
use crate::hold::{HoldId, HoldLine, PackedHold};
use crate::state::{Due, State};
use crate::tree::{Place, ResourceId, ScopeId};
use crate::value::Window;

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

impl State {
    /// The expiry of a hold, if bookings and guarantees may rely on it.
    pub(crate) fn planned_end(&self, hold: &PackedHold) -> Option<NonZeroU64> {
        hold.expires_at.filter(|_| !self.hold_flags(hold.id).lasting)
    }

    /// Whether anything is booked at or below a scope.
    pub(crate) fn has_bookings(&self, scope: ScopeId) -> bool {
        self.timelines.range((scope, ResourceId(0))..=(scope, ResourceId(u32::MAX))).next().is_some()
    }

    /// The timeline of an account without bookings.
    pub(crate) fn unbooked_timeline(&self, (scope, resource): Place) -> Timeline {
        let mut timeline = Timeline::default();
        if self.account(scope, resource).is_none() {
            return timeline;
        }
        for hold in self.holds_within(scope) {
            let Some(end) = self.planned_end(hold).map(NonZeroU64::get) else { continue };
            let lines = hold.lines.iter();
            for line in lines.filter(|line| line.resource == resource && self.is_within(line.scope, scope)) {
                timeline.load.add(end, -line.held.units());
            }
        }
        timeline
    }

    /// A line's places that have a timeline.
    pub(crate) fn booked_places(&self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = Place> {
        let places = self.path_up(scope).map(move |scope| (scope.id, resource));
        places.filter(|place| self.timelines.contains_key(place))
    }

    /// By how much less than its lines a hold weighs over time: it expires, or draws on a booking.
    pub(crate) fn relief(
        &self,
        lines: &[HoldLine],
        expires_at: Option<NonZeroU64>,
        booking: Option<&Booking>,
    ) -> Vec<Jump> {
        let mut jumps = booking.map_or_else(Vec::new, |booking| self.cover(lines, expires_at, booking));
        for (line, end) in lines.iter().zip(expires_at.into_iter().cycle()) {
            let places = self.booked_places(line.scope, line.resource);
            jumps.extend(places.map(|place| (place, end.get(), -line.held.units())));
        }
        jumps
    }

    /// What a hold draws is counted as booked already, until the window or the hold ends.
    fn cover(&self, lines: &[HoldLine], expires_at: Option<NonZeroU64>, booking: &Booking) -> Vec<Jump> {
        let end = booking.windows[0].end;
        let held_end = expires_at.map_or(end, |time| time.get().min(end));
        let mut jumps = Vec::new();
        for line in lines {
            let Some(position) = self.line_drawn_on(booking, line) else { continue };
            let (held, used) = (line.held.units(), line.used.units());
            for place in self.booked_places(booking.lines[position].scope, line.resource) {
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
    pub(crate) fn add_to_timelines(&mut self, id: HoldId, sign: i128) {
        if !self.timelines.is_empty() {
            let hold = self.live_hold(id).expect("the hold is live");
            self.add_load(self.relief(&hold.lines, self.planned_end(hold), self.booking_of(id)), sign);
        }
    }

    /// Starts (1) or stops (-1) counting a hold as drawn on a booking.
    fn add_draw(&mut self, booking: BookingId, id: HoldId, sign: i128) {
        if let Some(hold) = self.live_hold(id) {
            self.add_load(self.cover(&hold.lines, self.planned_end(hold), &self.bookings[&booking]), sign);
        }
        match sign {
            1 => self.draws.insert(id, booking),
            _ => self.draws.remove(&id),
        };
    }

    /// A live hold begins to draw on a booking, or stops.
    pub(crate) fn set_draw(&mut self, id: BookingId, hold: HoldId, draws: bool) {
        self.add_draw(id, hold, if draws { 1 } else { -1 });
        let booking = self.bookings.get_mut(&id).expect("a booking that is drawn on is there");
        let (before, _) = booking.deadline();
        booking.claimed = true;
        match draws {
            true => booking.holds.insert(hold),
            false => booking.holds.remove(&hold),
        };
        let (after, _) = booking.deadline();
        self.move_policy_deadline(Due::Booking(id), Some(before), Some(after));
    }

    /// Replaces a booking, with all that follows from it.
    pub(crate) fn set_booking(&mut self, id: BookingId, booking: Option<Booking>) {
        let drawing = self.bookings.get(&id).map(|booking| booking.holds.clone());
        drawing.into_iter().flatten().for_each(|hold| self.add_draw(id, hold, -1));
        let before = self.bookings.remove(&id);
        let deadline = |booking: &Option<Booking>| booking.as_ref().map(|booking| booking.deadline().0);
        self.move_policy_deadline(Due::Booking(id), deadline(&before), deadline(&booking));
        // In this order, so that a timeline that stays is not built again.
        booking.iter().for_each(|booking| self.add_windows(booking, 1));
        before.iter().for_each(|booking| self.add_windows(booking, -1));
        if let Some(booking) = booking {
            let drawing = booking.holds.clone();
            self.bookings.insert(id, booking);
            drawing.into_iter().for_each(|hold| self.add_draw(id, hold, 1));
        }
    }

    fn add_windows(&mut self, booking: &Booking, sign: isize) {
        self.count_holds(
            booking.lines.first().map(|line| line.scope),
            sign * (booking.windows.len() * booking.lines.len()).cast_signed(),
        );
        for line in &booking.lines {
            let places: Vec<Place> =
                self.path_up(line.scope).map(|scope| (scope.id, line.resource)).collect();
            for place in places {
                let mut timeline =
                    self.timelines.remove(&place).unwrap_or_else(|| self.unbooked_timeline(place));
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
}
