//! The event of requests for more quota.

use crate::tree::Increase;
use crate::{Amount, ResourceId, ScopeId};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncreaseEvent {
    pub scope: ScopeId,
    pub resource: ResourceId,
    /// As it is afterwards.
    pub increase: Increase,
    /// The quota's version stays, since drift tells a manual change by it.
    pub version: u64,
    pub drain: Option<Amount>,
}
