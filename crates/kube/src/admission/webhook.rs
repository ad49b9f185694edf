//! The HTTPS server: `/validate`, `/mutate`, `/place`, `/warn`, the probes and the metrics.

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
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::Kube;
use crate::RETRY;
use crate::queue;
use crate::until_set;

const MAX_CONNECTIONS: usize = 900;
/// A review has an object twice, and the API server takes one of up to 3 MiB.
const MAX_BODY_BYTES: usize = 8 << 20;
/// For a handshake, a body and a shutdown; also the default `timeoutSeconds` of a webhook.
const PATIENCE: Duration = Duration::from_secs(10);
/// Above the API server's 90 s, so that it never sends on a connection that is being closed.
const IDLE: Duration = Duration::from_secs(120);

pub(crate) async fn serve(kube: Arc<Kube>, mut listener: Box<dyn Listener>, tls: Arc<Tls>) {
    let mut open = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if open.len() < MAX_CONNECTIONS => accepted,
            Some(_) = open.join_next() => continue,
            () = until_set(&kube.stopping) => break,
        };
        match accepted {
            Ok(connection) => {
                let (kube, tls) = (Arc::clone(&kube), Arc::clone(&tls));
                open.spawn(async move {
                    if let Err(error) = Box::pin(converse(kube, tls, connection)).await {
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
    if timeout(PATIENCE, open.join_all()).await.is_err() {
        tracing::warn!("stopping with connections still open");
    }
}

async fn converse(kube: Arc<Kube>, tls: Arc<Tls>, connection: Connection) -> io::Result<()> {
    let connection = timeout(PATIENCE, Box::pin(tls.accept(Port::Http, connection))).await??;
    let (shared, origin) = (Arc::clone(&kube), connection.origin.clone());
    let service = service_fn(move |request: Request<Incoming>| {
        let (kube, tls, origin) = (Arc::clone(&shared), Arc::clone(&tls), origin.clone());
        async move { Ok::<_, Infallible>(Box::pin(route(&kube, &tls, &origin, request)).await) }
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE)
        .serve_connection(TokioIo::new(connection), service);
    let mut serving = pin!(serving);
    tokio::select! {
        ended = serving.as_mut() => return ended.map_err(io::Error::other),
        () = until_set(&kube.stopping) => {}
    }
    serving.as_mut().graceful_shutdown();
    serving.await.map_err(io::Error::other)
}

async fn route(kube: &Kube, tls: &Tls, origin: &Origin, request: Request<Incoming>) -> Response<Body> {
    let (head, body) = request.into_parts();
    match (head.method.as_str(), head.uri.path()) {
        _ if origin.lacks_tls => text(400, "this port speaks HTTPS"),
        ("GET" | "HEAD", "/healthz") => text(200, "ok"),
        // Without a ready replica, `failurePolicy: Ignore` would admit even what the ledger denies.
        ("GET" | "HEAD", "/readyz") if kube.settings.fails_open && *kube.ready.borrow() => text(200, "ok"),
        ("GET" | "HEAD", "/readyz") => match kube.check_ready() {
            Ok(()) => text(200, "ok"),
            Err(error) => text(503, &error.to_string()),
        },
        ("GET" | "HEAD", "/metrics") => {
            response(200, prometheus::TEXT_FORMAT, kube.metrics.text(kube.check_ready().is_ok(), tls))
        }
        ("POST", "/validate" | "/mutate" | "/place" | "/warn")
            if kube.settings.needs_client_certificate && origin.subject.is_none() =>
        {
            text(403, "a client certificate with a common name is needed")
        }
        ("POST", "/validate" | "/mutate" | "/place" | "/warn") => {
            review(kube, &head.uri, Body::new(body)).await
        }
        (_, "/validate" | "/mutate" | "/place" | "/warn" | "/healthz" | "/readyz" | "/metrics") => {
            text(405, "the method is not allowed here")
        }
        _ => text(
            404,
            "there are POST /validate, /mutate, /place and /warn, and GET /healthz, /readyz and /metrics",
        ),
    }
}

async fn review(kube: &Kube, uri: &Uri, body: Body) -> Response<Body> {
    let body = match timeout(PATIENCE, axum::body::to_bytes(body, MAX_BODY_BYTES)).await {
        Ok(Ok(body)) => body,
        Ok(Err(_)) => return text(413, "the body is larger than 8 MiB, or was cut off"),
        Err(_) => return text(408, "the body did not arrive in time"),
    };
    // The API server says how long it waits; an answer just before that can still explain itself.
    let query = uri.query().unwrap_or_default();
    let waits_ms = query.split('&').find_map(|pair| duration::parse(pair.strip_prefix("timeout=")?).ok());
    let patience = waits_ms.map_or(PATIENCE, Duration::from_millis).min(PATIENCE) * 9 / 10;
    let answer = async {
        match uri.path() {
            "/mutate" => Box::pin(queue::mutate(kube, &body)).await,
            "/place" => Ok(Box::pin(kube.place(serde_json::from_slice(&body)?, patience)).await),
            "/warn" => kube.warn(serde_json::from_slice(&body)?, patience).await,
            _ => Ok(kube.review(serde_json::from_slice(&body)?, patience).await),
        }
    };
    match answer.await {
        Ok(answer) => response(200, "application/json", answer.to_string()),
        Err(error) => text(400, &format!("this is no AdmissionReview: {:.200}", error.to_string())),
    }
}

fn text(status: u16, message: &str) -> Response<Body> {
    response(status, "text/plain; charset=utf-8", format!("{message}\n"))
}

fn response(status: u16, content_type: &'static str, body: String) -> Response<Body> {
    let head = Response::builder().status(status).header("content-type", content_type);
    head.body(Body::from(body)).expect("the status and the header are constants")
}
