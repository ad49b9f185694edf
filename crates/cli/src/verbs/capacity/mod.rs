//! The verbs that reserve capacity.

pub(crate) mod booking;
pub(crate) mod hold;
pub(crate) mod place;
pub(crate) mod queue;
pub(crate) mod reserve;
pub(crate) mod run;
pub(crate) mod waiting;
