//! The `X-Forwarded-` headers of trusted reverse proxies, on the gRPC and the HTTP port.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, Request};
use quorate_base::net::Origin;
use quorate_config::Security;
use quorate_config::proxy::ProxySettings;

const FOR: &str = "x-forwarded-for";
const HOST: &str = "x-forwarded-host";
const PROTO: &str = "x-forwarded-proto";

/// A request extension: the host and port that the client of a trusted proxy asked for.
#[derive(Clone)]
pub(super) struct ForwardedHost(pub String);

pub(crate) struct Proxies {
    settings: ProxySettings,
    /// A header cannot stand in for a client certificate.
    may_terminate_tls: bool,
}

impl Proxies {
    pub(crate) fn new(settings: ProxySettings, security: &Security) -> Self {
        let may_terminate_tls = security.tls.as_ref().is_none_or(|tls| !tls.require_client_certificate);
        Self { settings, may_terminate_tls }
    }

    /// Makes the [`Origin`] of a request from a trusted proxy describe that proxy's client.
    pub(crate) fn resolve<B>(&self, request: &mut Request<B>) {
        let (Some(origin), headers) = (request.extensions().get::<Origin>(), request.headers()) else {
            return;
        };
        let Some(proxy) = origin.address.filter(|address| self.settings.trusts(*address)) else { return };

        let origin = Origin {
            address: Some(self.client(proxy, headers)),
            lacks_tls: origin.lacks_tls && !(self.may_terminate_tls && has_scheme(headers, "https")),
            // The proxy's certificate must not authenticate its clients.
            ..Origin::default()
        };
        if let Some(host) = last(headers, HOST).map(str::to_owned) {
            request.extensions_mut().insert(ForwardedHost(host));
        }
        request.extensions_mut().insert(origin);
    }

    /// The nearest hop that is no trusted proxy. Entries before it are the client's own claims.
    fn client(&self, mut client: IpAddr, headers: &HeaderMap) -> IpAddr {
        for hop in nearest_first(headers, FOR) {
            match hop.parse().or_else(|_| hop.parse().map(|with_port: SocketAddr| with_port.ip())) {
                Ok(address) if self.settings.trusts(client) => client = address,
                _ => break,
            }
        }
        client
    }
}

/// Whether a redirect to HTTPS may come back as the same request. It grants nothing, so any sender is believed.
pub(super) fn may_loop(headers: &HeaderMap) -> bool {
    has_scheme(headers, "https")
}

fn has_scheme(headers: &HeaderMap, scheme: &str) -> bool {
    // Some proxies give a WebSocket the scheme ws or wss.
    last(headers, PROTO).is_some_and(|given| given.to_ascii_lowercase().replace("ws", "http") == scheme)
}

fn last<'a>(headers: &'a HeaderMap, name: &'static str) -> Option<&'a str> {
    nearest_first(headers, name).next()
}

fn nearest_first<'a>(headers: &'a HeaderMap, name: &'static str) -> impl Iterator<Item = &'a str> {
    let lines = headers.get_all(name).into_iter().rev();
    let entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    entries.map(|entry| str::from_utf8(entry).unwrap_or("?").trim())
}
