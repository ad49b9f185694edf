//! The parts of every call: its caller, its canonical form, its consistency, and the bounds of its answer.

pub(crate) mod abbreviate;
mod admission;
pub(super) mod caller;
pub(super) mod consistency;
pub(super) mod failure;
pub(super) mod normalize;
mod offload;
pub(super) mod page;
pub(super) mod refresh;
pub(super) mod session;
pub(super) mod sight;
pub(super) mod size;
mod time;
pub(super) mod trace;
pub(super) mod walk;
