//! Audit events for backups and membership changes.

use std::sync::Arc;
use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_ledger::RequestId;
use quorate_ledger::command::{Action, AuditedOperation};
use quorate_node::{Error, ErrorKind};
use tokio::time::Instant;

use crate::service::{Caller, Failure, Service};

/// Long enough for the election after a leader's removal.
const TIMEOUT: Duration = Duration::from_secs(5);

impl Service {
    /// Records an operation of a caller, or of this node. It never fails the operation: backups and moves are needed
    /// most when there is no quorum.
    pub(crate) async fn audit(&self, caller: Option<&Caller>, operation: AuditedOperation) {
        let now = Instant::now();
        let (actor, reason, timeout) = match caller {
            // The answer must still reach the caller in time.
            Some(caller) => (
                Arc::clone(&caller.actor),
                Arc::clone(&caller.reason),
                TIMEOUT.min((caller.deadline - now) / 2),
            ),
            None => (self.node.own_actor(), Arc::from(""), TIMEOUT),
        };
        let command = Action::RecordOperation(Box::new(operation.clone())).into();
        let request = Prepared::new(RequestId::default(), Arc::clone(&actor), reason, command);
        let problem = match Box::pin(self.decide_unredacted(request, now + timeout))
            .await
            .map(|outcome| outcome.verdict)
        {
            Ok(Ok(_)) => return,
            Ok(Err(rejection)) => format!("{rejection:?}"),
            Err(error) => error.to_string(),
        };
        tracing::warn!(?operation, ?actor, problem, "the audit trail may lack this operation");
    }

    /// Makes a membership change, and records it unless it is refused.
    pub(super) async fn audited<T: Send + 'static>(
        &self,
        caller: &Caller,
        operation: AuditedOperation,
        change: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Failure> {
        let (service, caller) = (self.clone(), caller.clone());
        // A task of its own, so that a caller cannot avoid the event by hanging up.
        let task = tokio::spawn(async move {
            let result = change.await;
            if result.as_ref().err().is_none_or(|error| error.kind == ErrorKind::Unavailable) {
                let operation = AuditedOperation { unconfirmed: result.is_err(), ..operation };
                service.audit(Some(&caller), operation).await;
            }
            result
        });
        Ok(task.await.map_err(|error| Error::new(ErrorKind::Unavailable, error.to_string()))??)
    }
}
