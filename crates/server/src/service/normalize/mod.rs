//! Brings what clients write into the one form that the ledger takes.

pub(super) mod amounts;
pub(super) mod text;
mod timing;
