//! Reads of pools and bookings that need other parts too.

use super::State;
use crate::hold::HoldLine;
use crate::pool::{Booking, Loads, View};
use crate::tree::Place;
use crate::{Amount, HoldId, LogTime};

impl State {
    /// What live holds take of each line of a booking.
    pub fn drawn(&self, booking: &Booking) -> Vec<Amount> {
        let lines = booking.holds.iter().filter_map(|id| self.live_hold(*id)).flat_map(|hold| &hold.lines);
        self.drawn_by(booking, lines)
    }

    pub(crate) fn drawn_by<'a>(
        &self,
        booking: &Booking,
        lines: impl Iterator<Item = &'a HoldLine>,
    ) -> Vec<Amount> {
        let mut drawn: Vec<Amount> = booking.lines.iter().map(|line| line.amount.clamped(0)).collect();
        for line in lines {
            if let Some(position) = self.tree.line_drawn_on(booking, line) {
                drawn[position] = self.width().sum(drawn[position], line.live());
            }
        }
        drawn
    }

    pub(crate) fn enforced_ceiling(&self, place: Place, now: LogTime) -> Option<i128> {
        Some(self.quota_at(place).filter(|quota| quota.is_enforced())?.ceiling_in(self, now)?.amount.units())
    }

    /// The lines of a live hold or of a waiter.
    #[doc(hidden)]
    pub fn lines_named(&self, id: HoldId) -> Option<&[HoldLine]> {
        self.live_hold(id).map(|hold| &hold.lines[..]).or_else(|| Some(&self.waiter(id)?.lines))
    }

    pub(crate) fn loads(&self, view: View) -> Loads<'_> {
        Loads::new(&self.pool, &self.tree, view)
    }
}
