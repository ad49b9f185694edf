//! Calls that may take long without a pause, because they read or make much: they are answered aside, so that
//! nobody waits for them. What schedulers do thousands of times a second is not among them: it is over sooner
//! than another thread would have taken over.

use std::future::Future;

use futures_util::future::Either;

use crate::long_work::Aside;

/// The calls that are short, and batches: those go aside by themselves, when they have come as a whole and there may be
/// room for them.
const SHORT: [&str; 8] = [
    "/quorate.v1.Ledger/Reserve",
    "/quorate.v1.Ledger/Commit",
    "/quorate.v1.Ledger/Release",
    "/quorate.v1.Ledger/Renew",
    "/quorate.v1.Ledger/Resize",
    "/quorate.v1.Ledger/Batch",
    "/quorate.v1.Query/GetQuota",
    "/quorate.v1.Query/GetHold",
];

/// Whether a call is one of them.
pub(super) fn is_short(path: &str) -> bool {
    SHORT.contains(&path)
}

/// The answer to a call, aside unless that is short.
pub(super) fn answered<F: Future + Unpin>(is_short: bool, answer: F) -> Either<F, Aside<F>> {
    if is_short { Either::Left(answer) } else { Either::Right(Aside(answer)) }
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
            answered(is_short("/quorate.v1.Ledger/Check"), answer).await
        };
        let answer = runtime.block_on(async { tokio::spawn(call).await.expect("it ends") });
        assert_eq!(answer, Ok(()));
        assert!(matches!(answered(is_short(SHORT[0]), std::future::ready(())), Either::Left(_)));
    }

    #[test]
    fn short_calls_are_calls() {
        let protos = [
            ("Ledger", include_str!("../../proto/quorate/v1/ledger.proto")),
            ("Query", include_str!("../../proto/quorate/v1/query.proto")),
        ];
        for call in SHORT {
            let is_there = |(service, text): &(&str, &str)| {
                let method = call.strip_prefix(&format!("/quorate.v1.{service}/"));
                method.is_some_and(|method| text.contains(&format!("rpc {method}(")))
            };
            assert!(protos.iter().any(is_there), "{call} is no call");
        }
    }
}
