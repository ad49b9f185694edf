//! Background tasks.

pub(super) mod election_delay;
pub(super) mod joint_consensus;
pub(super) mod retention;
pub(super) mod scrub;
pub(super) mod tick;
