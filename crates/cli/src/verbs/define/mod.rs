//! The verbs that define quotas.

pub(crate) mod autoscale;
pub(crate) mod default_rule;
pub(crate) mod increase;
pub(crate) mod plan;
pub(crate) mod quota;
mod quota_patch;
pub(crate) mod quota_view;
pub(crate) mod resource;
pub(crate) mod rule;
pub(crate) mod scope;
pub(crate) mod template;
