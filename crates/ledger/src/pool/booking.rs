//! Bookings: capacity that is promised for times to come.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_base::reason;

use super::Timeline;
use crate::hold::BookingId;
use crate::value::Window;
use crate::{Amount, HoldId, HoldLine, LogTime, Place, Rejection, ResourceId, ScopeId, Tree};

/// Most windows of one booking.
pub const MAX_WINDOWS: u32 = 366;

/// Most live holds that draw on one booking.
pub const MAX_DRAWS: usize = 1024;

pub fn unknown(id: BookingId) -> Rejection {
    let violation = format!("there is no booking {id}; one that has ended is forgotten");
    Rejection::PreconditionFailed { reason: reason::UNKNOWN_BOOKING.into(), violations: vec![violation] }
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

#[derive(Debug, Clone, Default)]
pub(crate) struct Bookings {
    pub(super) by_id: BTreeMap<BookingId, Booking>,
    /// These follow from the bookings and the holds.
    pub(super) draws: BTreeMap<HoldId, BookingId>,
    /// By line.
    pub(super) drawn: BTreeMap<(BookingId, usize), i128>,
    pub(super) timelines: BTreeMap<Place, Timeline>,
}

impl Tree {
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

impl Bookings {
    pub(crate) fn booking(&self, id: BookingId) -> Result<&Booking, Rejection> {
        self.by_id.get(&id).ok_or_else(|| unknown(id))
    }

    pub(crate) fn bookings_from(&self, id: BookingId) -> impl Iterator<Item = &Booking> {
        self.by_id.range(id..).map(|(_, booking)| booking)
    }

    pub(crate) fn booking_of(&self, hold: HoldId) -> Option<&Booking> {
        self.draws.get(&hold).map(|id| &self.by_id[id])
    }

    /// The bookings with a line of a resource at or below a scope.
    pub(crate) fn bookings_at(&self, scope: ScopeId, resource: ResourceId) -> impl Iterator<Item = &Booking> {
        let ids =
            self.timelines.get(&(scope, resource)).into_iter().flat_map(|timeline| timeline.lines.keys());
        ids.map(|id| &self.by_id[id])
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(crate) fn get(&self, id: BookingId) -> Option<&Booking> {
        self.by_id.get(&id)
    }

    /// Those with live draws, by id.
    pub(crate) fn drawn_on(&self) -> impl Iterator<Item = &Booking> {
        BTreeSet::from_iter(self.draws.values()).into_iter().map(|id| &self[id])
    }
}

impl std::ops::Index<&BookingId> for Bookings {
    type Output = Booking;

    fn index(&self, id: &BookingId) -> &Booking {
        &self.by_id[id]
    }
}
