//! Reads of prices, credits and costs.

pub(in crate::service) mod cost;
pub(in crate::service) mod cost_projection;
mod credits;
mod prices;
