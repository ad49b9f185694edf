//! A node that answers from a script, and what it may say.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tonic::codegen::BoxStream;

use futures_util::StreamExt;
use prost::Message;
use quorate::client::v1::cluster_server::{Cluster, ClusterServer};
use quorate::client::v1::events_server::{Events, EventsServer};
use quorate::client::v1::ledger_server::{Ledger, LedgerServer};
use quorate::client::v1::rejection::{Denied, Reason};
use quorate::client::v1::*;
use quorate::client::{Client, ClientOptions, new_request_id, request_id_of, request_time_ms};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_types::{ErrorDetails, StatusExt as _, pb};

/// What a node takes in one message.
pub const MESSAGE_BYTES: usize = 100_000;

/// What a node does with one call.
pub enum Act {
    Grant,
    /// Grants with an answer of so many bytes.
    Large(usize),
    Refuse(Status),
    /// Answers a batch without an outcome for its last command.
    Unknown,
    Silence,
}

/// What a node saw of one call.
pub struct Seen {
    pub method: &'static str,
    pub request_id: String,
    pub actor: Option<String>,
    pub has_deadline: bool,
}

/// A node that takes reservations as its script says, and grants when the script is over.
#[derive(Clone)]
pub struct Node {
    pub address: String,
    script: Arc<Mutex<VecDeque<Act>>>,
    seen: Arc<Mutex<Vec<Seen>>>,
    watches: Arc<Mutex<VecDeque<Said>>>,
    watches_asked: Arc<Mutex<Vec<WatchRequest>>>,
    version: Arc<Mutex<Result<u32, Status>>>,
    times_asked: Arc<AtomicUsize>,
}

/// What is said in one watch, and how it ends.
type Said = (Vec<WatchResponse>, End);

pub enum End {
    Cut,
    Refusal(Status),
    Silence,
}

impl Node {
    pub async fn start(script: Vec<Act>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let node = Self {
            address: listener.local_addr().expect("bound").to_string(),
            script: Arc::new(Mutex::new(script.into())),
            seen: Arc::default(),
            watches: Arc::default(),
            watches_asked: Arc::default(),
            version: Arc::new(Mutex::new(Ok(16))),
            times_asked: Arc::default(),
        };
        let server = tonic::transport::Server::builder()
            .add_service(LedgerServer::new(node.clone()))
            .add_service(ClusterServer::new(node.clone()))
            .add_service(EventsServer::new(node.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        node
    }

    /// One more watch that it will answer.
    pub fn will_say(&self, messages: Vec<WatchResponse>, end: End) {
        self.watches.lock().expect("not poisoned").push_back((messages, end));
    }

    /// The revisions with which watches were to begin; 0 is now.
    pub fn watched_from(&self) -> Vec<u64> {
        let asked = std::mem::take(&mut *self.watches_asked.lock().expect("not poisoned"));
        let from = |request: WatchRequest| match request.start {
            Some(watch_request::Start::FromRevision(from)) => from,
            _ => 0,
        };
        asked.into_iter().map(from).collect()
    }

    pub fn seen(&self) -> Vec<Seen> {
        std::mem::take(&mut *self.seen.lock().expect("not poisoned"))
    }

    /// Sets the answer to `GetTime`: a cluster version, or a failure.
    pub fn report_version(&self, version: Result<u32, Status>) {
        *self.version.lock().expect("not poisoned") = version;
    }

    /// How often `GetTime` was called.
    pub fn times_asked(&self) -> usize {
        self.times_asked.load(Ordering::Relaxed)
    }

    /// Skips the rest of the script.
    pub fn recover(&self) {
        self.script.lock().expect("not poisoned").clear();
    }

    fn settle<T: Default>(&self, method: &'static str, request_id: String) -> Result<Response<T>, Status> {
        let seen = Seen { method, request_id, actor: None, has_deadline: true };
        self.seen.lock().expect("not poisoned").push(seen);
        match self.script.lock().expect("not poisoned").pop_front() {
            Some(Act::Refuse(status)) => Err(status),
            _ => Ok(Response::new(T::default())),
        }
    }
}

#[tonic::async_trait]
impl Cluster for Node {
    async fn get_time(&self, _: Request<GetTimeRequest>) -> Result<Response<GetTimeResponse>, Status> {
        self.times_asked.fetch_add(1, Ordering::Relaxed);
        let cluster_version = self.version.lock().expect("not poisoned").clone()?;
        let now = request_time_ms(new_request_id());
        let time =
            GetTimeResponse { request_time_ms: now, time_of_day_ms: now, log_time_ms: now, cluster_version };
        Ok(Response::new(time))
    }

    async fn upgrade_cluster(
        &self,
        request: Request<UpgradeClusterRequest>,
    ) -> Result<Response<UpgradeClusterResponse>, Status> {
        self.report_version(Ok(request.into_inner().version));
        Ok(Response::new(UpgradeClusterResponse::default()))
    }
}

#[tonic::async_trait]
impl Ledger for Node {
    async fn reserve(&self, request: Request<ReserveRequest>) -> Result<Response<ReserveResponse>, Status> {
        let text =
            |key: &str| request.metadata().get(key).and_then(|value| value.to_str().ok()).map(str::to_owned);
        self.seen.lock().expect("not poisoned").push(Seen {
            method: "reserve",
            request_id: request.get_ref().request_id.clone(),
            actor: text("quorate-actor").or_else(|| {
                let bytes = request.metadata().get_bin("quorate-actor-bin")?.to_bytes().ok()?;
                String::from_utf8(bytes.to_vec()).ok()
            }),
            has_deadline: text("grpc-timeout").is_some(),
        });
        let act = self.script.lock().expect("not poisoned").pop_front().unwrap_or(Act::Grant);
        match act {
            Act::Grant => {
                let granted = ReserveResponse { hold_id: 17, revision: 17, ..Default::default() };
                Ok(Response::new(granted))
            }
            Act::Large(bytes) => {
                let granted = vec!["1".repeat(bytes)];
                Ok(Response::new(ReserveResponse { hold_id: 17, granted, ..Default::default() }))
            }
            Act::Refuse(status) => Err(status),
            Act::Unknown => unreachable!("only batches are answered so"),
            Act::Silence => std::future::pending().await,
        }
    }

    async fn batch(&self, request: Request<BatchRequest>) -> Result<Response<BatchResponse>, Status> {
        let mut message = request.into_inner();
        if message.encoded_len() > MESSAGE_BYTES {
            return Err(too_large());
        }
        let ids =
            message.commands.iter_mut().map(|command| request_id_of(command).cloned().expect("a command"));
        let ids: Vec<String> = if message.atomic { vec![message.request_id.clone()] } else { ids.collect() };
        for request_id in ids {
            let seen = Seen { method: "batch", request_id, actor: None, has_deadline: true };
            self.seen.lock().expect("not poisoned").push(seen);
        }
        let act = self.script.lock().expect("not poisoned").pop_front().unwrap_or(Act::Grant);
        let results = message.commands.iter().map(|command| match &command.command {
            Some(batch_command::Command::Reserve(_)) => refused(command.tag),
            _ => BatchResult { tag: command.tag, revision: 9, ..Default::default() },
        });
        match act {
            Act::Grant | Act::Large(_) => {
                Ok(Response::new(BatchResponse { results: results.collect(), ..Default::default() }))
            }
            Act::Unknown => {
                let mut results: Vec<_> = results.collect();
                let last = results.last_mut().expect("a batch has commands");
                *last = BatchResult { code: Code::DeadlineExceeded as i32, ..Default::default() };
                Ok(Response::new(BatchResponse { results, ..Default::default() }))
            }
            Act::Refuse(status) => Err(status),
            Act::Silence => std::future::pending().await,
        }
    }

    /// Answers one command and breaks off.
    async fn submit(
        &self,
        request: Request<Streaming<BatchCommand>>,
    ) -> Result<Response<BoxStream<BatchResult>>, Status> {
        let mut commands = request.into_inner();
        let results = one_and_cut(async move {
            let first = commands.message().await?.ok_or_else(|| Status::invalid_argument("no command"))?;
            Ok(BatchResult { tag: first.tag, ..Default::default() })
        });
        Ok(Response::new(results))
    }

    async fn check(&self, _: Request<ReserveRequest>) -> Result<Response<ReserveResponse>, Status> {
        Err(denial().0)
    }

    async fn commit(&self, request: Request<CommitRequest>) -> Result<Response<CommitResponse>, Status> {
        self.settle("commit", request.into_inner().request_id)
    }

    async fn release(&self, request: Request<ReleaseRequest>) -> Result<Response<ReleaseResponse>, Status> {
        self.settle("release", request.into_inner().request_id)
    }
}

/// A stream of one result, and then of a connection that is cut.
fn one_and_cut(
    first: impl Future<Output = Result<BatchResult, Status>> + Send + 'static,
) -> BoxStream<BatchResult> {
    let cut = futures_util::future::ready(Err(Status::unavailable("going down")));
    Box::pin(futures_util::stream::once(first).chain(futures_util::stream::once(cut)))
}

fn refused(tag: u64) -> BatchResult {
    let (status, rejection) = denial();
    BatchResult {
        tag,
        code: status.code() as i32,
        message: status.message().into(),
        reason: "DENIED".into(),
        result: Some(batch_result::Result::Rejection(Box::new(rejection))),
        ..Default::default()
    }
}

/// How many events the history of each node has.
pub const HISTORY: u64 = 50_000;

#[tonic::async_trait]
impl Events for Node {
    async fn list_events(
        &self,
        request: Request<ListEventsRequest>,
    ) -> Result<Response<ListEventsResponse>, Status> {
        let ListEventsRequest { from_revision, page_size, .. } = request.into_inner();
        let next_revision = (from_revision + u64::from(page_size)).min(HISTORY + 1);
        let event = |revision| Event { revision, actor: "alice".into(), ..Default::default() };
        let events = (from_revision..next_revision).map(event).collect();
        Ok(Response::new(ListEventsResponse {
            events,
            next_revision,
            revision: HISTORY,
            ..Default::default()
        }))
    }

    /// Says what the script has for the next watch, and then cuts it off or is silent.
    async fn watch(
        &self,
        request: Request<WatchRequest>,
    ) -> Result<Response<BoxStream<WatchResponse>>, Status> {
        self.watches_asked.lock().expect("not poisoned").push(request.into_inner());
        let Some((messages, end)) = self.watches.lock().expect("not poisoned").pop_front() else {
            return Err(Status::unavailable("nothing left to say"));
        };
        let messages = futures_util::stream::iter(messages.into_iter().map(Ok));
        Ok(Response::new(match end {
            End::Cut => {
                Box::pin(messages.chain(futures_util::stream::iter([Err(Status::unavailable("gone"))])))
            }
            End::Refusal(status) => Box::pin(messages.chain(futures_util::stream::iter([Err(status)]))),
            End::Silence => Box::pin(messages.chain(futures_util::stream::pending())),
        }))
    }
}

pub fn client(nodes: &[&Node], options: ClientOptions) -> Client {
    let endpoints: Vec<String> = nodes.iter().map(|node| node.address.clone()).collect();
    Client::new(&endpoints, options).expect("well formed endpoints")
}

pub fn denial() -> (Status, Rejection) {
    let blocking = Blocking {
        scope: "acme/ml".into(),
        resource: "memory_gb".into(),
        rule: Rule::HardLimit.into(),
        limit: "20".into(),
        used: "0".into(),
        held: "16".into(),
        requested: "16".into(),
        shortfall: "12".into(),
        waiting_can_help: true,
        ..Default::default()
    };
    let rejection =
        Rejection { reason: Some(Reason::Denied(Denied { blocking: vec![blocking] })), omitted: 0 };
    let any = |type_name: &str, value: Vec<u8>| prost_types::Any {
        type_url: format!("type.googleapis.com/{type_name}"),
        value,
    };
    let details = pb::Status {
        code: Code::ResourceExhausted as i32,
        message: "denied".into(),
        details: vec![
            any("google.rpc.QuotaFailure", pb::QuotaFailure::default().encode_to_vec()),
            any("quorate.v1.Rejection", rejection.encode_to_vec()),
        ],
    };
    let status =
        Status::with_details(Code::ResourceExhausted, "denied: no room", details.encode_to_vec().into());
    (status, rejection)
}

/// What a node says that does not take a message as large.
fn too_large() -> Status {
    let malformed = rejection::Malformed { field: "message".into(), problem: "takes too much".into() };
    let rejection = Rejection { reason: Some(Reason::Malformed(malformed)), omitted: 0 };
    let any = prost_types::Any {
        type_url: "type.googleapis.com/quorate.v1.Rejection".into(),
        value: rejection.encode_to_vec(),
    };
    let details = pb::Status { details: vec![any], ..Default::default() };
    Status::with_details(Code::InvalidArgument, "message: too much", details.encode_to_vec().into())
}

pub fn overloaded() -> Act {
    let details = ErrorDetails::with_error_info("OVERLOADED", ERROR_DOMAIN, []);
    Act::Refuse(Status::with_error_details(Code::Unavailable, "too much at once", details))
}

pub fn watched(revisions: std::ops::RangeInclusive<u64>) -> WatchResponse {
    let revision = *revisions.end();
    let events = revisions.map(|revision| Event { revision, ..Default::default() }).collect();
    WatchResponse {
        confined: false,
        revision,
        epoch_id: 0,
        item: Some(watch_response::Item::Events(WatchedEvents { events })),
    }
}

pub fn caught_up(revision: u64) -> WatchResponse {
    WatchResponse {
        confined: false,
        revision,
        epoch_id: 0,
        item: Some(watch_response::Item::CaughtUp(CaughtUp::default())),
    }
}
