//! Reconcile, which is safe to repeat without a request id.

use super::call;
use crate::retry::Repeat;
use crate::{Client, ClientError, v1, version};

impl Client {
    /// Compares the holds of a subtree with an inventory, and with `apply` repairs the drift. After a retry, the
    /// repairs of earlier tries are not counted. A large inventory needs a longer `try_timeout`.
    pub async fn reconcile(
        &self,
        message: v1::ReconcileRequest,
    ) -> Result<v1::ReconcileResponse, ClientError> {
        if message.apply {
            self.require(version::COMMANDS, self.deadline()).await?;
        }
        self.check_fields(&message).await?;
        let repeat = if message.apply { Repeat::Change } else { Repeat::Read };
        call!(self, repeat, ledger.reconcile, message)
    }
}
