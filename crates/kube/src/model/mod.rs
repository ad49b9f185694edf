//! Kubernetes objects as plain data: the fields that are read, the amounts that an object takes, and the workload and
//! the gang of a pod. Nothing here calls the API server or the ledger.

pub(crate) mod footprint;
pub(crate) mod gpu_types;
pub(crate) mod group;
pub(crate) mod kind;
pub(crate) mod marks;
pub(crate) mod node;
pub(crate) mod node_filter;
pub(crate) mod object;
pub(crate) mod placement;
pub(crate) mod scope;
pub(crate) mod usage;
pub(crate) mod workload;
