//! Reads of scopes and their quotas.

pub(in crate::service) mod available;
mod export;
mod increases;
mod overview;
mod quotas;
pub(in crate::service) mod rates;
pub(super) mod summary;
pub(in crate::service) mod usage;
