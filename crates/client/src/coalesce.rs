//! Request coalescing: attempts that start together share one `Multiplex` call.
//!
//! An attempt waits only for tasks that are ready to run, never for a timer or for another call. Knows nothing of
//! retries: each attempt ends with the response or the status that it would have got alone.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::Poll;
use std::time::Duration;

use futures_util::{Stream, stream};
use quorate_proto::{Codec, MAX_MULTIPLEXED_CALLS, v1};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use super::nodes::Nodes;
use super::{Client, DECODE_LIMIT_BYTES};

const METHODS: [&str; 7] = ["Reserve", "Commit", "Release", "Renew", "Resize", "ReportLease", "Consume"];

/// So many concurrent attempts are sent alone, and at once.
const DIRECT_CALLS: usize = 4;

/// A larger request is sent alone, so a group takes about 1 MiB at most.
const MAX_REQUEST_BYTES: usize = 4 << 10;

/// A growing group lets other tasks run at most so often.
const MAX_YIELDS: usize = 4;

/// Bounds the search for a group when clones have many tokens.
const MAX_OPEN_GROUPS: usize = 16;

/// How long calls go alone after a refusal of `Multiplex` itself.
const SUSPENSION: Duration = Duration::from_secs(60);

impl Client {
    /// The same client, sending each call as an RPC of its own. By default, concurrent calls on holds and spends share
    /// `Multiplex` calls, with the same results.
    #[must_use]
    pub fn without_coalescing(&self) -> Self {
        Self { coalesces: false, ..self.clone() }
    }
}

/// The RPC of a request, if it may be coalesced.
pub(super) fn method_of<Q: prost::Name>() -> Option<&'static str> {
    Q::NAME.strip_suffix("Request").filter(|name| METHODS.contains(name))
}

pub(super) struct Call {
    pub method: &'static str,
    pub request: Vec<u8>,
    pub deadline: Instant,
}

/// An encoded response, or a status.
type Answer = Result<Vec<u8>, Status>;

/// The call is gone once its attempt is cancelled. `None` tells the attempt to go alone.
type Member = (Weak<Call>, oneshot::Sender<Option<Answer>>);

/// Shared by a client and its clones.
#[derive(Debug, Default)]
pub(super) struct Coalescer {
    in_flight: AtomicUsize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    open: VecDeque<Group>,
    refused_at: Option<Instant>,
}

#[derive(Debug)]
struct Group {
    node: usize,
    /// The only metadata in which clones differ.
    token: Option<AsciiMetadataValue>,
    members: mpsc::Sender<Member>,
}

/// Counts an attempt until it is dropped.
pub(super) struct InFlight<'a>(&'a AtomicUsize);

impl InFlight<'_> {
    pub(super) fn is_one_of_many(&self) -> bool {
        self.0.load(Ordering::Relaxed) > DIRECT_CALLS
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Coalescer {
    pub(super) fn enter(&self) -> InFlight<'_> {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlight(&self.in_flight)
    }

    /// Makes one attempt together with others. `None`: it was not tried, and has to go alone.
    pub(super) async fn send(
        self: &Arc<Self>,
        nodes: &Nodes,
        node: usize,
        metadata: &MetadataMap,
        call: Call,
    ) -> Option<Answer> {
        let (call, (sender, answer)) = (Arc::new(call), oneshot::channel());
        {
            let (mut state, token) = (self.state(), metadata.get("authorization"));
            if call.request.len() > MAX_REQUEST_BYTES
                || state.refused_at.is_some_and(|at| at.elapsed() < SUSPENSION)
            {
                return None;
            }
            let member = (Arc::downgrade(&call), sender);
            let joined = match state.open.iter().find(|it| it.node == node && it.token.as_ref() == token) {
                Some(group) => group.members.try_send(member).map_err(mpsc::error::TrySendError::into_inner),
                None => Err(member),
            };
            if let Err(first) = joined {
                let (members, others) = mpsc::channel(MAX_MULTIPLEXED_CALLS - 1);
                state.open.push_front(Group { node, token: token.cloned(), members });
                state.open.truncate(MAX_OPEN_GROUPS);
                drop(state);
                // In a task, so that no caller's cancellation ends the others.
                tokio::spawn(Arc::clone(self).run(nodes.channel(node), metadata.clone(), first, others));
            }
        }
        answer.await.unwrap_or_else(|_| Some(Err(Status::unavailable("the stream ended without an answer"))))
    }

    async fn run(
        self: Arc<Self>,
        channel: Channel,
        metadata: MetadataMap,
        first: Member,
        others: mpsc::Receiver<Member>,
    ) {
        let (calls, senders) =
            gather(first, others).await.into_iter().map(|(call, to)| (call, Some(to))).unzip();
        let (calls, mut waiters): (Vec<_>, _) = (calls, Waiters(senders));
        let latest = calls.iter().filter_map(|call| Some(call.upgrade()?.deadline)).max();
        let Some(deadline) = latest.filter(|_| calls.len() > 1) else { return waiters.answer_rest(None) };
        // The message is built once there is a connection, without the calls that have ended by then.
        let mut request = Request::new(stream::once(async move { message(&calls) }));
        *request.metadata_mut() = metadata;
        request.set_timeout(deadline.saturating_duration_since(Instant::now()));
        let exchange = async {
            let mut responses = match waiters.unless_abandoned(open(channel, request)).await {
                Err(status) if is_refusal(&status) => {
                    self.state().refused_at = Some(Instant::now());
                    waiters.answer_rest(None);
                    return Ok(());
                }
                opened => opened?,
            };
            while let Some(response) =
                waiters.unless_abandoned(responses.message()).await.map_err(|it| interrupted(&it))?
            {
                response.results.into_iter().for_each(|result| waiters.answer(result));
            }
            Ok(())
        };
        let ended = timeout_at(deadline, exchange).await;
        if let Err(status) = ended.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time"))) {
            waiters.answer_rest(Some(&status));
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the groups")
    }
}

/// The calls have started, so a refusal by a proxy says nothing of their outcome.
fn interrupted(status: &Status) -> Status {
    if is_refusal(status) { Status::unavailable(status.message()) } else { status.clone() }
}

/// From a node with a small message limit, or a proxy with a list of methods.
fn is_refusal(status: &Status) -> bool {
    matches!(status.code(), Code::Unimplemented | Code::InvalidArgument | Code::PermissionDenied)
}

async fn gather(first: Member, mut others: mpsc::Receiver<Member>) -> Vec<Member> {
    for _ in 0..MAX_YIELDS {
        let before = others.len();
        tokio::task::yield_now().await;
        if others.len() == before {
            break;
        }
    }
    others.close();
    let mut members = vec![first];
    while others.recv_many(&mut members, MAX_MULTIPLEXED_CALLS).await > 0 {}
    members
}

fn message(calls: &[Weak<Call>]) -> v1::MultiplexRequest {
    let now = Instant::now();
    let calls = (0..).zip(calls).filter_map(|(tag, call)| {
        let call = call.upgrade().filter(|call| call.deadline > now)?;
        let timeout_ms = u32::try_from((call.deadline - now).as_millis()).unwrap_or(u32::MAX).max(1);
        Some(v1::MultiplexedCall {
            tag,
            method: call.method.to_owned(),
            request: call.request.clone(),
            timeout_ms,
        })
    });
    v1::MultiplexRequest { calls: calls.collect() }
}

async fn open(
    channel: Channel,
    request: Request<impl Stream<Item = v1::MultiplexRequest> + Send + 'static>,
) -> Result<Streaming<v1::MultiplexResponse>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES);
    grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    let path = PathAndQuery::from_static("/quorate.v1.Ledger/Multiplex");
    Ok(grpc.streaming(request, path, Codec::default()).await?.into_inner())
}

/// The attempts that have no answer yet, by tag. An answer to a cancelled one is dropped.
struct Waiters(Vec<Option<oneshot::Sender<Option<Answer>>>>);

impl Waiters {
    fn answer(&mut self, result: v1::MultiplexedResult) {
        let Some(waiter) = self.0.get_mut(result.tag as usize).and_then(Option::take) else { return };
        drop(waiter.send(Some(match Code::from(result.code) {
            Code::Ok => Ok(result.response),
            code => Err(Status::with_details(code, result.message, result.details.into())),
        })));
    }

    fn answer_rest(&mut self, status: Option<&Status>) {
        self.0.drain(..).flatten().for_each(|waiter| drop(waiter.send(status.cloned().map(Err))));
    }

    /// Fails once only cancelled attempts are left, so that the node withdraws them. With none left the stream is read
    /// to its end, since a node limits the resets of a connection.
    async fn unless_abandoned<T>(
        &mut self,
        step: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let mut step = pin!(step);
        poll_fn(|cx| {
            let mut left = self.0.iter_mut().flatten().peekable();
            if left.peek().is_some()
                && left.all(|waiter| waiter.is_closed() || waiter.poll_closed(cx).is_ready())
            {
                return Poll::Ready(Err(Status::cancelled("every call was cancelled")));
            }
            step.as_mut().poll(cx)
        })
        .await
    }
}
