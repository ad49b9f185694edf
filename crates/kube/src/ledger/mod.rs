//! Calls to the ledger: the holds of this cluster, the catalog of resources and quotas, swaps and dry runs. It knows
//! nothing of the API server. Start with `client`.

pub(crate) mod booking;
pub(crate) mod catalog;
pub(crate) mod cleanup;
pub(crate) mod client;
pub(crate) mod dry_run;
pub(crate) mod holds;
pub(crate) mod plan;
pub(crate) mod renewal_timer;
mod resources;
pub(crate) mod swap;
#[cfg(test)]
mod tests;
