//! Offloading. Calls that may run long without yielding hand their worker's other tasks to another thread first. The
//! calls that schedulers make thousands of times a second do not: they end sooner than the handover would. Reads
//! whose work grows with the data run in the read pool.

use std::future::Future;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either};
use quorate_base::long_work::Aside;
use quorate_node::{Error, ErrorKind};
use tokio::time::timeout_at;

use crate::service::{Caller, Failure, Operation, Service};

/// At the deadline a running read fails by itself, with a better message than the pool's.
const GRACE: Duration = Duration::from_millis(20);

impl Service {
    /// Without authentication there are no tenants, so the kinds of read take turns instead.
    pub(in crate::service) async fn pooled<T: Send + 'static>(
        &self,
        caller: &Caller,
        operation: Operation,
        read: BoxFuture<'static, Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let read = self.node.read_pool().run(caller.session.queue_name(operation.name()), read);
        timeout_at(caller.deadline + GRACE, read).await.map_err(|_| {
            Error::new(
                ErrorKind::Unavailable,
                "the read did not end in time; ask for less, or allow more time",
            )
        })?
    }
}

impl Operation {
    /// The reports, and the pages that read the disk or a whole subtree.
    pub(in crate::service) const fn is_pooled(self) -> bool {
        self.is_long_running()
            || matches!(
                self,
                Self::GetHistory
                    | Self::GetCharge
                    | Self::ListCharges
                    | Self::ListStatements
                    | Self::ListBalances
                    | Self::GetUsageSeries
                    | Self::GetUsage
                    | Self::GetStanding
                    | Self::GetDrift
                    | Self::ListQueue
                    | Self::ExportPlan
                    | Self::ListEvents
                    | Self::ExportEvents
                    | Self::GetProof
            )
    }

    /// Wraps the whole call, since decoding and encoding can take long too. A batch offloads itself once it is
    /// admitted.
    pub(crate) fn schedule<F: Future + Unpin>(self, call: F) -> Either<F, Aside<F>> {
        let is_short = self.is_sheddable()
            || matches!(
                self,
                Self::Multiplex
                    | Self::Consume
                    | Self::CheckAllocation
                    | Self::GetQuota
                    | Self::GetHold
                    | Self::ListMembers
            );
        if is_short { Either::Left(call) } else { Either::Right(Aside(call)) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn others_go_on_while_a_long_call_is_answered() {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("a runtime");
        let (say, heard) = mpsc::channel();
        let call = async move {
            tokio::spawn(async move { say.send(()) });
            let answer = Box::pin(async move { heard.recv() });
            Operation::Check.schedule(answer).await
        };
        let answer = runtime.block_on(async { tokio::spawn(call).await.expect("it ends") });
        assert_eq!(answer, Ok(()));
        assert!(matches!(Operation::Reserve.schedule(std::future::ready(())), Either::Left(_)));
    }
}
