//! Addresses that need no TLS.

pub use quorate_base::address::is_loopback;

/// Whether nobody can change what comes from a URL on its way.
pub fn is_secure_url(url: &str) -> bool {
    let is_local = |rest: &str| {
        rest.split(['/', '?', '#']).next().is_some_and(|host| !host.contains('@') && is_loopback(host))
    };
    url.strip_prefix("https://").is_some_and(|rest| !rest.is_empty())
        || url.strip_prefix("http://").is_some_and(is_local)
}
