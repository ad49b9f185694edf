pub(crate) mod reclaim;
pub(crate) mod reserve;
pub(crate) mod uncounted;
pub(crate) mod validate;
pub(crate) mod webhook;
