//! Offloading. Calls that may run long without yielding hand their worker's other tasks to another thread first. The
//! calls that schedulers make thousands of times a second do not: they end sooner than the handover would.

use std::future::Future;

use futures_util::future::Either;
use quorate_base::long_work::Aside;

use super::Operation;

impl Operation {
    /// Wraps the whole call, since decoding and encoding can take long too. A batch offloads itself once it is
    /// admitted.
    pub(crate) fn schedule<F: Future + Unpin>(self, call: F) -> Either<F, Aside<F>> {
        let is_short = self.is_sheddable()
            || matches!(self, Self::CheckAllocation | Self::GetQuota | Self::GetHold | Self::ListMembers);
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
