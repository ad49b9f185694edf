//! The verbs that operate a cluster.

pub(crate) mod auth;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod cluster;
mod health;
mod new_node;
pub(crate) mod provision;
pub(crate) mod recover;
mod replace;
pub(crate) mod restore;
pub(crate) mod settings;
mod upgrade;
