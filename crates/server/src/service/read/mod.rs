//! Reads of the state, the events and the projections.

mod automation;
pub(super) mod explain;
pub(super) mod history;
pub(super) mod money;
pub(super) mod pool;
mod query;
pub(super) mod quota;
