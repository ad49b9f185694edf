//! Principals, their API keys and grants, and roles. A node authenticates its caller and signs the request with the
//! principal; `decide::permit` then checks the command, in log order.

mod directory;
mod identity;
mod origin;
mod permission;
mod rights;

use crate::{Rejection, refusal};

pub use self::{directory::*, identity::*, origin::*, permission::*, rights::*};

/// The reason of a rejection: there is no valid identity.
pub const UNAUTHENTICATED: &str = "UNAUTHENTICATED";

/// The reason of a rejection: the principal lacks a permission.
pub const PERMISSION_DENIED: &str = "PERMISSION_DENIED";

/// The reason of a rejection: there is no such API key, or it is not the caller's to administer.
pub const UNKNOWN_API_KEY: &str = "UNKNOWN_API_KEY";

/// The reason of a rejection: there is no such role.
pub const UNKNOWN_ROLE: &str = "UNKNOWN_ROLE";

/// The reason of a rejection: the principal has no such grant.
pub const UNKNOWN_GRANT: &str = "UNKNOWN_GRANT";
/// The reason of a rejection: the name or the token of an API key is taken.
pub const API_KEY_EXISTS: &str = "API_KEY_EXISTS";

/// The rejection of a call without a valid identity.
pub fn unauthenticated(problem: impl Into<String>) -> Rejection {
    refusal(UNAUTHENTICATED, problem)
}

/// The rejection of a call that its principal may not make.
pub fn permission_denied(problem: impl Into<String>) -> Rejection {
    refusal(PERMISSION_DENIED, problem)
}
