//! Commands, batches, streams and dry runs.

mod admission;
pub(super) mod batch;
mod charged;
pub(super) mod command;
mod ended;
pub(super) mod identity;
mod keys;
mod lookalike;
mod price_file;
mod response;
mod results;
pub(super) mod rollout;
