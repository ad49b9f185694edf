//! The archive of events, and the signed states from which audits begin.

use tonic::Streaming;

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, v1};

impl Client {
    /// Declares that the archive may lose the events up to a revision.
    pub async fn expire_archive(
        &self,
        through_revision: u64,
    ) -> Result<v1::ExpireArchiveResponse, ClientError> {
        call!(self, Repeat::Change, events.expire_archive, v1::ExpireArchiveRequest { through_revision })
    }

    /// The parts of a signed state from before a log time; none if the cluster has no such state.
    pub async fn export_state(&self, before_ms: u64) -> Result<Streaming<v1::StatePart>, ClientError> {
        let client = self.without_try_timeout();
        call!(client, Repeat::Read, events.export_state, v1::ExportStateRequest { before_ms })
    }
}
