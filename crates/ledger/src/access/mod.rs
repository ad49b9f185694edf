//! Principals, their API keys and grants, and roles. A node authenticates its caller and signs the request with the
//! principal; `decide::permit` then checks the command, in log order.

mod directory;
mod identity;
mod origin;
mod permission;
mod rights;

use quorate_base::reason;

use crate::{Rejection, refusal};

pub use self::{directory::*, identity::*, origin::*, permission::*, rights::*};

/// The rejection of a call without a valid identity.
pub fn unauthenticated(problem: impl Into<String>) -> Rejection {
    refusal(reason::UNAUTHENTICATED, problem)
}

/// The rejection of a call that its principal may not make.
pub fn permission_denied(problem: impl Into<String>) -> Rejection {
    refusal(reason::PERMISSION_DENIED, problem)
}
