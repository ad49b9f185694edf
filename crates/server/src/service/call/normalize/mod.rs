//! Brings what clients write into the one form that the ledger takes.

pub(in crate::service) mod amounts;
pub(in crate::service) mod text;
mod timing;
