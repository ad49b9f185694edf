//! A hold over time: waiting for its grant, and keeping it alive.

mod lease;
mod lookahead;
mod wait;
mod watch;

pub use self::lease::{Lease, LeaseEvent};
pub use self::wait::{WaitOutcome, granted_lines};
