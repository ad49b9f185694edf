//! What-if, which needs all the time of a call in one try.

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, Read, v1};

impl Client {
    /// Who would have been denied or admitted if a plan had held throughout a window. The replay is truncated when
    /// it has taken most of the client's timeout.
    pub async fn get_what_if(
        &self,
        message: v1::GetWhatIfRequest,
    ) -> Result<v1::GetWhatIfResponse, ClientError> {
        // A read of the past is not cut short by the timeout of a single try.
        let patient = self.reading(Read::AtTime(message.from_ms));
        call!(patient, Repeat::Read, what_if.get_what_if, message)
    }
}
