//! The calls of proxies, schedulers and inventories.

pub(super) mod allocation;
mod envoy;
mod placement;
mod reconcile;
