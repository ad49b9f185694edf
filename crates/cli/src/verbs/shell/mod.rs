//! The verbs that set up the shell.

pub(crate) mod contexts;
pub(crate) mod man;
