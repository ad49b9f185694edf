//! The verbs, grouped as in `--help`.

pub(crate) mod capacity;
pub(crate) mod define;
pub(crate) mod integrate;
pub(crate) mod meter;
pub(crate) mod observe;
pub(crate) mod operate;
pub(crate) mod shell;
