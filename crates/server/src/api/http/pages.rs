//! What is no RPC: the dashboard, Swagger UI, the OpenAPI document and the metrics.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::get;
use quorate_base::long_work::aside;
use quorate_base::panics::Isolated;
use utoipa_swagger_ui::Config;

use super::problem::Problem;
use super::{Shared, no_route, openapi, sign_in};
use crate::service::{Caller, DEFAULT_TIMEOUT};

const DASHBOARD_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";

/// Swagger UI has inline styles and images.
const SWAGGER_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
    img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Built by `scripts/web.sh build` and committed, so that `cargo install` needs no Node.js.
const DASHBOARD: [(&str, &str, &[u8]); 6] = [
    ("/", "text/html; charset=utf-8", include_bytes!("../../../../../web/dist/index.html")),
    ("/standing", "text/html; charset=utf-8", include_bytes!("../../../../../web/dist/index.html")),
    ("/assets/app.js", "text/javascript; charset=utf-8", include_bytes!("../../../../../web/dist/app.js")),
    ("/assets/app.css", "text/css; charset=utf-8", include_bytes!("../../../../../web/dist/app.css")),
    ("/assets/icon.svg", "image/svg+xml", include_bytes!("../../../../../web/dist/icon.svg")),
    (
        "/assets/licenses.txt",
        "text/plain; charset=utf-8",
        include_bytes!("../../../../../web/dist/licenses.txt"),
    ),
];

static OPENAPI: LazyLock<String> = LazyLock::new(|| openapi::document().to_string());

pub(super) fn router(shared: Arc<Shared>) -> Router {
    let metrics = async move |request: Request| {
        let (head, _) = request.into_parts();
        let session = sign_in::authenticate(&shared.service, &head).await?;
        shared
            .service
            .authorize_scrape(&Caller::until(session, tokio::time::Instant::now() + DEFAULT_TIMEOUT))
            .await?;
        let is_ready = (shared.is_ready)().await;
        let text = Isolated::new("a scrape", Box::pin(shared.service.scrape(is_ready))).await?;
        Ok::<_, Problem>(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text))
    };
    let document = async |headers: HeaderMap| {
        file(&headers, "application/json", DASHBOARD_POLICY, aside(|| OPENAPI.as_bytes()).into())
    };
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/openapi.json", get(document))
        .route("/swagger-ui", get(async || Redirect::temporary("/swagger-ui/")))
        .route("/swagger-ui/", get(swagger))
        .route("/swagger-ui/{file}", get(swagger));
    DASHBOARD.into_iter().fold(router, |router, (path, media_type, bytes)| {
        router.route(
            path,
            get(async move |headers: HeaderMap| file(&headers, media_type, DASHBOARD_POLICY, bytes.into())),
        )
    })
}

async fn swagger(request: Request) -> Response {
    let name = request.uri().path().trim_start_matches("/swagger-ui/");
    // The validator is a service on the internet.
    let config =
        Arc::new(Config::from("/openapi.json").validator_url("none").use_base_layout().deep_linking(true));
    let found =
        utoipa_swagger_ui::serve(name, config).expect("the bundled files and this configuration are UTF-8");
    match found {
        Some(found) => file(request.headers(), &found.content_type, SWAGGER_POLICY, found.bytes),
        None => no_route(request).await.into_response(),
    }
}

/// Browsers revalidate it at each use, so an upgrade shows at once.
fn file(request: &HeaderMap, media_type: &str, policy: &str, bytes: Cow<'static, [u8]>) -> Response {
    let tag = format!("\"{:08x}\"", crc32c::crc32c(&bytes));
    let headers = [
        (header::CONTENT_TYPE, media_type),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-cache"),
        (header::ETAG, &tag),
    ];
    match request.get(header::IF_NONE_MATCH).is_some_and(|known| *known == tag) {
        true => (StatusCode::NOT_MODIFIED, headers).into_response(),
        false => (headers, bytes).into_response(),
    }
}
