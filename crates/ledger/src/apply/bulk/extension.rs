//! Extends a booking, and renews the holds that ended with it.

use super::{Done, Parts};
use crate::access::Permission;
use crate::command::ExtendBooking;
use crate::decide;
use crate::value::Window;

impl Parts<'_> {
    pub(super) fn extension(&mut self, command: &ExtendBooking) -> Done {
        let booking = self.state.booking(command.booking)?;
        let previous_end = booking.windows[0].end;
        if command.end == previous_end {
            return Ok(());
        }
        let holds = booking.holds.iter().filter_map(|id| self.state.live_hold(*id));
        let ending = holds.filter(|hold| {
            !self.state.hold_flags(hold.id).lasting
                && hold.expires_at.is_some_and(|end| end.get() == previous_end)
        });
        let ending: Vec<_> = ending.map(|hold| hold.id).collect();
        let decision = decide::pool::booking::extend(self.context(), booking, command.end)?;
        self.permit(|may| may.decision(&decision))?;
        self.fold(decision);
        for hold in ending {
            // A hold can have further lines, outside the booking.
            self.permit(|may| may.hold(Permission::Book, hold, &[]))?;

            self.fold(decide::settle::renew(self.context(), hold, command.end - self.now)?);
        }
        let added = Window { start: previous_end, end: command.end };
        decide::pool::booking::check_borrowers(self.context(), command.booking, added)
    }
}
