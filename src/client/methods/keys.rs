//! What idempotency keys need of a client.

use std::sync::atomic::Ordering;

use tonic::Status;

use super::call;
use crate::client::Client;
use crate::client::ClientError;
use crate::client::retry::Repeat;
use crate::client::v1;
use crate::client::v1::rejection::PreconditionFailed;
use crate::client::v1::rejection::Reason;

/// The first cluster version with keys.
const KEYS_SINCE: u32 = 13;

impl Client {
    /// The hold that was reserved with an idempotency key: live, or closed within the key's window.
    pub async fn get_hold_by_key(&self, hold_key: &str) -> Result<v1::GetHoldResponse, ClientError> {
        let message = v1::GetHoldRequest { hold_id: 0, hold_key: hold_key.to_owned(), read: self.read() };
        call!(self, Repeat::Read, query.get_hold, message)
    }

    /// A node of an older release would ignore a key, and carry out every repeat. So no key is sent before the cluster
    /// is known to have a version that such a node cannot be a member of.
    pub(super) async fn check_keys_are_supported(&self) -> Result<(), ClientError> {
        if self.inner.supports_keys.load(Ordering::Relaxed) {
            return Ok(());
        }
        // The asked node alone needs no quorum, but it may lag.
        let own = self.status(false, true).await?.nodes;
        if !own.iter().any(|node| node.cluster_version >= KEYS_SINCE) {
            let message = v1::GetClusterSettingsRequest::default();
            let version = call!(self, Repeat::Read, cluster.get_cluster_settings, message)?.cluster_version;
            if version < KEYS_SINCE {
                return Err(upgrade_required(version));
            }
        }
        self.inner.supports_keys.store(true, Ordering::Relaxed);
        Ok(())
    }
}

fn upgrade_required(version: u32) -> ClientError {
    let violation = format!(
        "an idempotency key needs cluster version {KEYS_SINCE} and the cluster is at {version}; when every member runs a \
         release that supports it, run: quorate cluster upgrade"
    );
    let status = Status::failed_precondition(violation.clone());
    let failed = PreconditionFailed { reason: "UPGRADE_REQUIRED".to_owned(), violations: vec![violation] };
    let rejection = v1::Rejection { reason: Some(Reason::PreconditionFailed(failed)), ..Default::default() };
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}
