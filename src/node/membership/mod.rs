//! The members of the cluster.

mod changes;
pub(crate) mod empty_disk_check;
