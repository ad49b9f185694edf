//! The rules of shared pools and bookings. A request must leave the room of bookings (`booked`), of guarantees (`firm`),
//! of claimants (`shared`) and of `heads`. Otherwise it may `queue`, and `reclaim` room from borrowers.

pub(super) mod booked;
pub(crate) mod booking;
pub(crate) mod firm;
pub(crate) mod forecast;
pub(crate) mod heads;
pub(super) mod job;
pub(crate) mod queue;
pub(crate) mod reclaim;
pub(crate) mod renewals;
pub(crate) mod shared;
