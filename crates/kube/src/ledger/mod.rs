pub(crate) mod booking;
pub(crate) mod catalog;
pub(crate) mod cleanup;
pub(crate) mod holds;
pub(crate) mod plan;
pub(crate) mod resources;
pub(crate) mod swap;
