pub(crate) mod gpu_types;
pub(crate) mod kind;
pub(crate) mod marks;
pub(crate) mod node_filter;
pub(crate) mod object;
pub(crate) mod placement;
pub(crate) mod usage;
pub(crate) mod workload;
