//! Addresses that need no TLS.

use std::net::IpAddr;

/// Whether a `host:port` can be reached from this machine only.
pub fn is_loopback(address: &str) -> bool {
    let host =
        address.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Whether nobody can change what comes from a URL on its way.
pub fn is_secure_url(url: &str) -> bool {
    let is_local = |rest: &str| {
        rest.split(['/', '?', '#']).next().is_some_and(|host| !host.contains('@') && is_loopback(host))
    };
    url.strip_prefix("https://").is_some_and(|rest| !rest.is_empty())
        || url.strip_prefix("http://").is_some_and(is_local)
}
