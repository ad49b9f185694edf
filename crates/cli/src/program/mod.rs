//! The whole command line: its definition and help, and the dispatch to a verb.

pub(crate) mod command;
pub(crate) mod definition;
pub(crate) mod dispatch;
pub(crate) mod explain;
pub(crate) mod flags;
pub(crate) mod help;
pub(crate) mod key;
