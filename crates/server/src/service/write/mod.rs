//! The one path of a command: `prepare`, then `propose` or `preview`, then `finish`. Its doors, `command` and `batch`,
//! only unpack requests and pack responses.

pub(super) mod batch;
mod budget;
mod charged;
mod command;
mod ended;
pub(super) mod finish;
pub(super) mod identity;
mod keys;
mod lease;
mod literal;
mod lookalike;
mod misleading;
pub(super) mod prepare;
mod preview;
mod price_file;
mod propose;
mod response;
mod results;
pub(super) mod rollout;
