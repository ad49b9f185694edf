//! The verbs that integrate other systems.

pub(crate) mod batch;
pub(crate) mod kube;
pub(crate) mod reconcile;
