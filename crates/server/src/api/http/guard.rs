//! Keeps pages of other sites from using a node through an operator's browser: by `Host` against DNS rebinding, and
//! by `Origin` and `Sec-Fetch-Site` against cross-site requests. `body` checks the content type.

use std::net::IpAddr;
use std::time::Duration;

use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use quorate_base::reason;
use quorate_config::{Config, HttpSettings};
use tower_http::cors::{AllowHeaders, AllowMethods, CorsLayer};

use super::{Problem, REQUEST_ID, rate_limit};
use crate::api::forwarded::ForwardedHost;

pub(super) struct Guard {
    hosts: Vec<String>,
    origins: Vec<String>,
}

/// Without its port, and an IPv6 address without its brackets.
fn host_of(authority: &str) -> &str {
    match authority.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map_or(authority, |(address, _)| address),
        None => authority.split_once(':').map_or(authority, |(host, _)| host),
    }
}

/// The host and port that the client asked for.
pub(super) fn authority(request: &Request) -> Option<&str> {
    let forwarded = request.extensions().get::<ForwardedHost>().map(|host| host.0.as_str());
    forwarded.or_else(|| request.headers().get(header::HOST)?.to_str().ok())
}

impl Guard {
    pub(super) fn new(config: &Config, settings: HttpSettings) -> Self {
        let own = config.members.iter().filter(|member| member.node_id == config.node_id);
        let addresses = own.flat_map(|member| [&member.client_address, &member.peer_address]);
        let named = addresses.chain([&settings.listen]).map(|address| host_of(address).to_owned());
        let hosts = named.chain(["localhost".to_owned()]).chain(settings.allowed_hosts).collect();
        Self { hosts, origins: settings.cors_origins }
    }

    pub(super) fn check(&self, request: &Request) -> Result<(), Problem> {
        // Load balancers probe under any name, and the answer tells nothing.
        if matches!(request.uri().path(), "/health" | "/ready") {
            return Ok(());
        }
        let text = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or("?"));
        let refuse = |reason, detail| Err(Problem::new(StatusCode::FORBIDDEN, reason, detail));
        let authority = authority(request);
        // Both: a page can set X-Forwarded-Host, and a proxy may pass that on.
        if let Some(host) =
            text("host").into_iter().chain(authority).map(host_of).find(|host| !self.is_own(host))
        {
            let detail = format!("this node is not known as {host:?}; add the name to http.allowed_hosts");
            return refuse(reason::HOST_NOT_ALLOWED, detail);
        }
        match text("origin") {
            Some(origin) if !self.may_call(origin, authority) => {
                let detail = format!(
                    "pages of {origin:?} may not call this node; add it to http.cors_origins, or have the proxy pass \
                     Host on with its port"
                );
                refuse(reason::ORIGIN_NOT_ALLOWED, detail)
            }
            // An image or a script is requested without an Origin. Following a link is harmless.
            None if matches!(text("sec-fetch-site"), Some("cross-site" | "same-site"))
                && text("sec-fetch-dest") != Some("document") =>
            {
                refuse(reason::ORIGIN_NOT_ALLOWED, "pages of other sites may not embed this node".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// An IP address cannot be rebound.
    fn is_own(&self, host: &str) -> bool {
        let name = host.strip_suffix('.').unwrap_or(host);
        host.parse::<IpAddr>().is_ok()
            || self.hosts.iter().any(|own| own == "*" || own.eq_ignore_ascii_case(name))
    }

    fn may_call(&self, origin: &str, authority: Option<&str>) -> bool {
        // https: a proxy in front may terminate TLS.
        let site = origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://"));
        site.zip(authority).is_some_and(|(site, own)| site.eq_ignore_ascii_case(own))
            || self.origins.iter().any(|allowed| allowed == origin)
    }
}

/// `None` unless origins are configured.
pub(super) fn cors(settings: &HttpSettings) -> Option<CorsLayer> {
    let origins: Vec<HeaderValue> =
        settings.cors_origins.iter().filter_map(|origin| origin.parse().ok()).collect();
    (!origins.is_empty()).then(|| {
        CorsLayer::new()
            .allow_origin(origins)
            .allow_methods(AllowMethods::mirror_request())
            .allow_headers(AllowHeaders::mirror_request())
            .expose_headers([
                header::ETAG,
                header::LOCATION,
                header::RETRY_AFTER,
                REQUEST_ID,
                rate_limit::STATE,
                rate_limit::POLICY,
            ])
            .max_age(Duration::from_secs(600))
    })
}
