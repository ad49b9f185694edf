//! The read path.

pub(super) mod consistency;
pub(super) mod events;
pub(super) mod point_in_time;
pub(super) mod projections;
pub(super) mod read_index;
