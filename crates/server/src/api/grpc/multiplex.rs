//! `Multiplex`: many unary calls in one HTTP/2 stream. Each goes through its usual handler, so it is limited, authorized,
//! measured and answered as if it had come alone.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{BoxFuture, select};
use futures_util::stream::{self, FuturesUnordered};
use futures_util::{Stream, StreamExt as _};
use prost::Message;
use quorate_ledger::Malformed;
use quorate_node::deadline::{Came, answer_within, timeout};
use quorate_proto::{MAX_MULTIPLEXED_CALLS, unreadable, v1};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::service::{Caller, Command, DEFAULT_TIMEOUT, Failure, Service};

/// A response is closed at this size, so that it stays within the 4 MiB that clients accept.
const RESPONSE_BYTES: usize = 1 << 20;

/// Starts the calls. Dropping the stream cancels them.
pub(super) fn start(
    service: Service,
    caller: Caller,
    request: Request<v1::MultiplexRequest>,
) -> Result<impl Stream<Item = Result<v1::MultiplexResponse, Status>>, Failure> {
    let received_at = request.extensions().get().map_or_else(Instant::now, |Came(came)| *came);
    let timeout = timeout(request.metadata().as_ref(), DEFAULT_TIMEOUT);
    let calls = request.into_inner().calls;
    if calls.len() > MAX_MULTIPLEXED_CALLS {
        let problem = format!("has {} items; at most {MAX_MULTIPLEXED_CALLS} are allowed", calls.len());
        return Err(Malformed::new("calls", problem).into());
    }
    let multiplex = Multiplex { service, caller, received_at, timeout };
    let (sender, mut responses) = mpsc::unbounded_channel();
    // In a task, or the calls of a client that stops reading would keep their places in the node's queue.
    tokio::spawn(async move {
        select(pin!(sender.closed()), pin!(multiplex.answer_all(calls, &sender))).await;
    });
    Ok(stream::poll_fn(move |cx| responses.poll_recv(cx)).map(Ok))
}

struct Multiplex {
    service: Service,
    caller: Caller,
    received_at: Instant,
    timeout: Duration,
}

impl Multiplex {
    async fn answer_all(
        &self,
        calls: Vec<v1::MultiplexedCall>,
        responses: &mpsc::UnboundedSender<v1::MultiplexResponse>,
    ) {
        let count = calls.len();
        let running: FuturesUnordered<_> =
            calls.into_iter().enumerate().map(|(position, call)| self.answer(position, call)).collect();
        let mut ended = running.ready_chunks(count.max(1));
        while let Some(mut results) = ended.next().await {
            while !results.is_empty() {
                let mut bytes = 0;
                let last = results.iter().position(|result| {
                    bytes += result.encoded_len();
                    bytes >= RESPONSE_BYTES
                });
                let rest = results.split_off(last.map_or(results.len(), |last| last + 1));
                if responses.send(v1::MultiplexResponse { results }).is_err() {
                    return;
                }
                results = rest;
            }
        }
    }

    async fn answer(&self, position: usize, call: v1::MultiplexedCall) -> v1::MultiplexedResult {
        let result = v1::MultiplexedResult { tag: call.tag, ..Default::default() };
        match self.dispatch(position, &call).await {
            Ok(response) => v1::MultiplexedResult { response, ..result },
            Err(status) => v1::MultiplexedResult {
                code: status.code().into(),
                message: status.message().to_owned(),
                details: status.details().to_vec(),
                ..result
            },
        }
    }

    async fn dispatch(&self, position: usize, call: &v1::MultiplexedCall) -> Result<Vec<u8>, Status> {
        // Authentication has counted the first.
        if position > 0 {
            self.service.count_further_call(&self.caller)?;
        }
        let response: BoxFuture<'_, _> = match call.method.as_str() {
            "Reserve" => Box::pin(self.execute::<v1::ReserveRequest>(call)),
            "Commit" => Box::pin(self.execute::<v1::CommitRequest>(call)),
            "Release" => Box::pin(self.execute::<v1::ReleaseRequest>(call)),
            "Renew" => Box::pin(self.execute::<v1::RenewRequest>(call)),
            "Resize" => Box::pin(self.execute::<v1::ResizeRequest>(call)),
            "ReportLease" => Box::pin(self.execute::<v1::ReportLeaseRequest>(call)),
            "Consume" => Box::pin(self.execute::<v1::ConsumeRequest>(call)),
            _ => return Err(Status::unimplemented("this method cannot be multiplexed")),
        };
        response.await
    }

    async fn execute<C>(&self, call: &v1::MultiplexedCall) -> Result<Vec<u8>, Status>
    where
        C: Command<Response: Message> + Message + Default,
    {
        let timeout = match call.timeout_ms {
            0 => self.timeout,
            ms => self.timeout.min(Duration::from_millis(ms.into())),
        };
        if C::OPERATION.is_sheddable() {
            self.service.admit(self.caller.queue_name(), timeout, self.received_at.elapsed())?;
        }
        let command = C::decode(call.request.as_slice()).map_err(unreadable)?;
        let caller = self.caller.with_deadline(answer_within(self.received_at, timeout));
        Ok(self.service.execute(&caller, command).await?.encode_to_vec())
    }
}
