//! Load shedding: refuses commands that would be decided too late.

use std::time::Duration;

use crate::service::{Failure, Operation, Service};

impl Operation {
    /// Whether [`Service::admit`] may refuse it: the commands of schedulers. A stream has no deadline of its own and
    /// is slowed by backpressure instead.
    pub(crate) fn is_sheddable(self) -> bool {
        matches!(
            self,
            Self::Reserve
                | Self::Commit
                | Self::Release
                | Self::Renew
                | Self::Resize
                | Self::StartCost
                | Self::ReportLease
                | Self::Batch
                | Self::ShouldRateLimit
        )
    }
}

impl Service {
    /// Refuses a sheddable call whose expected queueing delay does not fit its timeout, of which `waited` has passed.
    /// Asked before the body is decoded, so that the call takes no CPU from those that can still succeed.
    pub(crate) fn admit(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Failure> {
        Ok(self.node.has_time(actor, timeout, waited).inspect_err(|_| self.metrics.note_shed(1))?)
    }
}
