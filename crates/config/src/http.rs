//! The sections `[http]` and `[metrics]`.

use std::ops::RangeInclusive;

use serde::Deserialize;

use super::Config;
use super::check::{host_and_port, is_same_port, not_an_address};

/// The HTTP port: REST, live updates, the dashboard and metrics.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpSettings {
    /// `host:port` to listen on.
    pub listen: String,
    /// Names under which the node is reached, besides IP addresses, `localhost` and its configured addresses.
    pub allowed_hosts: Vec<String>,
    /// Origins of other sites whose pages may call the API.
    pub cors_origins: Vec<String>,
    /// More connections wait until one ends.
    pub max_connections: usize,
}

impl Default for HttpSettings {
    fn default() -> Self {
        Self {
            listen: String::new(),
            allowed_hosts: Vec::new(),
            cors_origins: Vec::new(),
            max_connections: 4_096,
        }
    }
}

/// Bounds the series per quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MetricsSettings {
    /// Only quotas of scopes with at most so many segments.
    pub max_depth: usize,
    /// At most so many quotas, the upper levels first.
    pub max_quotas: usize,
}

impl Default for MetricsSettings {
    fn default() -> Self {
        Self { max_depth: 3, max_quotas: 1_000 }
    }
}

type Problems = Vec<(String, String)>;

fn check_range(key: &str, value: usize, range: RangeInclusive<usize>) -> Option<(String, String)> {
    let problem = format!("is {value}; use a number from {} to {}", range.start(), range.end());
    (!range.contains(&value)).then(|| (key.to_owned(), problem))
}

impl HttpSettings {
    /// The defaults, on an address.
    pub fn new(listen: String) -> Self {
        Self { listen, ..Self::default() }
    }

    /// Keys with what is wrong about them.
    pub(super) fn problems(&self, config: &Config) -> Problems {
        let Self { listen, allowed_hosts, cors_origins, max_connections } = self;
        let mut problems = Problems::new();
        let mut add = |key: &str, problem: String| problems.push((format!("http.{key}"), problem));
        let others = [("client.listen", &config.client.listen), ("peer.listen", &config.peer.listen)];
        match host_and_port(listen) {
            None => add("listen", not_an_address(listen)),
            Some(own) => {
                for (key, other) in others {
                    if host_and_port(other).is_some_and(|other| is_same_port(own, other)) {
                        add(
                            "listen",
                            format!("is {listen}, which {key} ({other}) takes already; use another port"),
                        );
                    }
                }
            }
        }
        for host in allowed_hosts.iter().filter(|host| *host != "*" && !is_host_name(host)) {
            add(
                "allowed_hosts",
                format!("has {host:?}; use names without a port, such as quota.example.org, or \"*\""),
            );
        }
        for origin in cors_origins.iter().filter(|origin| !is_origin(origin)) {
            let problem = format!(
                "has {origin:?}; use origins as browsers send them, such as https://portal.example.org: in lower \
                 case, without a path or a wildcard"
            );
            add("cors_origins", problem);
        }
        problems.extend(check_range("http.max_connections", *max_connections, 1..=1_000_000));
        problems
    }
}

impl MetricsSettings {
    /// Keys with what is wrong about them.
    pub(super) fn problems(&self) -> impl Iterator<Item = (String, String)> {
        let depth = check_range("metrics.max_depth", self.max_depth, 0..=16);
        depth.into_iter().chain(check_range("metrics.max_quotas", self.max_quotas, 0..=100_000))
    }
}

fn is_host_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

fn is_origin(text: &str) -> bool {
    let authority =
        text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or_default();
    let is_allowed =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-_:[]".contains(&byte);
    !authority.is_empty() && authority.bytes().all(is_allowed)
}
