//! The arguments that several verbs share, and their parsers.

pub(crate) mod global;
pub(crate) mod job;
pub(crate) mod key;
pub(crate) mod names;
pub(crate) mod policy;
pub(crate) mod policy_sharing;
pub(crate) mod policy_time;
pub(crate) mod times;
pub(crate) mod values;
