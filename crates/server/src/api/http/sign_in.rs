//! Authentication of HTTP requests, and the routes by which a browser gets a token.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};
use quorate_base::net::Origin;
use quorate_base::reason;
use quorate_config::auth::oidc::Refusal;
use quorate_proto::rest::v1 as rest;

use super::call::{Answer, Call};
use super::json::write;
use super::problem::Problem;
use crate::api::{forwarded, metadata};
use crate::service::{Failure, Service, Session};

/// A browser cannot give a WebSocket a header, so it offers this subprotocol and `bearer.TOKEN`.
pub(super) const SUBPROTOCOL: &str = "quorate";

/// A page that came in plaintext would send its token so. The API answers with a 401 instead.
pub(super) fn redirect_to_tls(request: &Request) -> Option<Response> {
    let path = request.uri().path();
    let is_page = !(path.starts_with("/api/") || matches!(path, "/health" | "/ready" | "/metrics"));
    let origin = request.extensions().get::<Origin>()?;
    if !(origin.lacks_tls && is_page) {
        return None;
    }
    if forwarded::may_loop(request.headers()) {
        let detail = "this port requires TLS; a proxy must connect with TLS, or be in proxy.trusted and send \
                      X-Forwarded-Proto: https; see docs/operations/proxy.md";
        return Some(Problem::new(StatusCode::FORBIDDEN, reason::TLS_REQUIRED, detail).into_response());
    }
    let host = super::guard::authority(request).unwrap_or("localhost");
    Some(Redirect::temporary(&format!("https://{host}{path}")).into_response())
}

pub(super) async fn authenticate(service: &Service, head: &Parts) -> Result<Arc<Session>, Failure> {
    let mut presented = metadata::presented(&head.headers, &head.extensions);
    let offered =
        head.headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|list| list.to_str().ok());
    let mut offered = offered.flat_map(|list| list.split(','));
    presented.token =
        presented.token.or(offered.find_map(|protocol| protocol.trim().strip_prefix("bearer.")));
    service.authenticate(presented).await
}

pub(super) async fn read(call: Call) -> Answer {
    let mut sign_in = rest::SignIn { auth_enabled: call.service().has_auth(), ..Default::default() };
    if let Some(provider) = call.service().oidc()
        && let Some(client_id) = &provider.settings.client_id
    {
        sign_in.authorization_endpoint = provider.authorization_endpoint().await.unwrap_or_default();
        (sign_in.client_id, sign_in.oauth_scope) = (client_id.clone(), provider.settings.scope.clone());
    }
    Ok(write::response(&sign_in))
}

pub(super) async fn exchange(call: Call) -> Answer {
    let rest::ExchangeCodeRequest { code, code_verifier, redirect_uri } = call.request();
    let (service, origin) = (call.service(), call.head.extensions.get::<Origin>());
    let exchanged = match service.oidc() {
        _ if origin.is_some_and(|origin| origin.lacks_tls) => {
            Err(Refusal::Invalid("this port requires TLS".to_owned()))
        }
        Some(provider) => provider.exchange(&code, &code_verifier, &redirect_uri).await,
        None => {
            return Err(Problem::new(
                StatusCode::NOT_FOUND,
                reason::NO_PROVIDER,
                "this node has no [oidc] provider",
            ));
        }
    };
    if exchanged.is_err() {
        service.slow_down(origin.and_then(|origin| origin.address)).await;
    }
    match exchanged {
        Ok(token) => Ok(write::response(&rest::ExchangedCode { token })),
        Err(Refusal::Unavailable(problem)) => Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            reason::PROVIDER_UNAVAILABLE,
            format!("the provider gave no token: {problem}"),
        )),
        Err(Refusal::Invalid(problem)) => {
            service.metrics().note_failed_sign_in(true);
            Err(Problem::new(
                StatusCode::UNAUTHORIZED,
                reason::UNAUTHENTICATED,
                format!("the code was not redeemed: {problem}"),
            ))
        }
    }
}
