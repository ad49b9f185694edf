//! Which service answers a call, and what lies around all of them.
//!
//! The usual router would put each call, and every part of its messages, into one more box for each thing that
//! lies around the services.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::task::Poll;
use std::task::ready;

use futures_util::future::Either;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tonic::codegen::http::Response;
use tonic::service::Routes;
use tower::Service;

use super::Api;
use super::ledger::Answer;
use super::no_time::Unread;
use super::too_large;
use super::unfinished::Room;
use super::unhurried;
use crate::long_work::Aside;
use crate::node::Node;
use crate::node::deadline::Came;
use crate::proto::v1::cluster_server;
use crate::proto::v1::cluster_server::ClusterServer;
use crate::proto::v1::events_server;
use crate::proto::v1::events_server::EventsServer;
use crate::proto::v1::ledger_server;
use crate::proto::v1::query_server;
use crate::proto::v1::query_server::QueryServer;
use crate::proto::v1::quotas_server;
use crate::proto::v1::quotas_server::QuotasServer;

/// All services that clients may call.
#[derive(Clone)]
pub struct Services(Arc<All>);

struct All {
    api: Api,
    quotas: QuotasServer<Api>,
    query: QueryServer<Api>,
    events: EventsServer<Api>,
    cluster: ClusterServer<Api>,
    others: Routes,
    unfinished: Room,
}

impl Services {
    /// Those of a node, of which requests over `max_message_bytes` are refused, and others.
    pub fn new(node: &Arc<Node>, max_message_bytes: usize, others: Routes) -> Self {
        let api = Api { node: Arc::clone(node), max_message_bytes, sent_before: Arc::default() };
        Self(Arc::new(All {
            api: api.clone(),
            quotas: QuotasServer::new(api.clone()).max_decoding_message_size(max_message_bytes),
            query: QueryServer::new(api.clone()).max_decoding_message_size(max_message_bytes),
            events: EventsServer::new(api.clone()).max_decoding_message_size(max_message_bytes),
            cluster: ClusterServer::new(api).max_decoding_message_size(max_message_bytes),
            others,
            unfinished: Room::default(),
        }))
    }
}

impl Service<Request<Body>> for Services {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Answering {
        let all = &*self.0;
        let came = Came(Instant::now());
        request.extensions_mut().insert(came);
        let unread = Unread::new(&all.api.node, came, &request);
        let path = request.uri().path();
        let is_short = unhurried::is_short(path);
        let service = path.split('/').nth(1).unwrap_or_default();
        let bounded = move |request: Request<Body>| request.map(|body| all.unfinished.bound(body, unread));
        let answer = match service {
            ledger_server::SERVICE_NAME => all.api.clone().ledger(bounded(request)),
            quotas_server::SERVICE_NAME => all.quotas.clone().call(bounded(request)),
            query_server::SERVICE_NAME => all.query.clone().call(bounded(request)),
            events_server::SERVICE_NAME => all.events.clone().call(bounded(request)),
            cluster_server::SERVICE_NAME => all.cluster.clone().call(bounded(request)),
            _ => {
                let answer = Box::pin(all.others.clone().call(request));
                return Answering { answer: Either::Left(answer), max_message_bytes: None };
            }
        };
        let answer = unhurried::answered(is_short, answer);
        Answering { answer, max_message_bytes: Some(all.api.max_message_bytes) }
    }
}

/// The answer to a call, on its way.
pub struct Answering {
    answer: Either<Answer, Aside<Answer>>,
    /// What the service says that no message may be larger than.
    max_message_bytes: Option<usize>,
}

impl Future for Answering {
    type Output = Result<Response<Body>, Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Ok(answer) = ready!(Pin::new(&mut self.answer).poll(cx));
        Poll::Ready(Ok(match self.max_message_bytes {
            Some(most) => too_large::explained(answer, most),
            None => answer,
        }))
    }
}
