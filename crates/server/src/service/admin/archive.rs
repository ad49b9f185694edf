//! Signed states for audits, and the expiry of archived events.

use std::sync::Arc;

use futures_util::{Stream, StreamExt as _, stream};
use quorate_base::panics::Isolated;
use quorate_ledger::RequestId;
use quorate_ledger::command::{Action, AuditedOperation, OperationKind};
use quorate_proto::v1;

use crate::service::write::prepare::{Door, identified};
use crate::service::{Caller, Failure, Operation, Service};

/// Each holds an encoded copy of the state until its client has read it.
pub(in crate::service) const MAX_STATE_EXPORTS: usize = 2;

impl Service {
    pub(crate) async fn export_state(
        &self,
        caller: &Caller,
        request: v1::ExportStateRequest,
    ) -> Result<impl Stream<Item = Result<v1::StatePart, Failure>> + use<>, Failure> {
        let operation = Operation::ExportState;
        self.authorize(caller, operation.need(), None).await?;
        let (node, exports, deadline) =
            (Arc::clone(&self.node), Arc::clone(&self.state_exports), caller.deadline);
        let read = async move {
            let turn = exports.acquire_owned().await.expect("nobody closes it");
            Ok((
                Isolated::new(operation.name(), Box::pin(node.signed_state(request.before_ms, deadline)))
                    .await??,
                turn,
            ))
        };
        let (parts, turn) = self.pooled(caller, operation, Box::pin(read)).await?;
        // This replica may have caught up meanwhile.
        self.authorize_locally(caller, operation.need(), None)?;
        Ok(stream::iter(parts).map(move |part| {
            let _turn = &turn;
            Ok(part)
        }))
    }

    pub(in crate::service) async fn expire_archive(
        &self,
        caller: &Caller,
        request: v1::ExpireArchiveRequest,
    ) -> Result<v1::ExpireArchiveResponse, Failure> {
        let mut operation = AuditedOperation::new(OperationKind::ExpireArchive, self.node.id());
        operation.backup_revision = request.through_revision;
        let command = Action::RecordOperation(Box::new(operation)).into();
        let request = identified(caller, RequestId::default(), command);
        let done = self.decide(caller, Door::Single, vec![request]).await.take()?;
        Ok(v1::ExpireArchiveResponse { revision: done.revision })
    }
}
