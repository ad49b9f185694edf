//! Bookings: capacity that is promised for times to come.
//!
//! | file | subject |
//! |---|---|
//! | `timeline` | what is booked and held at an account over time; follows from bookings and holds |
//! | `steps` | a step function of time |

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::LogTime;
use crate::hold::{HoldId, HoldLine};
use crate::outcome::Rejection;
use crate::state::State;
use crate::tree::{ResourceId, ScopeId};
use crate::value::{Amount, Window};

/// A booking is named as a hold is: by its revision, plus the offset of its epoch.
pub type BookingId = u64;

/// Most windows of one booking.
pub const MAX_WINDOWS: u32 = 366;

/// Most live holds that draw on one booking.
pub const MAX_DRAWS: usize = 1024;

/// The reason of the rejection that says there is no such booking.
pub const UNKNOWN_BOOKING: &str = "UNKNOWN_BOOKING";

pub fn unknown(id: BookingId) -> Rejection {
    let violation = format!("there is no booking {id}; one that has ended is forgotten");
    Rejection::PreconditionFailed { reason: UNKNOWN_BOOKING.into(), violations: vec![violation] }
}

/// A booking that has not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Booking {
    /// Its name.
    pub id: BookingId,
    /// What is promised in each window; each (scope, resource) once.
    pub lines: Vec<BookedLine>,
    /// Those that have not ended, in order; at least one.
    pub windows: Vec<Window>,
    /// What it is for.
    pub purpose: Arc<str>,
    /// Who made it.
    pub actor: Arc<str>,
    /// An unclaimed window lapses so long after its start.
    pub lapse_after_ms: Option<u64>,
    /// Whether something has drawn on the first window.
    pub claimed: bool,
    /// The live holds that draw on the first window.
    pub holds: BTreeSet<HoldId>,
}

/// One line of a booking.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BookedLine {
    /// Where; it is promised at all ancestors too.
    pub scope: ScopeId,
    /// Of what.
    pub resource: ResourceId,
    /// How much.
    pub amount: Amount,
}

/// Why a booking or a window ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BookingEnd {
    /// The window is over.
    Elapsed,
    /// Nothing drew on the window in time.
    Lapsed,
    /// A client ended the booking.
    Cancelled,
}

impl Booking {
    /// When and why its first window ends by itself.
    pub(crate) fn deadline(&self) -> (LogTime, BookingEnd) {
        let Window { start, end } = self.windows[0];
        let lapse = self.lapse_after_ms.filter(|_| !self.claimed).map(|after| start.saturating_add(after));
        lapse.filter(|time| *time < end).map_or((end, BookingEnd::Elapsed), |time| (time, BookingEnd::Lapsed))
    }
}

impl State {
    /// A booking that has not ended.
    pub fn booking(&self, id: BookingId) -> Result<&Booking, Rejection> {
        self.bookings.get(&id).ok_or_else(|| unknown(id))
    }

    /// The bookings from an id on, oldest first.
    pub fn bookings_from(&self, id: BookingId) -> impl Iterator<Item = &Booking> {
        self.bookings.range(id..).map(|(_, booking)| booking)
    }

    /// The booking that a live hold draws on.
    pub fn booking_of(&self, hold: HoldId) -> Option<&Booking> {
        self.draws.get(&hold).map(|id| &self.bookings[id])
    }

    /// The bookings with a line of a resource at or below a scope.
    pub(crate) fn bookings_at(&self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = &Booking> {
        let ids =
            self.timelines.get(&(scope, resource)).into_iter().flat_map(|timeline| timeline.lines.keys());
        ids.map(|id| &self.bookings[id])
    }

    /// Which line of a booking a line of a hold draws on: the nearest at or above its scope.
    pub(crate) fn line_drawn_on(&self, booking: &Booking, line: &HoldLine) -> Option<usize> {
        self.path_up(line.scope).find_map(|scope| {
            booking
                .lines
                .iter()
                .position(|booked| booked.scope == scope.id && booked.resource == line.resource)
        })
    }
}
