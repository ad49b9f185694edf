pub(crate) mod claims;
pub(crate) mod standby;
pub(crate) mod supply;
