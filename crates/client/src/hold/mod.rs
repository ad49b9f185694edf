//! A hold over time: waiting for its grant, keeping it alive, and releasing it.

mod lease;
mod lookahead;
mod scoped;
mod wait;
mod watch;

pub use self::lease::{Lease, LeaseEvent};
pub use self::scoped::ScopedHold;
pub use self::wait::{WaitOutcome, granted_lines};
