//! Load shedding. A call whose expected queueing delay does not fit its deadline is rejected before its body is
//! decoded, so that it takes no CPU from calls that can still succeed.

use std::time::Duration;

use super::Failure;
use super::Operation;
use super::Service;

impl Operation {
    /// Whether [`Service::admit`] may refuse it: the commands of schedulers. A stream has no deadline of its own and
    /// is slowed by backpressure instead.
    pub(crate) fn is_sheddable(self) -> bool {
        matches!(
            self,
            Self::Reserve | Self::Commit | Self::Release | Self::Renew | Self::Resize | Self::Batch
        )
    }
}

impl Service {
    /// Refuses a sheddable call that would be decided too late, of which `waited` has passed already.
    pub(crate) fn admit(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Failure> {
        Ok(self.node.has_time(actor, timeout, waited)?)
    }
}
