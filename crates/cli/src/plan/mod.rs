//! Plans: reading and writing their files, and applying them.

pub(crate) mod apply;
pub(crate) mod document;
pub(crate) mod rollout;
