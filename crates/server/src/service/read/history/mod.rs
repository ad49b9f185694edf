//! Reads of the past.

mod events;
pub(in crate::service) mod projections;
mod proofs;
