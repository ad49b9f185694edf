//! The HTTP adapter.
//!
//! | file | subject |
//! |---|---|
//! | `guard` | refuses requests of other sites; CORS |
//! | `sign_in` | authentication; the OIDC code flow |
//! | `routes` | the routes that the protos declare |
//! | `call`, `body`, `parameters`, `aliases` | from a request to a caller and a message |
//! | `json/` | the JSON form of messages |
//! | `rpc` | the routes that are one RPC each |
//! | `rest/` | quotas, allocations and reservations as resources with ids |
//! | `live/` | live updates over WebSocket and server-sent events |
//! | `problem` | failures as `application/problem+json` |
//! | `rate_limit` | the `RateLimit` headers |
//! | `openapi/` | the OpenAPI document |
//! | `pages` | the dashboard, Swagger UI, `/openapi.json` and `/metrics` |

mod aliases;
mod body;
mod call;
mod guard;
mod json;
mod live;
mod openapi;
mod pages;
mod parameters;
mod problem;
mod rate_limit;
mod rest;
mod routes;
mod rpc;
mod sign_in;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::on;
use futures_util::future::BoxFuture;
use quorate_base::net::Origin;
use quorate_base::reason;
use quorate_config::{Config, HttpSettings};
use tokio::time::Instant;
use tower::ServiceExt as _;

use self::body::BodyLimits;
use self::guard::Guard;
use self::problem::Problem;
use super::forwarded::Proxies;
use super::metadata;
use crate::service::{Service, Trace, info_if};

const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// A longer request id of a client is replaced.
const MAX_REQUEST_ID_BYTES: usize = 128;

/// Says whether the node reaches a quorum.
type Readiness = Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// What the adapter is made of.
pub(crate) struct Parts {
    pub service: Service,
    pub config: Config,
    pub settings: HttpSettings,
    pub proxies: Arc<Proxies>,
    pub is_ready: Readiness,
}

/// What all handlers share.
struct Shared {
    service: Service,
    bodies: BodyLimits,
    is_ready: Readiness,
}

/// Answers the HTTP requests of one node.
pub(crate) struct Api {
    shared: Arc<Shared>,
    proxies: Arc<Proxies>,
    guard: Guard,
    router: Router,
}

impl Api {
    pub(crate) fn new(Parts { service, config, settings, proxies, is_ready }: Parts) -> Self {
        let bodies = BodyLimits::new(config.client.max_message_bytes);
        let shared = Arc::new(Shared { service, bodies, is_ready });
        let mut router = pages::router(Arc::clone(&shared));
        for route in routes::ALL.iter() {
            let shared = Arc::clone(&shared);
            let handler = move |request: Request| call::answer(Arc::clone(&shared), route, request);
            router = router.route(&route.pattern(), on(route.filter(), handler));
        }
        let mut router = router.fallback(no_route).method_not_allowed_fallback(no_method);
        if let Some(cors) = guard::cors(&settings) {
            router = router.layer(cors);
        }
        // Makes each handler a service once, instead of for every request.
        Self { shared, proxies, guard: Guard::new(&config, settings), router: router.with_state(()) }
    }

    pub(crate) async fn answer(&self, mut request: Request) -> Response {
        let begun = Instant::now();
        self.proxies.resolve(&mut request);
        let client = request.extensions().get::<Origin>().and_then(|origin| origin.address);
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let trace = metadata::trace(request.headers());
        let given = request.headers().get(REQUEST_ID).filter(|id| id.len() <= MAX_REQUEST_ID_BYTES).cloned();
        let id = given.unwrap_or_else(|| self.new_request_id());
        let mut response = match self.guard.check(&request).map(|()| sign_in::redirect_to_tls(&request)) {
            Ok(Some(redirect)) => redirect,
            Ok(None) => {
                routes::escape_scope(request.uri_mut());
                let Ok(response) = self.router.clone().oneshot(request).await;
                response
            }
            Err(problem) => problem.into_response(),
        };
        let status = response.status();
        self.shared.service.metrics().note_http_response(status.as_str());
        // Not a 503: under overload there is one for every request.
        let is_notable =
            trace.as_ref().is_some_and(Trace::is_sampled) || status == StatusCode::INTERNAL_SERVER_ERROR;
        info_if!(
            is_notable,
            traceparent = trace.as_ref().map(tracing::field::display),
            x_request_id = %String::from_utf8_lossy(id.as_bytes()),
            client = client.map(tracing::field::display),
            %method,
            path = uri.path(),
            status = status.as_u16(),
            elapsed = ?begun.elapsed(),
            "request"
        );
        let headers = response.headers_mut();
        headers.insert(REQUEST_ID, id);
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        response
    }

    fn new_request_id(&self) -> HeaderValue {
        HeaderValue::try_from(format!("{:032x}", self.shared.service.random())).expect("digits")
    }
}

async fn no_route(request: Request) -> Problem {
    let path = request.uri().path();
    let hint = match path.starts_with("/api/v1/scopes/") {
        true => "write the slashes of a scope or a resource as %2F; see /swagger-ui",
        false => "see /swagger-ui",
    };
    Problem::new(StatusCode::NOT_FOUND, reason::NO_ROUTE, format!("there is no route {path}; {hint}"))
}

async fn no_method(request: Request) -> Problem {
    let detail = format!("{} has no method {}; see the Allow header", request.uri().path(), request.method());
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, reason::METHOD_NOT_ALLOWED, detail)
}
