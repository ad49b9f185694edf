//! The HTTPS server: `/validate`, `/mutate`, `/stamp`, `/place`, `/warn`, the probes and the metrics.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_base::net::{Connection, Listener, Origin};
use quorate_base::values::duration;
use quorate_process::tls::{Port, Tls};
use subtle::ConstantTimeEq as _;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::mutate::Mutator;
use super::place::Placer;
use super::submitter::Submitters;
use super::validate::Validator;
use super::workload::WorkloadCheck;
use crate::api::watch::Watches;
use crate::common::RETRY;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::common::metrics::Metrics;
use crate::model::kind::Kind;

const MAX_CONNECTIONS: usize = 900;
/// A review has an object twice, and the API server takes one of up to 3 MiB.
const MAX_BODY_BYTES: usize = 8 << 20;
/// For a handshake, a body and a shutdown; also the default `timeoutSeconds` of a webhook.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Above the API server's 90 s, so that it never sends on a connection that is being closed.
const IDLE: Duration = Duration::from_secs(120);

pub(crate) struct Webhook {
    pub needs_client_certificate: bool,
    pub path_secret: Option<String>,
    pub fails_open: bool,
    pub validator: Validator,
    pub mutator: Mutator,
    pub placer: Placer,
    pub submitters: Arc<Submitters>,
    pub workloads: WorkloadCheck,
    pub watches: Arc<Watches>,
    pub metrics: Arc<Metrics>,
    pub ready: Flag,
    pub stopping: Flag,
}

impl Webhook {
    pub(crate) async fn serve(self: Arc<Self>, mut listener: Box<dyn Listener>, tls: Arc<Tls>) {
        let mut open = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept(), if open.len() < MAX_CONNECTIONS => accepted,
                Some(_) = open.join_next() => continue,
                () = self.stopping.wait() => break,
            };
            match accepted {
                Ok(connection) => {
                    let (webhook, tls) = (Arc::clone(&self), Arc::clone(&tls));
                    open.spawn(async move {
                        if let Err(error) = Box::pin(webhook.serve_connection(tls, connection)).await {
                            tracing::debug!(%error, "a connection ended");
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot take a connection");
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
        drop(listener);
        if timeout(TIMEOUT, open.join_all()).await.is_err() {
            tracing::warn!("stopping with connections still open");
        }
    }

    async fn serve_connection(self: Arc<Self>, tls: Arc<Tls>, connection: Connection) -> io::Result<()> {
        let connection = timeout(TIMEOUT, Box::pin(tls.accept(Port::Http, connection))).await??;
        let (shared, origin) = (Arc::clone(&self), connection.origin.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            let (webhook, tls, origin) = (Arc::clone(&shared), Arc::clone(&tls), origin.clone());
            async move { Ok::<_, Infallible>(Box::pin(webhook.route(&tls, &origin, request)).await) }
        });
        let serving = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(IDLE)
            .serve_connection(TokioIo::new(connection), service);
        let mut serving = pin!(serving);
        tokio::select! {
            ended = serving.as_mut() => return ended.map_err(io::Error::other),
            () = self.stopping.wait() => {}
        }
        serving.as_mut().graceful_shutdown();
        serving.await.map_err(io::Error::other)
    }

    async fn route(&self, tls: &Tls, origin: &Origin, request: Request<Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let (prefix, path) = head.uri.path().split_at(head.uri.path().rfind('/').unwrap_or(0));
        let is_review = matches!(path, "/validate" | "/mutate" | "/stamp" | "/place" | "/warn");
        match (head.method.as_str(), path) {
            _ if origin.lacks_tls => text(400, "this port speaks HTTPS"),
            ("GET" | "HEAD", "/healthz") => text(200, "ok"),
            // Without a ready replica, `failurePolicy: Ignore` would admit even what the ledger denies.
            ("GET" | "HEAD", "/readyz") if self.fails_open && self.ready.is_set() => text(200, "ok"),
            ("GET" | "HEAD", "/readyz") => match self.check_ready() {
                Ok(()) => text(200, "ok"),
                Err(error) => text(503, &error.to_string()),
            },
            ("GET" | "HEAD", "/metrics") => {
                response(200, prometheus::TEXT_FORMAT, self.metrics.text(self.check_ready().is_ok(), tls))
            }
            ("POST", _) if is_review && self.needs_client_certificate && origin.subject.is_none() => {
                text(403, "a client certificate with a common name is needed")
            }
            ("POST", _) if is_review && !self.is_secret(prefix) => {
                text(403, "the path must begin with the secret of --webhook-secret-file, if there is one")
            }
            ("POST", _) if is_review => self.review(path, &head.uri, Body::new(body)).await,
            _ if is_review || matches!(path, "/healthz" | "/readyz" | "/metrics") => {
                text(405, "the method is not allowed here")
            }
            _ => text(
                404,
                "there are POST /validate, /mutate, /stamp, /place and /warn, and GET /healthz, /readyz and /metrics",
            ),
        }
    }

    fn is_secret(&self, prefix: &str) -> bool {
        let secret = self.path_secret.as_deref().unwrap_or_default();
        prefix.trim_start_matches('/').as_bytes().ct_eq(secret.as_bytes()).into()
    }

    async fn review(&self, path: &str, uri: &Uri, body: Body) -> Response<Body> {
        let body = match timeout(TIMEOUT, axum::body::to_bytes(body, MAX_BODY_BYTES)).await {
            Ok(Ok(body)) => body,
            Ok(Err(_)) => return text(413, "the body is larger than 8 MiB, or was cut off"),
            Err(_) => return text(408, "the body did not arrive in time"),
        };
        // The API server says how long it waits; an answer just before that can still explain itself.
        let query = uri.query().unwrap_or_default();
        let waits_ms = query.split('&').find_map(|pair| duration::parse(pair.strip_prefix("timeout=")?).ok());
        let time_limit = waits_ms.map_or(TIMEOUT, Duration::from_millis).min(TIMEOUT) * 9 / 10;
        let answer = async {
            match path {
                "/mutate" => Box::pin(self.mutator.mutate(&body)).await,
                "/place" => Ok(Box::pin(self.placer.place(serde_json::from_slice(&body)?, time_limit)).await),
                "/stamp" => Ok(self.submitters.stamp(serde_json::from_slice(&body)?).await),
                "/warn" => self.workloads.review(serde_json::from_slice(&body)?, time_limit).await,
                _ => Ok(self.validator.validate(serde_json::from_slice(&body)?, time_limit).await),
            }
        };
        match answer.await {
            Ok(answer) => response(200, "application/json", answer.to_string()),
            Err(error) => text(400, &format!("this is not an AdmissionReview: {:.200}", error.to_string())),
        }
    }

    /// A lost watch of a kind of `--count` refuses only that kind.
    fn check_ready(&self) -> Result<(), Error> {
        if !self.ready.is_set() {
            return Err(Error::Later("existing objects are not counted yet"));
        }
        Kind::ALWAYS.iter().try_for_each(|kind| self.watches.check(kind))
    }
}

fn text(status: u16, message: &str) -> Response<Body> {
    response(status, "text/plain; charset=utf-8", format!("{message}\n"))
}

fn response(status: u16, content_type: &'static str, body: String) -> Response<Body> {
    let head = Response::builder().status(status).header("content-type", content_type);
    head.body(Body::from(body)).expect("the status and the header are constants")
}
