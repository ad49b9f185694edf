//! The cluster itself: its members, its version and its archive.

pub(super) mod archive;
mod audit;
mod cluster;
mod spent_holds;
mod unused_ids;
mod upgrade;
