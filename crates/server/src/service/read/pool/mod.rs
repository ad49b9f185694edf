//! Reads of waiters and bookings.

mod bookings;
pub(in crate::service) mod queue;
