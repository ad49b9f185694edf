//! A reservation that may wait, or be preempted.

use super::{Mode, Reserve, check_duration};
use crate::Malformed;
use crate::hold::BookingId;
use crate::pool::Scheduling;

#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReserveShared {
    pub reserve: Reserve,
    pub scheduling: Scheduling,
    /// How long it may wait in the queue.
    pub wait_ms: Option<u64>,
    pub booking: Option<BookingId>,
}

impl ReserveShared {
    pub fn new(reserve: Reserve, scheduling: Scheduling, wait_ms: Option<u64>) -> Result<Self, Malformed> {
        if scheduling.confirm_release && !scheduling.preemptible {
            return Err(Malformed::new("confirm_release", "is for a preemptible hold"));
        }
        if let Some(wait_ms) = wait_ms {
            check_duration("wait_ms", wait_ms)?;
            if reserve.mode != Mode::Strict || reserve.lines().iter().any(|line| line.if_sequence.is_some()) {
                return Err(Malformed::new(
                    "wait_ms",
                    "is for a reservation that is not partial, forced or conditional",
                ));
            }
        }
        Ok(Self { reserve, scheduling, wait_ms, booking: None })
    }

    pub fn drawing_on(self, booking: BookingId) -> Result<Self, Malformed> {
        if self.scheduling.preemptible {
            return Err(Malformed::new("booking_id", "is for a reservation that is not preemptible"));
        }
        if self.reserve.choices().nth(1).is_some() {
            return Err(Malformed::new("alternatives", "do not go with a booking or a lease"));
        }
        Ok(Self { booking: Some(booking), ..self })
    }
}
