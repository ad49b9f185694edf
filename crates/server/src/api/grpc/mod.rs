//! The gRPC adapter.
//!
//! Routes by hand because axum's router boxes the future and the body once per middleware layer.
//!
//! | file | subject |
//! |---|---|
//! | `dispatch` | from a path to an operation, and from there to the service |
//! | `multiplex` | many unary calls in one stream |
//! | `status` | failures as statuses |
//! | `load_shed` | asks the service for admission once a request has arrived, before it is decoded |
//! | `body_limit`, `size_limit` | the budget for partly received messages; the size of one message |

mod body_limit;
mod dispatch;
mod load_shed;
mod multiplex;
mod size_limit;
mod status;

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::Either;
use http_body_util::{BodyExt as _, Limited};
use quorate_base::long_work::Aside;
use quorate_base::panics::Isolated;
use quorate_node::Node;
use quorate_node::deadline::Came;
use tokio::time::{Instant, timeout};
use tonic::body::Body;
use tonic::codegen::http::header::CONTENT_TYPE;
use tonic::codegen::http::{HeaderValue, Request, Response, StatusCode};
use tonic::service::Routes;
use tower::Service;

use self::body_limit::BodyBudget;
use self::dispatch::{Adapter, Answer};
use self::load_shed::Admission;
use super::metadata;
use crate::service;
use crate::service::{Failure, Operation, Session};

/// All services that clients may call.
#[derive(Clone)]
pub struct Services(Arc<All>);

struct All {
    adapter: Adapter,
    others: Routes,
    budget: BodyBudget,
}

impl Services {
    /// Those of a node, of which requests over `max_message_bytes` are refused, and others.
    pub fn new(node: &Arc<Node>, max_message_bytes: usize, others: Routes) -> Self {
        let metrics = Arc::new(service::Metrics::new(Default::default(), None));
        Self::of(
            service::Service::new(
                Arc::clone(node),
                metrics,
                Arc::new(service::Gate::new(
                    Default::default(),
                    service::BeforeAuth::Everybody,
                    Default::default(),
                    None,
                )),
            ),
            max_message_bytes,
            others,
        )
    }

    /// The same over a service that other transports share.
    pub(crate) fn of(service: service::Service, max_message_bytes: usize, others: Routes) -> Self {
        let adapter = Adapter { service, max_message_bytes };
        Self(Arc::new(All { adapter, others, budget: BodyBudget::default() }))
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
        if !is_grpc(&request) {
            let answer: Answer = Box::pin(refuse_content_type(request.into_body()));
            return Answering {
                answer: Isolated::new("a refusal", Either::Left(answer)),
                max_message_bytes: None,
            };
        }
        let Some(operation) = dispatch::operation_at(request.uri().path()) else {
            let answer: Answer = Box::pin(all.others.clone().call(request));
            let answer = Isolated::new("health or reflection", Either::Left(answer));
            return Answering { answer, max_message_bytes: None };
        };
        let received_at = Instant::now();
        request.extensions_mut().insert(Came(received_at));
        // Before the body is read: a stranger costs no memory.
        let answer = match all
            .adapter
            .service
            .known_session(metadata::presented(request.headers(), request.extensions()))
        {
            Some(session) => all.answer(operation, request, received_at, session),
            None => {
                let all = Arc::clone(&self.0);
                Either::Left(Box::pin(async move {
                    let (head, body) = request.into_parts();
                    let session = all
                        .adapter
                        .service
                        .authenticate(metadata::presented(&head.headers, &head.extensions))
                        .await;
                    all.answer(operation, Request::from_parts(head, body), received_at, session).await
                }) as Answer)
            }
        };
        let answer = Isolated::when(operation.only_reads(), operation.name(), answer);
        Answering { answer, max_message_bytes: Some(all.adapter.max_message_bytes) }
    }
}

/// A web page can make a browser send the content types of forms to any origin, but not this one.
fn is_grpc(request: &Request<Body>) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    matches!(content_type.strip_prefix(b"application/grpc"), Some([] | [b'+' | b';', ..]))
}

/// Reads a small body first, because curl drops an answer that comes before it has sent its body.
async fn refuse_content_type(body: Body) -> Result<Response<Body>, Infallible> {
    drop(timeout(Duration::from_secs(1), Limited::new(body, 16 << 10).collect()).await);
    let mut refusal =
        tonic::Status::invalid_argument("the content type must be application/grpc").into_http();
    *refusal.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
    Ok(refusal)
}

impl All {
    fn answer(
        &self,
        operation: Operation,
        mut request: Request<Body>,
        received_at: Instant,
        session: Result<Arc<Session>, Failure>,
    ) -> Either<Answer, Aside<Answer>> {
        let session = match session {
            Ok(session) => session,
            Err(failure) => {
                return Either::Left(Box::pin(std::future::ready(Ok(
                    tonic::Status::from(failure).into_http()
                ))));
            }
        };
        let admission = operation.is_sheddable().then(|| {
            Admission::new(self.adapter.service.clone(), Arc::clone(&session), received_at, request.headers())
        });
        request.extensions_mut().insert(session);
        let request = request.map(|body| self.budget.bound(body, admission));
        operation.schedule(self.adapter.clone().dispatch(operation, request))
    }
}

/// The answer to a call, on its way.
pub struct Answering {
    answer: Isolated<Either<Answer, Aside<Answer>>>,
    /// What the service says that no message may be larger than.
    max_message_bytes: Option<usize>,
}

impl Future for Answering {
    type Output = Result<Response<Body>, Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = match ready!(Pin::new(&mut self.answer).poll(cx)) {
            Ok(Ok(answer)) => answer,
            Err(panicked) => tonic::Status::from(Failure::from(panicked)).into_http(),
        };
        Poll::Ready(Ok(match self.max_message_bytes {
            Some(most) => size_limit::explained(answer, most),
            None => answer,
        }))
    }
}
