//! Addresses that only this machine can reach.

use std::net::IpAddr;

/// Whether a `host:port` can be reached from this machine only.
pub fn is_loopback(address: &str) -> bool {
    let host =
        address.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
