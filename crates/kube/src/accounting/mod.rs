//! The answers that need both the API server and the ledger: how much an object takes, which GPU types it can get,
//! and which room is kept for its replacement. Admission, the controller and the queue share them.

pub(crate) mod claims;
pub(crate) mod nodes;
pub(crate) mod shortfall;
pub(crate) mod sizer;
pub(crate) mod standby;
pub(crate) mod supply;
